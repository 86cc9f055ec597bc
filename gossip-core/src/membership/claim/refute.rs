//! Refutation of accusations, and flap damping.
//!
//! A node sends its refutation to the peer that delivered the accusation, and spreads it as a rumour. It does not
//! notify every accuser in the record: that prevents no suspicion, and a forged record could direct datagrams at any
//! member.
//!
//! A node that is repeatedly marked as dead delays its refutation, so that others do not see it flap. The first death
//! in ten minutes is refuted immediately, and the n-th after 5 s × 2^n, up to five minutes. A death counts if two live
//! members (or the only peer) accuse the node, and the node knows that it was slow, paused or cut off in the last
//! minute. A death does not count if the node learns of it while still isolated, as from its first ack. A node that has
//! suspected its only peer was just as cut off, so its next death does not count either.
//!
//! A node is *unreachable* if it learned of an accusation more than eight probe intervals ago and has since received no
//! ping other than ping-backs. It learns of suspicions from the acks to its own probes and would otherwise refute them
//! indefinitely, so it counts every accusation as a death until a ping arrives. A false accusation cannot cause this,
//! because it does not stop the monitors' pings.

use alloc::vec::Vec;
use core::mem::take;
use core::time::Duration;

use super::{LocalCondition, OwnClaim, own_incarnation};
use crate::member::{Accusation, Level, Phase};
use crate::membership::context::State;
use crate::membership::rules::ACCUSERS_NEEDED;
use crate::util::backoff::Backoff;
use crate::util::log::debug;
use crate::{Address, Event, Incarnation, Instant, LocalEvent};

/// Time for which a death counts as a flap.
const FLAP_WINDOW: Duration = Duration::from_mins(10);

/// Maximum number of deaths that a node remembers.
const MAX_DEATHS: usize = 8;

/// From the second death on, the hold-down is `BASE_HOLD_DOWN` × 2^deaths.
const BASE_HOLD_DOWN: Duration = Duration::from_secs(5);
const MAX_HOLD_DOWN: Duration = Duration::from_mins(5);

/// Number of probe intervals after an accusation within which a reachable node is pinged.
const UNPINGED_INTERVALS: u32 = 8;

/// The recent deaths of a node, and the hold-down in which it refutes nothing.
#[derive(Clone, Debug, Default)]
pub(super) struct FlapDamping {
    /// Times at which this node learned of its last deaths, latest first.
    deaths: Vec<Instant>,
    /// When this node refutes a death, and the incarnation that it refutes.
    delayed_refutation: Option<(Instant, Incarnation)>,
    /// When this node received the first accusation since the last ping at its address.
    unpinged_since: Option<Instant>,
    /// Whether this node is held down because it is unreachable, so that a ping ends the hold-down.
    awaits_ping: bool,
    /// Whether a partition from the last peer can explain the next death.
    expects_death: bool,
}

impl FlapDamping {
    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.delayed_refutation.map(|(at, _)| at)
    }

    pub(super) fn is_held_down(&self) -> bool {
        self.delayed_refutation.is_some()
    }

    /// Ends the hold-down without a refutation: a node that leaves need not return.
    pub(super) fn cancel(&mut self) {
        self.delayed_refutation = None;
    }

    /// Returns whether this node was accused a while ago, and no ping has reached its address since.
    fn is_unreachable<A>(&self, state: &State<A>) -> bool {
        let timeout = state.timing.retry_interval() * UNPINGED_INTERVALS;
        self.unpinged_since.is_some_and(|since| since + timeout < state.now)
    }
}

impl<A: Address> OwnClaim<A> {
    pub(crate) fn is_unreachable(&self, state: &State<A>) -> bool {
        self.damping.is_unreachable(state)
    }

    /// Handles the suspicion or death of the last live peer. If a partition caused it, that peer accuses this node too.
    pub(crate) fn on_last_peer_lost(&mut self) {
        self.damping.expects_death = true;
    }

    /// Records a ping other than a ping-back. It ends a hold-down that was due to being unreachable.
    pub(crate) fn on_reached(&mut self, now: Instant) {
        self.damping.unpinged_since = None;
        if self.damping.awaits_ping
            && let Some((at, _)) = &mut self.damping.delayed_refutation
        {
            *at = now;
        }
    }

