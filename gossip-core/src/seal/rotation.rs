//! Key rotation: the periodic check whether all members accept the newest one.

use core::time::Duration;

use crate::Instant;
use crate::id::SealKeyId;

/// What a node knows from its last check.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rotation {
    next: Option<Instant>,
    /// Whether this node announces its keyring.
    pub(super) announces: bool,
    /// The only key before the rotation, until all members have announced their keyrings.
    pub(super) implicit_key: Option<SealKeyId>,
    /// The key that all members accepted.
    accepted: Option<SealKeyId>,
}

impl Rotation {
    /// Returns whether a check is due. If so, schedules the next one after `pause`.
    pub(super) fn is_due(&mut self, now: Instant, pause: Duration) -> bool {
        let is_due = self.next.is_none_or(|next| next <= now);
        if is_due {
            self.next = Some(now + pause);
        }
        is_due
    }

    /// Records the key that all members accept now. Returns it if they also did at the last check.
    pub(super) fn confirm(&mut self, accepted: Option<SealKeyId>) -> Option<SealKeyId> {
        let before = core::mem::replace(&mut self.accepted, accepted);
        if before == accepted { accepted } else { None }
    }
}
