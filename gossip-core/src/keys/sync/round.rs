//! A round: collects confirmations from a quorum of peers.
//!
//! 1. The round pings as many random peers as it needs confirmations.
//! 2. A peer whose ack has this node's digest has confirmed. The others are [swept](super::sweep) one at a time, in
//!    this zone first.
//! 3. Once the quorum is reached, the round does the same with its required peer, if it has one.
//!
//! Retransmissions back off exponentially. After four consecutive timeouts, the round abandons the sweep and pings
//! again.
//!
//! Once a peer has confirmed, the round skips the peers that cannot: those that ignore five pings, and those whose
//! sweeps keep failing. A failure does not count while the peer reports that it is
//! [downloading](StallCause::Downloading). A node whose store overflows skips nobody, except in a [push](super::push).

use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use super::import::route_or_poll;
use super::sweep::{StallCause, Sweep};
use crate::keys::context::StoreContext;
use crate::keys::transfer::BULK_THRESHOLD;
use crate::member::{Group, Phase, Slot, Table};
use crate::membership::effect::Effect;
use crate::membership::gateway::Gateway;
use crate::replica::Set;
use crate::transport::requests::RequestKind;
use crate::util::backoff::Backoff;
use crate::util::rng::Rng;
use crate::{Address, Instant, NodeId};

/// Number of timeouts in a row after which a round gives up on a peer.
const MAX_TIMEOUTS: u8 = 4;

/// Number of failed sweeps after which a round is exhausted.
const MAX_FAILURES: u8 = 4;

/// Number of penalties at which a round skips a peer, and at which it skips all that have not confirmed.
const PEER_PENALTIES: usize = 8;
const MAX_PENALTIES: usize = 4 * PEER_PENALTIES;

/// Maximum backoff exponent due to consecutive timeouts.
const MAX_TIMEOUT_DOUBLINGS: u8 = 3;

/// Maximum backoff exponent, including failed sweeps and the node's congestion level.
const MAX_DOUBLINGS: u8 = 7;

/// Number of further peers that a round pings if it is one-way, or after a ping timed out.
const SPARE_PEERS: usize = 2;

/// The same for the last pings before it skips the silent peers. In a partition, few of the listed peers are in reach.
const LAST_SPARE_PEERS: usize = 32;

/// Number of random draws to find a member of this zone that can replace a remote peer.
const MAX_DRAWS: usize = 8;

type Peers = SmallVec<NodeId, 4>;

/// A round in progress.
#[derive(Clone, Debug)]
pub(super) struct Round {
    pub(super) began: Instant,
    /// Mixed into ping nonces, so that acks from earlier rounds do not count.
    salt: u32,
    /// Number of peers that must confirm. A smaller cluster needs all of its peers.
    quorum: usize,
    /// Whether the round only pushes the shared keys, to a peer that stays.
    is_one_way: bool,
    /// Whether a barrier or a leave waits for this round, which must then push all of this node's keys.
    pub(super) is_awaited: bool,
    /// Whether sweeps of remote peers wait until this zone's gateway is idle.
    pub(super) defers_to_gateway: bool,
    /// Whether the round is blocked until the gateway reports its status.
    pub(super) awaits_gateway: bool,
    /// Whether the gateway has reported an import, whose keys the confirmed peers lacked. The round restarts after it.
    pub(super) predates_import: bool,
    /// Whether an ack has come on a stream. It may have overtaken datagrams, so a sweep may see replies to an earlier
    /// one.
    pub(super) may_be_stale: bool,
    /// The peers that had equal keys, or were swept.
    pub(super) confirmed: Peers,
    /// Whether a confirmed peer also has this node's keys.
    pub(super) is_delivered: bool,
    /// The peers whose digests differed, queued for a sweep.
    differing: Peers,
    pinged_at: Instant,
    /// The longest RTT of this round's pings.
    pub(super) rtt: Duration,
    /// Number of pings without an answer.
    pub(super) unanswered: usize,
    pub(super) sweep: Option<Sweep>,
    /// Number of timeouts since the last progress.
    pub(super) timeouts: u8,
    /// Number of sweeps that were abandoned, or skipped because the store is full.
    failures: u8,
    /// The peers whose sweeps have failed since the first confirmation, once per penalty.
    penalties: Vec<NodeId>,
    /// The peers whose sweeps have stalled for a download.
    downloaders: Peers,
    /// Whether the local store was full when the round last advanced.
    was_full: bool,
}

