//! Suspicion: how long a suspect has to refute, and the evidence needed to mark it as dead.
//!
//! With [`DetectorKind::Swim`](crate::DetectorKind::Swim), any node whose suspicion timeout expires marks the suspect
//! as dead.
//!
//! With [`DetectorKind::Rings`](crate::DetectorKind::Rings), only an *accuser* may do so: a node whose own probe
//! failed. An accuser
//!
//! 1. keeps pinging the suspect and delays announcing the suspicion, because most slow members respond in that time.
//!    The delay is longer if the suspect recently refuted a suspicion from any node;
//! 2. announces the suspicion, which makes the suspect's other monitors probe it immediately. On slow links it also
//!    notifies them directly. If no member confirms, it announces again, because after a mass crash the first
//!    announcement may have reached only dead members;
//! 3. starts a final probe that ends with the suspicion timeout, which lasts at least three probes;
//! 4. marks the suspect as dead if that probe fails, a second member accuses the suspect too, and it has heard from
//!    three other members since the suspicion began.
//!
//! The second accuser keeps a single node on a lossy link from evicting healthy members. It is required only if such a
//! member exists, and a signed cluster waits at most 20 probe intervals for it. If fewer than three others have
//! responded recently, those suffice, but there must be at least one unless the suspect is the only peer. With a
//! threshold above three, one half of a small cluster could never mark the other half as dead.
//!
//! All other nodes are bystanders. They ping the suspect once, unless the cluster is large or congested. They probe it
//! if no accuser has decided when the longest timeout expires, or sooner under congestion.

use alloc::boxed::Box;
use core::time::Duration;

use super::FailureDetector;
use super::probe::Probe;
use super::quorum::{QUORUM_SIZE, is_reachable};
use super::rings::notify_monitors;
use super::target::ProbeTarget;
use super::verdict::KnownVerdict;
use crate::member::{Accusation, Level};
use crate::membership::context::Context;
use crate::membership::effect::{Effect, ReportedVerdict};
use crate::membership::rules::ACCUSERS_NEEDED;
use crate::membership::timing::probe::{
    ProbeTiming, ack_timeout, direct_timeout, expected_ack_time,
};
use crate::membership::timing::suspicion::{
    announce_delay, flap_delay, next_check, stall_timeout, suspicion_timeout_for,
};
use crate::util::rtt::Rtt;
use crate::{Address, ConnectionOutcome, FailedProbe, Incarnation, Instant, NodeId};

/// Number of probe intervals after its timeout from which on a suspicion needs no second accuser in a signed cluster.
/// Peers that have long known the member as dead sign no accusation, and a live member would have refuted by then.
const SINGLE_ACCUSER_INTERVALS: u32 = 20;

/// Number of peers from which on bystanders ping a suspect only after a partition or a spurious timeout.
const LARGE_CLUSTER: usize = 256;

