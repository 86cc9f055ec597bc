//! Failure detection: probe scheduling, suspicion, and the decision to mark a member as dead (a `Verdict`).
//!
//! In each interval a node probes one member: directly, then through relays and over TCP. A member that does not
//! respond becomes suspect, and is marked as dead unless it refutes the suspicion in time.
//! [`timing`](super::timing) has a timeline from the crash to the verdict.
//!
//! A node sees each other member in one of these states:
//!
//! ```text
//!       own probe fails       +-----------+  still silent  +---------+   final probe fails, and   +------+
//! +----+ -------------------> |  private  | -------------> |         |   a second member agrees   |      |
//! |    | <------- ack ------- | suspicion |                |         | -------------------------> |      |
//! |    |                      +-----------+                | suspect |                            |      |
//! | up | ---- another node's suspicion or verdict -------> |         | -------------------------> | dead |
//! |    | <---------------- refutation -------------------- |         |   another node's verdict,  |      |
//! |    |                                                   +---------+   expected or verified     |      |
//! |    | <---------------------------------- refutation or restart ------------------------------ |      |
//! |    |                                                                                          |      |
//! |    | ---- isolated: refusal, timeout or `forget` ----> +----------+   reconnected: as for     |      |
//! +----+ <-------------------- ack ----------------------- | presumed | ---- any suspect -------> +------+
//!                                                          |   dead   |
//!                                                          +----------+
//! ```
//!
//! # Structure
//!
//! 1. `schedule` and `rings` choose the next target. The nodes that regularly probe a member are its *monitors*.
//! 2. `probe` pings the target, and `relay` pings on behalf of other nodes.
//! 3. A failed probe must pass `spurious` (is the network congested?) and `self_check` (is this node cut off?).
//! 4. `suspicion` runs the timeout. A node whose own probe failed is an *accuser*, and any other is a *bystander*.
//! 5. `evaluate` decides whether the evidence suffices, and `verdict` keeps it for the application.
//! 6. On the other nodes, `corroborate` decides whether to believe the verdict.
//!
//! # Differences from SWIM
//!
//! - **Fixed monitors** (`rings`). SWIM's random probing takes twice as long to detect a crash. At 30% loss, SWIM also
//!   produces about a hundred false positives per hour among a hundred nodes.
//! - **More pings** (`probe`). A probe sends three direct pings, or up to five if the RTT is short, then nine indirect
//!   pings and one TCP request in case only UDP fails. With a fixed three pings, 30% loss causes nine times as many
//!   suspicions.
//! - **Early nacks** (`relay`). A relay nacks after a fifth of the probe timeout. memberlist waits for four fifths, but
//!   here that nack would arrive after the probe has ended, and the prober would blame its own link for a dead member's
//!   silence. After the nack, the relay forwards an ack for another probe timeout, or 1.25 typical RTTs if that is
//!   longer.
//! - **RTT-based timeouts** (`timing`). A probe waits for the first ack before it sends more, and its retries are
//!   faster for a nearby member. Only the first ping has a unique nonce, so its ack is a valid RTT sample however late
//!   it arrives.
//! - **Corroboration** (`evaluate`, `quorum`). A timeout alone never marks a member as dead.
//! - **Self-checks** (`self_check`, `search`). A node that reaches no member suspects its own link first.
//!
//! If the driver calls much later than requested, the process was suspended, and all deadlines move by that delay. No
//! probe starts while the socket is full.
//!
//! A process that restarts with a new id answers at its predecessor's address. An address belongs to one process, so a
//! node that sees such an answer suspects the old member immediately (`replaced`).

mod connection;
mod corroborate;
pub(crate) mod encode;
mod evaluate;
pub(crate) mod handle;
pub(crate) mod message;
mod probe;
mod quorum;
mod relay;
mod replaced;
mod rings;
mod schedule;
mod search;
mod self_check;
mod spurious;
mod suspicion;
mod target;
#[cfg(test)]
mod tests;
mod verdict;

use alloc::vec::Vec;
use core::time::Duration;

use probe::Probe;
use quorum::Quorum;
use relay::ForwardedProbe;
pub(crate) use rings::RINGS;
#[cfg(all(test, feature = "signed"))]
pub(crate) use rings::distance as ring_distance;
use schedule::Schedule;
use search::Search;
use self_check::SelfChecks;
use spurious::TimedOut;
use suspicion::Suspicion;
use target::ProbeTarget;
use verdict::KnownVerdict;

use super::context::{Context, State};
use super::effect::Effect;
use crate::member::Group;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::util::rng::Rng;
use crate::{Address, Config, Instant, NodeId, Status, time};

/// Number of probe intervals without a packet from any member after which a node is cut off.
const SILENT_INTERVALS: u32 = 4;

/// Maximum number of pings in flight on behalf of other members.
const MAX_FORWARDED: usize = 512;

