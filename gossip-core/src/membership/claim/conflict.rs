//! Conflicts: earlier generations of this node, and other processes that claim its id.
//!
//! A claim alone never costs this node its id. The node pings the *duplicate*, the process at the claim's address,
//! which replies with its [rank](super::rank). If that is greater, the node *yields*: it draws a new id or stops.
//! Otherwise it supersedes the claim, so that the duplicate pings it in turn. Each such exchange is a *round*, and
//! consecutive rounds that settle nothing back off.
//!
//! | Greater claim | Likely origin | Reaction |
//! | --- | --- | --- |
//! | this node's address, or leaving or left | an earlier run, or a forgery | supersede it |
//! | same generation, other address | a copy of this process's memory | supersede it, and ping the address |
//! | other generation, other address | a process with the same id | ping the address, then supersede it or yield |
//!
//! In plaintext, anyone can forge a claim and state a rank. An established node therefore yields only to a *trusted*
//! rank: it is encrypted, the claim is signed, or the driver or [`OnConflict::Stop`] vouches for all senders. Any other
//! rank can stop only a process that has just started.
//!
//! # Duplicates without ranks
//!
//! Release 0.1.4 only acks the ping, and may stop as soon as its own ping is acked. A node yields to such a duplicate
//! only if it is clearly the *newcomer*. It then acks none of the duplicate's pings, and yields once the duplicate has
//! outlived every round that could have stopped it.

use core::time::Duration;

use super::new_id::ChangeId;
use super::{OwnClaim, own_incarnation};
use crate::member::Phase;
use crate::membership::context::State;
use crate::membership::effect::Effect;
use crate::transport::draft::{ClaimDraft, DetectorDraft, Draft};
use crate::util::backoff::Backoff;
use crate::wire::Protection;
use crate::wire::rank::RankReply;
use crate::{Address, Event, Incarnation, Instant, LocalEvent, OnConflict, time};

/// Number of pings to a silent duplicate.
const MAX_PINGS: u8 = 4;

/// Number of probe intervals within which an established process notices a newcomer with its id.
const NEWCOMER_INTERVALS: u32 = 5;

/// Longest gap between two rounds that count as consecutive.
const ROUND_WINDOW: Duration = Duration::from_mins(10);

/// Base delay before superseding a duplicate. It doubles with each consecutive round.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);

/// Maximum backoff exponent before and after a duplicate is confirmed.
const MAX_UNCONFIRMED_DOUBLINGS: u32 = 3;
const MAX_CONFIRMED_DOUBLINGS: u32 = 6;

/// Consecutive rounds after which a silent duplicate counts as confirmed: it keeps superseding this node.
const ROUNDS_TO_CONFIRM: u32 = 4;

/// Time between two reports of a conflict.
const REPORT_INTERVAL: Duration = Duration::from_hours(1);

/// Duplicates of this node, and the claims that this node has yet to supersede.
#[derive(Clone, Debug)]
pub(super) struct Conflicts<A> {
    duplicate: Option<Duplicate<A>>,
    /// The greatest claim to supersede, and when.
    pending: Option<(Instant, Incarnation)>,
    /// When this node last superseded a claim.
    last_superseded: Option<Instant>,
    /// Number of consecutive rounds.
    rounds: u32,
    last_round_at: Instant,
    /// Whether a duplicate has answered in one of these rounds.
    is_confirmed: bool,
    reported_at: Option<Instant>,
    /// Whether this node had only just joined when it first learned of a duplicate.
    is_newcomer: Option<bool>,
    /// Set if this node may draw a new id.
    pub(super) change_id: Option<ChangeId<A>>,
    /// Whether the transport authenticates all senders.
    pub(super) trusts_senders: bool,
    /// The address of the process for which this node has stopped.
    pub(super) winner: Option<A>,
}

/// Another process that claims this node's id and may be live.
#[derive(Clone, Debug)]
struct Duplicate<A> {
    incarnation: Incarnation,
    address: A,
    nonce: u32,
    pings: u8,
    next_ping: Instant,
    /// The round ends after this many pings.
    max_pings: u8,
}

impl<A> Conflicts<A> {
    pub(super) fn new() -> Self {
        Self {
            duplicate: None,
            pending: None,
            last_superseded: None,
            rounds: 0,
            last_round_at: Instant::ORIGIN,
            is_confirmed: false,
            reported_at: None,
            is_newcomer: None,
            change_id: None,
            trusts_senders: false,
            winner: None,
        }
    }

    /// Forgets all that concerns the previous id.
    pub(super) fn reset(&mut self) {
        *self =
            Self { change_id: self.change_id, trusts_senders: self.trusts_senders, ..Self::new() };
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        let duplicate = self.duplicate.as_ref().map(|duplicate| duplicate.next_ping);
        time::earliest([duplicate, self.pending.map(|(at, _)| at)])
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        if let Some(duplicate) = &mut self.duplicate {
            duplicate.next_ping = duplicate.next_ping + pause;
            // A reply that has waited out the pause may be from a process that has yielded since.
            duplicate.nonce = duplicate.nonce.wrapping_add(1);
        }
    }

