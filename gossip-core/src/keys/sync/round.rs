//! A round: this node pings a few peers, and sweeps one after the other those whose keys differ.

use core::time::Duration;

use smallvec::SmallVec;

use super::import::is_direct;
use super::sweep::Sweep;
use crate::keys::context::StoreContext;
use crate::keys::transfer::BULK_THRESHOLD;
use crate::member::{Group, Phase, Slot, Table};
use crate::membership::effect::Effect;
use crate::membership::gateway::Gateway;
use crate::replica::Set;
use crate::transport::requests::RequestKind;
use crate::util::rng::Rng;
use crate::{Address, Instant, NodeId};

/// Number of timeouts in a row after which a round gives up on a peer.
const MAX_TIMEOUTS: u8 = 4;

/// Number of further peers that a round pings during a hand-over, or after a ping timed out.
const SPARE_PEERS: usize = 2;

/// Number of members of its zone among which a round looks for one that it has not asked.
const MAX_DRAWS: usize = 8;

type Peers = SmallVec<[NodeId; 4]>;

/// A round in progress.
#[derive(Clone, Debug)]
pub(super) struct Round {
    pub(super) began: Instant,
    /// Part of the nonces of its pings, so that no earlier ack counts.
    salt: u32,
    /// Number of peers that must confirm, as far as there are so many.
    quorum: usize,
    /// Whether this node hands its shared keys over to a peer that stays.
    is_handover: bool,
    /// Whether the application waits for peers to get the keys of this node.
    pub(super) is_awaited: bool,
    /// Whether sweeps in other zones are left to the gateway, and whether the round waits for its status.
    pub(super) uses_gateway: bool,
    pub(super) awaits_gateway: bool,
    /// Whether the gateway has reported an import, whose keys the confirmed peers lacked. The round restarts after it.
    pub(super) predates_import: bool,
    /// The peers that had equal keys, or were swept.
    pub(super) confirmed: Peers,
    /// Whether one of them has the keys of this node.
    pub(super) is_delivered: bool,
    /// The peers that have answered with other keys, and wait for their sweep.
    differing: Peers,
    /// When the last pings were sent, and the longest time that an ack took.
    pinged_at: Instant,
    rtt: Duration,
    /// Number of pings without an answer.
    unanswered: usize,
    pub(super) sweep: Option<Sweep>,
    /// Number of timeouts since the last progress.
    pub(super) timeouts: u8,
    /// Number of sweeps that were given up.
    failures: u8,
    /// Whether the local store was full when the round last advanced.
    was_full: bool,
}

/// The next thing that has happened in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Swept(NodeId),
    /// The sweep with this peer has missed its deadline.
    Overdue(NodeId),
    Finished,
}

impl Round {
    pub(super) fn new(now: Instant, rng: &mut Rng, quorum: usize, is_handover: bool) -> Self {
        Self {
            began: now,
            salt: rng.next_u32(),
            quorum,
            is_handover,
            is_awaited: is_handover,
            uses_gateway: false,
            awaits_gateway: false,
            predates_import: false,
            confirmed: Peers::new(),
            is_delivered: false,
            differing: Peers::new(),
            pinged_at: now,
            rtt: Duration::ZERO,
            unanswered: 0,
            sweep: None,
            timeouts: 0,
            failures: 0,
            was_full: false,
        }
    }

    /// Returns the nonce of this round's pings to a peer.
    pub(super) fn nonce<A: Address>(&self, table: &Table<A>, to: &NodeId) -> u32 {
        table.cookie(to, 0) ^ self.salt
    }

    /// Returns the time after which the round retransmits unanswered requests.
    pub(super) fn timeout<A>(&self, cx: &StoreContext<'_, A>) -> Duration {
        let is_idle = self.sweep.is_none() && self.unanswered == 0;
        let doublings = if is_idle { self.failures.min(7) } else { self.timeouts.min(3) };
        let backoff =
            cx.config.repair.interval * (1 << (doublings + cx.timing.backoff.level()).min(7));
        let rtt_timeout = (self.rtt * 2).max(cx.paths.rtt().timeout().unwrap_or_default());
        backoff.max(rtt_timeout.min(cx.config.requests.timeout / 2))
    }

