//! Suspicion: what a node does while a suspect has time to refute.
//!
//! [`timing::suspicion`](crate::membership::timing::suspicion) computes the durations.
//!
//! With [`DetectorKind::Swim`](crate::DetectorKind::Swim), any node whose suspicion timeout expires marks the suspect
//! as dead.
//!
//! With [`DetectorKind::Rings`](crate::DetectorKind::Rings), only an *accuser* may do so: a node whose own probe
//! failed. An accuser
//!
//! 1. keeps pinging the suspect and delays announcing the suspicion, because most slow members respond in that time.
//!    The delay is longer if the suspect recently refuted a suspicion from any node;
//! 2. announces the suspicion, which makes the suspect's other monitors, or all members of a small cluster, probe it
//!    immediately. On slow links it also notifies the monitors directly. If no member confirms, it announces again,
//!    because after a mass crash the first announcement may have reached only dead members;
//! 3. starts a final probe that ends with the suspicion timeout, which lasts at least three probes;
//! 4. marks the suspect as dead if that probe fails and the evidence suffices (`evaluate`). Otherwise it probes again
//!    after four probe intervals.
//!
//! The verdict thus comes from the failure of the final probe, never from the suspicion's timer, which only starts
//! probes. An ack cancels a private suspicion. An announced suspicion needs a refutation, so an ack only turns the
//! accuser into a bystander.
//!
//! All other nodes are *bystanders*. They ping the suspect once, unless the cluster is large or congested. They probe
//! it if no accuser has decided when the maximum timeout expires, or sooner under congestion.

use alloc::boxed::Box;
use core::time::Duration;

use super::FailureDetector;
use super::probe::Probe;
use super::rings::{RINGS, notify_monitors};
use super::target::ProbeTarget;
use crate::member::{Accusation, Level};
use crate::membership::context::Context;
use crate::membership::effect::{Effect, ReportedVerdict};
use crate::membership::timing::probe::{
    ProbeTiming, ack_timeout, direct_timeout, expected_ack_time,
};
use crate::membership::timing::suspicion::{
    announce_delay, flap_delay, next_check, stall_timeout, suspicion_timeout_for,
};
use crate::util::log::{Seconds, debug};
use crate::util::rtt::Rtt;
use crate::{Address, ConnectionOutcome, FailedProbe, Incarnation, Instant, NodeId};

/// An accuser starts its final probe once less than this time is left for another ping.
const MIN_PING_TIME: Duration = Duration::from_millis(1);

/// With at least this many peers, bystanders ping a suspect only after a partition or a spurious timeout.
const LARGE_CLUSTER: usize = 256;

/// A suspicion in progress.
#[derive(Clone, Debug)]
pub(crate) struct Suspicion {
    pub(super) target: ProbeTarget,
    /// When this node raised the suspicion or first learned of it.
    pub(super) heard_at: Instant,
    /// For this node's own suspicion, `heard_at` plus the flap delay. For a received one, `heard_at` minus the announce
    /// delay, so that the timeout starts at about the same time on all nodes.
    timeout_start: Instant,
    pub(super) incarnation: Incarnation,
    /// The end of the suspicion timeout. [`deadline`](Self::deadline) also allows for a stalled process.
    pub(super) expires_at: Instant,
    /// The earliest end of the timeout while the suspect's process evidently exists.
    stall_until: Instant,
    /// Whether a datagram from the suspect has arrived during this suspicion.
    has_sent: bool,
    /// The nonce of the latest ping or probe that this suspicion started.
    probe: Option<u32>,
    /// This node's own last probe of the suspect, if it failed: the node is then an accuser.
    pub(super) evidence: Option<FailedProbe>,
    /// When to announce the suspicion, or `None` once it is public.
    pub(super) private_until: Option<Instant>,
    /// The connectivity epoch of the last failed probe or ping.
    pub(super) connectivity_epoch: u32,
    /// Whether the suspect has answered, or a verdict about it was doubted. Every verdict is then verified.
    pub(super) is_contested: bool,
    pub(super) verification: Option<Box<Verification>>,
}

/// Another node's verdict, which waits for the pings with this nonce.
#[derive(Clone, Debug)]
pub(super) struct Verification {
    pub(super) nonce: u32,
    pub(super) verdict: ReportedVerdict,
}

