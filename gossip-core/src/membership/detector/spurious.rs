//! Detection of spurious timeouts, after which a node backs off.
//!
//! A long queue delays the ack of a probe, but a short one drops it. So any datagram counts that a member sends after
//! its probe has failed.

use alloc::vec::Vec;

use super::FailureDetector;
use super::probe::{Probe, RETRY_BIT};
use crate::member::Change;
use crate::membership::context::Context;
use crate::membership::timing::backoff::Signal;
use crate::{Address, ConnectionOutcome, Instant, NodeId, Status};

/// Number of failed probes that a node remembers.
const MAX_TIMED_OUT: usize = 32;

/// Number of probe intervals within which a member refutes a death that was premature, and not due to a partition.
const RECENT_DEATH_INTERVALS: u32 = 4;

/// Number of probe intervals for which a failed probe says something about the current network.
const RECENT_TIMEOUT_INTERVALS: u32 = 30;

/// A failed probe of a live member that has answered no ping since.
#[derive(Clone, Debug)]
pub(super) struct TimedOut {
    id: NodeId,
    nonce: u32,
    /// Until when a datagram of the member is a signal. It is no answer, since the member may be unable to receive.
    signals_until: Instant,
}

impl FailureDetector {
    /// Remembers a failed probe, and returns whether it is evidence. Under congestion, it takes two failures in a row
    /// to
    /// start a suspicion, because every member would have to learn of the refutation.
    pub(super) fn record_timeout<A>(
        &mut self,
        cx: &Context<'_, A>,
        id: NodeId,
        nonce: u32,
    ) -> bool {
        let is_second = self.forget_timeout(&id);
        self.timed_out.truncate(MAX_TIMED_OUT - 1);
        let signals_until = cx.now + cx.config.detector.probe_interval * RECENT_TIMEOUT_INTERVALS;
        self.timed_out.insert(0, TimedOut { id, nonce, signals_until });
        is_second || !cx.timing.is_congested() || self.suspicions.get(&id).is_some()
    }

    #[inline]
    pub(super) fn forget_timeout(&mut self, id: &NodeId) -> bool {
        let index = self.timed_out.iter().position(|probe| probe.id == *id);
        index.map(|index| self.timed_out.remove(index)).is_some()
    }

    /// Handles an ack that belongs to no running probe. If it answers a failed one, that is no evidence any more.
    pub(super) fn on_late_ack<A: Address>(&mut self, cx: &mut Context<'_, A>, nonce: u32) {
        let is_answered = |probe: &&TimedOut| probe.nonce | RETRY_BIT == nonce | RETRY_BIT;
        if let Some(&TimedOut { id, .. }) = self.timed_out.iter().find(is_answered) {
            self.on_answer(cx, id);
            self.self_checks.drop_deferred(&id);
            self.clear_evidence(cx, &id);
        }
    }

    /// Handles a successful probe. The longer timeouts of a backoff hide congestion, which still shows in slow acks,
    /// and in
    /// probes that need relays. A single lost ping is common without congestion.
    pub(super) fn check_delay<A: Address>(&mut self, cx: &mut Context<'_, A>, probe: &Probe) {
        let is_slow = || probe.started_at + 2 * cx.config.detector.probe_timeout < cx.now;
        if cx.timing.is_congested() && (probe.relays > 0 || is_slow()) {
            self.signal(cx, &probe.target.id, Signal::Weak);
        }
    }

    /// Handles a failed probe. If not even a relay or the target's host replied, the congestion lasts.
    pub(super) fn check_silence<A: Address>(&mut self, cx: &mut Context<'_, A>, probe: &Probe) {
        let is_silent = probe.nacks == 0 && probe.connection == ConnectionOutcome::Unanswered;
        if cx.timing.is_congested() && is_silent && probe.nacks_expected > 0 && !self.is_isolated()
        {
            self.signal(cx, &probe.target.id, Signal::Weak);
        }
    }

    /// Records a datagram of a member, after its records were merged.
    #[inline]
    pub(crate) fn on_datagram<A: Address>(&mut self, cx: &mut Context<'_, A>, from: &NodeId) {
        if let Some(probe) =
            self.timed_out.iter_mut().find(|it| it.id == *from && cx.now < it.signals_until)
        {
            probe.signals_until = cx.now;
            cx.stats.detector.spurious_timeouts += 1;
            self.signal(cx, from, Signal::Strong);
        }
    }

    /// Handles a change that may be a refutation. A restart is none, because the previous process did fail.
    pub(crate) fn check_refutation<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: &NodeId,
        change: Change,
    ) {
        if !change.after.is_live() || change.visible.is_some_and(|changes| changes.restarted) {
            self.forget_timeout(id);
            return;
        }
        let (signal, is_from_partition) = match (change.before, change.after) {
            (Some(Status::Dead), Status::Up) => {
                let recently = cx
                    .now
                    .saturating_sub(cx.config.detector.probe_interval * RECENT_DEATH_INTERVALS);
                (
                    Signal::Strong,
                    self.verdicts.get(id).is_none_or(|verdict| verdict.declared < recently),
                )
            }
            (Some(Status::Suspect), Status::Up) => {
                (Signal::Weak, self.suspicions.get(id).is_some_and(|it| it.is_contested))
            }
            _ => return,
        };
        if !is_from_partition || cx.timing.is_congested() {
            self.signal(cx, id, signal);
        } else if signal == Signal::Strong && cx.rules.backs_off {
            // These timeouts were right. The healing may overload a link, but a backoff would slow it on all others.
            cx.timing.backoff.alert(cx.now);
        }
    }

    fn signal<A: Address>(&mut self, cx: &mut Context<'_, A>, about: &NodeId, signal: Signal) {
        if cx.rules.backs_off {
            let before = cx.timing.backoff.factor();
            cx.timing.backoff.on_signal(cx.now, cx.table.short(about), signal);
            self.rescale_suspicions(cx, before);
        }
    }

    /// Lowers the backoff level if that is due.
    #[inline]
    pub(super) fn decay_backoff<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let before = cx.timing.backoff.factor();
        if before > 1 {
            cx.timing.backoff.decay(cx.now);
            self.rescale_suspicions(cx, before);
        }
    }

    /// Stretches or shrinks the remaining time of all suspicions, if the backoff factor is not what it was `before`.
    fn rescale_suspicions<A: Address>(&mut self, cx: &Context<'_, A>, before: u32) {
        let factor = cx.timing.backoff.factor();
        if factor == before {
            return;
        }
        let ids: Vec<_> = self.suspicions.iter_mut().map(|(id, _)| *id).collect();
        for id in ids {
            if let Some(mut suspicion) = self.suspicions.remove(&id) {
                suspicion.rescale(cx.now, before, factor);
                self.reschedule(cx, suspicion);
            }
        }
    }
}
