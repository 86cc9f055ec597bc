//! Key synchronisation: how a node knows that it has the cluster's keys, and that the cluster has its writes.
//!
//! In a quiet cluster, equal digests in pings show this at no extra cost. Under constant writes, digests rarely match,
//! so the node runs a [`round`]: it pings a few peers, and [`sweep`]s each peer whose digest differs. A sweep checks
//! off the trie subtree by subtree, and exchanges the keys that differ. A peer has *confirmed* once its digest was
//! equal or its sweep is complete. This node then has every key that the peer had when the round began. Peers that are
//! unreachable or full can lower the quorums below to one.
//!
//! | Reason for a round | Starts | Peers that must confirm |
//! | --- | --- | --- |
//! | The application sets a [`Barrier`]. | At once, or after the round of an earlier barrier | Three |
//! | The node is stale: it has joined, or a dead member has returned. | After 5 × `repair.interval`, or at once after a welcome if the last peer agreed | Three |
//! | Keys change, or digests differ. | Every 25 × `repair.interval` | One |
//!
//! A round also waits for its *required* peer, if it has one: the seed, or else the peer whose [`history`] pages are
//! waiting. In a periodic round, that peer replaces the random one. A round without a barrier or a required peer is
//! skipped if digests agree and no rumour is active, or if the store is overflowing.
//!
//! A one-way barrier and a leave need only one peer to have this node's shared keys, so they use a [`push`].
//!
//! # Joining
//!
//! 1. [`readiness`](crate::membership::readiness) chooses a member as the [`seed`], usually a ready one.
//! 2. Anti-entropy fetches the keys. [`repair`] chooses datagrams or a bulk transfer, and [`import`] leaves other zones
//!    to this zone's gateway.
//! 3. The seed confirms, and so do three random peers, by equal digests or in a round.
//! 4. [`history`] fetches the versions that the seed has seen, so that this node recognises deleted keys.
//!
//! If the seed fails before the end, the node returns to the first step, and keeps the keys that have arrived.
//!
//! # Structure
//!
//! [`Synchronizer`] schedules the rounds, and records their results in the [`state`] machine. [`handle`] feeds it
//! messages and timeouts, and answers the application's queries: caught up, settled (converged), and barrier passed.

mod handle;
pub(crate) mod history;
mod import;
mod push;
mod repair;
mod round;
mod seed;
mod state;
mod sweep;
#[cfg(test)]
mod tests;

use history::HistoryFetch;
use push::Pusher;
use round::{Round, RoundEvent};
use state::{Phase, SyncState};
use sweep::Sweep;

use super::context::StoreContext;
use crate::member::Group;
use crate::membership::cached_timer::Timer;
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::membership::gateway::Gateway;
use crate::util::log::{debug, trace};
use crate::util::rng::Rng;
use crate::util::text::Count;
use crate::{Address, Config, Instant, NodeId, time};

/// Number of peers that must confirm for a barrier or a stale node.
const QUORUM: usize = 3;

/// Repair intervals after which a stale node starts a round, unless digests agree by then.
const CATCH_UP_DELAY: u32 = 5;

/// Repair intervals between periodic rounds.
const ROUND_PERIOD: u32 = 25;

/// Number of round periods for which a node stays caught up without a confirmation.
const TRUSTED_PERIODS: u32 = 3;

/// A marker for the point in time up to which a node exchanges keys with its peers.
///
/// [`Node::keys_barrier`](crate::Node::keys_barrier) or [`Node::push_barrier`](crate::Node::push_barrier) creates a
/// barrier, and [`Keys::has_passed`](crate::Keys::has_passed) reports when the exchange is complete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Barrier {
    direction: Direction,
    number: u64,
}

/// Which of the two concurrent rounds is meant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Direction {
    #[default]
    TwoWay,
    OneWay,
}

impl Direction {
    const BOTH: [Self; 2] = [Self::TwoWay, Self::OneWay];
}

/// Schedules a node's rounds, one at a time, and tracks their results.
#[derive(Clone, Debug)]
pub(crate) struct Synchronizer {
    rng: Rng,
    pub(super) state: SyncState,
    round: Option<Round>,
    /// During a round, its retransmission timeout. Otherwise the start of the next round.
    due: Option<Instant>,
    /// The latest two-way barrier that the application has set.
    last_barrier: u64,
    /// The latest barrier that was set before the current round began. It passes when that round succeeds.
    covered_barrier: u64,
    passed_barrier: u64,
    /// Whether the application has written since the last round began.
    has_written: bool,
    pusher: Pusher,
    /// The request that hands the shared keys over, once this node is leaving.
    handover: Option<u64>,
    /// Whether the application has ever written a shared key.
    has_shared_write: bool,
    /// Whether the hand-over waits for a join to find a peer.
    awaits_join: bool,
    pub(super) history: HistoryFetch,
    gateway: Gateway,
    /// The earliest time at which this node, as a gateway, contacts another zone for a member.
    next_import_at: Instant,
}