impl Suspicion {
    pub(super) fn new(
        now: Instant,
        target: ProbeTarget,
        incarnation: Incarnation,
        connectivity_epoch: u32,
    ) -> Self {
        Self {
            target,
            heard_at: now,
            timeout_start: now,
            incarnation,
            expires_at: now,
            stall_until: now,
            has_sent: false,
            probe: None,
            evidence: None,
            private_until: None,
            connectivity_epoch,
            is_contested: false,
            verification: None,
        }
    }

    /// Returns when the timeout ends, which is later for a stalled process.
    #[cfg_attr(target_os = "none", inline(never))]
    pub(super) fn deadline(&self) -> Instant {
        if self.is_stalled() { self.expires_at.max(self.stall_until) } else { self.expires_at }
    }

    /// Returns whether the suspect ignores this node's probes, although its process exists: its host accepts
    /// connections, or it still sends, as when only its downlink is overloaded.
    fn is_stalled(&self) -> bool {
        self.evidence
            .is_some_and(|it| self.has_sent || it.connection == Some(ConnectionOutcome::Accepted))
    }

    /// Returns whether the suspect has had a chance to refute, so that another node's verdict needs no verification.
    pub(super) fn expects_verdict<A: Address>(&self, cx: &Context<'_, A>) -> bool {
        // Under congestion, a single ping is probably lost.
        let was_pinged =
            self.evidence.is_some() || (self.probe.is_some() && !cx.timing.is_congested());
        let could_refute = was_pinged || trusts_rumor(cx);
        could_refute && !self.is_contested && self.heard_at + cx.timing.probe_timeout() <= cx.now
    }

    /// Adds a failed probe to the evidence. Returns whether it is the first.
    fn add_evidence<A>(&mut self, cx: &Context<'_, A>, probe: &Probe) -> bool {
        let mut evidence = probe.evidence(cx);
        if let Some(earlier) = self.evidence {
            // Only the first probe may have had the time for a reply from a far zone.
            evidence.zone_answered = evidence.zone_answered.or(earlier.zone_answered);
            // A stalled process stops accepting once its listen queue is full, so keep the earlier outcome.
            if probe.connection == ConnectionOutcome::Unanswered {
                evidence.connection = earlier.connection.or(evidence.connection);
            }
        } else {
            self.stall_until = probe.started_at + stall_timeout(cx);
        }
        self.evidence.replace(evidence).is_none()
    }

    /// Converts the timeout from one backoff factor to another. That includes the part that has passed, because a
    /// backoff often starts shortly before the deadline.
    pub(super) fn rescale(&mut self, from: u32, to: u32) {
        let start = self.timeout_start;
        let rescale = |at: Instant| start + at.saturating_duration_since(start) * to / from;
        self.private_until = self.private_until.map(rescale);
        self.expires_at = rescale(self.expires_at);
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        self.heard_at = self.heard_at + pause;
        self.timeout_start = self.timeout_start + pause;
        self.expires_at = self.expires_at + pause;
        self.stall_until = self.stall_until + pause;
        self.private_until = self.private_until.map(|until| until + pause);
    }
}

/// The outcome of evaluating the evidence against a suspect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evaluation {
    /// This node has no quorum, or a search has ended since the probe started, so the fault may be its own.
    CutOff,
    /// The suspect has too few accusers.
    Unconfirmed,
    Dead,
}