    /// Returns whether the round has tried in vain for far longer than it takes to detect a crash.
    pub(super) fn is_exhausted(&self) -> bool {
        self.timeouts >= 4 * MAX_TIMEOUTS || self.failures >= MAX_TIMEOUTS
    }

    /// Notes that the sweep waits for a download. However long that takes, it does not exhaust the round.
    pub(super) fn on_downloading(&mut self) {
        self.failures = self.failures.min(MAX_TIMEOUTS / 2);
    }

    /// Handles the answer to a ping of this round.
    pub(super) fn on_ack<A: Address>(
        &mut self,
        cx: &StoreContext<'_, A>,
        from: NodeId,
        is_equal: bool,
    ) {
        self.unanswered = self.unanswered.saturating_sub(1);
        if !cx.table.get(&from).is_some_and(|slot| self.is_candidate(slot)) {
            return;
        }
        self.rtt = self.rtt.max(cx.now.saturating_duration_since(self.pinged_at));
        self.timeouts = 0;
        if is_equal {
            self.confirmed.push(from);
            self.is_delivered = true;
        } else if self.is_handover || !cx.store.view().is_overflowing() {
            self.differing.push(from);
        } else {
            // A full store stays different.
            self.failures = self.failures.saturating_add(1);
            self.timeouts = MAX_TIMEOUTS;
        }
    }

