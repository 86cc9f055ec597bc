//! Convergence detection: how a node knows that it has the cluster's keys, and that the cluster has its writes.
//!
//! In a quiet cluster, the digests in pings show this at no extra cost. With busy writers the digests rarely match, so
//! the node runs a [`round`] of [`sweep`]s, which also fetches what rumours have missed. A round sweeps:
//!
//! - three members for a [`Barrier`] or after a join, and after a join also the member whose welcome had a hybrid
//!   clock;
//! - one member that is staying, when this node leaves and hands over its shared keys;
//! - one member every 25 × `repair.interval` while digests differ.

mod handle;
pub(crate) mod history;
mod import;
mod repair;
mod round;
mod seed;
mod state;
mod sweep;
#[cfg(test)]
mod tests;

use history::Exchange;
use round::{Round, Step};
use state::SyncState;
use sweep::Sweep;

use super::context::StoreContext;
use crate::member::Group;
use crate::membership::dormant::Timer;
use crate::membership::gateway::Gateway;
use crate::util::rng::Rng;
use crate::{Address, Config, Instant, NodeId, time};

/// Number of peers that confirm a barrier, or the keys of a node that was behind. Otherwise one is enough.
const QUORUM: usize = 3;

/// Repair intervals from a change to a round, unless digests agree by then: for a node that is behind, and for others.
const CATCH_UP_DELAY: u32 = 5;
const ROUND_PERIOD: u32 = 25;

/// Number of periods without agreement or a finished round after which a node has fallen behind.
const TRUSTED_PERIODS: u32 = 3;

/// A marker for the point in time up to which a node exchanges keys with its peers.
///
/// [`Node::keys_barrier`](crate::Node::keys_barrier) creates a barrier, and
/// [`Keys::has_passed`](crate::Keys::has_passed) reports when the exchange is complete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Barrier(u64);

/// The state of the hand-over of a node that leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Handover {
    Running,
    Confirmed,
    /// No peer stays.
    Impossible,
}

/// The rounds of one node, and what they have shown.
#[derive(Clone, Debug)]
pub(crate) struct Synchronizer {
    rng: Rng,
    pub(super) state: SyncState,
    round: Option<Round>,
    /// The timeout of the round, or the beginning of the next one.
    due: Option<Instant>,
    /// The last barrier that was set, the last one before the current round, and the last one that was passed.
    last_barrier: Barrier,
    covered_barrier: Barrier,
    passed_barrier: Barrier,
    /// Whether the application has written since the last round began.
    has_written: bool,
    handover: Option<Handover>,
    history: Exchange,
    gateway: Gateway,
    /// The earliest time at which this node, as a gateway, contacts another zone for a member.
    next_import: Instant,
}

impl Synchronizer {
    pub(crate) fn new(now: Instant, entropy: &[u8; 32]) -> Self {
        Self {
            rng: Rng::new(entropy, "convergence"),
            state: SyncState::NEW,
            round: None,
            due: None,
            last_barrier: Barrier(0),
            covered_barrier: Barrier(0),
            passed_barrier: Barrier(0),
            has_written: false,
            handover: None,
            history: Exchange::new(now),
            gateway: Gateway::default(),
            next_import: now,
        }
    }

    /// Returns whether the cluster has a history that this node has yet to learn, so its own would mislead others.
    pub(crate) fn lacks_history(&self) -> bool {
        self.history.is_expected && !self.history.has_ended_once()
    }

    /// Returns whether leaving waits for a peer to confirm the shared keys.
    pub(crate) fn is_handing_over(&self) -> bool {
        self.handover == Some(Handover::Running)
    }

    /// Notes that peers may have keys that this node lacks.
    pub(crate) fn fall_behind<A: Address>(&mut self, cx: &StoreContext<'_, A>) {
        self.state.become_stale();
        self.gateway.reset();
        if self.handover.is_none() {
            self.round = None;
        }
        if self.has_pending_barrier() {
            self.schedule(cx.now);
        } else if self.state.seed().is_some() || self.due.is_some() {
            self.schedule(cx.now + cx.config.repair.interval * CATCH_UP_DELAY);
        }
    }

    fn has_pending_barrier(&self) -> bool {
        self.last_barrier > self.passed_barrier
    }

    /// Returns the sweep, if it is with this peer.
    fn sweep_with(&mut self, peer: Option<NodeId>) -> Option<&mut Sweep> {
        self.round.as_mut()?.sweep.as_mut().filter(|sweep| Some(sweep.with) == peer)
    }

    /// Notes a change of the keys, or a peer with other keys.
    fn on_divergence(&mut self, now: Instant, config: &Config) {
        self.state.on_divergence(trust_deadline(now, config));
        if self.due.is_none() {
            let intervals = if self.state.is_stale() { CATCH_UP_DELAY } else { ROUND_PERIOD };
            self.schedule(now + config.repair.interval * intervals);
        }
    }

    /// Begins the next round at this time at the latest.
    fn schedule(&mut self, at: Instant) {
        if self.round.is_none() && self.handover.is_none() {
            self.due = time::earliest([self.due, Some(at)]);
        }
    }

    /// Notes a write of the application.
    fn on_write(&mut self) {
        self.has_written = true;
        self.state.on_write();
    }