/// A result of advancing a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RoundEvent {
    /// The sweep with this peer is complete.
    Swept(NodeId),
    /// The sweep with this peer has missed its deadline.
    Overdue(NodeId),
    Finished,
}

impl Round {
    pub(super) fn new(now: Instant, rng: &mut Rng, quorum: usize, is_one_way: bool) -> Self {
        Self {
            began: now,
            salt: rng.next_u32(),
            quorum,
            is_one_way,
            is_awaited: is_one_way,
            defers_to_gateway: false,
            awaits_gateway: false,
            predates_import: false,
            may_be_stale: false,
            confirmed: Peers::new(),
            is_delivered: false,
            differing: Peers::new(),
            pinged_at: now,
            rtt: Duration::ZERO,
            unanswered: 0,
            sweep: None,
            timeouts: 0,
            failures: 0,
            penalties: Vec::new(),
            downloaders: Peers::new(),
            was_full: false,
        }
    }

    /// Makes the round skip exactly these peers.
    pub(super) fn skip(&mut self, peers: &[NodeId]) {
        self.penalties = peers.repeat(PEER_PENALTIES);
    }

    /// Returns the nonce of this round's pings to a peer. Pings on a stream have its complement.
    pub(super) fn nonce<A: Address>(&self, table: &Table<A>, to: &NodeId) -> u32 {
        table.cookie(to, 0) ^ self.salt
    }

    /// Returns the time after which the round retransmits unanswered requests.
    pub(super) fn timeout<A>(&self, cx: &StoreContext<'_, A>) -> Duration {
        let is_idle = self.sweep.is_none() && self.unanswered == 0;
        let doublings =
            if is_idle { self.failures } else { self.timeouts.min(MAX_TIMEOUT_DOUBLINGS) };
        let doublings = doublings.saturating_add(cx.timing.backoff.level()).min(MAX_DOUBLINGS);
        let backoff = Backoff::new(doublings).delay(cx.config.repair.interval);
        let rtt_timeout = (self.rtt * 2).max(cx.paths.rtt().timeout().unwrap_or_default());
        backoff.max(rtt_timeout.min(cx.config.requests.timeout / 2))
    }

    /// Returns whether the round has failed for far longer than it takes to detect a crash. The node then looks for
    /// another seed.
    pub(super) fn is_exhausted(&self) -> bool {
        self.timeouts >= 4 * MAX_TIMEOUTS || self.failures >= MAX_FAILURES
    }

    /// Handles an ack for this round. `is_equal` is whether it carries this node's digest.
    pub(super) fn on_ack<A: Address>(
        &mut self,
        cx: &StoreContext<'_, A>,
        from: NodeId,
        is_equal: bool,
    ) {
        self.unanswered = self.unanswered.saturating_sub(1);
        if !self.can_confirm(cx.table, &from) {
            return;
        }
        self.rtt = self.rtt.max(cx.now.saturating_duration_since(self.pinged_at));
        self.timeouts = 0;
        if is_equal {
            self.confirmed.push(from);
            self.is_delivered = true;
        } else if self.is_one_way || !cx.store.view().is_overflowing() {
            self.differing.push(from);
        } else {
            // A sweep cannot complete while the store is full.
            self.failures = self.failures.saturating_add(1);
            self.timeouts = MAX_TIMEOUTS;
        }
    }

