//! Probes: direct pings, then indirect pings and a TCP ping, until the target acks or the probe fails.
//!
//! A probe's timer fires once per step, at the times in its [`ProbeTiming`]. The direct pings that a suspect gets
//! between two *full* probes use the same type, without the indirect rounds.

use core::time::Duration;

use smallvec::SmallVec;

use super::FailureDetector;
use super::quorum::is_reachable;
use super::relay::relay_nonce;
use super::target::ProbeTarget;
use crate::id::ShortId;
use crate::member::zone::label::Zone;
use crate::member::zone::rtts;
use crate::member::{Sample, Slot, Table};
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::membership::timing::probe::{ProbeTiming, expected_ack_time, nack_timeout};
use crate::transport::draft::DetectorDraft;
use crate::transport::requests::RequestKind;
use crate::util::log::{debug, trace};
use crate::util::rtt::Rtt;
use crate::util::small_vec;
use crate::util::text::Count;
use crate::{
    Address, ConnectionOutcome, DetectorEvent, FailedProbe, Incarnation, Instant, NodeId, Status,
};

/// Flipped in the nonce of every retry, so that an ack of the first ping is an unambiguous RTT sample.
pub(super) const RETRY_BIT: u32 = 1;

/// Maximum number of recently reachable members from which relays are drawn.
const MAX_RELAY_CANDIDATES: usize = 32;

/// A probe in progress. The nonce of its first ping identifies it.
#[derive(Clone, Debug)]
pub(crate) struct Probe {
    pub(super) target: ProbeTarget,
    /// The target's incarnation when the probe began. A failure counts only against this one.
    pub(super) incarnation: Incarnation,
    pub(super) started_at: Instant,
    /// The connectivity epoch in which the probe began.
    pub(super) connectivity_epoch: u32,
    timing: ProbeTiming,
    fails_at: Instant,
    /// Whether the probe has an indirect phase. Only the failure of a full probe is evidence.
    pub(super) is_full_probe: bool,
    /// Number of rounds of indirect pings that are still to come.
    rounds_left: u8,
    /// Number of direct pings sent.
    pings: u8,
    /// Number of relays asked.
    pub(super) relays: u8,
    /// Number of nacks received. A silent relay suggests that this node is cut off.
    pub(super) nacks: u8,
    /// Number of relays that had time for a nack.
    pub(super) nacks_expected: u8,
    /// How much the failure worsens local health if the self-check fails too.
    pub(super) health_penalty: u8,
    /// Whether a relay in the target's zone has sent a nack, or `None` if no such nack is expected.
    zone_answered: Option<bool>,
    /// The last relay that forwarded an ack.
    last_acking_relay: Option<ShortId>,
    pub(super) connection: ConnectionOutcome,
}

impl Probe {
    pub(super) fn postpone(&mut self, pause: Duration) {
        self.started_at = self.started_at + pause;
        self.fails_at = self.fails_at + pause;
    }

    /// Returns whether the target is still live, in the incarnation that was probed.
    pub(super) fn is_about_current_record<A: Address>(&self, cx: &Context<'_, A>) -> bool {
        let slot = cx.table.get(&self.target.id);
        slot.is_some_and(|slot| {
            slot.status().is_live() && slot.member.incarnation() == self.incarnation
        })
    }

    pub(super) fn evidence<A>(&self, cx: &Context<'_, A>) -> FailedProbe {
        FailedProbe {
            ended: cx.now,
            pings: self.pings,
            relays: self.relays,
            nacks: self.nacks,
            by_request: cx.config.requests.enabled,
            connection: cx.rules.uses_connections.then_some(self.connection),
            rtt: self.target.rtt.smoothed(),
            zone_answered: self.zone_answered,
        }
    }
}

impl FailureDetector {
    /// Returns whether the probe window has room. Urgent probes, such as confirmations, skip this check.
    pub(super) fn may_probe<A>(&self, cx: &Context<'_, A>) -> bool {
        // A refused connection shows that the network works, just as an ack would.
        let is_unanswered =
            |probe: &&Probe| probe.is_full_probe && probe.connection != ConnectionOutcome::Refused;
        let running = || self.probes.values().filter(is_unanswered).count();
        cx.timing.probe_window().is_none_or(|window| running() < window)
    }

