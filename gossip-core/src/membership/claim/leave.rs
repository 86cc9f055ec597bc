//! Graceful leave: a node announces that it is leaving, so that it never appears to have failed, and then that it has
//! left.
//!
//! Each stage ends once three members that are staying have acked it. The first stage also waits until all members have
//! the node's messages and its shared keys are handed over. If another member is leaving too, the second stage lasts at
//! least one `rumors.interval`. Both stages together are bounded by `leave_timeout`, which restarts while the send
//! buffer drains.

use alloc::vec::Vec;

use super::OwnClaim;
use crate::member::{Phase, Slot};
use crate::membership::context::State;
use crate::membership::effect::Effect;
use crate::{Address, Instant, NodeId, Status};

/// Number of members that must acknowledge each stage of leaving.
const ACKS_NEEDED: usize = 3;

/// Percent of `leave_timeout` that each stage may take.
const LEAVING_PERCENT: u32 = 60;
const LEFT_PERCENT: u32 = 40;

/// Percent of `leave_timeout` that the first stage may take while it drains messages or keys.
const DRAIN_PERCENT: u32 = 92;

/// Salts of the cookies in pings that announce a stage of leaving.
const LEAVING_SALT: u8 = 1;
const LEFT_SALT: u8 = 2;

/// One stage of leaving.
#[derive(Clone, Debug)]
pub(super) struct LeaveStage {
    /// Members that acknowledged this stage.
    acked_by: Vec<NodeId>,
    /// When `leave_timeout` started.
    started_at: Instant,
    /// The deadline while not draining.
    end: Instant,
    /// The deadline while draining.
    drain_end: Instant,
    next_announcement: Instant,
    /// If other members are leaving too, the stage lasts until their announcements have had time to arrive.
    earliest_end: Instant,
    /// Whether the stage is waiting for members to receive this node's messages or keys.
    is_draining: bool,
}

impl LeaveStage {
    pub(super) fn next_timeout(&self) -> Instant {
        self.next_announcement.min(self.deadline())
    }

    fn deadline(&self) -> Instant {
        if self.is_draining { self.drain_end } else { self.end }
    }
}

impl<A: Address> OwnClaim<A> {
    /// Starts a graceful leave. Further calls have no effect.
    pub(crate) fn leave(&mut self, state: &mut State<A>, is_draining: bool) {
        self.damping.cancel();
        if self.leave_stage.is_none() {
            self.enter_stage(state, Phase::Leaving, is_draining);
        }
    }

    /// Returns whether the leave is waiting for undelivered data, or `None` if this node is not leaving.
    pub(crate) fn is_draining(&self) -> Option<bool> {
        self.leave_stage.as_ref().map(|leave_stage| leave_stage.is_draining)
    }

    pub(crate) fn set_draining(&mut self, state: &mut State<A>, is_draining: bool) {
        if !state.table.has_left()
            && let Some(leave_stage) = &mut self.leave_stage
        {
            leave_stage.is_draining = is_draining;
            self.advance_leave(state);
        }
    }

    pub(crate) fn restart_leave_timeout(&mut self, state: &State<A>) {
        if let Some(leave_stage) = self.leave_stage.as_mut().filter(|stage| stage.is_draining) {
            leave_stage.started_at = state.now;
            leave_stage.drain_end = state.now + state.config.leave_timeout * DRAIN_PERCENT / 100;
        }
    }

    pub(super) fn enter_stage(&mut self, state: &mut State<A>, phase: Phase, is_draining: bool) {
        debug_assert!(phase != Phase::Up, "the stages are leaving and left");
        let now = state.now;
        state.table.claim(now, |claim| claim.phase = phase);
        state.cx().push(Effect::SpreadOwn);
        let timeout = state.config.leave_timeout;
        let started_at =
            self.leave_stage.as_ref().map_or(now, |leave_stage| leave_stage.started_at);
        let percent = if phase == Phase::Leaving { LEAVING_PERCENT } else { LEFT_PERCENT };
        let end = (now + timeout * percent / 100).min(started_at + timeout);
        let drain_end = started_at + timeout * DRAIN_PERCENT / 100;
        let others_leave = state.table.live().any(|slot| slot.member.claim.phase != Phase::Up);
        let waits = phase == Phase::Left && others_leave;
        let earliest_end = if waits { end.min(now + state.config.rumors.interval) } else { now };
        self.leave_stage = Some(LeaveStage {
            acked_by: Vec::new(),
            started_at,
            end,
            drain_end,
            next_announcement: now,
            earliest_end,
            is_draining,
        });
        self.announce_leave(state);
        self.advance_leave(state);
    }

