//! Leaving: a node tells some members that it is leaving, then that it has left.

use alloc::vec::Vec;

use super::{OwnClaim, own_id};
use crate::member::{Phase, Slot};
use crate::membership::context::State;
use crate::membership::effect::Effect;
use crate::{Address, Instant, NodeId, Status};

/// Number of members that must acknowledge each stage of leaving.
const WITNESSES: usize = 3;

/// Percent of `leave_timeout` that each stage may take.
const LEAVING_PERCENT: u32 = 60;
const LEFT_PERCENT: u32 = 40;

/// Percent of `leave_timeout` that the first stage may take while it waits for messages or keys.
const WAITING_PERCENT: u32 = 92;

/// Salts of the cookies in pings that announce a stage of leaving.
const LEAVING: u8 = 1;
const LEFT: u8 = 2;

/// One stage of leaving.
#[derive(Clone, Debug)]
pub(super) struct Farewell {
    /// Members that acknowledged this stage.
    witnesses: Vec<NodeId>,
    /// When this node began to leave.
    begun: Instant,
    /// When this stage ends at the latest, unless it waits.
    end: Instant,
    /// When this stage ends at the latest while it waits.
    waiting_end: Instant,
    /// When this node tells more members.
    next: Instant,
    /// When this stage ends at the earliest. Where others leave too, the news of it takes a moment.
    earliest: Instant,
    /// Whether members may still lack messages or keys of this node, for which this stage waits.
    is_waiting: bool,
}

impl Farewell {
    pub(super) fn next_timeout(&self) -> Instant {
        self.next.min(self.deadline())
    }

    /// Returns when this stage ends in any case.
    fn deadline(&self) -> Instant {
        if self.is_waiting { self.waiting_end } else { self.end }
    }
}

impl<A: Address> OwnClaim<A> {
    /// Begins to leave, and has left once it waits for no message or key. A second call changes nothing.
    pub(crate) fn leave(&mut self, state: &mut State<A>, is_waiting: bool) {
        self.absence.cancel();
        if self.farewell.is_none() {
            self.enter(state, Phase::Leaving, is_waiting);
        }
    }

    /// Returns whether leaving waits for messages or keys of this node, if it is leaving.
    pub(crate) fn is_waiting(&self) -> Option<bool> {
        self.farewell.as_ref().map(|farewell| farewell.is_waiting)
    }

    /// Notes whether members may still lack messages or keys of this node, which is leaving.
    pub(crate) fn set_waiting(&mut self, state: &mut State<A>, is_waiting: bool) {
        let has_left = state.table.local().member.claim.phase == Phase::Left;
        if let Some(farewell) = self.farewell.as_mut().filter(|_| !has_left) {
            farewell.is_waiting = is_waiting;
            self.check_farewell(state);
        }
    }

    /// Enters a stage of leaving.
    pub(super) fn enter(&mut self, state: &mut State<A>, phase: Phase, is_waiting: bool) {
        let now = state.now;
        state.table.claim(now, |claim| claim.phase = phase);
        state.cx().push(Effect::SpreadOwn);
        let timeout = state.config.leave_timeout;
        let begun = self.farewell.as_ref().map_or(now, |farewell| farewell.begun);
        let percent = if phase == Phase::Leaving { LEAVING_PERCENT } else { LEFT_PERCENT };
        let end = (now + timeout * percent / 100).min(begun + timeout);
        let waiting_end = begun + timeout * WAITING_PERCENT / 100;
        let others_leave = state.table.live().any(|slot| slot.member.claim.phase != Phase::Up);
        let waits = phase == Phase::Left && others_leave;
        let earliest = if waits { end.min(now + state.config.rumors.interval) } else { now };
        let witnesses = Vec::new();
        self.farewell =
            Some(Farewell { witnesses, begun, end, waiting_end, next: now, earliest, is_waiting });
        self.tell_farewell(state);
        self.check_farewell(state);
    }

    /// Handles the ack to a ping that announced the present stage, if the nonce is its cookie.
    pub(crate) fn on_farewell_ack(&mut self, state: &mut State<A>, from: NodeId, nonce: u32) {
        let Some(farewell) = &mut self.farewell else { return };
        if nonce != state.table.cookie(&from, salt(state)) {
            return;
        }
        if !farewell.witnesses.contains(&from) {
            farewell.witnesses.push(from);
        }
        self.check_farewell(state);
    }

    pub(super) fn on_farewell_timeout(&mut self, state: &mut State<A>) {
        if self.farewell.as_ref().is_some_and(|farewell| farewell.next_timeout() <= state.now) {
            self.check_farewell(state);
        }
        if self.farewell.as_ref().is_some_and(|farewell| farewell.next <= state.now) {
            self.tell_farewell(state);
        }
    }

    /// Ends the present stage if enough members know of it, or its time is over.
    fn check_farewell(&mut self, state: &mut State<A>) {
        let Some(farewell) = &self.farewell else { return };
        let is_told = !farewell.is_waiting
            && farewell.earliest <= state.now
            && has_enough(state, &farewell.witnesses);
        if !is_told && farewell.deadline() > state.now {
            return;
        }
        if state.table.local().member.claim.phase == Phase::Left {
            self.farewell = None;
            state.cx().push(Effect::Leave);
        } else {
            self.enter(state, Phase::Left, false);
        }
    }

    /// Pings some members that have not acknowledged the present stage, with this node's record:
    /// members that stay, as far as this node knows any.
    fn tell_farewell(&mut self, state: &mut State<A>) {
        let Some(farewell) = &mut self.farewell else { return };
        farewell.next = state.now + state.config.rumors.interval;
        let start = self.rng.below(state.table.live().len());
        let live = || state.table.live().skip(start).chain(state.table.live().take(start));
        let has_staying = live().any(stays);
        let fits = |slot: &&Slot<A>| {
            let is_told = farewell.witnesses.contains(&slot.member.id);
            !is_told && (stays(slot) || !has_staying)
        };
        let peers = live().filter(fits).map(|slot| slot.member.id).take(2 * WITNESSES);
        let peers: Vec<NodeId> = peers.collect();
        let (own, salt) = (own_id(state), salt(state));
        for to in peers {
            let nonce = state.table.cookie(&to, salt);
            state.cx().push(Effect::Ping { to, nonce, attach: Some(own), ring: None });
        }
    }
}

/// Returns whether enough members have acknowledged a stage. Witnesses that leave too count only
/// where all leave: they fall silent with the news untold. A suspected member may never acknowledge
/// anything again; if all are suspected, one of them must.
fn has_enough<A: Address>(state: &State<A>, witnesses: &[NodeId]) -> bool {
    let staying = state.table.live().filter(|slot| stays(slot)).take(WITNESSES).count();
    if staying > 0 {
        let witnesses = witnesses.iter().filter_map(|id| state.table.get(id));
        return witnesses.filter(|slot| stays(slot)).count() >= staying;
    }
    let healthy = |slot: &&Slot<A>| slot.member.status().is_healthy();
    let needed = state.table.live().filter(healthy).take(WITNESSES).count();
    witnesses.len() >= needed.max(state.table.live().len().min(1))
}

fn stays<A: Address>(slot: &Slot<A>) -> bool {
    slot.member.status() == Status::Up
}

fn salt<A: Address>(state: &State<A>) -> u8 {
    if state.table.local().member.claim.phase == Phase::Left { LEFT } else { LEAVING }
}