    /// Starts a full probe. Returns its nonce.
    pub(super) fn probe<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        target: ProbeTarget,
    ) -> Option<u32> {
        cx.stats.detector.probes += 1;
        trace!(cx, "probing {:.8}", target.id);
        let mut timing = ProbeTiming::of(cx, target.rtt);
        // A suspect is not expected to ack the first ping, so the retries do not wait for it.
        if !cx.table.is_suspect(&target.id) {
            timing = timing.extend(cx, target.rtt);
        }
        self.start_probe(cx, target, timing)
    }

    /// Starts a probe with this schedule. Returns its nonce.
    pub(super) fn start_probe<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        target: ProbeTarget,
        timing: ProbeTiming,
    ) -> Option<u32> {
        let incarnation = cx.table.get(&target.id)?.member.incarnation();
        let nonce = self.rng.next_u32();
        let probe = Probe {
            target,
            incarnation,
            started_at: cx.now,
            connectivity_epoch: self.search.connectivity_epoch(),
            timing,
            fails_at: cx.now + timing.duration,
            is_full_probe: timing.rounds > 0,
            rounds_left: timing.rounds,
            pings: 0,
            relays: 0,
            nacks: 0,
            nacks_expected: 0,
            health_penalty: 0,
            zone_answered: None,
            last_acking_relay: None,
            connection: ConnectionOutcome::Unanswered,
        };
        if cx.is_blocked {
            // The probe begins once the node can send again.
            self.probes.set(nonce, cx.now, probe);
        } else {
            self.ping(cx, nonce, probe);
        }
        Some(nonce)
    }

    fn ping<A: Address>(&mut self, cx: &mut Context<'_, A>, nonce: u32, mut probe: Probe) {
        debug_assert!(probe.pings < probe.timing.pings, "the probe is in its direct phase");
        let ProbeTarget { id: to, ring, .. } = probe.target;
        let attach = (cx.rules.notifies_suspects && cx.table.is_suspect(&to)).then_some(to);
        let (wire_nonce, gap) = match probe.pings {
            0 => (nonce, probe.timing.first_gap),
            _ => (nonce ^ RETRY_BIT, probe.timing.gap),
        };
        cx.push(Effect::Ping { to, nonce: wire_nonce, attach, ring });
        probe.pings += 1;
        self.probes.set(nonce, cx.now + gap, probe);
    }

    /// Takes the probe's next step. A probe never skips a step, however late its timer fires.
    pub(super) fn on_probe_timeout<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        nonce: u32,
        mut probe: Probe,
    ) {
        if probe.pings < probe.timing.pings {
            self.ping(cx, nonce, probe);
        } else if probe.rounds_left > 0 {
            self.ask_relays(cx, nonce, probe);
        } else if probe.fails_at <= cx.now {
            self.fail_probe(cx, nonce, &mut probe);
        } else {
            self.probes.set(nonce, probe.fails_at, probe);
        }
    }

    /// Sends one round of indirect pings, and with the first round the TCP ping. The rounds divide the remaining time
    /// evenly.
    fn ask_relays<A: Address>(&mut self, cx: &mut Context<'_, A>, nonce: u32, mut probe: Probe) {
        debug_assert!(probe.rounds_left > 0, "the probe is in its indirect phase");
        let is_last_round = probe.rounds_left == 1;
        let target = probe.target.id;
        let configured = cx.config.detector.indirect_probes;
        // Without a stream, fewer relays would fail so many probes on a lossy path that the backoff never ends.
        let count = if cx.config.requests.enabled {
            cx.timing.fanout(configured)
        } else {
            configured.into()
        };
        let mut relays = self.relays_for(cx, target, count);
        let time_left = probe.fails_at.saturating_duration_since(cx.now);
        // The last round ignores zones, because the path to the target's whole zone may be broken.
        if !is_last_round
            && self.add_relay_in_zone(cx, target, &mut relays)
            && time_left >= nack_timeout(cx) + zone_ack_time(cx, probe.target)
        {
            probe.zone_answered.get_or_insert(false);
        }
        for &relay in &relays {
            let nonce = relay_nonce(cx.table, &relay, nonce);
            cx.send(relay, DetectorDraft::PingRequest { target, nonce });
        }
        if probe.rounds_left == cx.rules.rounds {
            trace!(
                cx,
                "no ack from {target:.8} yet, so asking {}",
                Count(relays.len() as u64, "relay")
            );
            cx.push(Effect::Request { to: target, kind: RequestKind::Ping { nonce } });
        }
        probe.relays += relays.len() as u8;
        // Nacks arrive too late if the relays are distant, or in the last of several rounds.
        let is_in_time =
            !is_last_round && time_left >= nack_timeout(cx) + expected_ack_time(cx, Rtt::UNKNOWN);
        if is_in_time || cx.rules.rounds == 1 {
            probe.nacks_expected += relays.len() as u8;
        }
        let next = cx.now + time_left / u32::from(probe.rounds_left);
        probe.rounds_left -= 1;
        self.probes.set(nonce, next, probe);
    }

    /// Draws relays among the members that recently acked this node. Draws among all members if too few have, or under
    /// SWIM's rules.
    fn relays_for<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        target: NodeId,
        count: usize,
    ) -> Sample {
        let is_up = |slot: &Slot<A>| slot.member.id != target && slot.status() == Status::Up;
        if cx.rules.detects_isolation {
            let reachable = cx.table.live().filter(|slot| is_up(slot) && is_reachable(cx, slot));
            let mut candidates: SmallVec<_, MAX_RELAY_CANDIDATES> =
                small_vec::collect(reachable.take(MAX_RELAY_CANDIDATES));
            if candidates.len() >= count {
                let mut draw = || candidates.swap_remove(self.rng.below(candidates.len()));
                return small_vec::collect((0..count).map(|_| draw().member.id));
            }
        }
        cx.table.sample(&mut self.rng, count, is_up)
    }

    /// Makes one relay a member of the target's zone, which reaches the target without a long link. Returns whether the
    /// zone has a potential relay, even a suspected one.
    fn add_relay_in_zone<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        target: NodeId,
        relays: &mut [NodeId],
    ) -> bool {
        let zone = cx.table.zone(&target);
        if zone == Zone::NONE {
            return false;
        }
        if relays.iter().any(|relay| cx.table.zone(relay) == zone) {
            return true;
        }
        let Some(relay) = relays.first_mut() else { return false };
        let near = cx.table.sample_in(&mut self.rng, cx.table.zones.before(zone), Some(target));
        *relay = near.unwrap_or(*relay);
        // Neither the target nor this node can relay.
        cx.table.zones.size(zone) > 1 + usize::from(zone == cx.table.own_zone())
    }

    /// Handles an ack. Returns the member that answered, if `nonce` belongs to a probe or relay in
    /// progress.
    pub(crate) fn on_ack<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        nonce: u32,
        via_stream: bool,
        appointment: Option<Duration>,
    ) -> Option<NodeId> {
        let is_retry =
            self.probes.get(&nonce).is_none() && self.probes.get(&(nonce ^ RETRY_BIT)).is_some();
        let nonce = if is_retry { nonce ^ RETRY_BIT } else { nonce };
        let is_late = |probe: &Probe| probe.fails_at < cx.now;
        if !cx.rules.accepts_late_acks && self.probes.get(&nonce).is_some_and(is_late) {
            return None;
        }
        if self.forwarded.get(&nonce).is_some() || self.probes.get(&nonce).is_some() {
            self.on_reached(cx);
        }
        if let Some(target) = self.forward_ack(cx, nonce) {
            return Some(target);
        }
        let Some(probe) = self.probes.remove(&nonce) else {
            self.on_late_ack(cx, nonce);
            return None;
        };
        cx.timing.health.improve(1);
        if self.suspicions.len() == 0 {
            // No member is silent. The failures of an outage would otherwise count until further members join.
            cx.paths.on_unverified(true);
        }
        cx.stats.detector.probes_rescued_by_request += u64::from(via_stream);
        let id = probe.target.id;
        let is_first = !is_retry && !via_stream;
        let rtt = is_first.then(|| cx.now.saturating_duration_since(probe.started_at));
        trace!(
            cx,
            "ack from {id:.8} after {:?}",
            cx.now.saturating_duration_since(probe.started_at)
        );
        self.check_delay(cx, &probe);
        if let Some(rtt) = rtt {
            cx.paths.on_rtt_sample(rtt);
        }
        if let Some(rings) = self.schedule.rings_mut()
            && rings.on_ack(cx, probe.target, rtt, appointment, via_stream)
        {
            cx.push(Effect::Report(DetectorEvent::DatagramsBlocked { id }));
        }
        self.clear_evidence(cx, &id);
        if !probe.is_full_probe {
            // The member may get another single ping, unless a signal has named another one meanwhile.
            self.recovery_target.get_or_insert(id);
        }
        self.check_recovery(cx, rtt);
        Some(id)
    }

    /// Handles an ack that a relay has forwarded. Returns the target if the probe ends.
    ///
    /// A relay may lie, so clearing a suspect takes two relays if at least three were asked.
    pub(crate) fn on_indirect_ack<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        relay: NodeId,
        nonce: u32,
    ) -> Option<NodeId> {
        let probe = self.probes.get_mut(&nonce)?;
        let relay = cx.table.short(&relay);
        let is_second = probe.last_acking_relay.replace(relay).is_some_and(|other| other != relay);
        let needs_second =
            cx.rules.detects_isolation && probe.relays > 2 && cx.table.is_suspect(&probe.target.id);
        if needs_second && !is_second {
            return None;
        }
        // An indirect ack is not an RTT sample, so treat it like the ack of a retry.
        self.on_ack(cx, nonce ^ RETRY_BIT, false, None)
    }

    /// Handles a nack. `nonce` is still masked for that relay.
    pub(crate) fn on_nack<A: Address>(&mut self, table: &Table<A>, relay: NodeId, nonce: u32) {
        if let Some(probe) = self.probes.get_mut(&relay_nonce(table, &relay, nonce)) {
            probe.nacks = probe.nacks.saturating_add(1).min(probe.relays);
            let zone = table.zone(&probe.target.id);
            if zone != Zone::NONE && zone == table.zone(&relay) {
                probe.zone_answered = Some(true);
            }
        }
    }

    fn fail_probe<A: Address>(&mut self, cx: &mut Context<'_, A>, nonce: u32, probe: &mut Probe) {
        let id = probe.target.id;
        let is_suspected = self.suspicions.get(&id).is_some();
        if probe.is_full_probe {
            cx.stats.detector.probes_failed += 1;
            debug!(cx, "no ack from {id:.8}; {}", probe.evidence(cx));
            // A suspect's silence is expected. Without relays it would slow each further probe, and a verdict with it.
            if probe.relays > 0 || !is_suspected {
                assess_local_health(cx, probe);
            }
        }
        if !probe.is_about_current_record(cx) {
            return;
        }
        if !is_suspected {
            // A suspect's silence says nothing new about the network.
            self.check_recovery(cx, None);
        }
        if !probe.is_full_probe {
            self.end_verification(cx, id, nonce);
            self.keep_probing(cx, &id, probe.connectivity_epoch);
        } else if self.record_timeout(cx, id, nonce) {
            self.on_failure(cx, probe);
        } else {
            debug!(cx, "not suspecting {id:.8} after one failed probe, because of the backoff");
        }
    }
}