impl Synchronizer {
    pub(crate) fn new(now: Instant, entropy: &[u8; 32]) -> Self {
        Self {
            rng: Rng::new(entropy, "convergence"),
            state: SyncState::NEW,
            round: None,
            due: None,
            last_barrier: 0,
            covered_barrier: 0,
            passed_barrier: 0,
            has_written: false,
            pusher: Pusher::default(),
            handover: None,
            has_shared_write: false,
            awaits_join: false,
            history: HistoryFetch::new(now),
            gateway: Gateway::default(),
            next_import_at: now,
        }
    }

    /// Returns whether leaving waits for a peer to confirm the shared keys.
    pub(crate) fn is_handing_over(&self) -> bool {
        self.handover.is_some() && (self.pusher.round.is_some() || self.awaits_join)
    }

    /// Marks this node as stale, because peers may have many keys that it lacks. Discards the current round, since
    /// its confirmations are out of date. Earlier equal digests count until one differs.
    pub(crate) fn fall_behind<A: Address>(&mut self, cx: &Context<'_, A>) {
        if !self.state.is_stale() {
            debug!(cx, "keys may be stale");
        }
        self.state.become_stale();
        self.gateway.reset();
        self.round = None;
        if self.has_pending_barrier() {
            self.schedule(cx.now);
        } else if self.state.seed().is_some() || self.due.is_some() {
            self.schedule(cx.now + cx.config.repair.interval * CATCH_UP_DELAY);
        }
    }

    fn has_pending_barrier(&self) -> bool {
        self.last_barrier > self.passed_barrier
    }

    fn round_mut(&mut self, direction: Direction) -> Option<&mut Round> {
        match direction {
            Direction::TwoWay => self.round.as_mut(),
            Direction::OneWay => self.pusher.round.as_mut(),
        }
    }

    /// Returns a round's sweep, if it is with this peer.
    fn sweep_with(&mut self, direction: Direction, peer: Option<NodeId>) -> Option<&mut Sweep> {
        self.round_mut(direction)?.sweep.as_mut().filter(|sweep| Some(sweep.with) == peer)
    }

    /// Handles a changed key or a differing digest, and schedules a round if none is planned.
    fn on_divergence(&mut self, now: Instant, config: &Config) {
        self.state.on_divergence(trust_deadline(now, config));
        if self.due.is_none() {
            let intervals = if self.state.is_stale() { CATCH_UP_DELAY } else { ROUND_PERIOD };
            self.schedule(now + config.repair.interval * intervals);
        }
    }

    /// Schedules a round to start no later than `at`. Does nothing during a round.
    fn schedule(&mut self, at: Instant) {
        if self.round.is_none() {
            self.due = time::earliest([self.due, Some(at)]);
        }
    }

