//! The search for any live peer after a failed self-check.
//!
//! A searching node suspects no member and pings all of them in turn. If it probed only the members that it monitors,
//! two survivors of a mass crash might never find each other. It reports isolation after three unanswered rounds of one
//! ack timeout each. An earlier report would be wrong whenever only its recent peers have crashed. Later rounds take
//! one probe interval, with backoff.
//!
//! An isolated node presumes a member dead (see `local_view`) whose host refuses a connection, and all members after
//! the isolation timeout. Once any member answers, the rounds go on for the presumed members alone, until each has
//! answered or the ordinary detector has marked it as dead.
//!
//! A probe that started before the search ended is no evidence of death, but its target is probed again.

use alloc::vec::Vec;
use core::time::Duration;

use super::FailureDetector;
use super::target::ProbeTarget;
use super::verdict::KnownVerdict;
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::membership::timing::probe::ack_timeout;
use crate::transport::requests::RequestKind;
use crate::util::log::debug;
use crate::util::rtt::Rtt;
use crate::{Address, ConnectionOutcome, DetectorEvent, FailedProbe, Instant, NodeId};

const PINGS_PER_ROUND: usize = 8;

/// Number of presumed members that a node pings when it reconnects. Each answer releases one more ping, so the members
/// of a whole cluster that reconnects do not flood their link.
const PINGS_ON_RECONNECT: usize = 32;

/// Number of unanswered rounds after which a node is isolated.
const CONFIRMING_ROUNDS: u8 = 3;

/// Number of passes over the member list in which an isolated node also pings over TCP. The isolation timeout waits for
/// them.
const PASSES: usize = 2;

/// How long such a ping waits at least. Windows retransmits a refused SYN, and reports the refusal after 2 s.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether this node can reach any peer.
#[derive(Clone, Debug, Default)]
enum Connectivity {
    #[default]
    Connected,
    /// The node has begun this many rounds.
    Searching { rounds: u8 },
    Isolated {
        since: Instant,
        /// Number of pings sent while isolated.
        pings: usize,
        /// Members that refused a connection. They are presumed dead at the next round, unless an ack arrives.
        refused: Vec<NodeId>,
        /// Members that accepted a connection, sorted.
        accepted: Vec<NodeId>,
    },
}

/// The connectivity of one node, and its search.
#[derive(Clone, Debug, Default)]
pub(super) struct Search {
    state: Connectivity,
    pub(super) next_round: Option<Instant>,
    connectivity_epoch: u32,
    /// The position in the list of live members.
    cursor: usize,
    /// When this node last pinged a member back.
    pinged_back: Option<Instant>,
}

impl Search {
    pub(super) fn is_isolated(&self) -> bool {
        matches!(self.state, Connectivity::Isolated { .. })
    }

    /// Returns whether this node is isolated, or about to confirm that.
    pub(super) fn is_searching(&self) -> bool {
        !matches!(self.state, Connectivity::Connected)
    }

    /// Returns the number of searches that have ended. A probe that began in an earlier epoch may have failed because
    /// this node was cut off.
    pub(super) fn connectivity_epoch(&self) -> u32 {
        self.connectivity_epoch
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        self.next_round = self.next_round.map(|at| at + pause);
        if let Connectivity::Isolated { since, .. } = &mut self.state {
            *since = *since + pause;
        }
    }