    /// Advances as far as possible without waiting. The round does not finish before the `required` peer has confirmed,
    /// which it asks last.
    pub(super) fn advance<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        rng: &mut Rng,
        gateway: &mut Gateway,
        required: Option<NodeId>,
    ) -> Option<Step> {
        if let Some(sweep) = self.sweep.take_if(|sweep| sweep.is_done())
            && cx.table.get(&sweep.with).is_some_and(|slot| self.is_candidate(slot))
        {
            self.confirmed.push(sweep.with);
            self.is_delivered |= sweep.pushes;
            return Some(Step::Swept(sweep.with));
        }
        if let Some(sweep) = self.sweep.take_if(|sweep| sweep.deadline <= cx.now) {
            self.failures = self.failures.saturating_add(1);
            return Some(Step::Overdue(sweep.with));
        }
        let is_full = !self.is_handover && cx.store.view().is_overflowing();
        if self.was_full && !is_full {
            // The peers were not at fault.
            self.timeouts = 0;
            self.failures = 0;
        }
        self.was_full = is_full;
        // Unreachable or full peers must not block the round. A full local store does.
        if !is_full && (self.timeouts > MAX_TIMEOUTS || self.failures > 1) {
            self.quorum = self.quorum.min(self.confirmed.len().max(1));
        }
        if self.sweep.is_none() {
            let missing = self.missing_confirmations(cx.table);
            if missing == 0 && required.is_none() {
                return Some(Step::Finished);
            }
            self.differing.retain(|peer| missing > 0 || Some(*peer) == required);
            let peer = self.next_peer(cx, rng, gateway, required);
            self.sweep = peer.map(|with| Sweep::new(cx, with, self.is_handover));
            self.awaits_gateway = peer.is_none() && !self.differing.is_empty();
            if peer.is_none() && !self.awaits_gateway && self.unanswered == 0 && self.timeouts == 0
            {
                self.ping(cx, rng, required);
            }
        }
        let sweep = self.sweep.as_mut()?;
        if !self.is_awaited && cx.table.is_remote(&sweep.with) {
            sweep.stop_bulk_push();
        }
        sweep.request_parts(cx, false);
        None
    }

    /// Takes the next peer to sweep, in this zone first. A peer in another zone waits until the gateway is idle, and is
    /// then replaced by a member of this zone unless it is `required`.
    fn next_peer<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        rng: &mut Rng,
        gateway: &mut Gateway,
        required: Option<NodeId>,
    ) -> Option<NodeId> {
        if let Some(index) = self.differing.iter().rposition(|peer| !cx.table.is_remote(peer)) {
            return Some(self.differing.remove(index));
        }
        let peer = *self.differing.last()?;
        if !self.uses_gateway || is_direct(cx, gateway, peer) {
            return self.differing.pop();
        }
        if gateway.is_importing() != Some(false) {
            return None;
        }
        self.differing.pop();
        if required == Some(peer) || self.failures > 0 {
            return Some(peer);
        }
        let zone = cx.table.zones.before(cx.table.own_zone());
        let mut near = (0..MAX_DRAWS).filter_map(|_| cx.table.sample_in(rng, zone, None));
        near.find(|id| cx.table.get(id).is_some_and(|slot| self.is_candidate(slot))).or(Some(peer))
    }

    /// Retransmits unanswered requests. `is_syncing` is whether a request is transferring keys. Returns a peer that the
    /// round gives up on.
    pub(super) fn on_timeout<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        rng: &mut Rng,
        required: Option<NodeId>,
        is_syncing: bool,
    ) -> Option<NodeId> {
        if let Some(sweep) = &mut self.sweep
            && !self.is_awaited
        {
            sweep.stop_bulk_push();
        }
        let is_bulk = self.sweep.as_ref().is_some_and(|sweep| sweep.backlog() >= BULK_THRESHOLD);
        if self.awaits_gateway || (is_bulk && is_syncing) {
            return None;
        }
        self.timeouts = self.timeouts.saturating_add(1);
        let is_timed_out = self.timeouts >= MAX_TIMEOUTS;
        let Some(sweep) = &mut self.sweep else {
            self.ping(cx, rng, required);
            return required.filter(|_| is_timed_out && self.missing_confirmations(cx.table) == 0);
        };
        let with = sweep.with;
        if is_timed_out || !cx.table.is_live_in(&with, Group::Keys) {
            self.sweep = None;
            self.unanswered = 0;
            self.failures = self.failures.saturating_add(1);
            return Some(with);
        }
        if !is_syncing && (is_bulk || (self.timeouts > 1 && sweep.pushes)) {
            cx.push(Effect::Exchange { set: Set::Keys, with, prefer_request: true });
        }
        sweep.retry(cx);
        None
    }

    fn ping<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        rng: &mut Rng,
        required: Option<NodeId>,
    ) {
        let spare = if self.is_handover || self.timeouts > 0 { SPARE_PEERS } else { 0 };
        let peers = match self.missing_confirmations(cx.table) {
            0 => required.into_iter().collect(),
            missing => cx
                .table
                .sample_of(Group::Keys, rng, missing + spare, &|slot| self.is_candidate(slot)),
        };
        self.pinged_at = cx.now;
        self.unanswered = peers.len();
        for to in peers {
            // A peer that does not know this node yet would answer no sweep.
            let attach = (!cx.table.is_verified(&to)).then(|| cx.table.local().member.id);
            let nonce = self.nonce(cx.table, &to);
            cx.push(Effect::Ping { to, nonce, attach, ring: None });
            // A firewall may pass only streams.
            if self.timeouts > 1 && self.timeouts.is_power_of_two() {
                cx.push(Effect::Request { to, kind: RequestKind::Ping { nonce } });
            }
        }
    }

    /// Returns the number of peers that have yet to confirm.
    fn missing_confirmations<A: Address>(&self, table: &Table<A>) -> usize {
        let candidates = table.peers(Group::Keys).filter(|slot| self.is_candidate(slot));
        let missing = self.quorum.saturating_sub(self.confirmed.len());
        (self.differing.len() + candidates.take(missing).count()).min(missing)
    }

    /// Returns whether a peer could confirm, and has not answered yet.
    fn is_candidate<A: Address>(&self, slot: &Slot<A>) -> bool {
        let id = &slot.member.id;
        let has_answered = self.confirmed.contains(id)
            || self.differing.contains(id)
            || self.sweep.as_ref().is_some_and(|sweep| sweep.with == *id);
        !has_answered
            && slot.member.has_keys()
            && (!self.is_handover || slot.member.claim.phase == Phase::Up)
    }
}