    /// Notes that this node has all keys of a peer, since both are `equal` or the peer was swept.
    fn on_confirmed<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        peer: NodeId,
        is_equal: bool,
    ) {
        self.state.release_seed(peer);
        if is_equal {
            self.gateway.on_agreement(cx, peer);
        }
        if self.state.seed().is_none() && self.handover.is_none() {
            self.history.begin_if_due(cx, peer, is_equal);
        }
    }

    /// Notes that the last few peers had the same keys as this node.
    fn on_agreement(&mut self, now: Instant) {
        self.state.on_agreement();
        if self.state.seed().is_some() || self.has_pending_barrier() {
            self.schedule(now);
        }
    }

    /// Returns the peer without which the current round does not finish.
    fn required_peer<A: Address>(&mut self, cx: &StoreContext<'_, A>) -> Option<NodeId> {
        let began = self.round.as_ref().filter(|_| self.handover.is_none())?.began;
        let is_live = |id: &NodeId| cx.table.is_live_in(id, Group::Keys);
        if let Some(seed) = self.state.seed().filter(|seed| !is_live(seed)) {
            self.state.release_seed(seed);
        }
        let source = self.history.awaited_sweep().filter(|(_, ready)| *ready <= began);
        let source = source.map(|(source, _)| source);
        if source.is_some_and(|source| !is_live(&source)) {
            self.history.give_up(cx.now);
            return self.state.seed();
        }
        self.state.seed().or(source)
    }

    fn begin_round<A: Address>(&mut self, cx: &StoreContext<'_, A>) {
        let is_urgent = self.has_pending_barrier() || self.state.is_stale();
        let has_source = self.history.awaited_sweep().is_some_and(|(_, ready)| ready <= cx.now);
        let quorum = match self.handover {
            None if is_urgent => QUORUM,
            None if has_source || self.state.seed().is_some() => 0,
            _ => 1,
        };
        let mut round = Round::new(cx.now, &mut self.rng, quorum, self.handover.is_some());
        round.is_awaited |= self.has_pending_barrier();
        round.uses_gateway =
            self.handover.is_none() && (!round.is_awaited || self.state.is_catching_up());
        self.round = Some(round);
        self.covered_barrier = self.last_barrier;
        self.has_written = false;
    }

    /// Discards the round, and begins another when the gateway can be polled again.
    fn restart_round<A: Address>(&mut self, cx: &StoreContext<'_, A>) {
        self.round = None;
        self.due = Some(cx.now + cx.timing.probe_timeout());
    }

    /// Advances the round as far as it can without waiting, and restarts its timeout.
    fn advance<A: Address>(&mut self, cx: &mut StoreContext<'_, A>) -> Option<Step> {
        let required = self.required_peer(cx);
        let round = self.round.as_mut()?;
        let step = round.advance(cx, &mut self.rng, &mut self.gateway, required);
        self.due = Some(cx.now + round.timeout(cx));
        match step {
            Some(Step::Finished) => self.finish_round(cx),
            Some(Step::Overdue(peer)) => self.history.on_sweep_failed(cx.now, peer),
            Some(Step::Swept(_)) | None => {}
        }
        step
    }

    fn finish_round<A: Address>(&mut self, cx: &StoreContext<'_, A>) {
        let Some(round) = self.round.take() else { return };
        let is_confirmed = !round.confirmed.is_empty();
        self.due = None;
        if let Some(handover) = &mut self.handover {
            *handover = if is_confirmed { Handover::Confirmed } else { Handover::Impossible };
            return;
        }
        if is_confirmed {
            self.passed_barrier = self.covered_barrier;
            let is_delivered = round.is_delivered && !self.has_written;
            self.state.on_round_finished(trust_deadline(cx.now, cx.config), is_delivered);
        }
        if cx.table.peer_count(Group::Keys) == 0 {
            return;
        }
        let ready = self.history.awaited_sweep().map(|(_, ready)| ready);
        if self.has_pending_barrier() || ready.is_some_and(|ready| ready <= cx.now) {
            self.begin_round(cx);
        } else {
            self.due =
                time::earliest([Some(cx.now + cx.config.repair.interval * ROUND_PERIOD), ready]);
        }
    }

    /// Begins a round if one is needed, or retransmits the unanswered requests of the current one. Returns whether
    /// there is a round.
    fn on_due<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        is_quiet: bool,
        is_syncing: bool,
    ) -> bool {
        let is_needed = self.has_pending_barrier()
            || self.state.seed().is_some()
            || self.history.awaited_sweep().is_some()
            || self.is_handing_over()
            || (!is_quiet && !cx.store.view().is_overflowing());
        if !is_needed {
            self.round = None;
            self.due = None;
            if is_quiet && cx.table.peer_count(Group::Keys) > 0 {
                self.state.become_quiet();
            }
            return false;
        }
        let required = self.required_peer(cx);
        match &mut self.round {
            None => self.begin_round(cx),
            Some(round) => {
                if let Some(peer) = round.on_timeout(cx, &mut self.rng, required, is_syncing) {
                    if round.is_exhausted() {
                        self.state.release_seed(peer);
                    }
                    self.history.on_sweep_failed(cx.now, peer);
                }
            }
        }
        true
    }

    pub(crate) fn on_timeout<A: Address>(&mut self, cx: &mut StoreContext<'_, A>) {
        self.history.on_timeout(cx);
    }
}

impl Timer for Synchronizer {
    fn next_timeout(&self) -> Option<Instant> {
        let search = self.state.search().and_then(|search| search.retry_at);
        time::earliest([self.due, self.history.next_timeout(), search])
    }
}

/// Returns when a node has fallen behind unless peers agree or a round finishes.
fn trust_deadline(now: Instant, config: &Config) -> Instant {
    now + config.repair.interval * ROUND_PERIOD * TRUSTED_PERIODS
}
