//! Finding a seed that has the cluster's keys.
//!
//! A welcome shows whether the cluster has keys, and carries its clock reading. A seed without the key-value protocol
//! knows neither, so the newcomer sends joins to random members that have the protocol. They may be newcomers too, so
//! it continues until a welcome has a reading, or until it knows all members and they, or 16 of them, had none.
//!
//! A newcomer's own welcomes carry no reading until it has the keys of the seed that it found, because its early writes
//! are not the cluster's keys.

use alloc::vec::Vec;

use crate::keys::ReplicatedKeys;
use crate::keys::context::StoreContext;
use crate::member::{Group, Slot};
use crate::membership::Membership;
use crate::membership::context::State;
use crate::wire::keys::ClockReading;
use crate::{Address, Instant, NodeId};

/// Number of welcomes without a reading from which a large cluster is taken to have no keys.
const MAX_EMPTY: usize = 16;

/// The search for a seed that has the keys of the cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct SeedSearch {
    /// When to ask again, while an answer is missing.
    pub(super) retry_at: Option<Instant>,
    /// The members whose welcome had no reading.
    empty: Vec<NodeId>,
}

impl ReplicatedKeys {
    pub(crate) fn on_joined<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        seed: NodeId,
        stamp: ClockReading,
    ) {
        if base.state.table.is_outside(&seed, Group::Keys) {
            self.sync.state.begin_search(SeedSearch::default());
            return self.request_welcome(base);
        }
        if stamp.0.is_some() {
            let found = (seed != base.local_id()).then_some(seed);
            self.sync.state.end_search(found);
            self.sync.history.is_expected |= found.is_some();
        } else if let Some(SeedSearch { retry_at, empty }) = self.sync.state.search_mut()
            && empty.len() < MAX_EMPTY
            && !empty.contains(&seed)
        {
            empty.push(seed);
            *retry_at = None;
        }
        self.replication.reconciler.catch_up_if_different();
        self.on_clock_reading(base, stamp);
        self.sync.fall_behind(&StoreContext::new(base, &self.store));
        self.request_welcome(base);
    }

    /// Begins the search if a new peer without keys may be a seed whose welcome was lost.
    pub(crate) fn on_peer_without_keys<A: Address>(&mut self, base: &Membership<A>) {
        let may_be_seed = base.is_joining() || base.state.table.live().len() == 1;
        if may_be_seed && !self.sync.history.is_expected {
            self.sync.state.begin_search(SeedSearch::default());
        }
    }

    /// Asks a member with keys for a welcome if that is due, or ends the search.
    pub(crate) fn request_welcome<A: Address>(&mut self, base: &mut Membership<A>) {
        let State { now, ref config, ref table, .. } = base.state;
        if self.sync.state.has_joined() {
            return;
        }
        let sync = &mut *self.sync;
        let Some(SeedSearch { retry_at, empty }) = sync.state.search_mut() else { return };
        if retry_at.is_some_and(|at| at > now) {
            return;
        }
        let fits = |slot: &Slot<A>| empty.len() < MAX_EMPTY && !empty.contains(&slot.member.id);
        let peer = table.sample_of(Group::Keys, &mut sync.rng, 1, &fits).pop();
        *retry_at = peer.map(|_| now + config.detector.probe_timeout);
        if let Some(peer) = peer {
            base.rejoin(peer);
        } else if base.has_all_members() {
            sync.state.end_search(None);
        }
    }

    /// Returns the clock reading for a welcome, which tells a newcomer that this node has the keys of the cluster.
    pub(crate) fn welcome_reading(&self, now: Instant) -> Option<u64> {
        if self.sync.state.is_newcomer() { None } else { self.store.clock_reading(now) }
    }
}
