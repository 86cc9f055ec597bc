//! Detection of spurious timeouts, after which a node backs off, and of the prompt acks that end a backoff.
//!
//! A deep queue delays a probe's ack, but a shallow queue drops it. So any datagram from a member whose probe has
//! failed counts as a signal, not only the late ack.

use alloc::vec::Vec;
use core::time::Duration;

use super::FailureDetector;
use super::probe::{Probe, RETRY_BIT};
use super::target::ProbeTarget;
use crate::member::Change;
use crate::membership::context::Context;
use crate::membership::timing::backoff::Signal;
use crate::membership::timing::probe::ProbeTiming;
use crate::util::log::debug;
use crate::{Address, Instant, NodeId, Status};

/// Number of failed probes that a node remembers.
const MAX_TIMED_OUT: usize = 32;

/// A death that is refuted within this many probe intervals was premature. A later refutation suggests a partition.
const RECENT_DEATH_INTERVALS: u32 = 4;

/// Number of probe intervals for which a failed probe can still prove spurious.
const RECENT_TIMEOUT_INTERVALS: u32 = 30;

/// Number of open suspicions at which one signal raises the backoff level, and prompt acks do not lower it. One faulty
/// member cannot cause that many, and waiting for more signals would let their timeouts expire.
const MANY_SUSPICIONS: usize = 3;

/// A failed probe of a live member that has answered no ping since.
#[derive(Clone, Debug)]
pub(super) struct TimedOut {
    id: NodeId,
    nonce: u32,
    /// A datagram from the member before this time is a signal. It does not clear the failure, because the member may
    /// be unable to receive.
    signals_until: Instant,
}

impl FailureDetector {
    /// Remembers a failed probe, and returns whether it is evidence. Under congestion, it takes two failures in a row
    /// to start a suspicion, because every member would have to learn of the refutation.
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

    /// Forgets a member's failed probe. Returns whether there was one.
    #[inline]
    pub(super) fn forget_timeout(&mut self, id: &NodeId) -> bool {
        self.timed_out.extract_if(.., |probe| probe.id == *id).next().is_some()
    }

    /// Handles an ack that matches no running probe. If it matches a failed probe, that evidence is withdrawn.
    pub(super) fn on_late_ack<A: Address>(&mut self, cx: &mut Context<'_, A>, nonce: u32) {
        let is_answered = |probe: &&TimedOut| (probe.nonce | RETRY_BIT) == (nonce | RETRY_BIT);
        if let Some(&TimedOut { id, .. }) = self.timed_out.iter().find(is_answered) {
            debug!(cx, "late ack from {id:.8} withdraws its failed probe");
            self.on_answer(cx, id);
            self.self_checks.drop_deferred(&id);
            self.clear_evidence(cx, &id);
        }
    }

    /// Checks a successful probe for congestion, which the longer timeouts of a backoff would hide. The need for relays
    /// is a signal. A single lost ping is not, because it is common without congestion.
    pub(super) fn check_delay<A: Address>(&mut self, cx: &mut Context<'_, A>, probe: &Probe) {
        if cx.timing.is_congested() && probe.relays > 0 {
            self.signal(cx, &probe.target.id, Signal::Weak);
        }
    }

    /// Checks whether a member's datagram proves a timeout spurious. Call it after merging the datagram's records.
    #[inline]
    pub(crate) fn on_datagram<A: Address>(&mut self, cx: &mut Context<'_, A>, from: &NodeId) {
        if let Some(probe) =
            self.timed_out.iter_mut().find(|it| it.id == *from && cx.now < it.signals_until)
        {
            probe.signals_until = cx.now;
            cx.stats.detector.spurious_timeouts += 1;
            debug!(cx, "datagram from {from:.8} shows that its probe timed out spuriously");
            self.signal(cx, from, Signal::Strong);
        }
        self.on_suspect_heard(cx, from);
    }

    /// Checks whether a record change refutes a suspicion or death. A restart does not, because the previous process
    /// did fail.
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
                let is_old =
                    self.verdicts.get(id).is_none_or(|verdict| verdict.declared < recently);
                (Signal::Strong, is_old)
            }
            (Some(Status::Suspect), Status::Up) => {
                (Signal::Weak, self.suspicions.get(id).is_some_and(|it| it.is_contested))
            }
            _ => return,
        };
        if !is_from_partition || cx.timing.is_congested() {
            self.signal(cx, id, signal);
        } else if signal == Signal::Strong && cx.rules.backs_off {
            // These timeouts were correct. Healing may overload one link, but a backoff would slow it on all links.
            cx.timing.backoff.alert(cx.now);
        }
    }

    fn signal<A: Address>(&mut self, cx: &mut Context<'_, A>, about: &NodeId, signal: Signal) {
        if cx.rules.backs_off {
            // Pings to an unverified member may be withheld.
            if cx.table.is_verified(about) {
                self.recovery_target = Some(*about);
            }
            let before = cx.timing.backoff.factor();
            cx.timing.backoff.on_signal(cx.now, cx.table.short(about), signal);
            self.update_backoff(cx, before);
        }
    }

    /// Checks whether a probe helps to end a backoff. It has an `rtt` if its first ping was acked.
    ///
    /// Each prompt ack releases one ping, so that a free link proves itself within a few RTTs. The ping goes to the
    /// member of the last signal, because most other paths may avoid the congested link. A lost ping ends this until
    /// the next signal, or each ack within a large site would send another over the full link.
    pub(super) fn check_recovery<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        rtt: Option<Duration>,
    ) {
        let backoff = &mut cx.timing.backoff;
        if !backoff.is_alert(cx.now) {
            // Suspects are not monitored, and may be the most distant members.
            if self.suspicions.len() == 0
                && let Some(rings) = self.schedule.rings()
                && let Some(longest) = rings.longest_rtt()
            {
                backoff.set_usual_rtt(longest);
            }
            return;
        }
        let before = backoff.factor();
        let is_prompt = rtt.is_some_and(|rtt| backoff.on_rtt(cx.now, rtt));
        if backoff.on_probe(is_prompt && self.suspicions.len() < MANY_SUSPICIONS)
            && let Some(id) = self.recovery_target.take()
        {
            let timing = ProbeTiming::one_ping(cx.timing.probe_timeout());
            self.start_probe(cx, ProbeTarget::unmonitored(id), timing);
        }
        self.update_backoff(cx, before);
    }

    /// Applies the changes of the backoff level that are due. Rescales all suspicions if the factor is no longer
    /// the one from `before`.
    pub(super) fn update_backoff<A: Address>(&mut self, cx: &mut Context<'_, A>, before: u32) {
        let backoff = &mut cx.timing.backoff;
        backoff.decay(cx.now);
        if self.suspicions.len() >= MANY_SUSPICIONS {
            backoff.raise_early(cx.now);
        }
        let factor = backoff.factor();
        if factor == before {
            return;
        }
        debug!(cx, "backoff factor changes from {before} to {factor}");
        let ids: Vec<_> = self.suspicions.iter_mut().map(|(id, _)| *id).collect();
        for id in ids {
            self.update_suspicion(cx, &id, |suspicion| suspicion.rescale(before, factor));
        }
    }
}