    /// Handles an accusation against this node. Returns whether the sender should receive this
    /// node's record.
    pub(super) fn on_accusation(
        &mut self,
        state: &mut State<A>,
        accusation: &Accusation,
        condition: LocalCondition,
    ) -> bool {
        let accused = accusation.incarnation;
        let ours = own_incarnation(state);
        let phase = state.table.local_claim().phase;
        if accused.generation() != ours.generation() || phase == Phase::Left {
            return false;
        }
        if accused < ours {
            // The sender missed the refutation.
            return state.rules.repeats_refutations;
        }
        let dead = accusation.level >= Level::Dead;
        self.report_accusation(state, dead);
        if phase == Phase::Leaving {
            // A leaving member that is marked as dead counts as left. It does not refute a suspicion either, which may
            // already be a verdict elsewhere, because a member must not come back after leaving.
            if dead {
                self.enter_stage(state, Phase::Left, false);
            }
            return false;
        }
        // A stale suspicion does not end the hold-down.
        let is_held_down = self.damping.delayed_refutation.is_some_and(|(_, last)| accused <= last);
        self.damping.unpinged_since.get_or_insert(state.now);
        // For an unreachable node a suspicion counts as a death: it would refute most of them in time.
        let counts_as_death = self.damping.is_unreachable(state)
            || (dead && condition.is_degraded && is_supported(state, accusation));
        if (is_held_down || counts_as_death) && self.delay_refutation(state, accused) {
            return false;
        }
        self.refute(state, accused);
        true
    }

    /// Counts an accusation of the current incarnation, and reports it at most once per interval.
    fn report_accusation(&mut self, state: &mut State<A>, dead: bool) {
        state.stats.local.accusations += 1;
        debug!(
            state,
            "another member reports this node as {}",
            if dead { "dead" } else { "suspect" }
        );
        let now = state.now;
        let interval = state.config.detector.probe_interval;
        let is_recent = |at| now.saturating_duration_since(at) < interval;
        if !self.reported_at.is_some_and(is_recent) {
            self.reported_at = Some(now);
            state.cx().emit(Event::Local(LocalEvent::Accused { dead }));
        }
    }

    fn refute(&mut self, state: &mut State<A>, accused: Incarnation) {
        state.stats.local.refutations += 1;
        debug!(state, "refuting incarnation {accused}");
        state.timing.health.on_accused(state.now, state.config.detector.probe_interval);
        self.bump_incarnation(state, accused, |_| ());
    }

    /// Counts a death, and starts a hold-down if this node is flapping. Returns whether the refutation is delayed.
    fn delay_refutation(&mut self, state: &State<A>, accused: Incarnation) -> bool {
        if let Some((_, last)) = &mut self.damping.delayed_refutation {
            *last = accused.max(*last);
            return true;
        }
        // If the cluster has grown since, the last peer had really crashed.
        let is_expected = take(&mut self.damping.expects_death) && state.table.live_count() <= 1;
        if !state.rules.damps_flapping || is_expected {
            return false;
        }
        let deaths = &mut self.damping.deaths;
        deaths.retain(|at| state.now.saturating_duration_since(*at) < FLAP_WINDOW);
        deaths.truncate(MAX_DEATHS - 1);
        deaths.insert(0, state.now);
        if deaths.len() < 2 {
            return false;
        }
        let hold_down = Backoff::new(deaths.len() as u8).delay(BASE_HOLD_DOWN).min(MAX_HOLD_DOWN);
        debug!(state, "flapping, so delaying the refutation by {hold_down:?}");
        self.damping.delayed_refutation = Some((state.now + hold_down, accused));
        self.damping.awaits_ping = self.damping.is_unreachable(state);
        true
    }

    pub(super) fn on_hold_down_timeout(&mut self, state: &mut State<A>) {
        let now = state.now;
        let ours = own_incarnation(state);
        if let Some((_, accused)) = self.damping.delayed_refutation.take_if(|(at, _)| *at <= now)
            && accused.generation() == ours.generation()
            && accused >= ours
        {
            self.refute(state, accused);
        }
    }
}

/// Returns whether an accusation has enough live accusers for a verdict.
fn is_supported<A: Address>(state: &State<A>, accusation: &Accusation) -> bool {
    let needed = ACCUSERS_NEEDED.min(state.table.live_count());
    state.table.live_accusers(accusation).count() >= needed
}
