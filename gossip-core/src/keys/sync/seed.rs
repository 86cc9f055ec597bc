//! Fetching the keys and history of one member, the *seed*.
//!
//! A node that is not ready fetches them from the member that [`readiness`](crate::membership::readiness) chooses, and
//! reports the result to it. A ready node fetches only the keys, from any seed that admits it, because that seed may be
//! on the other side of a partition.

use super::state::Phase;
use crate::keys::ReplicatedKeys;
use crate::member::Group;
use crate::membership::Membership;
use crate::membership::effect::Effect;
use crate::util::log::debug;
use crate::wire::keys::ClockReading;
use crate::{Address, NodeId};

impl ReplicatedKeys {
    /// Catches up with a seed. Its welcome has a clock reading if it has ever seen a key.
    pub(crate) fn fetch<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        seed: NodeId,
        stamp: ClockReading,
    ) {
        self.sync.state.fetch_from(stamp.0.map(|_| seed), !base.is_ready());
        if !base.state.table.is_live_in(&seed, Group::Keys) {
            // This node may hold a newer record of the seed's death, which the seed has yet to refute.
            self.sync.lose_seed(&mut base.cx(), seed);
        }
        let has_compared = self.replication.reconciler.has_agreement();
        self.replication.reconciler.catch_up_if_different();
        self.on_clock_reading(base, stamp);
        self.sync.fall_behind(&base.cx());
        if has_compared {
            // Anti-entropy has nothing left to fetch from its last peer, so waiting for it would only delay the round.
            self.sync.schedule(base.state.now);
        }
        self.on_sync_timeout(base);
    }

    /// Ends the fetch once the history has arrived, or cannot.
    pub(crate) fn review_fetch<A: Address>(&mut self, base: &mut Membership<A>) {
        let Phase::FetchingHistory { seed } = self.sync.state.phase else { return };
        if !self.sync.history.has_arrived() {
            if !self.sync.history.is_running() {
                self.sync.lose_seed(&mut base.cx(), seed);
            }
        } else if !self.is_refusing() {
            debug!(base.state, "key history from seed {seed:.8} has arrived");
            self.sync.state.phase = Phase::Idle;
            base.cx().push(Effect::Fetched { seed, is_complete: true });
        }
    }
}