/// The detector of one node.
#[derive(Clone, Debug)]
pub(crate) struct FailureDetector {
    rng: Rng,
    schedule: Schedule,
    /// This node's probes in progress, by nonce. Each timer fires at the probe's next step.
    probes: Deadlines<u32, Probe>,
    /// Recently failed probes, newest first.
    timed_out: Vec<TimedOut>,
    /// The member of the last congestion signal, whose acks can end a backoff. It is unset while an ack is missing.
    recovery_target: Option<NodeId>,
    /// The pings that this node has sent as a relay, by nonce.
    forwarded: Deadlines<u32, ForwardedProbe>,
    suspicions: Deadlines<NodeId, Suspicion>,
    verdicts: Deadlines<NodeId, KnownVerdict>,
    /// Rate limit for probes that an unsigned verdict triggers.
    next_unsigned_probe: Instant,
    quorum: Quorum,
    self_checks: SelfChecks,
    search: Search,
}

impl FailureDetector {
    pub(crate) fn new(now: Instant, config: &Config, entropy: &[u8; 32], secret: HashKey) -> Self {
        let mut rng = Rng::new(entropy, "detector");
        Self {
            schedule: Schedule::new(now, config, &mut rng),
            rng,
            probes: Deadlines::new(secret),
            timed_out: Vec::new(),
            recovery_target: None,
            forwarded: Deadlines::new(secret),
            suspicions: Deadlines::new(secret),
            verdicts: Deadlines::new(secret),
            next_unsigned_probe: now,
            quorum: Quorum::default(),
            self_checks: SelfChecks::default(),
            search: Search::default(),
        }
    }

    /// Chooses the members to monitor again, because they follow from this node's id.
    pub(crate) fn on_new_id<A: Address>(&mut self, cx: &Context<'_, A>) {
        self.schedule = Schedule::new(cx.now, cx.config, &mut self.rng);
        for slot in cx.table.live() {
            self.schedule.on_change(cx, &mut self.rng, slot.member.id, true);
        }
    }

    /// Returns the RTT to a member, if this node monitors it and has measured one.
    pub(crate) fn rtt(&self, id: &NodeId) -> Option<Duration> {
        self.schedule.target(*id).rtt.smoothed()
    }

    /// Returns whether no member answers this node.
    pub(crate) fn is_isolated(&self) -> bool {
        self.search.is_isolated()
    }

    pub(crate) fn blocked_member(&self) -> Option<NodeId> {
        self.schedule.rings()?.blocked_member()
    }