/// A suspicion in progress.
#[derive(Clone, Debug)]
pub(crate) struct Suspicion {
    target: ProbeTarget,
    /// When this node first learned of it.
    pub(super) heard_at: Instant,
    /// The start of the timeout. It is earlier than `heard_at` if others announced late, and later
    /// if the suspect refuted recently.
    timeout_start: Instant,
    pub(super) incarnation: Incarnation,
    pub(super) expires_at: Instant,
    /// The earliest end of the timeout while the suspect accepts connections.
    stall_until: Instant,
    /// The last probe of the suspect that this suspicion began.
    probe: Option<u32>,
    /// This node's own last probe of the suspect, if it failed: the node is then an accuser.
    pub(super) evidence: Option<FailedProbe>,
    /// When this node announces the suspicion, if no other member knows of it.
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
            probe: None,
            evidence: None,
            private_until: None,
            connectivity_epoch,
            is_contested: false,
            verification: None,
        }
    }

    /// Returns when the timeout ends, which is later for a stalled process.
    pub(super) fn deadline(&self) -> Instant {
        if self.accepts_connections() {
            self.expires_at.max(self.stall_until)
        } else {
            self.expires_at
        }
    }

    fn accepts_connections(&self) -> bool {
        self.evidence.is_some_and(|it| it.connection == Some(ConnectionOutcome::Accepted))
    }

    /// Returns whether another node's verdict would be no surprise.
    pub(super) fn expects_verdict<A: Address>(&self, cx: &Context<'_, A>) -> bool {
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
            // The listen queue of a stalled process fills up.
            if probe.connection == ConnectionOutcome::Unanswered {
                evidence.connection = earlier.connection.or(evidence.connection);
            }
        } else {
            self.stall_until = probe.started_at + stall_timeout(cx);
        }
        self.evidence.replace(evidence).is_none()
    }

    /// Converts the remaining times from one backoff factor to another.
    pub(super) fn rescale(&mut self, now: Instant, from: u32, to: u32) {
        let rescale = |at: Instant| at.min(now) + at.saturating_duration_since(now) * to / from;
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

impl FailureDetector {
    /// Starts a suspicion of an accused member, or shortens it if there are more accusers now.
    pub(super) fn suspect<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: NodeId,
        accusation: &Accusation,
    ) {
        let incarnation = accusation.incarnation;
        // This node drops an unreliable suspicion of its own: it learned of this one as others did.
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
        // Others know of it, so its timeout begins now at the latest.
        suspicion.timeout_start = suspicion.timeout_start.min(cx.now);
        // A bystander gives the accusers the longest timeout.
        let may_declare = suspicion.evidence.is_some() || !cx.rules.needs_evidence;
        let accusers = if may_declare { accusation.accusers.as_slice().len() } else { 1 };
        let old_deadline = suspicion.deadline();
        suspicion.expires_at = suspicion.timeout_start + suspicion_timeout_for(cx, &id, accusers);
        if suspicion.private_until.take().is_some() {
            // This node has suspected the member for a while, and confirms.
            announce_suspicion(cx, id, incarnation);
        }
        if is_new && target.ring.is_some() {
            // The other monitors of a suspect give a second opinion.
            suspicion.probe = self.probe(cx, target);
        } else if is_new && !trusts_rumor(cx) && !cx.timing.is_congested() {
            // Pinging now saves verifying the verdict, which would delay it at each hop.
            suspicion.probe =
                self.ping_suspect(cx, target, ProbeTiming::one_ping(ack_timeout(cx, target.rtt)));
        } else if cx.rules.needs_evidence && suspicion.evidence.is_some() {
            self.align_final_probe(cx, &mut suspicion, old_deadline);
        }
        self.reschedule(cx, suspicion);
    }

    /// Records the outcome of an accuser's connection to its suspect.
    pub(super) fn update_evidence<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: &NodeId,
        outcome: ConnectionOutcome,
    ) {
        let Some(mut suspicion) = self.suspicions.remove(id) else { return };
        let old_deadline = suspicion.deadline();
        if let Some(evidence) = &mut suspicion.evidence {
            evidence.connection = Some(outcome);
        }
        if cx.now < old_deadline && suspicion.deadline() < old_deadline {
            self.align_final_probe(cx, &mut suspicion, old_deadline);
        }
        self.reschedule(cx, suspicion);
    }

    /// Makes an accuser's last probe end with a deadline that may have moved, or as soon after it as possible.
    fn align_final_probe<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        suspicion: &mut Suspicion,
        old_deadline: Instant,
    ) {
        let is_shortened = suspicion.deadline() < old_deadline;
        let running = suspicion.probe.and_then(|nonce| self.probes.get(&nonce));
        // A single ping does not hold up the last probe.
        if running.is_some_and(|probe| probe.is_full_probe || !is_shortened) {
            return;
        }
        let time_left = suspicion.deadline().saturating_duration_since(cx.now);
        let rtt = self.schedule.target(suspicion.target.id).rtt;
        if time_left.is_zero() {
            suspicion.probe = self.probe(cx, ProbeTarget { ring: None, ..suspicion.target });
        } else if time_left < ProbeTiming::of(cx, rtt).duration * 2 {
            suspicion.probe = self.next_ping(cx, suspicion);
        }
    }

    /// Handles the failure of a full probe.
    pub(super) fn on_failure<A: Address>(&mut self, cx: &mut Context<'_, A>, probe: &Probe) {
        if !cx.rules.detects_isolation || !self.defer_failure(cx, probe) {
            self.on_confirmed_failure(cx, probe);
        } else if self.search.is_searching() {
            self.keep_probing(cx, &probe.target.id, probe.connectivity_epoch);
        }
    }

    /// Handles the failure of a full probe that is not this node's own fault.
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
        // A probe that began before the last isolation ended does not decide.
        let is_current = connectivity_epoch == self.search.connectivity_epoch();
        let known = self.suspicions.remove(&id);
        let known = known.filter(|known| known.incarnation == incarnation);
        let mut suspicion = known.unwrap_or_else(|| {
            let mut suspicion = Suspicion::new(cx.now, target, incarnation, connectivity_epoch);
            suspicion.timeout_start = cx.now + flap_delay(cx, &id);
            suspicion.expires_at = suspicion.timeout_start + suspicion_timeout_for(cx, &id, 1);
            let announced = suspicion.timeout_start + announce_delay(cx);
            suspicion.private_until = (announced > cx.now).then_some(announced);
            suspicion
        });
        let is_first = suspicion.add_evidence(cx, probe);
        let is_expired = suspicion.deadline() <= cx.now;
        let is_private = suspicion.private_until.is_some();
        let evaluation = self.evaluate_suspicion(cx, &suspicion, is_current);
        self.reschedule(cx, suspicion);
        if !cx.rules.needs_evidence {
            return announce_suspicion(cx, id, incarnation);
        }
        if is_first && !is_private {
            // A bystander gives no verdict at its first failure; it confirms.
            announce_suspicion(cx, id, incarnation);
        } else if is_expired && evaluation == Evaluation::Dead {
            return declare_dead(cx, id, incarnation);
        } else if is_expired && evaluation == Evaluation::Unconfirmed {
            // The members that could confirm may not have learned of the suspicion.
            cx.push(Effect::Spread { id });
        }
        self.keep_probing(cx, &id, connectivity_epoch);
    }

    /// Evaluates the evidence against a suspect when its timeout may have expired.
    pub(super) fn evaluate_suspicion<A: Address>(
        &self,
        cx: &Context<'_, A>,
        suspicion: &Suspicion,
        is_current: bool,
    ) -> Evaluation {
        let id = suspicion.target.id;
        let incarnation = suspicion.incarnation;
        let members = cx.table.live().map(|slot| &slot.member);
        let healthy =
            members.filter(|member| member.record_status().is_healthy() && member.id != id);
        let healthy = healthy.take(QUORUM_SIZE).count();
        let peers = cx.table.live().len();
        let alone_from =
            suspicion.expires_at + cx.config.detector.probe_interval * SINGLE_ACCUSER_INTERVALS;
        let is_alone = cx.table.proofs.is_some() && alone_from <= cx.now;
        let needed = if is_alone { 1 } else { ACCUSERS_NEEDED.min(healthy + 1) };
        if !is_current || !self.quorum.is_met(suspicion.heard_at, id, reachable(cx, id), peers) {
            Evaluation::CutOff
        } else if accusers(cx, &id, incarnation) >= needed {
            Evaluation::Dead
        } else {
            Evaluation::Unconfirmed
        }
    }

    /// Handles the failure of a ping or probe: an accuser pings its suspect again, and in the end
    /// probes it once more.
    pub(super) fn keep_probing<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: &NodeId,
        connectivity_epoch: u32,
    ) {
        let Some(mut suspicion) = self.suspicions.remove(id) else { return };
        suspicion.connectivity_epoch = connectivity_epoch;
        let is_unreliable = self.is_unreliable(&suspicion);
        if !is_unreliable && suspicion.private_until.take_if(|until| *until <= cx.now).is_some() {
            // A late announcement leaves the suspect as much time to refute.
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

    /// Starts an accuser's next ping, or its last probe when the timeout leaves time for nothing
    /// else. Returns the nonce.
    fn next_ping<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        suspicion: &Suspicion,
    ) -> Option<u32> {
        let target = ProbeTarget { ring: None, ..suspicion.target };
        let time_left = suspicion.deadline().saturating_duration_since(cx.now);
        let spare = time_left.saturating_sub(ProbeTiming::of(cx, target.rtt).duration);
        if time_left.is_zero() {
            // The last probe could not decide. Another follows when the suspicion is rechecked.
            return None;
        }
        if spare < Duration::from_millis(1) {
            return self.probe(cx, target);
        }
        let private = suspicion.private_until.map(|until| until.saturating_duration_since(cx.now));
        // The private time is short, and each ping in it may save a rumour.
        let prompt = direct_timeout(cx, target.rtt).max(expected_ack_time(cx, target.rtt));
        let private =
            private.filter(|time_left| !time_left.is_zero()).map(|time_left| time_left.min(prompt));
        let duration = private.unwrap_or(ack_timeout(cx, target.rtt)).min(spare);
        self.ping_suspect(cx, target, ProbeTiming::one_ping(duration))
    }

    /// Handles the expiry of a suspicion timeout.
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
            let target = ProbeTarget { ring: None, ..suspicion.target };
            suspicion.probe = self.probe(cx, target);
        }
        self.reschedule(cx, suspicion);
    }

    /// Handles an ack from a suspect: this node is no accuser any more. A suspicion that no other
    /// member knows of ends. By SWIM's rules only a refutation counts.
    pub(super) fn clear_evidence<A: Address>(&mut self, cx: &Context<'_, A>, id: &NodeId) {
        if !cx.rules.needs_evidence {
            return;
        }
        let known = self.suspicions.remove(id);
        let Some(mut suspicion) = known.filter(|known| known.private_until.is_none()) else {
            return;
        };
        suspicion.is_contested = true;
        suspicion.verification = None;
        if suspicion.evidence.take().is_some() {
            suspicion.expires_at = suspicion.timeout_start + suspicion_timeout_for(cx, id, 1);
        }
        self.reschedule(cx, suspicion);
    }

    /// Returns whether a private suspicion rests on probes that may have failed because this node
    /// was cut off.
    fn is_unreliable(&self, suspicion: &Suspicion) -> bool {
        let is_current = suspicion.connectivity_epoch == self.search.connectivity_epoch();
        let cut_off = self.search.is_searching() || !is_current;
        cut_off && suspicion.private_until.is_some()
    }

    fn is_probing(&self, suspicion: &Suspicion) -> bool {
        suspicion.probe.is_some_and(|nonce| self.probes.get(&nonce).is_some())
    }

    /// Keeps a suspicion until its timeout expires. An expired one is checked again later.
    pub(super) fn reschedule<A: Address>(&mut self, cx: &Context<'_, A>, suspicion: Suspicion) {
        let next = next_check(cx, suspicion.deadline(), suspicion.evidence.is_some());
        self.suspicions.set(suspicion.target.id, next, suspicion);
    }

    /// Ends the suspicion of a member that was declared dead, and remembers the evidence.
    pub(super) fn record_verdict<A: Address>(&mut self, cx: &Context<'_, A>, id: NodeId) {
        let suspicion = self.suspicions.remove(&id);
        let incarnation = cx.table.get(&id).map(|slot| slot.member.incarnation());
        let is_same = |known: &KnownVerdict| known.incarnation.or(incarnation) == incarnation;
        if suspicion.is_none() && self.verdicts.get(&id).is_some_and(is_same) {
            // A further accuser does not erase the evidence.
            return;
        }
        let verdict = KnownVerdict {
            incarnation,
            suspected: suspicion.as_ref().map_or(cx.now, |suspicion| suspicion.heard_at),
            declared: cx.now,
            probe: suspicion.and_then(|suspicion| suspicion.evidence),
        };
        self.verdicts.insert(id, verdict, cx.config);
    }
}

