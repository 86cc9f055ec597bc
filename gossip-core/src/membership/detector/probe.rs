//! Probes: direct pings, then indirect ones and a request, until one is answered.

use core::time::Duration;

use smallvec::SmallVec;

use super::FailureDetector;
use super::quorum::is_reachable;
use super::relay::relay_nonce;
use super::target::ProbeTarget;
use crate::id::ShortId;
use crate::member::zone::label::Zone;
use crate::member::zone::rtts;
use crate::member::{Group, Slot, Table};
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::membership::timing::probe::{ProbeTiming, expected_ack_time, nack_timeout};
use crate::transport::draft::DetectorDraft;
use crate::transport::requests::RequestKind;
use crate::util::rtt::Rtt;
use crate::{
    Address, ConnectionOutcome, DetectorEvent, FailedProbe, Incarnation, Instant, Member, NodeId,
    Status,
};

/// The bit in which the nonce of later pings differs from that of the first one. So an ack of the first one is an RTT
/// sample, however late it comes.
pub(super) const RETRY_BIT: u32 = 1;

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
    /// When the probe has failed.
    end: Instant,
    /// Whether this is a full probe, and not just another ping to a suspect.
    pub(super) is_full_probe: bool,
    remaining: Steps,
    pings: u8,
    /// Number of relays asked.
    pub(super) relays: u8,
    /// Number of relays that reported no answer. A silent relay hints that this node is cut off.
    pub(super) nacks: u8,
    /// Number of relays that had time for a nack.
    pub(super) nacks_expected: u8,
    /// The points of local health that its failure costs, unless a member answers this node.
    pub(super) health_penalty: u8,
    /// Whether a relay in the zone of the target has sent a nack, if one was asked.
    zone_answered: Option<bool>,
    /// The last relay that reported an answer of the target.
    last_acking_relay: Option<ShortId>,
    pub(super) connection: ConnectionOutcome,
}

/// The steps of a probe that are still to be taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Steps {
    /// Direct pings.
    pings: u8,
    /// Rounds of indirect pings.
    rounds: u8,
}

impl Probe {
    pub(super) fn postpone(&mut self, pause: Duration) {
        self.started_at = self.started_at + pause;
        self.end = self.end + pause;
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
    /// Returns whether the probe window has room for a probe that could also wait.
    pub(super) fn may_probe<A>(&self, cx: &Context<'_, A>) -> bool {
        // A refusal has crossed the network as well as an ack would have.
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
        let member = cx.table.get(&target.id).map(|slot| &slot.member);
        let is_suspect = member.is_some_and(|member| member.record_status() == Status::Suspect);
        let timing = ProbeTiming::of(cx, target.rtt);
        // A suspect is not expected to answer the first ping.
        let timing = if is_suspect { timing } else { timing.extend_for_rtt(cx, target.rtt) };
        cx.stats.detector.probes += 1;
        Some(self.start_probe(cx, target, member?, timing, cx.rules.rounds))
    }

    /// Starts more direct pings to a suspect. Returns their nonce.
    pub(super) fn ping_suspect<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        target: ProbeTarget,
        timing: ProbeTiming,
    ) -> Option<u32> {
        let member = &cx.table.get(&target.id)?.member;
        Some(self.start_probe(cx, target, member, timing, 0))
    }

