//! The join of a newcomer, as its keys see it.
//!
//! A welcome says whether the cluster has keys, and carries the reading of its hybrid clock. A seed without the
//! protocol knows neither, so the newcomer asks a member with keys for another welcome, as soon as it knows one.

use super::ReplicatedKeys;
use super::context::StoreContext;
use crate::member::Group;
use crate::membership::Membership;
use crate::membership::context::State;
use crate::wire::keys::ClockReading;
use crate::{Address, NodeId};

impl ReplicatedKeys {
    pub(super) fn on_joined<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        seed: NodeId,
        stamp: ClockReading,
    ) {
        if base.state.table.is_outside(&seed, Group::Keys) {
            self.rejoin_at.get_or_insert(base.state.now);
            return self.request_welcome(base);
        }
        self.rejoin_at = None;
        self.replication.reconciler.catch_up_if_different();
        self.on_clock_reading(base, stamp);
        self.convergence.fall_behind(&StoreContext::new(base, &self.store), stamp.0.map(|_| seed));
    }

    /// Asks a member with keys for a welcome, if that is due.
    pub(super) fn request_welcome<A: Address>(&mut self, base: &mut Membership<A>) {
        let State { now, ref config, ref table, .. } = base.state;
        if self.rejoin_at.is_some_and(|at| at <= now)
            && let Some(peer) = self.convergence.sample_peer(table)
        {
            self.rejoin_at = Some(now + config.detector.probe_timeout);
            base.rejoin(peer);
        }
    }

    /// Returns whether this node still looks for a seed with keys: it knows a candidate, or not yet all members.
    pub(super) fn lacks_seed<A: Address>(&self, base: &Membership<A>) -> bool {
        self.rejoin_at.is_some()
            && (base.state.table.peer_count(Group::Keys) > 0 || !base.is_settled())
    }
}