/// The outcome of evaluating the evidence against a suspect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evaluation {
    /// This node has not heard from enough other members: it may be cut off itself.
    CutOff,
    /// Too few members accuse the suspect.
    Unconfirmed,
    Dead,
}

/// Returns whether a bystander leaves it to the rumour to notify a suspect. The rumour may be stuck on a link that the
/// two do not need, but the pings of a large cluster would flood the suspect.
fn trusts_rumor<A: Address>(cx: &Context<'_, A>) -> bool {
    !cx.rules.verifies_verdicts
        || (cx.table.live().len() >= LARGE_CLUSTER && !cx.timing.backoff.is_alert(cx.now))
}

/// Returns the number of healthy members other than `suspect` that have answered this node recently, at
/// most [`QUORUM_SIZE`]. After a mass crash these are the survivors.
fn reachable<A: Address>(cx: &Context<'_, A>, suspect: NodeId) -> usize {
    let others = cx.table.live().filter(|slot| slot.member.id != suspect);
    let healthy = others.filter(|slot| slot.status().is_healthy());
    healthy.filter(|slot| is_reachable(cx, slot)).take(QUORUM_SIZE).count()
}

/// Returns the number of accusers of this incarnation of a member.
fn accusers<A: Address>(cx: &Context<'_, A>, id: &NodeId, incarnation: Incarnation) -> usize {
    let accusation = cx.table.get(id).and_then(|slot| slot.member.accusation());
    let accusation = accusation.filter(|accusation| accusation.incarnation == incarnation);
    accusation.map_or(0, |accusation| accusation.accusers.as_slice().len())
}

pub(super) fn announce_suspicion<A: Address>(
    cx: &mut Context<'_, A>,
    id: NodeId,
    incarnation: Incarnation,
) {
    cx.stats.detector.suspicions_raised += 1;
    accuse(cx, id, incarnation, Level::Suspect);
    // Where a hop is slow, the rumour takes longer to the other monitors than their probes do.
    let is_slow = expected_ack_time(cx, Rtt::UNKNOWN) > cx.timing.probe_timeout() / 2;
    if is_slow || cx.timing.is_congested() {
        notify_monitors(cx, id);
    }
}

fn declare_dead<A: Address>(cx: &mut Context<'_, A>, id: NodeId, incarnation: Incarnation) {
    cx.stats.detector.deaths_declared += 1;
    accuse(cx, id, incarnation, Level::Dead);
}

fn accuse<A: Address>(cx: &mut Context<'_, A>, id: NodeId, incarnation: Incarnation, level: Level) {
    let accusation = Accusation::new(incarnation, level, cx.table.local().short);
    cx.push(Effect::Accuse { id, accusation });
}
