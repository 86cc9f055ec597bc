//! Conflicts: earlier generations of this node, and other processes that claim its id.
//!
//! A claim alone never stops this node. The node supersedes it with a greater one, and pings the *duplicate*, the other
//! process, to report the conflict if it responds. Each such exchange is a *round*, and consecutive rounds back off.
//!
//! | Greater claim | Likely origin | Reaction |
//! | --- | --- | --- |
//! | this node's address, or phase left | an earlier run, or a forgery | supersede it |
//! | same generation, foreign address | a copy of this process's memory | supersede it, and ping the address |
//! | other generation, other address | a process with the same id | ping the address, then supersede it or stop |
//!
//! The node pings only if the claim names another address, and its phase is not left.

use alloc::vec::Vec;
use core::time::Duration;

use super::{OwnClaim, own_incarnation};
use crate::membership::context::State;
use crate::membership::effect::Effect;
use crate::transport::draft::{DetectorDraft, Draft};
use crate::util::backoff::Backoff;
use crate::{Address, Event, Incarnation, Instant, LocalEvent, OnConflict, time};

/// Number of pings to a duplicate.
const MAX_PINGS: u8 = 4;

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

/// Number of former addresses that a node recognises as its own.
const FORMER_ADDRESSES: usize = 4;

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
    former_addresses: Vec<A>,
}

/// Another process that claims this node's id and may be live.
#[derive(Clone, Debug)]
struct Duplicate<A> {
    incarnation: Incarnation,
    address: A,
    nonce: u32,
    pings: u8,
    next_ping: Instant,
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
            former_addresses: Vec::new(),
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        let duplicate = self.duplicate.as_ref().map(|duplicate| duplicate.next_ping);
        time::earliest([duplicate, self.pending.map(|(at, _)| at)])
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        if let Some(duplicate) = &mut self.duplicate {
            duplicate.next_ping = duplicate.next_ping + pause;
        }
    }

    pub(super) fn add_former_address(&mut self, address: A) {
        self.former_addresses.truncate(FORMER_ADDRESSES - 1);
        self.former_addresses.insert(0, address);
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
        if self.conflicts.former_addresses.contains(address) {
            return self.supersede(state, other);
        }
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
        let known = self.conflicts.duplicate.as_ref();
        let is_new =
            known.is_none_or(|known| known.incarnation.generation() < incarnation.generation());
        let is_obsolete = self.conflicts.pending.is_some_and(|(_, pending)| pending > incarnation);
        if is_new && !is_obsolete {
            let nonce = self.rng.next_u32();
            let duplicate =
                Duplicate { incarnation, address, nonce, pings: 0, next_ping: state.now };
            self.conflicts.duplicate = Some(duplicate);
        }
    }

    /// Handles a ping. Returns whether it is this node's own ping to a duplicate, looped back: the address leads to
    /// this node, and there is no duplicate.
    pub(crate) fn on_ping(&mut self, state: &mut State<A>, nonce: u32) -> bool {
        let Some(duplicate) = self.conflicts.take_duplicate(nonce) else { return false };
        self.supersede(state, duplicate.incarnation);
        true
    }

    /// Handles an ack that matches no probe. Returns whether it came from the duplicate, which is then confirmed.
    pub(crate) fn on_duplicate_ack(&mut self, state: &mut State<A>, nonce: u32) -> bool {
        let Some(duplicate) = self.conflicts.take_duplicate(nonce) else { return false };
        self.conflicts.count_round(state.now);
        self.end_round(state, duplicate, true);
        true
    }

    /// Reports a confirmed duplicate, and supersedes its claim after a backoff, unless this node stops.
    fn end_round(&mut self, state: &mut State<A>, duplicate: Duplicate<A>, is_confirmed: bool) {
        self.conflicts.is_confirmed |= is_confirmed;
        let Duplicate { incarnation, address, .. } = duplicate;
        if is_confirmed {
            let stops = state.config.on_conflict == OnConflict::Stop;
            self.report_conflict(state, address, stops);
            if stops {
                return;
            }
        }
        if incarnation > own_incarnation(state) {
            let at = state.now + self.conflicts.backoff(state.now);
            self.supersede_at(state, incarnation, at);
        }
    }

    /// Reports a conflict, but not more than once an hour.
    pub(super) fn report_conflict(&mut self, state: &mut State<A>, address: A, stops: bool) {
        let recent = |at: Instant| state.now.saturating_duration_since(at) < REPORT_INTERVAL;
        if stops || !self.conflicts.reported_at.is_some_and(recent) {
            self.conflicts.reported_at = Some(state.now);
            let mut cx = state.cx();
            cx.emit(Event::Local(LocalEvent::Conflict { address }));
            if stops {
                cx.push(Effect::Stop);
            }
        }
    }

    pub(super) fn on_conflict_timeout(&mut self, state: &mut State<A>) {
        if let Some((at, other)) = self.conflicts.pending.filter(|(at, _)| *at <= state.now) {
            self.supersede_at(state, other, at);
        }
        let due = |duplicate: &mut Duplicate<A>| duplicate.next_ping <= state.now;
        let Some(mut duplicate) = self.conflicts.duplicate.take_if(due) else { return };
        debug_assert!(duplicate.pings <= MAX_PINGS, "the last ping ends the round");
        if duplicate.pings == MAX_PINGS {
            self.conflicts.count_round(state.now);
            return self.end_round(state, duplicate, self.conflicts.rounds >= ROUNDS_TO_CONFIRM);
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