/// Applies Lifeguard's LHA-Probe to a failed probe: each missing nack suggests that this node is at fault.
fn assess_local_health<A: Address>(cx: &mut Context<'_, A>, probe: &mut Probe) {
    let Some(slot) = cx.table.get(&probe.target.id) else { return };
    if !slot.is_verified() {
        // A member that has never responded proves nothing about this node.
        cx.paths.on_unverified(false);
        return;
    }
    let missing_nacks = probe.nacks_expected.saturating_sub(probe.nacks);
    // Without relays, the failure itself counts.
    let penalty =
        if probe.relays == 0 { 1 } else { missing_nacks.min(cx.config.detector.indirect_probes) };
    if penalty > 0 {
        cx.timing.health.on_degraded(cx.now);
    }
    if cx.rules.detects_isolation {
        probe.health_penalty = penalty;
    } else {
        worsen_health(cx, penalty);
    }
}

pub(super) fn worsen_health<A: Address>(cx: &mut Context<'_, A>, penalty: u8) {
    let before = cx.timing.health.score();
    cx.timing.health.worsen(penalty);
    let after = cx.timing.health.score();
    if after != before {
        debug!(cx, "local health score rises to {after}, which lengthens probes");
    }
}

/// Returns the expected ack time of a member in the target's zone.
fn zone_ack_time<A: Address>(cx: &Context<'_, A>, target: ProbeTarget) -> Duration {
    let zones = [cx.table.own_zone(), cx.table.zone(&target.id)];
    let published = rtts::between(cx.table, zones);
    published.map_or(expected_ack_time(cx, target.rtt), |rtt| rtt * 5 / 4)
}