    /// Returns a random replacement for the `due` target: for one probe in eight, because a member's monitors may all
    /// be malicious, and for every probe during a search, because the monitored members may all be dead.
    fn random_target<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        due: ProbeTarget,
    ) -> Option<ProbeTarget> {
        let is_random = self.search.is_searching() || self.schedule.should_skip(&mut self.rng, due);
        if !is_random {
            return None;
        }
        cx.table.sample(&mut self.rng, 1, |_| true).pop().map(ProbeTarget::unmonitored)
    }

    /// Resumes the probes after a `pause` in which this node could not send.
    pub(crate) fn resume<A: Address>(&mut self, cx: &mut Context<'_, A>, pause: Duration) {
        cx.timing.health.on_degraded(cx.now);
        if cx.rules.waits_for_outbox {
            self.extend_deadlines(pause);
        }
    }

    fn extend_deadlines(&mut self, pause: Duration) {
        self.probes.postpone(pause, |probe| probe.postpone(pause));
        self.forwarded.postpone(pause, |_| ());
        self.suspicions.postpone(pause, |suspicion| suspicion.postpone(pause));
        self.self_checks.postpone(pause);
        self.search.postpone(pause);
        if let Some(rings) = self.schedule.rings_mut() {
            rings.postpone(pause);
        }
    }

    /// Handles a change to a member's status or accusation.
    pub(crate) fn on_change<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: NodeId,
        became_live: bool,
    ) {
        let Some(slot) = cx.table.get(&id) else { return };
        match (slot.status(), slot.member.accusation()) {
            (Status::Suspect, Some(accusation)) => self.suspect(cx, id, accusation),
            (Status::Dead, _) => self.record_verdict(cx, id),
            _ => {
                self.suspicions.remove(&id);
                if became_live || !slot.is_presumed() {
                    self.verdicts.remove(&id);
                }
            }
        }
        if cx.table.live_count() == 0 {
            // No member is left whose answers would measure this node's health.
            cx.timing.health.improve(u8::MAX);
        }
        self.schedule.on_change(cx, &mut self.rng, id, became_live);
    }

    #[cfg(test)]
    pub(crate) fn has_heard(&self, id: NodeId) -> bool {
        self.quorum.has_heard(id)
    }

    /// Handles a member's answer to any ping, directly, through a relay or over a stream.
    #[inline]
    fn on_answer<A: Address>(&mut self, cx: &mut Context<'_, A>, id: NodeId) {
        self.on_datagram(cx, &id);
        self.forget_timeout(&id);
        if cx.table.is_presumed(&id) {
            cx.push(Effect::Relist { id });
        }
    }

    /// Handles the first answer of a member from the address that it claims.
    pub(crate) fn on_verified<A: Address>(&mut self, cx: &mut Context<'_, A>, id: &NodeId) {
        cx.paths.on_unverified(true);
        if let Some(slot) = cx.table.get(id) {
            // A verified member may displace a monitored one.
            if let Some(rings) = self.schedule.rings_mut()
                && slot.status().is_healthy()
            {
                rings.consider_monitoring(cx, &mut self.rng, slot);
            }
            self.suspect_replaced(cx, slot);
        }
    }

    /// Forgets a member that the table has dropped.
    pub(crate) fn on_dropped<A: Address>(&mut self, cx: &Context<'_, A>, id: NodeId) {
        self.suspicions.remove(&id);
        self.verdicts.remove(&id);
        self.schedule.on_change(cx, &mut self.rng, id, false);
    }

    /// Returns whether this node has its own evidence that it was recently slow, paused or unreachable. Returns `false`
    /// while the node is isolated.
    pub(crate) fn is_degraded<A>(&self, state: &State<A>) -> bool {
        let round = rings::round_duration(&state.config);
        let is_unpinged =
            self.schedule.rings().is_some_and(|rings| rings.time_since_pinged(state.now) > round);
        let is_degraded =
            is_unpinged || self.search.is_searching() || state.timing.health.is_degraded(state.now);
        is_degraded && !self.is_isolated()
    }

    /// Returns whether this node hears from no member.
    pub(crate) fn is_cut_off<A: Address>(&self, state: &State<A>) -> bool {
        let silence = self.quorum.last_heard().map(|at| state.now.saturating_duration_since(at));
        let max_silence = state.config.detector.probe_interval * SILENT_INTERVALS;
        let is_silent = silence.is_some_and(|silence| silence > max_silence);
        self.search.is_searching() || (is_silent && state.table.live_count() > 0)
    }

    /// Records a ping from this node's monitor in `ring`. Returns the time until that monitor should ping again.
    fn appointment<A>(&mut self, cx: &Context<'_, A>, ring: u8) -> Option<Duration> {
        let rings = self.schedule.rings_mut()?;
        (ring < RINGS).then(|| rings.appointment(cx.now, cx.config.detector.probe_interval, ring))
    }

    /// For each protocol that the `probed` member does not run, pings a random member that does. Digests travel on
    /// pings, so every protocol then compares them at the full rate, even if none of its members monitor each other.
    fn ping_other_groups<A: Address>(&mut self, cx: &mut Context<'_, A>, probed: &NodeId) {
        let mut pinged = *probed;
        for group in Group::OPTIONAL {
            if cx.table.is_outside(probed, group)
                && cx.table.is_outside(&pinged, group)
                && let Some(&to) = cx.table.sample_of(group, &mut self.rng, 1, &|_| true).first()
            {
                cx.ping_once(to, None);
                pinged = to;
            }
        }
    }

    pub(crate) fn next_timeout<A: Address>(&self, state: &State<A>) -> Option<Instant> {
        if state.is_blocked {
            let suspicions = if defers_verdicts(state) { None } else { self.suspicions.next() };
            return time::earliest([self.forwarded.next(), suspicions]);
        }
        time::earliest([
            self.probes.next(),
            self.forwarded.next(),
            self.suspicions.next(),
            Some(self.schedule.next_timeout()),
            self.self_checks.next_timeout(),
            self.search.next_round,
        ])
    }

    pub(crate) fn on_timeout<A: Address>(&mut self, state: &mut State<A>) {
        let defers_verdicts = defers_verdicts(state);
        let cx = &mut state.cx();
        self.update_backoff(cx, cx.timing.backoff.factor());
        while !cx.is_blocked
            && let Some((nonce, probe)) = self.probes.pop(cx.now)
        {
            self.on_probe_timeout(cx, nonce, probe);
        }
        while let Some((nonce, probe)) = self.forwarded.pop(cx.now) {
            self.on_forwarded_timeout(cx, nonce, probe);
        }
        while !defers_verdicts && let Some((id, suspicion)) = self.suspicions.pop(cx.now) {
            self.on_suspicion_timeout(cx, id, suspicion);
        }
        if cx.is_blocked {
            return;
        }
        self.on_self_check_timeout(cx);
        self.on_search_timeout(cx);
        while let Some(target) = self.schedule.take(cx, &mut self.rng) {
            let target = self.random_target(cx, target).unwrap_or(target);
            if self.may_probe(cx) {
                self.probe(cx, target);
            }
        }
    }

    /// Moves all deadlines after this process was suspended for `pause`.
    pub(crate) fn postpone<A: Address>(&mut self, state: &mut State<A>, pause: Duration) {
        state.timing.health.on_degraded(state.now);
        self.extend_deadlines(pause);
    }
}

/// Returns whether suspicions are on hold because this node cannot send their final probes.
fn defers_verdicts<A>(state: &State<A>) -> bool {
    state.is_blocked && state.rules.waits_for_outbox
}