    /// Handles a confirmation, in or outside a round. `is_equal` is whether it came from a digest instead of a sweep.
    fn on_confirmed<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        peer: NodeId,
        is_equal: bool,
    ) {
        if is_equal {
            self.gateway.on_agreement(cx, peer);
        }
        let is_seed = self.state.seed() == Some(peer);
        if is_seed && self.state.is_newcomer {
            self.history.expect(cx.now);
        }
        if is_seed || !self.state.is_fetching() {
            self.history.begin_if_due(cx, peer, is_seed && self.state.is_newcomer);
        }
        if is_seed && self.state.is_newcomer {
            debug!(cx, "keys from seed {peer:.8} have arrived, so fetching their history");
            self.state.phase = Phase::FetchingHistory { seed: peer };
        } else if is_seed {
            debug!(cx, "keys from seed {peer:.8} have arrived");
            self.state.phase = Phase::Idle;
        }
    }

    /// Stops waiting for a peer if it is the seed.
    pub(super) fn lose_seed<A: Address>(&mut self, cx: &mut Context<'_, A>, peer: NodeId) {
        if self.state.awaited_seed() == Some(peer) {
            debug!(cx, "giving up on the keys of seed {peer:.8}");
            self.state.phase = Phase::Idle;
            cx.push(Effect::Fetched { seed: peer, is_complete: false });
        }
    }

    /// Handles equal digests from the last three peers. A seed or a barrier still needs a round, which is cheap now.
    fn on_agreement<A: Address>(&mut self, cx: &Context<'_, A>) {
        if self.state.is_stale() {
            debug!(cx, "keys are no longer stale: recent peers have equal digests");
        }
        self.state.on_agreement();
        if self.state.seed().is_some() || self.has_pending_barrier() {
            self.schedule(cx.now);
        }
    }

    /// Returns the peer that must confirm before the round can finish: the seed, or else the source of waiting history
    /// pages. Gives up on that source if it is no longer live.
    fn required_peer<A: Address>(&mut self, cx: &Context<'_, A>) -> Option<NodeId> {
        let round = self.round.as_ref()?;
        // A source that has confirmed without releasing its pages needs another round.
        let source =
            self.history.source_to_sweep(round.began).filter(|id| !round.confirmed.contains(id));
        if source.is_some_and(|source| !cx.table.is_live_in(&source, Group::Keys)) {
            self.history.give_up(cx.now);
            return self.state.seed();
        }
        self.state.seed().or(source)
    }

    /// Starts a round, replacing the current one. It sends nothing until `advance` is called.
    fn begin_round(&mut self, now: Instant) {
        let is_urgent = self.has_pending_barrier() || self.state.is_stale();
        let has_required_peer =
            self.state.seed().is_some() || self.history.source_to_sweep(now).is_some();
        // Otherwise one confirmation is enough, and a required peer gives that.
        let quorum = if is_urgent { QUORUM } else { usize::from(!has_required_peer) };
        let mut round = Round::new(now, &mut self.rng, quorum, false);
        round.is_awaited |= self.has_pending_barrier();
        round.defers_to_gateway = !round.is_awaited || self.state.is_catching_up();
        self.round = Some(round);
        self.covered_barrier = self.last_barrier;
        self.has_written = false;
    }

    /// Advances the round as far as it can without waiting, and restarts its timeout.
    fn advance<A: Address>(&mut self, cx: &mut StoreContext<'_, A>) -> Option<RoundEvent> {
        let required = self.required_peer(cx);
        let round = self.round.as_mut()?;
        let event = round.advance(cx, &mut self.rng, &mut self.gateway, required);
        self.due = Some(cx.now + round.timeout(cx));
        match event {
            Some(RoundEvent::Finished) => self.finish_round(cx),
            Some(RoundEvent::Overdue(peer)) => self.history.on_sweep_failed(cx.now, peer),
            Some(RoundEvent::Swept(_)) | None => {}
        }
        event
    }

    /// Records the result of the round, and starts or schedules the next one.
    fn finish_round<A: Address>(&mut self, cx: &Context<'_, A>) {
        let Some(round) = self.round.take() else { return };
        let has_succeeded = !round.confirmed.is_empty();
        trace!(
            cx,
            "key sync round ends with {}",
            Count(round.confirmed.len() as u64, "confirmation")
        );
        self.due = None;
        if has_succeeded {
            debug_assert!(self.passed_barrier <= self.covered_barrier, "barriers pass in order");
            if self.state.is_stale() {
                debug!(cx, "keys are no longer stale: a sync round has succeeded");
            }
            self.passed_barrier = self.covered_barrier;
            let is_delivered = round.is_delivered && !self.has_written;
            self.state.on_round_finished(trust_deadline(cx.now, cx.config), is_delivered);
        }
        if cx.table.peer_count(Group::Keys) == 0 {
            return;
        }
        if self.has_pending_barrier() || self.history.source_to_sweep(cx.now).is_some() {
            self.begin_round(cx.now);
        } else {
            let periodic = cx.now + cx.config.repair.interval * ROUND_PERIOD;
            self.due = time::earliest([Some(periodic), self.history.sweep_from()]);
        }
    }

    /// Handles the expiry of `due`: starts a round, retransmits for the current one, or cancels it if it is no longer
    /// needed. Returns whether a round is running.
    ///
    /// `is_quiet` is whether digests agree and no rumour is active.
    fn on_due<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        is_quiet: bool,
        is_transferring: bool,
    ) -> bool {
        let is_needed = self.has_pending_barrier()
            || self.state.seed().is_some()
            || self.history.sweep_from().is_some()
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
            None => self.begin_round(cx.now),
            Some(round) => {
                if let Some(peer) = round.on_timeout(cx, &mut self.rng, required, is_transferring) {
                    debug!(cx, "key sync with {peer:.8} has timed out");
                    if round.is_exhausted() {
                        self.lose_seed(cx, peer);
                    }
                    self.history.on_sweep_failed(cx.now, peer);
                }
            }
        }
        true
    }
}

impl Timer for Synchronizer {
    fn next_timeout(&self) -> Option<Instant> {
        time::earliest([self.due, self.pusher.next_timeout(), self.history.next_timeout()])
    }
}

/// Returns until when a confirmation at `now` keeps this node caught up.
fn trust_deadline(now: Instant, config: &Config) -> Instant {
    now + config.repair.interval * ROUND_PERIOD * TRUSTED_PERIODS
}
