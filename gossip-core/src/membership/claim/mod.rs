//! This node's own claim: updating it, defending it, and leaving.
//!
//! The node overrides every false statement about itself with a greater claim. `refute` handles accusations, `conflict`
//! handles greater claims for its id, and `leave` handles a graceful leave. If another process has the id, `rank`
//! decides which one keeps it, and `new_id` moves the other to a new one.

mod conflict;
pub(crate) mod encode;
mod leave;
pub(crate) mod message;
mod new_id;
mod rank;
mod refute;
#[cfg(test)]
mod tests;

use core::time::Duration;

use conflict::Conflicts;
use leave::LeaveStage;
use message::Standing;
use new_id::ChangeId;
use rank::Seniority;
use refute::FlapDamping;

use super::context::State;
use super::effect::Effect;
use crate::member::{Accusation, Claim, Meta, Phase};
use crate::util::rng::Rng;
use crate::{Address, Incarnation, Instant, time};

/// Minimum time between two calls of [`OwnClaim::begin_generation`] that succeed.
const MIN_GENERATION_AGE: Duration = Duration::from_secs(10);

/// The failure detector's assessment of this node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LocalCondition {
    /// Whether this node has its own evidence that it was recently slow, paused or unreachable.
    pub(crate) is_degraded: bool,
    /// Whether this node hears from no member.
    pub(crate) is_cut_off: bool,
}

/// The component that maintains this node's claim.
#[derive(Clone, Debug)]
pub(crate) struct OwnClaim<A> {
    rng: Rng,
    leave_stage: Option<LeaveStage>,
    conflicts: Conflicts<A>,
    seniority: Seniority,
    damping: FlapDamping,
    /// When this node last reported an accusation to the application.
    reported_at: Option<Instant>,
    /// Metadata that this node has yet to claim.
    pending_meta: Option<Meta>,
    generation_started_at: Option<Instant>,
}

impl<A: Address> OwnClaim<A> {
    pub(crate) fn new(now: Instant, entropy: &[u8; 32]) -> Self {
        Self {
            rng: Rng::new(entropy, "own"),
            leave_stage: None,
            conflicts: Conflicts::new(),
            seniority: Seniority::new(now),
            damping: FlapDamping::default(),
            reported_at: None,
            pending_meta: None,
            generation_started_at: None,
        }
    }

    /// Records that a member has answered this node.
    pub(crate) fn on_ack(&mut self, state: &State<A>) {
        // The cluster lists an unreachable node as dead, although it answers its pings.
        if !self.is_unreachable(state) {
            self.seniority.on_ack(state);
        }
    }

    /// Returns the function that gives this node a new id, if it may have one.
    pub(crate) fn change_id(&self) -> Option<ChangeId<A>> {
        self.conflicts.change_id
    }

    /// Returns the address of the process to which this node has left its id by stopping.
    pub(crate) fn conflict_winner(&self) -> Option<&A> {
        self.conflicts.winner.as_ref()
    }

    pub(crate) fn set_address(&mut self, state: &mut State<A>, address: A) {
        if state.table.local_claim().address != address {
            let own = own_incarnation(state);
            self.bump_incarnation(state, own, |claim| claim.address = address);
        }
    }

    /// Changes the metadata, now or when this node hears from members again.
    pub(crate) fn set_meta(
        &mut self,
        state: &mut State<A>,
        meta: &[u8],
        condition: LocalCondition,
    ) {
        self.pending_meta = Some(meta.into());
        self.claim_meta(state, condition);
    }

    /// Returns this node's metadata, including a pending change.
    pub(crate) fn meta<'a>(&'a self, state: &'a State<A>) -> &'a [u8] {
        self.pending_meta.as_ref().unwrap_or(&state.table.local_claim().meta)
    }

    pub(crate) fn has_pending_meta(&self) -> bool {
        self.pending_meta.is_some()
    }

    /// Claims the pending metadata, unless this node is cut off or in a hold-down. A greater claim would then refute
    /// accusations that are correct.
    pub(crate) fn claim_meta(&mut self, state: &mut State<A>, condition: LocalCondition) {
        if condition.is_cut_off || self.damping.is_held_down() {
            return;
        }
        let known = &state.table.local_claim().meta;
        if let Some(meta) = self.pending_meta.take().filter(|meta| meta != known) {
            let own = own_incarnation(state);
            self.bump_incarnation(state, own, |claim| claim.meta = meta);
        }
    }