    /// Advances as far as possible without waiting. The round does not finish before the `required` peer has confirmed,
    /// or the caller stops requiring it. That peer is asked last.
    pub(super) fn advance<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        rng: &mut Rng,
        gateway: &mut Gateway,
        required: Option<NodeId>,
    ) -> Option<RoundEvent> {
        if let Some(sweep) = self.sweep.take_if(|sweep| sweep.is_done())
            && self.can_confirm(cx.table, &sweep.with)
        {
            self.confirmed.push(sweep.with);
            self.is_delivered |= sweep.pushes;
            return Some(RoundEvent::Swept(sweep.with));
        }
        if let Some(sweep) = self.sweep.take_if(|sweep| sweep.deadline <= cx.now) {
            self.on_abandoned(&sweep);
            return Some(RoundEvent::Overdue(sweep.with));
        }
        let is_full = !self.is_one_way && cx.store.view().is_overflowing();
        if self.was_full && !is_full {
            // The full store caused the failures so far, not the peers.
            self.timeouts = 0;
            self.failures = 0;
            self.penalties.clear();
        }
        self.was_full = is_full;
        // Unreachable or full peers must not block the round. A full local store does.
        let has_tried = self.timeouts > MAX_TIMEOUTS || self.penalties.len() >= MAX_PENALTIES;
        if !is_full && has_tried && !self.confirmed.is_empty() {
            self.quorum = self.quorum.min(self.confirmed.len());
        }
        if self.sweep.is_none() {
            let missing = self.missing_confirmations(cx.table);
            if missing == 0 && required.is_none() {
                return Some(RoundEvent::Finished);
            }
            self.differing.retain(|peer| missing > 0 || Some(*peer) == required);
            let peer = self.next_peer(cx, rng, gateway, required);
            self.sweep = peer.map(|with| Sweep::new(cx, with, self.is_one_way));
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
        sweep.request_branches(cx, false);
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
        if !self.defers_to_gateway || route_or_poll(cx, gateway, peer) {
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
        near.find(|id| self.can_confirm(cx.table, id)).or(Some(peer))
    }

    /// Returns whether the sweep exchanges so many keys that it waits for a bulk transfer.
    pub(super) fn is_bulk(&self) -> bool {
        self.sweep.as_ref().is_some_and(|sweep| sweep.backlog() >= BULK_THRESHOLD)
    }

    /// Retransmits unanswered requests. Returns the peer that has timed out, if any.
    ///
    /// `is_transferring` is whether a bulk transfer is running. A large sweep waits for it, or starts one.
    pub(super) fn on_timeout<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        rng: &mut Rng,
        required: Option<NodeId>,
        is_transferring: bool,
    ) -> Option<NodeId> {
        if let Some(sweep) = &mut self.sweep
            && !self.is_awaited
        {
            sweep.stop_bulk_push();
        }
        let is_bulk = self.is_bulk();
        if self.awaits_gateway || (is_bulk && is_transferring) {
            return None;
        }
        self.timeouts = self.timeouts.saturating_add(1);
        let is_timed_out = self.timeouts >= MAX_TIMEOUTS;
        let Some(sweep) = &mut self.sweep else {
            self.ping(cx, rng, required);
            let awaits_only_required = is_timed_out && self.missing_confirmations(cx.table) == 0;
            return if awaits_only_required { required } else { None };
        };
        let with = sweep.with;
        if is_timed_out || !cx.table.is_live_in(&with, Group::Keys) {
            let sweep = self.sweep.take()?;
            self.on_abandoned(&sweep);
            return Some(with);
        }
        if self.timeouts > 1 {
            sweep.poll_peer(cx);
        }
        if !is_transferring && (is_bulk || (self.timeouts > 1 && sweep.pushes)) {
            cx.push(Effect::Exchange { set: Set::Keys, with, prefer_request: true });
        }
        sweep.retry(cx);
        None
    }

    /// Counts a failed sweep against its peer, unless that is only slow.
    fn on_abandoned(&mut self, sweep: &Sweep) {
        // The next pings follow after a backoff, and have their own retries.
        self.timeouts = 1;
        self.unanswered = 0;
        let has_downloaded = self.downloaders.contains(&sweep.with);
        let penalties = match sweep.stall_cause {
            StallCause::Downloading => {
                if !has_downloaded {
                    self.downloaders.push(sweep.with);
                }
                // The download fills the link, which explains an earlier silence.
                return self.penalties.retain(|peer| *peer != sweep.with);
            }
            StallCause::Idle => 1,
            // A link that the download still fills can drop all polls of several sweeps.
            StallCause::Silent if has_downloaded => 1,
            StallCause::Silent => PEER_PENALTIES / 2,
        };
        self.failures = self.failures.saturating_add(1);
        if !self.confirmed.is_empty() && !self.was_full && self.penalties.len() < MAX_PENALTIES {
            self.penalties.extend(core::iter::repeat_n(sweep.with, penalties));
        }
    }

    /// Pings random peers for the missing confirmations, or the `required` peer once the quorum is reached.
    fn ping<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        rng: &mut Rng,
        required: Option<NodeId>,
    ) {
        let spare = if self.timeouts == MAX_TIMEOUTS && !self.confirmed.is_empty() {
            LAST_SPARE_PEERS
        } else if self.is_one_way || self.timeouts > 0 {
            SPARE_PEERS
        } else {
            0
        };
        let missing = self.missing_confirmations(cx.table);
        let peers = if missing == 0 {
            required.into_iter().collect()
        } else {
            cx.table.sample_of(Group::Keys, rng, missing + spare, &|it| self.is_awaited_peer(it))
        };
        self.pinged_at = cx.now;
        self.unanswered = peers.len();
        for (index, to) in peers.into_iter().enumerate() {
            // A peer ignores sweeps from unknown nodes, so attach this node's member record.
            let attach = (!cx.table.is_verified(&to)).then(|| cx.table.local().member.id);
            let nonce = self.nonce(cx.table, &to);
            cx.push(Effect::Ping { to, nonce, attach, ring: None });
            // A firewall may pass only streams.
            if self.timeouts > 1 && self.timeouts.is_power_of_two() && index < missing + SPARE_PEERS
            {
                cx.push(Effect::Request { to, kind: RequestKind::Ping { nonce: !nonce } });
            }
        }
    }

    /// Returns the number of peers that have yet to confirm.
    fn missing_confirmations<A: Address>(&self, table: &Table<A>) -> usize {
        let candidates = table.peers(Group::Keys).filter(|slot| self.is_awaited_peer(slot));
        let missing = self.quorum.saturating_sub(self.confirmed.len());
        (self.differing.len() + candidates.take(missing).count()).min(missing)
    }

    fn can_confirm<A: Address>(&self, table: &Table<A>, id: &NodeId) -> bool {
        table.get(id).is_some_and(|slot| self.is_candidate(slot))
    }

    /// Returns whether a peer is a candidate that the round does not skip.
    fn is_awaited_peer<A: Address>(&self, slot: &Slot<A>) -> bool {
        let penalties = self.penalties.iter().filter(|id| **id == slot.member.id);
        self.is_candidate(slot) && penalties.count() < PEER_PENALTIES
    }

    /// Returns whether a peer could confirm, and has not answered yet.
    fn is_candidate<A: Address>(&self, slot: &Slot<A>) -> bool {
        let id = &slot.member.id;
        let has_answered = self.confirmed.contains(id)
            || self.differing.contains(id)
            || self.sweep.as_ref().is_some_and(|sweep| sweep.with == *id);
        !has_answered
            && slot.member.has_keys()
            && (!self.is_one_way || slot.member.claim.phase == Phase::Up)
    }
}