    /// Returns the backoff before this node supersedes a duplicate.
    fn backoff(&self, now: Instant) -> Duration {
        if self.rounds == 0 || now.saturating_duration_since(self.last_round_at) > ROUND_WINDOW {
            return Duration::ZERO;
        }
        let max =
            if self.is_confirmed { MAX_CONFIRMED_DOUBLINGS } else { MAX_UNCONFIRMED_DOUBLINGS };
        let doublings = (self.rounds - 1).min(max);
        Backoff::new(doublings as u8).delay(INITIAL_BACKOFF)
    }

    fn count_round(&mut self, now: Instant) {
        if now.saturating_duration_since(self.last_round_at) > ROUND_WINDOW {
            self.rounds = 0;
            self.is_confirmed = false;
        }
        self.rounds = self.rounds.saturating_add(1);
        self.last_round_at = now;
    }

    /// Takes the duplicate that is being pinged with this nonce.
    fn take_duplicate(&mut self, nonce: u32) -> Option<Duplicate<A>> {
        self.duplicate.take_if(|duplicate| duplicate.nonce == nonce)
    }
}

impl<A: Address> OwnClaim<A> {
    /// Supersedes a greater claim for this node's id, at most once per rumour interval.
    pub(super) fn supersede(&mut self, state: &mut State<A>, other: Incarnation) {
        let last = self.conflicts.last_superseded;
        let at = last.map_or(state.now, |last| last + state.config.rumors.interval);
        self.supersede_at(state, other, at);
    }

    /// Supersedes a claim at time `at`. If another claim is pending, the greater claim and the earlier time apply.
    fn supersede_at(&mut self, state: &mut State<A>, mut other: Incarnation, mut at: Instant) {
        if let Some((pending_at, pending)) = self.conflicts.pending.take() {
            at = at.min(pending_at);
            other = other.max(pending);
        }
        if at > state.now {
            self.conflicts.pending = Some((at, other));
            return;
        }
        let ours = own_incarnation(state);
        if other < ours {
            return;
        }
        self.conflicts.last_superseded = Some(state.now);
        let next = if other.generation() == ours.generation() {
            other.next()
        } else {
            other.epoch.next().map(|epoch| Incarnation { epoch, number: 0, ..ours })
        };
        self.set_incarnation(state, next, |_| ());
    }

    /// Handles a claim for this node's generation at another address. Either it is forged, or another process runs from
    /// a copy of this process's memory.
    pub(super) fn on_cloned_generation(
        &mut self,
        state: &mut State<A>,
        other: Incarnation,
        address: &A,
    ) {
        let at = state.now + self.conflicts.backoff(state.now);
        if self.conflicts.pending.is_none() {
            self.conflicts.count_round(state.now);
        }
        self.supersede_at(state, other, at);
        self.probe_duplicate(state, other, address.clone());
    }

    /// Starts pinging a duplicate that has a greater claim.
    pub(super) fn probe_duplicate(
        &mut self,
        state: &State<A>,
        incarnation: Incarnation,
        address: A,
    ) {
        self.conflicts.is_newcomer.get_or_insert(self.seniority.tenure(state.now).is_zero());
        let known = self.conflicts.duplicate.as_ref();
        let is_new =
            known.is_none_or(|known| known.incarnation.generation() < incarnation.generation());
        let is_obsolete = self.conflicts.pending.is_some_and(|(_, pending)| pending > incarnation);
        if is_new && !is_obsolete {
            let nonce = self.draw_nonce(state);
            self.conflicts.duplicate = Some(Duplicate {
                incarnation,
                address,
                nonce,
                pings: 0,
                next_ping: state.now,
                max_pings: MAX_PINGS,
            });
        }
    }

    /// Returns a random number that also differs between copies of this process's memory, by their addresses.
    pub(super) fn draw_nonce(&mut self, state: &State<A>) -> u32 {
        self.rng.next_u32() ^ state.table.address_hash(&state.table.local_claim().address) as u32
    }

    /// Handles a ping. Returns whether it is this node's own ping to a duplicate, looped back: the address leads to
    /// this node, and there is no duplicate.
    pub(crate) fn on_ping(&mut self, state: &mut State<A>, nonce: u32) -> bool {
        let Some(duplicate) = self.conflicts.take_duplicate(nonce) else { return false };
        self.supersede(state, duplicate.incarnation);
        true
    }

    /// Handles a ping from a duplicate. Returns the reply, unless this node is leaving, which frees its id for a
    /// successor.
    pub(crate) fn on_duplicate_ping(&mut self, state: &State<A>, echo: u32) -> Option<ClaimDraft> {
        if state.table.local_claim().phase != Phase::Up {
            return None;
        }
        let limit = state.config.detector.probe_interval * NEWCOMER_INTERVALS;
        self.conflicts.is_newcomer.get_or_insert(self.seniority.tenure(state.now) < limit);
        let reply = RankReply { echo, rank: self.rank(state) };
        // An ack could stop a duplicate without ranks.
        Some(ClaimDraft::Rank { reply, with_ack: !self.is_newcomer(state) })
    }

