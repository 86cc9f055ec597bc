//! Tracks whether members of older minor versions are live.
//!
//! While a member without heads is live, an origin runs a stability check for messages that are half a window old, and
//! receivers silently skip the numbers that an origin had dropped before its first copy arrived.

use crate::Address;
use crate::member::Table;

/// Returns whether any live member lacks support for heads.
pub(crate) fn has_member_without_heads<A: Address>(table: &Table<A>) -> bool {
    table.live().any(|slot| !slot.member.claim.supports_heads())
}

/// Returns whether any live member has minor version 0. Such a member loses messages that overrun its window, and does
/// not forward continuation counts.
pub(crate) fn has_member_without_checks<A: Address>(table: &Table<A>) -> bool {
    table.live().any(|slot| !slot.member.claim.answers_stability_checks())
}