    /// Starts a new generation, which invalidates all state that peers hold for the current one. Returns `false` if the
    /// last one is too recent, or this node is cut off, in a hold-down or leaving.
    pub(crate) fn begin_generation(
        &mut self,
        state: &mut State<A>,
        condition: LocalCondition,
    ) -> bool {
        let is_recent = |at| state.now.saturating_duration_since(at) < MIN_GENERATION_AGE;
        let is_up = state.table.local_claim().phase == Phase::Up;
        let must_wait = condition.is_cut_off || self.damping.is_held_down() || !is_up;
        if must_wait || self.generation_started_at.is_some_and(is_recent) {
            return false;
        }
        self.generation_started_at = Some(state.now);
        let ours = own_incarnation(state);
        let next = ours.epoch.next().map(|epoch| Incarnation { epoch, number: 0, ..ours });
        self.set_incarnation(state, next, |_| ());
        own_incarnation(state) > ours
    }

    /// Handles this node's own record as another member knows it. Returns whether the sender should
    /// receive the current one.
    pub(crate) fn on_record(
        &mut self,
        state: &mut State<A>,
        claim: &Claim<A, &[u8]>,
        accusation: Option<&Accusation>,
        condition: LocalCondition,
    ) -> bool {
        let ours = state.table.local_claim();
        let theirs = claim.incarnation;
        if claim.order(ours).is_le() {
            return accusation
                .is_some_and(|accusation| self.on_accusation(state, accusation, condition));
        }
        if claim.address == ours.address || claim.phase != Phase::Up {
            // An earlier generation of this node, whose clock went back, or a forgery.
            self.supersede(state, theirs);
        } else if theirs.generation() == ours.incarnation.generation() {
            self.on_cloned_generation(state, theirs, &claim.address);
        } else {
            self.probe_duplicate(state, theirs, claim.address.clone());
        }
        own_incarnation(state) > theirs
    }

    /// Handles a peer's view of this node. Returns whether the peer should receive this node's record.
    pub(crate) fn on_standing(
        &mut self,
        state: &mut State<A>,
        standing: Standing,
        condition: LocalCondition,
    ) -> bool {
        let Standing { incarnation, left, accused } = standing;
        let ours = own_incarnation(state);
        if !incarnation.epoch.is_plausible_of_self(ours.epoch) {
            state.stats.members.implausible += 1;
            return false;
        }
        let is_false_leave = incarnation == ours && left && !state.table.has_left();
        let is_same_generation = incarnation.generation() == ours.generation();
        if is_false_leave || (incarnation > ours && (left || is_same_generation)) {
            self.supersede(state, incarnation);
            return own_incarnation(state) > incarnation;
        }
        if incarnation != ours {
            // If the peer knows a later generation, it replies with that record, which includes the address.
            return true;
        }
        let Some(level) = accused else { return false };
        self.on_accusation(state, &Accusation::anonymous(incarnation, level), condition)
    }

    /// Applies `change` in an incarnation that exceeds both the current one and `above`.
    fn bump_incarnation(
        &mut self,
        state: &mut State<A>,
        above: Incarnation,
        change: impl FnOnce(&mut Claim<A, Meta>),
    ) {
        let next = own_incarnation(state).max(above).next();
        self.set_incarnation(state, next, change);
    }

    /// Moves the claim to incarnation `next`. `None` means that the incarnations are exhausted, which is reported as a
    /// conflict.
    fn set_incarnation(
        &mut self,
        state: &mut State<A>,
        next: Option<Incarnation>,
        change: impl FnOnce(&mut Claim<A, Meta>),
    ) {
        let Some(next) = next else {
            state.stats.local.unrefutable += 1;
            let address = state.table.local_claim().address.clone();
            return self.report_conflict(state, address);
        };
        let before = state.table.local_claim().address.clone();
        state.table.claim(state.now, |claim| {
            claim.incarnation = next;
            change(claim);
        });
        if state.table.local_claim().address != before {
            self.seniority.on_move(state.now);
        }
        state.cx().push(Effect::SpreadOwn);
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        let leave_stage = self.leave_stage.as_ref().map(LeaveStage::next_timeout);
        time::earliest([leave_stage, self.conflicts.next_timeout(), self.damping.next_timeout()])
    }

    pub(crate) fn on_timeout(&mut self, state: &mut State<A>) {
        self.on_hold_down_timeout(state);
        self.on_leave_timeout(state);
        self.on_conflict_timeout(state);
    }

    pub(crate) fn postpone(&mut self, pause: Duration) {
        self.conflicts.postpone(pause);
    }
}

fn own_incarnation<A: Address>(state: &State<A>) -> Incarnation {
    state.table.local_claim().incarnation
}
