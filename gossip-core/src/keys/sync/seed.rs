//! Finding a seed that has the cluster's keys.
//!
//! A welcome carries a reading of the hybrid clock if the cluster has ever had keys. A seed cannot know that if it
//! lacks the key-value protocol or is still joining, so the newcomer then sends joins to random members that have the
//! protocol. The search ends with the welcome of a member that has joined. It also ends once the newcomer knows all
//! members, and they, or 16 of them, are searching too: nodes that have only each other as seeds form a new cluster.
//!
//! A member that waits for its own seed prolongs the search, by at most `join.timeout`.
//!
//! Older releases do not report that they are searching. So if some members lack the protocol, only a welcome with a
//! reading ends the search early.

use alloc::vec::Vec;

use crate::keys::ReplicatedKeys;
use crate::member::{Group, Slot, Table};
use crate::membership::Membership;
use crate::membership::context::{Context, State};
use crate::membership::join::encode::KeysStatus;
use crate::membership::join::message::JoinStatus;
use crate::util::backoff::Backoff;
use crate::wire::keys::ClockReading;
use crate::{Address, Instant, NodeId};

/// Number of inconclusive welcomes after which this node assumes that the cluster has no keys.
const MAX_ASKED: usize = 16;

const MAX_BACKOFF: Backoff = Backoff::new(3);

/// The search for a seed that has the cluster's keys.
#[derive(Clone, Debug)]
pub(super) struct SeedSearch {
    /// When to send the next join, or `None` to send it as soon as there is a member to ask.
    pub(super) retry_at: Option<Instant>,
    /// The backoff for polling the `waiting` member.
    backoff: Backoff,
    /// The backoff for joins that get no welcome.
    unanswered: Backoff,
    /// The members that did not have the cluster's keys.
    asked: Vec<NodeId>,
    /// A member that is waiting for its own seed. This node polls it until `deadline`.
    waiting: Option<NodeId>,
    deadline: Instant,
    /// A member that was still joining, but had keys. It becomes the seed if no other is found.
    fallback: Option<(NodeId, ClockReading)>,
}

impl SeedSearch {
    fn new<A>(state: &State<A>) -> Self {
        Self {
            retry_at: None,
            backoff: Backoff::NONE,
            unanswered: Backoff::NONE,
            asked: Vec::new(),
            waiting: None,
            deadline: state.now + state.config.join.timeout,
            fallback: None,
        }
    }

    fn may_ask(&self, id: &NodeId) -> bool {
        self.asked.len() < MAX_ASKED && !self.asked.contains(id)
    }
}

impl ReplicatedKeys {
    /// Accepts the sender of a welcome as the seed, or continues the search.
    pub(crate) fn on_welcome<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        seed: NodeId,
        stamp: ClockReading,
        status: JoinStatus,
    ) {
        let State { now, ref config, ref table, .. } = base.state;
        let sync = &mut *self.sync;
        if seed == base.local_id() {
            return;
        }
        if table.is_outside(&seed, Group::Keys) || (!status.is_joined() && sync.state.is_new()) {
            sync.state.begin_search(SeedSearch::new(&base.state));
        }
        let is_conclusive = status.is_joined() && (stamp.0.is_some() || all_support_keys(table));
        let search = match sync.state.search_mut() {
            Some(search) if !is_conclusive => search,
            _ => return self.accept_seed(base, seed, stamp),
        };
        search.unanswered = Backoff::NONE;
        if stamp.0.is_some() {
            search.fallback = Some((seed, stamp));
        }
        if status == JoinStatus::Waiting && now < search.deadline {
            search.waiting = Some(seed);
            search.retry_at =
                Some(now + search.backoff.jittered_delay(config.repair.interval, &mut sync.rng));
            search.backoff.increase(MAX_BACKOFF);
        } else {
            search.waiting.take_if(|waiting| *waiting == seed);
            if search.may_ask(&seed) && !table.is_outside(&seed, Group::Keys) {
                search.asked.push(seed);
                if search.waiting.is_none() {
                    search.retry_at = None;
                }
            }
        }
        self.request_welcome(base);
    }

    /// Ends the search, if there is one, and catches up with a seed.
    fn accept_seed<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        seed: NodeId,
        stamp: ClockReading,
    ) {
        let cluster_has_keys = stamp.0.is_some();
        self.sync.state.end_search(cluster_has_keys.then_some(seed));
        self.sync.history.is_expected |= cluster_has_keys;
        self.replication.reconciler.catch_up_if_different();
        self.on_clock_reading(base, stamp);
        self.sync.fall_behind(&base.cx());
    }

    /// Starts the search if a peer appears before any seed has replied, or if it lacks the key-value protocol and may
    /// be a seed whose welcome was lost.
    pub(crate) fn on_new_peer<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        supports_keys: bool,
    ) {
        let may_be_seed = base.is_joining() || base.state.table.live().len() == 1;
        if (!supports_keys && may_be_seed && !self.sync.history.is_expected)
            || (self.sync.state.is_new() && base.awaits_seed())
        {
            self.sync.state.begin_search(SeedSearch::new(&base.state));
        }
    }

    /// Asks members for a welcome if that is due, or ends the search.
    pub(crate) fn request_welcome<A: Address>(&mut self, base: &mut Membership<A>) {
        let now = base.state.now;
        if self.sync.state.search().is_none_or(|search| search.retry_at > Some(now)) {
            return;
        }
        let sync = &mut *self.sync;
        let Some(search) = sync.state.search_mut() else { return };
        let table = &base.state.table;
        let is_overdue = search.deadline <= now;
        search.waiting.take_if(|id| is_overdue || !table.is_live_in(id, Group::All));
        let is_candidate = |slot: &Slot<A>| {
            search.may_ask(&slot.member.id) && Some(slot.member.id) != search.waiting
        };
        let mut peers = table.sample_of(Group::Keys, &mut sync.rng, 1, &is_candidate);
        peers.extend(search.waiting);
        let gives_up = is_overdue && all_support_keys(table);
        if gives_up || (peers.is_empty() && base.has_all_members() && !base.awaits_seed()) {
            match search.fallback {
                Some((seed, stamp)) => self.accept_seed(base, seed, stamp),
                None => sync.state.end_search(None),
            }
            return;
        }
        search.retry_at = None;
        if !peers.is_empty() {
            search.retry_at =
                Some(now + search.unanswered.delay(base.state.timing.probe_timeout()));
            search.unanswered.increase(MAX_BACKOFF);
        }
        for peer in peers {
            base.rejoin(peer);
        }
    }

    /// Returns the join status and clock reading for a welcome that this node sends.
    pub(crate) fn status_for<A: Address>(
        &self,
        cx: &Context<'_, A>,
        to: Option<NodeId>,
    ) -> KeysStatus {
        let status = self.sync.state.join_status();
        // An older release would end its search at a reading, and take this node's early writes for the cluster's keys.
        let is_misleading = !status.is_joined()
            && !all_support_keys(cx.table)
            && !to.is_some_and(|to| cx.table.supports_parts(&to));
        let stamp = if is_misleading { None } else { self.store.clock_reading(cx.now) };
        KeysStatus { stamp: ClockReading(stamp), status }
    }
}

fn all_support_keys<A: Address>(table: &Table<A>) -> bool {
    table.peer_count(Group::Keys) == table.peer_count(Group::All)
}