impl FailureDetector {
    /// Handles a suspect record: starts a suspicion, or shortens it if the record has gained accusers.
    pub(super) fn suspect<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: NodeId,
        accusation: &Accusation,
    ) {
        let incarnation = accusation.incarnation;
        // An unreliable private suspicion is discarded, and this node starts again as a bystander.
        let known = self.suspicions.remove(&id);
        let known =
            known.filter(|known| known.incarnation == incarnation && !self.is_unreliable(known));
        let is_new = known.is_none();
        let target = self.schedule.target(id);
        let mut suspicion = known.unwrap_or_else(|| {
            let connectivity_epoch = self.search.connectivity_epoch();
            let mut suspicion = Suspicion::new(cx.now, target, incarnation, connectivity_epoch);
            suspicion.timeout_start = cx.now.saturating_sub(announce_delay(cx));
            suspicion
        });
        // The suspicion is public, which cancels any remaining flap delay.
        suspicion.timeout_start = suspicion.timeout_start.min(cx.now);
        // A bystander uses the maximum timeout, to let the accusers decide first.
        let may_declare = suspicion.evidence.is_some() || !cx.rules.needs_evidence;
        let accusers = if may_declare { accusation.accusers.as_slice().len() } else { 1 };
        let old_deadline = suspicion.deadline();
        suspicion.expires_at = suspicion.timeout_start + suspicion_timeout_for(cx, &id, accusers);
        if suspicion.private_until.take().is_some() {
            // Another node announced first, so confirm without further delay.
            announce_suspicion(cx, id, incarnation);
        }
        if is_new && gives_second_opinion(cx, target) {
            suspicion.probe = self.probe(cx, target);
        } else if is_new && !trusts_rumor(cx) && !cx.timing.is_congested() {
            // Pinging now saves verifying the verdict, which would delay it at each hop. Under congestion, it would not.
            suspicion.probe =
                self.start_probe(cx, target, ProbeTiming::one_ping(ack_timeout(cx, target.rtt)));
        } else if cx.rules.needs_evidence && suspicion.evidence.is_some() {
            self.align_final_probe(cx, &mut suspicion, old_deadline);
        }
        self.reschedule(cx, suspicion);
    }

    /// Handles a datagram from a member, if it is a suspect. That does not clear it, because it may be unable to receive.
    #[inline]
    pub(super) fn on_suspect_heard<A: Address>(&mut self, cx: &mut Context<'_, A>, id: &NodeId) {
        // The first condition saves hashing the id of each datagram's sender.
        if self.suspicions.len() > 0
            && cx.rules.needs_evidence
            && self.suspicions.get(id).is_some_and(|it| !it.has_sent)
        {
            self.update_suspicion(cx, id, |suspicion| suspicion.has_sent = true);
        }
    }

    /// Applies a change that may move the deadline of a member's suspicion.
    pub(super) fn update_suspicion<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: &NodeId,
        change: impl FnOnce(&mut Suspicion),
    ) {
        let Some(mut suspicion) = self.suspicions.remove(id) else { return };
        let old_deadline = suspicion.deadline();
        change(&mut suspicion);
        let is_shortened = cx.now < old_deadline && suspicion.deadline() < old_deadline;
        if is_shortened && suspicion.evidence.is_some() {
            self.align_final_probe(cx, &mut suspicion, old_deadline);
        }
        self.reschedule(cx, suspicion);
    }

    /// Makes an accuser's final probe end at the deadline, which may have moved, or as soon after it as possible.
    fn align_final_probe<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        suspicion: &mut Suspicion,
        old_deadline: Instant,
    ) {
        let deadline = suspicion.deadline();
        let running = suspicion.probe.and_then(|nonce| self.probes.entry(&nonce));
        // A running full probe always finishes. A single ping is superseded if the deadline has moved closer.
        if running.is_some_and(|(_, probe)| probe.is_full_probe || deadline >= old_deadline) {
            return;
        }
        // A ping from a backoff that has ended may outlast even a distant deadline.
        let is_too_slow = running.is_some_and(|(ends_at, _)| ends_at > deadline);
        let time_left = deadline.saturating_duration_since(cx.now);
        let rtt = self.schedule.target(suspicion.target.id).rtt;
        if time_left.is_zero() {
            suspicion.probe = self.probe(cx, ProbeTarget { ring: None, ..suspicion.target });
        } else if is_too_slow || time_left < ProbeTiming::of(cx, rtt).duration * 2 {
            suspicion.probe = self.next_ping(cx, suspicion);
        }
    }

    /// Handles a failed full probe, unless a self-check or search defers it.
    pub(super) fn on_failure<A: Address>(&mut self, cx: &mut Context<'_, A>, probe: &Probe) {
        if !cx.rules.detects_isolation || !self.defer_failure(cx, probe) {
            self.on_confirmed_failure(cx, probe);
        } else if self.search.is_searching() {
            self.keep_probing(cx, &probe.target.id, probe.connectivity_epoch);
        }
    }

    /// Counts a failed full probe as evidence: starts a private suspicion, confirms a public one, or marks the suspect
    /// as dead if the deadline has passed.
    pub(super) fn on_confirmed_failure<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        probe: &Probe,
    ) {
        let Probe { target, incarnation, connectivity_epoch, .. } = *probe;
        let id = target.id;
        // The record may have changed while a self-check deferred the probe.
        if !probe.is_about_current_record(cx) {
            return;
        }
        let known = self.suspicions.remove(&id);
        let known = known.filter(|known| known.incarnation == incarnation);
        let mut suspicion = known.unwrap_or_else(|| {
            let mut suspicion = Suspicion::new(cx.now, target, incarnation, connectivity_epoch);
            suspicion.timeout_start = cx.now + flap_delay(cx, &id);
            suspicion.expires_at = suspicion.timeout_start + suspicion_timeout_for(cx, &id, 1);
            let announce_at = suspicion.timeout_start + announce_delay(cx);
            debug!(cx, "suspecting {id:.8}, to be announced at {}", Seconds(announce_at));
            suspicion.private_until = (announce_at > cx.now).then_some(announce_at);
            suspicion
        });
        let is_first = suspicion.add_evidence(cx, probe);
        let is_expired = suspicion.deadline() <= cx.now;
        let is_private = suspicion.private_until.is_some();
        let evaluation = self.evaluate_suspicion(cx, &suspicion, connectivity_epoch);
        self.reschedule(cx, suspicion);
        if !cx.rules.needs_evidence {
            return announce_suspicion(cx, id, incarnation);
        }
        if is_first && !is_private {
            // A node's first failed probe never leads to a verdict, even after the deadline.
            announce_suspicion(cx, id, incarnation);
        } else if is_expired && evaluation == Evaluation::Dead {
            return declare_dead(cx, id, incarnation);
        } else if is_expired && evaluation == Evaluation::CutOff {
            debug!(cx, "not marking {id:.8} as dead, because this node may be cut off");
        } else if is_expired {
            debug!(cx, "not marking {id:.8} as dead, because no other member suspects it");
            // The members that could confirm may not have learned of the suspicion.
            cx.push(Effect::Spread { id });
        }
        self.keep_probing(cx, &id, connectivity_epoch);
    }

    /// Advances a suspicion after an unanswered ping or probe: announces it if that is due, and starts an accuser's
    /// next ping.
    pub(super) fn keep_probing<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: &NodeId,
        connectivity_epoch: u32,
    ) {
        let Some(mut suspicion) = self.suspicions.remove(id) else { return };
        suspicion.connectivity_epoch = connectivity_epoch;
        if !self.is_unreliable(&suspicion)
            && suspicion.private_until.take_if(|until| *until <= cx.now).is_some()
        {
            // If the announcement is late, shift the timeout so that the suspect keeps its full time to refute.
            let timeout_start = cx.now.saturating_sub(announce_delay(cx));
            suspicion.timeout_start = suspicion.timeout_start.max(timeout_start);
            let expires_at = suspicion.timeout_start + suspicion_timeout_for(cx, id, 1);
            suspicion.expires_at = suspicion.expires_at.max(expires_at);
            announce_suspicion(cx, *id, suspicion.incarnation);
        }
        if suspicion.evidence.is_some() && !self.is_probing(&suspicion) {
            suspicion.probe = self.next_ping(cx, &suspicion);
        }
        self.reschedule(cx, suspicion);
    }

    /// Starts an accuser's next ping, or its final probe if only that fits before the deadline. Returns the nonce.
    fn next_ping<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        suspicion: &Suspicion,
    ) -> Option<u32> {
        let target = ProbeTarget { ring: None, ..suspicion.target };
        let time_left = suspicion.deadline().saturating_duration_since(cx.now);
        if time_left.is_zero() {
            // The final probe was inconclusive. The suspicion's timer starts the next one.
            return None;
        }
        let until_final_probe = time_left.saturating_sub(ProbeTiming::of(cx, target.rtt).duration);
        if until_final_probe < MIN_PING_TIME {
            return self.probe(cx, target);
        }
        let timeout = if let Some(announce_at) = suspicion.private_until
            && announce_at > cx.now
        {
            // Ping faster while the suspicion is private, because an ack saves a rumour. The last of these pings times
            // out when the announcement is due, and triggers it.
            let fast = direct_timeout(cx, target.rtt).max(expected_ack_time(cx, target.rtt));
            fast.min(announce_at.saturating_duration_since(cx.now))
        } else {
            ack_timeout(cx, target.rtt)
        };
        let duration = timeout.min(until_final_probe);
        self.start_probe(cx, target, ProbeTiming::one_ping(duration))
    }

    /// Handles a suspicion's timer. SWIM marks the suspect as dead, whereas the default detector only probes it.
    pub(super) fn on_suspicion_timeout<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: NodeId,
        mut suspicion: Suspicion,
    ) {
        if !cx.rules.needs_evidence {
            let incarnation = suspicion.incarnation;
            self.reschedule(cx, suspicion);
            return declare_dead(cx, id, incarnation);
        }
        if !self.is_probing(&suspicion) && self.may_probe(cx) {
            suspicion.probe = self.probe(cx, ProbeTarget { ring: None, ..suspicion.target });
        }
        self.reschedule(cx, suspicion);
    }

    /// Handles an ack from a suspect, which cancels a private suspicion and otherwise makes this node a bystander.
    /// Under SWIM's rules, only a refutation counts.
    pub(super) fn clear_evidence<A: Address>(&mut self, cx: &Context<'_, A>, id: &NodeId) {
        if !cx.rules.needs_evidence {
            return;
        }
        let Some(mut suspicion) = self.suspicions.remove(id) else { return };
        if suspicion.private_until.is_some() {
            debug!(cx, "ack from {id:.8} ends its suspicion before the announcement");
            return;
        }
        suspicion.is_contested = true;
        suspicion.verification = None;
        if suspicion.evidence.take().is_some() {
            debug!(cx, "ack from suspect {id:.8} withdraws this node's evidence");
            suspicion.expires_at = suspicion.timeout_start + suspicion_timeout_for(cx, id, 1);
        }
        self.reschedule(cx, suspicion);
    }

    /// Returns whether a private suspicion rests on probes that may have failed because this node
    /// was cut off.
    fn is_unreliable(&self, suspicion: &Suspicion) -> bool {
        let is_stale = suspicion.connectivity_epoch != self.search.connectivity_epoch();
        suspicion.private_until.is_some() && (self.search.is_searching() || is_stale)
    }

    fn is_probing(&self, suspicion: &Suspicion) -> bool {
        suspicion.probe.is_some_and(|nonce| self.probes.get(&nonce).is_some())
    }

    /// Stores a suspicion and sets its timer. Handlers remove a suspicion to update it, and put it back with this.
    pub(super) fn reschedule<A: Address>(&mut self, cx: &Context<'_, A>, suspicion: Suspicion) {
        let next = next_check(cx, suspicion.deadline(), suspicion.evidence.is_some());
        self.suspicions.set(suspicion.target.id, next, suspicion);
    }
}