    fn start_probe<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        target: ProbeTarget,
        member: &Member<A>,
        timing: ProbeTiming,
        rounds: u8,
    ) -> u32 {
        let is_suspect = member.record_status() == Status::Suspect;
        let nonce = self.rng.next_u32();
        let probe = Probe {
            target,
            incarnation: member.incarnation(),
            started_at: cx.now,
            connectivity_epoch: self.search.connectivity_epoch(),
            timing,
            end: cx.now + timing.duration,
            is_full_probe: rounds > 0,
            remaining: Steps { pings: timing.pings, rounds },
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
            self.ping(cx, nonce, probe, is_suspect);
        }
        nonce
    }

    fn ping<A>(&mut self, cx: &mut Context<'_, A>, nonce: u32, mut probe: Probe, is_suspect: bool) {
        let ProbeTarget { id: to, ring, .. } = probe.target;
        let attach = (is_suspect && cx.rules.notifies_suspects).then_some(to);
        let ProbeTiming { first_gap, gap, .. } = probe.timing;
        let (sent, gap) =
            if probe.pings == 0 { (nonce, first_gap) } else { (nonce ^ RETRY_BIT, gap) };
        cx.push(Effect::Ping { to, nonce: sent, attach, ring });
        probe.remaining.pings -= 1;
        probe.pings += 1;
        self.probes.set(nonce, cx.now + gap, probe);
    }

    pub(super) fn on_probe_timeout<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        nonce: u32,
        mut probe: Probe,
    ) {
        match probe.remaining {
            // It could decide nothing, and would only occupy the window.
            _ if cx.timing.is_congested() && !cx.table.is_live_in(&probe.target.id, Group::All) => {
            }
            // A probe takes all its steps, however late they are.
            Steps { pings: 1.., .. } => {
                let slot = cx.table.get(&probe.target.id);
                let is_suspect = slot.is_some_and(|slot| slot.status() == Status::Suspect);
                self.ping(cx, nonce, probe, is_suspect);
            }
            Steps { rounds: 1.., .. } => self.ask_relays(cx, nonce, probe),
            _ if probe.end <= cx.now => self.fail_probe(cx, nonce, &mut probe),
            _ => self.probes.set(nonce, probe.end, probe),
        }
    }

    fn ask_relays<A: Address>(&mut self, cx: &mut Context<'_, A>, nonce: u32, mut probe: Probe) {
        let target = probe.target.id;
        let configured = cx.config.detector.indirect_probes;
        // Without a stream, fewer relays would fail so many probes on a lossy path that the backoff never ends.
        let count = if cx.config.requests.enabled {
            cx.timing.fanout(configured)
        } else {
            configured.into()
        };
        let mut relays = self.relays_for(cx, target, count);
        let time_left = probe.end.saturating_duration_since(cx.now);
        // The last round is left to all members: the path to the whole zone may be broken.
        if probe.remaining.rounds > 1
            && self.add_relay_in_zone(cx, target, &mut relays)
            && time_left >= nack_timeout(cx) + zone_ack_time(cx, probe.target)
        {
            probe.zone_answered.get_or_insert(false);
        }
        for &relay in &relays {
            let nonce = relay_nonce(cx.table, &relay, nonce);
            cx.send(relay, DetectorDraft::PingRequest { target, nonce });
        }
        if probe.remaining.rounds == cx.rules.rounds {
            cx.push(Effect::Request { to: target, kind: RequestKind::Ping { nonce } });
        }
        probe.relays += relays.len() as u8;
        // A nack would come too late in the last of several rounds, or from far away.
        let is_in_time = time_left >= nack_timeout(cx) + expected_ack_time(cx, Rtt::UNKNOWN);
        if probe.remaining.rounds > 1 && is_in_time || cx.rules.rounds == 1 {
            probe.nacks_expected += relays.len() as u8;
        }
        let next = cx.now + time_left / u32::from(probe.remaining.rounds);
        probe.remaining.rounds -= 1;
        self.probes.set(nonce, next, probe);
    }

    /// Draws relays for a probe: members that have answered this node recently, or any others under SWIM's rules or too
    /// few have answered.
    fn relays_for<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        target: NodeId,
        count: usize,
    ) -> SmallVec<[NodeId; 8]> {
        let is_up = |slot: &Slot<A>| slot.member.id != target && slot.status() == Status::Up;
        if cx.rules.detects_isolation {
            let mut known = [target; 32];
            let mut len = 0;
            for slot in cx
                .table
                .live()
                .filter(|slot| is_up(slot) && is_reachable(cx, slot))
                .take(known.len())
            {
                known[len] = slot.member.id;
                len += 1;
            }
            if len >= count {
                let mut relays = SmallVec::new();
                for last in (len - count..len).rev() {
                    known.swap(self.rng.below(last + 1), last);
                    relays.push(known[last]);
                }
                return relays;
            }
        }
        cx.table.sample(&mut self.rng, count, is_up)
    }

    /// Ensures that one of the relays is in the zone of the target, if it has one. Such a relay reaches the target over
    /// no long link. Returns whether a member could be one, if only it were not suspected.
    fn add_relay_in_zone<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        target: NodeId,
        relays: &mut [NodeId],
    ) -> bool {
        let zone = cx.table.zone(&target);
        if zone == Zone::NONE || relays.iter().any(|relay| cx.table.zone(relay) == zone) {
            return zone != Zone::NONE;
        }
        let Some(relay) = relays.first_mut() else { return false };
        let near = cx.table.sample_in(&mut self.rng, cx.table.zones.before(zone), Some(target));
        *relay = near.unwrap_or(*relay);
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
        let is_late = |probe: &Probe| probe.end < cx.now;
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
        cx.stats.detector.probes_rescued_by_request += u64::from(via_stream);
        let id = probe.target.id;
        let is_first = !is_retry && !via_stream;
        let rtt = is_first.then(|| cx.now.saturating_duration_since(probe.started_at));
        self.check_delay(cx, &probe);
        if let Some(rtt) = rtt {
            cx.paths.on_answer(rtt);
        }
        if self.schedule.on_ack(cx, probe.target, rtt, appointment, via_stream) {
            cx.push(Effect::Report(DetectorEvent::DatagramsBlocked { id }));
        }
        self.clear_evidence(cx, &id);
        Some(id)
    }

    /// Handles the report of a relay that the target of a probe answered. Two relays must report that
    /// of a suspect, where at least three are asked: one of them may lie. Returns the target if the probe ends.
    pub(crate) fn on_indirect_ack<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        relay: NodeId,
        nonce: u32,
    ) -> Option<NodeId> {
        let probe = self.probes.get_mut(&nonce)?;
        let relay = cx.table.short(&relay);
        let is_second = probe.last_acking_relay.replace(relay).is_some_and(|other| other != relay);
        let slot = cx.table.get(&probe.target.id);
        let is_suspect = slot.is_some_and(|slot| slot.status() == Status::Suspect);
        let are_many = cx.rules.detects_isolation && probe.relays > 2;
        if is_suspect && are_many && !is_second {
            return None;
        }
        self.on_ack(cx, nonce ^ RETRY_BIT, false, None)
    }

    /// Handles the report of a relay that the target has not answered. The nonce is the one that the relay got.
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
        let slot = cx.table.get(&probe.target.id);
        if probe.is_full_probe {
            cx.stats.detector.probes_failed += 1;
            self.check_silence(cx, probe);
            // Lifeguard's LHA-Probe: this node may also have missed relays that sent no nack.
            // Without relays there is no comparison, and the failure itself counts.
            let missing = probe.nacks_expected.saturating_sub(probe.nacks);
            let missing = missing.min(cx.config.detector.indirect_probes);
            let missing = if probe.relays > 0 { missing } else { 1 };
            // A member that has never answered proves nothing about this node.
            let missing = if slot.is_some_and(Slot::is_verified) { missing } else { 0 };
            if slot.is_some_and(|slot| !slot.is_verified()) {
                cx.paths.on_unverified(false);
            }
            if missing > 0 {
                cx.timing.health.on_degraded(cx.now);
            }
            if cx.rules.detects_isolation {
                probe.health_penalty = missing;
            } else {
                cx.timing.health.worsen(missing);
            }
        }
        if !probe.is_about_current_record(cx) {
            return;
        }
        let id = probe.target.id;
        if !probe.is_full_probe {
            self.end_verification(cx, id, nonce);
            self.keep_probing(cx, &id, probe.connectivity_epoch);
        } else if self.record_timeout(cx, id, nonce) {
            self.on_failure(cx, probe);
        }
    }
}

/// Returns the time in which a member in the zone of a target usually answers.
fn zone_ack_time<A: Address>(cx: &Context<'_, A>, target: ProbeTarget) -> Duration {
    let zones = [cx.table.own_zone(), cx.table.zone(&target.id)];
    let published = rtts::between(cx.table, zones);
    published.map_or(expected_ack_time(cx, target.rtt), |rtt| rtt * 5 / 4)
}
