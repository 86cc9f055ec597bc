//! A newcomer's search for an established member: whom it asks next, and when it gives up. [`seed`](super::seed)
//! explains the rules, and handles the welcomes.

use alloc::vec::Vec;

use crate::id::ShortId;
use crate::member::{Group, Sample, Slot, Table};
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

    /// Returns whether the search is overdue, and the source is not live.
    pub(super) fn has_lost<A: Address>(
        &self,
        cx: &Context<'_, A>,
        source: Option<ShortId>,
    ) -> bool {
        let is_live = |id| cx.table.is_live_in(&id, Group::All);
        self.deadline <= cx.now && !self.pending(cx.table, source).is_some_and(is_live)
    }

    /// Returns the members to send a join to now, and schedules the retry. Returns `None` if the search is over.
    pub(super) fn advance<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        rng: &mut Rng,
        source: Option<ShortId>,
        knows_all: bool,
    ) -> Option<Sample> {
        let is_overdue = self.deadline <= cx.now;
        if is_overdue {
            self.waiting.clear();
        }
        let mut peers = self.next_peers(cx.table, rng, source);
        let is_blocked = match source {
            Some(_) => self.pending(cx.table, source).is_some(),
            None => !self.waiting.is_empty(),
        };
        // A live member that stays silent may be unreachable from this node only.
        let has_tried = peers.is_empty() || self.unanswered == MAX_BACKOFF;
        let gives_up = is_overdue && has_tried && source.is_none() && all_support_keys(cx.table);
        if gives_up || (peers.is_empty() && !is_blocked && knows_all) {
            return None;
        }
        if peers.is_empty() && is_blocked {
            self.unanswered = MAX_BACKOFF;
        }
        if self.unanswered == MAX_BACKOFF {
            // The awaited members are silent or have departed, but another newcomer may have finished its join.
            peers.extend(cx.table.sample_of(Group::Keys, rng, 1, &|_| true));
        }
        self.retry_at = None;
        if !peers.is_empty() {
            let retry_at = cx.now + self.unanswered.delay(cx.timing.probe_timeout());
            self.retry_at = Some(if is_overdue { retry_at } else { retry_at.min(self.deadline) });
            self.unanswered.increase(MAX_BACKOFF);
        }
        Some(peers)
    }

    /// Returns one random member (two after a loss), and those that this node waits for. With a `source`, the search
    /// does not stop at [`MAX_ASKED`].
    fn next_peers<A: Address>(
        &self,
        table: &Table<A>,
        rng: &mut Rng,
        source: Option<ShortId>,
    ) -> Sample {
        let is_live = |id: &NodeId| table.is_live_in(id, Group::All);
        let mut waiting =
            self.waiting.iter().filter_map(|short| Some(table.by_short(*short)?.member.id));
        let waiting = waiting.find(is_live);
        let pending = self.pending(table, source).filter(is_live);
        let is_candidate = |slot: &Slot<A>| {
            (source.is_some() || self.asked.len() < MAX_ASKED)
                && !self.asked.contains(&slot.short)
                && ![waiting, pending].contains(&Some(slot.member.id))
        };
        let is_retry = self.unanswered != Backoff::NONE;
        let mut peers = table.sample_of(Group::Keys, rng, 1 + usize::from(is_retry), &is_candidate);
        if peers.is_empty() && source.is_some() {
            // Sampling misses the last few members of a large cluster.
            let rest = table.peers(Group::Keys).find(|slot| is_candidate(slot));
            peers.extend(rest.map(|slot| slot.member.id));
        }
        // If the search has begun because the source has failed, another member gets the first chance.
        let is_first = self.asked.is_empty() && self.waiting.is_empty() && !is_retry;
        if peers.is_empty() || !is_first {
            peers.extend(waiting.into_iter().chain(pending));
        }
        peers
    }
}

pub(super) fn all_support_keys<A: Address>(table: &Table<A>) -> bool {
    table.peer_count(Group::Keys) == table.peer_count(Group::All)
}