    /// Handles the ack to a ping that announced the current stage, if the nonce is its cookie.
    pub(crate) fn on_leave_ack(&mut self, state: &mut State<A>, from: NodeId, nonce: u32) {
        let Some(leave_stage) = &mut self.leave_stage else { return };
        if nonce != state.table.cookie(&from, salt(state)) {
            return;
        }
        if !leave_stage.acked_by.contains(&from) {
            leave_stage.acked_by.push(from);
        }
        self.advance_leave(state);
    }

    pub(super) fn on_leave_timeout(&mut self, state: &mut State<A>) {
        if self.leave_stage.as_ref().is_some_and(|stage| stage.next_timeout() <= state.now) {
            self.advance_leave(state);
        }
        if self.leave_stage.as_ref().is_some_and(|stage| stage.next_announcement <= state.now) {
            self.announce_leave(state);
        }
    }

    /// Ends the current stage if it has enough acks, or its deadline has passed.
    fn advance_leave(&mut self, state: &mut State<A>) {
        let Some(leave_stage) = &self.leave_stage else { return };
        let is_acked = !leave_stage.is_draining
            && leave_stage.earliest_end <= state.now
            && has_enough_acks(state, &leave_stage.acked_by);
        if !is_acked && leave_stage.deadline() > state.now {
            return;
        }
        if state.table.has_left() {
            self.leave_stage = None;
            state.cx().push(Effect::Leave);
        } else {
            self.enter_stage(state, Phase::Left, false);
        }
    }

    /// Sends this node's record to some members that have not acked the current stage. Skips leaving and suspect
    /// members, unless there are no others.
    fn announce_leave(&mut self, state: &mut State<A>) {
        let Some(leave_stage) = &mut self.leave_stage else { return };
        leave_stage.next_announcement = state.now + state.config.rumors.interval;
        let salt = salt(state);
        let mut cx = state.cx();
        let table = cx.table;
        let start = self.rng.below(table.live_count());
        let (before, after) = table.live_slots().split_at(start);
        let live = after.iter().chain(before).map(|slot| table.records.slot(*slot));
        let has_staying = table.live().any(is_staying);
        let is_eligible = |slot: &&Slot<A>| {
            let is_acked = leave_stage.acked_by.contains(&slot.member.id);
            !is_acked && (is_staying(slot) || !has_staying)
        };
        for slot in live.filter(is_eligible).take(2 * ACKS_NEEDED) {
            let to = slot.member.id;
            let nonce = table.cookie(&to, salt);
            cx.push(Effect::Ping { to, nonce, attach: Some(table.local_id()), ring: None });
        }
    }
}

/// Returns whether enough members have acked a stage.
///
/// Acks from leaving members count only if no member stays, because they stop before spreading the update. Suspects may
/// never ack, so one ack suffices if all members are suspect.
fn has_enough_acks<A: Address>(state: &State<A>, acked_by: &[NodeId]) -> bool {
    let staying = state.table.live().filter(|slot| is_staying(slot)).take(ACKS_NEEDED).count();
    if staying > 0 {
        let acked_by = acked_by.iter().filter_map(|id| state.table.get(id));
        return acked_by.filter(|slot| is_staying(slot)).count() >= staying;
    }
    let healthy = |slot: &&Slot<A>| slot.status().is_healthy();
    let needed = state.table.live().filter(healthy).take(ACKS_NEEDED).count();
    acked_by.len() >= needed.max(state.table.live_count().min(1))
}

fn is_staying<A: Address>(slot: &Slot<A>) -> bool {
    slot.status() == Status::Up
}

fn salt<A: Address>(state: &State<A>) -> u8 {
    if state.table.has_left() { LEFT_SALT } else { LEAVING_SALT }
}