    pub(super) fn start<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        debug!(cx, "no peer responds, so searching for one and suspecting none");
        self.continue_or_isolate(cx, 0);
    }

    /// Starts another round after `rounds` unanswered ones, or reports the isolation.
    fn continue_or_isolate<A: Address>(&mut self, cx: &mut Context<'_, A>, rounds: u8) {
        if rounds < CONFIRMING_ROUNDS {
            self.state = Connectivity::Searching { rounds: rounds + 1 };
            self.next_round = Some(cx.now + ack_timeout(cx, Rtt::UNKNOWN));
        } else {
            self.state = Connectivity::Isolated {
                since: cx.now,
                pings: 0,
                refused: Vec::new(),
                accepted: Vec::new(),
            };
            debug!(cx, "isolated");
            cx.push(Effect::Report(DetectorEvent::Isolated));
        }
        self.ping_next(cx, PINGS_PER_ROUND);
    }

    /// Ends the search, because a member has answered.
    #[inline]
    pub(super) fn on_reached<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        if !self.is_searching() {
            return;
        }
        if self.is_isolated() {
            cx.push(Effect::Report(DetectorEvent::Reconnected));
        }
        debug!(cx, "a peer responds again");
        self.state = Connectivity::Connected;
        self.connectivity_epoch = self.connectivity_epoch.wrapping_add(1);
        for slot in cx.table.live().filter(|slot| slot.is_presumed()) {
            cx.reset_backoff(&slot.member.id);
        }
        self.ping_next(cx, PINGS_ON_RECONNECT);
    }

    pub(super) fn on_connection(&mut self, id: NodeId, outcome: ConnectionOutcome) {
        let Connectivity::Isolated { refused, accepted, .. } = &mut self.state else { return };
        match (outcome, accepted.binary_search(&id)) {
            (ConnectionOutcome::Refused, _) => refused.push(id),
            (ConnectionOutcome::Accepted, Err(index)) => accepted.insert(index, id),
            _ => {}
        }
    }

    fn has_accepted(&self, id: &NodeId) -> bool {
        let Connectivity::Isolated { accepted, .. } = &self.state else { return false };
        accepted.binary_search(id).is_ok()
    }

    /// Presumes members dead at the end of an isolated node's round.
    fn presume_deaths<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let Connectivity::Isolated { since, pings, refused, .. } = &mut self.state else { return };
        for id in refused.drain(..) {
            cx.push(Effect::PresumeDead { id, connection: ConnectionOutcome::Refused });
        }
        let peers = cx.table.live_count();
        let has_timed_out =
            cx.config.detector.isolation_timeout.is_some_and(|timeout| *since + timeout <= cx.now);
        if has_timed_out && *pings >= PASSES * peers && cx.table.presumed_count() < peers {
            for id in cx.table.live().map(|slot| slot.member.id) {
                cx.push(Effect::PresumeDead { id, connection: ConnectionOutcome::Unanswered });
            }
        }
    }

    /// Pings up to `count` of the members that this node is looking for.
    fn ping_next<A: Address>(&mut self, cx: &mut Context<'_, A>, count: usize) {
        let peers = cx.table.live_count();
        let missing = if self.is_searching() { peers } else { cx.table.presumed_count() };
        for _ in 0..count.min(missing) {
            let Some(to) = self.next_missing(cx) else { return };
            cx.ping_once(to, None);
            if let Connectivity::Isolated { pings, .. } = &mut self.state {
                *pings = pings.saturating_add(1);
                if cx.rules.uses_connections
                    && *pings <= PASSES * peers
                    && !cx.table.is_presumed(&to)
                    && !cx.transport.requests.slots.are_scarce()
                {
                    let ping = RequestKind::Ping { nonce: cx.table.cookie(&to, 0) };
                    let deadline = cx.now + cx.timing.retry_interval().max(REFUSAL_TIMEOUT);
                    cx.request_until(to, ping, deadline);
                }
            }
        }
    }

    /// Advances the cursor to the next live member, or to the next presumed one if this node is connected.
    fn next_missing<A: Address>(&mut self, cx: &Context<'_, A>) -> Option<NodeId> {
        let slots = cx.table.live_slots();
        for _ in 0..slots.len() {
            self.cursor = (self.cursor + 1) % slots.len();
            let slot = cx.table.records.get(slots[self.cursor])?;
            if self.is_searching() || slot.is_presumed() {
                return Some(slot.member.id);
            }
        }
        None
    }
}

impl FailureDetector {
    /// Starts the next round, if it is due.
    pub(super) fn on_search_timeout<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let search = &mut self.search;
        if search.next_round.is_none_or(|at| cx.now < at) {
            return;
        }
        search.next_round = Some(cx.now + cx.timing.retry_interval());
        match search.state {
            Connectivity::Searching { rounds } => search.continue_or_isolate(cx, rounds),
            Connectivity::Isolated { .. } => {
                search.presume_deaths(cx);
                search.ping_next(cx, PINGS_PER_ROUND);
            }
            Connectivity::Connected if cx.table.presumed_count() == 0 => search.next_round = None,
            Connectivity::Connected => {
                search.ping_next(cx, PINGS_PER_ROUND);
                // A member may be reachable only through relays or over a stream.
                let index = self.rng.below(cx.table.presumed_count());
                if let Some(slot) = cx.table.live().filter(|slot| slot.is_presumed()).nth(index)
                    && self.may_probe(cx)
                {
                    self.probe(cx, ProbeTarget::unmonitored(slot.member.id));
                }
            }
        }
    }

    /// Records a packet from a verified member, and pings it back if this node is searching for it.
    pub(crate) fn on_heard<A: Address>(&mut self, cx: &mut Context<'_, A>, id: NodeId) {
        self.quorum.on_heard(cx.now, id);
        let is_missing = self.search.is_searching() || cx.table.is_presumed(&id);
        let is_recent = |at| cx.now < at + cx.timing.probe_timeout();
        if is_missing && !self.search.pinged_back.is_some_and(is_recent) {
            self.search.pinged_back = Some(cx.now);
            cx.ping_once(id, None);
        }
    }

    /// Remembers why a member is presumed dead.
    pub(crate) fn on_presumed<A>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: NodeId,
        connection: ConnectionOutcome,
    ) {
        cx.stats.detector.deaths_presumed += 1;
        let suspicion = self.suspicions.get(&id);
        let is_stalled =
            connection == ConnectionOutcome::Unanswered && self.search.has_accepted(&id);
        let connection = if is_stalled { ConnectionOutcome::Accepted } else { connection };
        let searched =
            FailedProbe::searched(cx.now, cx.rules.uses_connections.then_some(connection));
        let probe = suspicion.and_then(|suspicion| suspicion.evidence).unwrap_or(searched);
        let suspected = suspicion.map_or(cx.now, |suspicion| suspicion.heard_at);
        let verdict =
            KnownVerdict { incarnation: None, suspected, declared: cx.now, probe: Some(probe) };
        self.insert_verdict(id, verdict, cx.config);
    }

    /// Handles an ack from a member that was presumed dead.
    pub(crate) fn on_found<A: Address>(&mut self, cx: &mut Context<'_, A>, id: &NodeId) {
        self.verdicts.remove(id);
        if cx.table.presumed_count() >= PINGS_ON_RECONNECT {
            self.search.ping_next(cx, 1);
        }
    }
}