/// Returns whether this node probes a member that another has accused, as the member's monitors do.
///
/// In a small cluster, two or three members may hold all rings of a suspect, which are too few accusers for the minimum
/// timeout. So all members probe it, unless the network is congested. They are no more than a large cluster's monitors.
fn gives_second_opinion<A: Address>(cx: &Context<'_, A>, suspect: ProbeTarget) -> bool {
    let is_small = cx.table.live_count() <= usize::from(RINGS);
    suspect.ring.is_some() || (is_small && cx.rules.needs_evidence && !cx.timing.is_congested())
}

/// Returns whether a bystander relies on the rumour to notify a suspect. A ping is safer, because the rumour may be
/// stuck on an unrelated link, but the pings of a large cluster would flood the suspect.
fn trusts_rumor<A: Address>(cx: &Context<'_, A>) -> bool {
    !cx.rules.verifies_verdicts
        || (cx.table.live_count() >= LARGE_CLUSTER && !cx.timing.backoff.is_alert(cx.now))
}

pub(super) fn announce_suspicion<A: Address>(
    cx: &mut Context<'_, A>,
    id: NodeId,
    incarnation: Incarnation,
) {
    cx.stats.detector.suspicions_raised += 1;
    debug!(cx, "announcing the suspicion of {id:.8}");
    accuse(cx, id, incarnation, Level::Suspect);
    // On slow links, the rumour would take longer to reach the other monitors than their probes take.
    if expected_ack_time(cx, Rtt::UNKNOWN) > cx.timing.probe_timeout() / 2 {
        notify_monitors(cx, id);
    }
}

fn declare_dead<A: Address>(cx: &mut Context<'_, A>, id: NodeId, incarnation: Incarnation) {
    cx.stats.detector.deaths_declared += 1;
    debug!(cx, "marking {id:.8} as dead");
    accuse(cx, id, incarnation, Level::Dead);
}

fn accuse<A: Address>(cx: &mut Context<'_, A>, id: NodeId, incarnation: Incarnation, level: Level) {
    let accusation = Accusation::new(incarnation, level, cx.table.local().short);
    cx.push(Effect::Accuse { id, accusation });
}