    fn is_newcomer(&self, state: &State<A>) -> bool {
        self.conflicts.is_newcomer == Some(true) && self.seniority.is_young(state)
    }

    /// Handles an ack that matches no probe. Returns whether it came from the duplicate, which then has no rank.
    pub(crate) fn on_duplicate_ack(&mut self, state: &mut State<A>, nonce: u32) -> bool {
        let Some(duplicate) = self.conflicts.take_duplicate(nonce) else { return false };
        // A duplicate that this node has superseded may be about to stop.
        if !self.is_newcomer(state) || duplicate.incarnation < own_incarnation(state) {
            self.end_round(state, duplicate, true);
        } else if duplicate.pings > MAX_PINGS + 1 {
            self.give_up_id(state, duplicate.address);
        } else {
            // A round that the duplicate began before its claim became the greater one can still stop it.
            self.conflicts.duplicate = Some(Duplicate { max_pings: 2 * MAX_PINGS, ..duplicate });
        }
        true
    }

    /// Handles the rank of a duplicate. Returns whether the sender should receive this node's record.
    pub(crate) fn on_rank(
        &mut self,
        state: &mut State<A>,
        RankReply { echo, rank: theirs }: RankReply,
        protection: Protection,
    ) -> bool {
        let Some(duplicate) = self.conflicts.take_duplicate(echo) else { return false };
        let ours = self.rank(state);
        let is_trusted = protection != Protection::Plain
            || state.table.proofs.is_some()
            || self.conflicts.trusts_senders
            || state.config.on_conflict == OnConflict::Stop;
        let has_little_to_lose = !ours.is_established(state)
            && (self.conflicts.change_id.is_some() || self.seniority.is_young(state));
        if theirs > ours && (is_trusted || has_little_to_lose) {
            self.give_up_id(state, duplicate.address);
            return false;
        }
        let incarnation = duplicate.incarnation;
        let is_copy = incarnation.generation() == own_incarnation(state).generation();
        if is_copy || theirs > ours || theirs.is_established(state) {
            self.end_round(state, duplicate, true);
        } else {
            // The duplicate will yield, and shares no state with this node. A report would cost this node its leases.
            self.supersede(state, incarnation);
        }
        own_incarnation(state) > incarnation
    }

    /// Leaves the id to the process at `address`.
    fn give_up_id(&mut self, state: &mut State<A>, address: A) {
        let may_continue = state.config.on_conflict != OnConflict::Stop
            && state.table.local_claim().phase == Phase::Up;
        let mut cx = state.cx();
        cx.emit(Event::Local(LocalEvent::Conflict { address: address.clone() }));
        if may_continue && self.conflicts.change_id.is_some() {
            cx.push(Effect::ChangeId { winner: address });
        } else {
            self.conflicts.winner = Some(address);
            cx.push(Effect::Stop);
        }
    }

    /// Reports a duplicate that has answered or persists, and supersedes its claim after a backoff.
    fn end_round(&mut self, state: &mut State<A>, duplicate: Duplicate<A>, has_answered: bool) {
        self.conflicts.count_round(state.now);
        let Duplicate { incarnation, address, .. } = duplicate;
        if has_answered || self.conflicts.rounds >= ROUNDS_TO_CONFIRM {
            self.conflicts.is_confirmed = true;
            self.report_conflict(state, address);
        }
        if incarnation > own_incarnation(state) {
            let at = state.now + self.conflicts.backoff(state.now);
            self.supersede_at(state, incarnation, at);
        }
    }

    /// Reports a conflict in which this node keeps its id, but not more than once an hour.
    pub(super) fn report_conflict(&mut self, state: &mut State<A>, address: A) {
        let recent = |at: Instant| state.now.saturating_duration_since(at) < REPORT_INTERVAL;
        if !self.conflicts.reported_at.is_some_and(recent) {
            self.conflicts.reported_at = Some(state.now);
            state.cx().emit(Event::Local(LocalEvent::Conflict { address }));
        }
    }

    pub(super) fn on_conflict_timeout(&mut self, state: &mut State<A>) {
        if let Some((at, other)) = self.conflicts.pending.filter(|(at, _)| *at <= state.now) {
            self.supersede_at(state, other, at);
        }
        let due = |duplicate: &mut Duplicate<A>| duplicate.next_ping <= state.now;
        let Some(mut duplicate) = self.conflicts.duplicate.take_if(due) else { return };
        // The duplicate may be this node's successor, which a greater claim would only disturb.
        if state.table.local_claim().phase != Phase::Up {
            return;
        }
        if duplicate.pings == duplicate.max_pings {
            return self.end_round(state, duplicate, false);
        }
        duplicate.pings += 1;
        duplicate.next_ping = state.now + state.config.detector.probe_timeout;
        let address = duplicate.address.clone();
        let nonce = duplicate.nonce;
        let target_tag = state.table.target_tag(&state.table.local_id(), duplicate.incarnation);
        self.conflicts.duplicate = Some(duplicate);
        let ping = DetectorDraft::Ping { nonce, target_tag, attach: None, ring: None };
        state.cx().push(Effect::SendTo { address, draft: Draft::Detector(ping) });
    }
}
