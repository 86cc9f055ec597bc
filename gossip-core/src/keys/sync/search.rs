//! The state of a newcomer's search for an established member: whom it has asked, and whom it asks next.
//! [`seed`](super::seed) has the rules that start and end the search.

use alloc::vec::Vec;

use smallvec::SmallVec;

use crate::id::ShortId;
use crate::member::{Group, Slot, Table};
use crate::membership::context::Context;
use crate::util::backoff::Backoff;
use crate::util::rng::Rng;
use crate::wire::keys::ClockReading;
use crate::{Address, Instant, NodeId, Status};

/// Number of inconclusive welcomes after which this node assumes that the cluster has no keys.
const MAX_ASKED: usize = 16;

pub(super) const MAX_BACKOFF: Backoff = Backoff::new(3);

/// The search for an established member.
#[derive(Clone, Debug)]
pub(super) struct SeedSearch {
    /// When to send the next join, or `None` to send it as soon as there is a member to ask.
    pub(super) retry_at: Option<Instant>,
    /// The backoff for polling a `waiting` member.
    pub(super) backoff: Backoff,
    /// The backoff for joins that get no welcome.
    pub(super) unanswered: Backoff,
    /// The members that have turned out to be newcomers.
    pub(super) asked: Vec<ShortId>,
    /// The members that may be waiting for their own seeds. This node polls the first live one until `deadline`. Their
    /// records may not have arrived yet.
    pub(super) waiting: Vec<ShortId>,
    pub(super) deadline: Instant,
    /// The first newcomer that had keys, or the restarted source. It becomes the seed if no other is found.
    pub(super) fallback: Option<(NodeId, ClockReading)>,
}

impl SeedSearch {
    pub(super) fn new<A>(cx: &Context<'_, A>) -> Self {
        Self {
            retry_at: None,
            backoff: Backoff::NONE,
            unanswered: Backoff::NONE,
            asked: Vec::new(),
            waiting: Vec::new(),
            deadline: cx.now + cx.config.join.timeout,
            fallback: None,
        }
    }

    pub(super) fn wait_for(&mut self, member: ShortId) {
        if self.waiting.len() < MAX_ASKED && !self.waiting.contains(&member) {
            self.waiting.push(member);
        }
    }

    /// Returns whether a member is this node, or has turned out to be a newcomer.
    pub(super) fn has_asked<A: Address>(&self, table: &Table<A>, short: ShortId) -> bool {
        short == table.local().short || self.asked.contains(&short)
    }

    /// Returns the source if it may still deliver its keys, even though it may be dead.
    pub(super) fn pending<A: Address>(
        &self,
        table: &Table<A>,
        source: Option<ShortId>,
    ) -> Option<NodeId> {
        let slot = table.by_short(source.filter(|short| !self.has_asked(table, *short))?)?;
        (!slot.is_hidden() && slot.status() != Status::Left).then_some(slot.member.id)
    }

    /// Returns the members to ask next: one at random (two after a loss), and those that this node waits for. With
    /// `asks_all`, the search does not stop at [`MAX_ASKED`].
    pub(super) fn next_peers<A: Address>(
        &self,
        table: &Table<A>,
        rng: &mut Rng,
        source: Option<NodeId>,
        asks_all: bool,
    ) -> SmallVec<[NodeId; 8]> {
        let is_live = |id: &NodeId| table.is_live_in(id, Group::All);
        let mut waiting =
            self.waiting.iter().filter_map(|short| Some(table.by_short(*short)?.member.id));
        let mut awaited = [waiting.find(is_live), source.filter(is_live)];
        let is_candidate = |slot: &Slot<A>| {
            (asks_all || self.asked.len() < MAX_ASKED)
                && !self.asked.contains(&slot.short)
                && !awaited.contains(&Some(slot.member.id))
        };
        let count = if self.unanswered == Backoff::NONE { 1 } else { 2 };
        let mut peers = table.sample_of(Group::Keys, rng, count, &is_candidate);
        if peers.is_empty() && asks_all {
            // Sampling misses the last few members of a large cluster.
            let rest = table.peers(Group::Keys).find(|slot| is_candidate(slot));
            peers.extend(rest.map(|slot| slot.member.id));
        }
        if !peers.is_empty() && self.asked.is_empty() && self.waiting.is_empty() && count == 1 {
            // The search has begun because the source has failed, and the nearest member would win again.
            awaited[1] = None;
        }
        peers.extend(awaited.into_iter().flatten());
        peers
    }
}
