//! A table entry: a member's record and this node's local state for it.

use core::time::Duration;

use super::{Member, Phase, Presumption, Status};
use crate::id::ShortId;
use crate::replica::Entry;
use crate::{Incarnation, Instant};

/// A member, and the facts about it that only this node knows.
#[derive(Clone, Debug)]
pub(crate) struct Slot<A> {
    pub(crate) member: Member<A>,
    /// The member's share of the fingerprint, or zero if it has none.
    pub(super) share: u64,
    /// When the member departed, by the oldest record, or else when it became suspect or presumed dead. In
    /// microseconds, negative before the origin of this node's clock.
    pub(super) departed_at: i64,
    pub(crate) short: ShortId,
    /// Index in the table's `live` or `departed` list.
    pub(super) position: u32,
    /// When the member last acked from its claimed address, in [`tenths`] of a second. Times are odd, which leaves even
    /// values for [`NEVER`] and [`MOVED`].
    last_ack: u32,
    /// Set when the retention has ended: this node no longer offers or shows the record.
    pub(crate) expired: bool,
    /// Number of refutations, each within [`REFUTATION_WINDOW`] of the last.
    refutations: u8,
    /// Time of the last refutation, in units of ten seconds modulo 2^16 (a week).
    refuted_at: u16,
}

/// The `last_ack` of a member that has never answered.
const NEVER: u32 = 0;

/// The `last_ack` of a member that has not answered since it changed its address.
const MOVED: u32 = 2;

/// Time after a member's last refutation at which its count resets, in units of ten seconds.
const REFUTATION_WINDOW: u16 = 60;

/// Maximum number of refutations that count.
const MAX_REFUTATIONS: u8 = 2;

impl<A> Slot<A> {
    pub(super) fn new(member: Member<A>, short: ShortId) -> Self {
        Self {
            member,
            share: 0,
            departed_at: 0,
            short,
            position: 0,
            last_ack: NEVER,
            expired: false,
            refutations: 0,
            refuted_at: 0,
        }
    }

    /// Returns the status in the member's record.
    pub(crate) fn status(&self) -> Status {
        self.member.record_status()
    }

    /// Returns the time since the member departed, or zero while it is live.
    pub(crate) fn age(&self, now: Instant) -> Duration {
        if self.status().is_live() { Duration::ZERO } else { self.absence(now) }
    }

    /// Returns for how long the member has been departed, presumed dead or suspect.
    pub(crate) fn absence(&self, now: Instant) -> Duration {
        Duration::from_micros(now.as_signed_micros().saturating_sub(self.departed_at).max(0) as u64)
    }

    /// Records an ack from the member's claimed address.
    pub(super) fn verify(&mut self, now: Instant) {
        self.last_ack = tenths(now);
    }

    pub(super) fn on_moved(&mut self) {
        self.last_ack = MOVED;
    }

    /// Returns whether the member has changed its address, and is not verified at the new one.
    pub(crate) fn has_moved(&self) -> bool {
        self.last_ack == MOVED
    }

    /// Returns whether the member has acked from its claimed address.
    pub(crate) fn is_verified(&self) -> bool {
        !matches!(self.last_ack, NEVER | MOVED)
    }

    /// Returns the time since the member last acked from its claimed address, with a resolution of 200 ms.
    pub(crate) fn since_last_ack(&self, now: Instant) -> Option<Duration> {
        let tenths = tenths(now).wrapping_sub(self.last_ack);
        self.is_verified().then_some(Duration::from_millis(100) * tenths)
    }

    /// Returns whether the member is live, and claims this address.
    pub(crate) fn is_live_at(&self, address: &A) -> bool
    where
        A: PartialEq,
    {
        self.status().is_live() && self.member.claim.address == *address
    }

    /// Returns whether the member's record is live, but this node presumes it dead.
    pub(crate) fn is_presumed(&self) -> bool {
        self.member.is_presumed_dead()
    }

    /// Returns whether the application sees the member.
    pub(crate) fn is_shown(&self) -> bool {
        !self.is_hidden() && self.member.presumption() != Some(Presumption::Forgotten)
    }

    /// Returns whether the cluster has forgotten the member.
    pub(crate) fn is_hidden(&self) -> bool {
        self.expired || self.member.is_forgotten()
    }

    /// Returns the number of recent refutations, at most [`MAX_REFUTATIONS`].
    pub(crate) fn refutations(&self, now: Instant) -> u8 {
        let is_recent = tens_of_seconds(now).wrapping_sub(self.refuted_at) < REFUTATION_WINDOW;
        if is_recent { self.refutations } else { 0 }
    }

    /// Handles a new claim of a member that had status `before` at incarnation `known`. The claim is a refutation if
    /// the member was accused. A claim of a new generation does not refute, because the old generation may have ended.
    pub(super) fn on_claim(&mut self, now: Instant, before: Status, known: Incarnation) {
        let claim = &self.member.claim;
        let accused = matches!(before, Status::Suspect | Status::Dead);
        if claim.incarnation.generation() != known.generation() {
            self.refutations = 0;
        } else if accused && claim.incarnation > known && claim.phase != Phase::Left {
            self.refutations = MAX_REFUTATIONS.min(self.refutations(now) + 1);
            self.refuted_at = tens_of_seconds(now);
        }
    }
}

/// The share, and so the version, does not depend on suspicions, which come and go.
impl<A> Entry for Slot<A> {
    fn short(&self) -> ShortId {
        self.short
    }

    fn fingerprint_share(&self) -> u64 {
        self.share
    }

    fn set_share(&mut self, share: u64) {
        self.share = share;
    }

    fn is_hidden_from_peers(&self) -> bool {
        self.expired
    }
}

fn tens_of_seconds(now: Instant) -> u16 {
    (now.as_micros() / 10_000_000) as u16
}

/// Returns the time in tenths of a second, made odd. It wraps, so differences are correct for up to 13 years.
fn tenths(now: Instant) -> u32 {
    (now.as_micros() / 100_000) as u32 | 1
}
