//! The tree of all names, as one member sees it.

use core::ops::RangeInclusive;

/// One generation of a member: its name as an origin is also its position in the tree.
pub(crate) use crate::journal::message::OriginName as Name;

/// Number of digits of a name.
pub(super) const LEVELS: u8 = 32;

/// The members whose names share a prefix with this member's and have the same differing digit after it, like a
/// Kademlia bucket. Each level has three subtrees, and numbering starts at the largest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Subtree(pub(super) u8);

impl Subtree {
    /// The whole swarm.
    pub(super) const ALL: Self = Self(u8::MAX);

    /// The leaves of a member, which are outside the tree.
    pub(super) const LEAVES: Self = Self(u8::MAX - 1);

    /// Returns the number of digits that its members have in common, which is the level that a delegate gets.
    #[inline]
    pub(super) fn depth(self) -> u8 {
        if self == Self::ALL { 0 } else { self.0 / 3 + 1 }
    }

    /// Returns the number of digits that its members have in common with the member that sees it.
    #[inline]
    pub(super) fn level(self) -> u8 {
        self.depth().saturating_sub(1)
    }

    /// Returns the subtree's bit in a bit set. Subtrees beyond the 64th have no bit, because they are almost surely
    /// empty.
    #[inline]
    pub(super) fn bit(self) -> u64 {
        1_u64.checked_shl(self.0.into()).unwrap_or(0)
    }
}

impl Name {
    /// Returns the number of first digits that two names have in common.
    #[inline]
    pub(super) fn common_prefix_len(self, other: Self) -> u8 {
        (self.distance(other).leading_zeros() / 2) as u8
    }

    /// Returns Kademlia's XOR distance.
    #[inline]
    pub(super) fn distance(self, other: Self) -> u64 {
        self.position() ^ other.position()
    }

    /// Returns the subtree in which this member sees another one.
    #[inline]
    pub(super) fn subtree_of(self, other: Self) -> Subtree {
        let level = self.common_prefix_len(other).min(LEVELS - 1);
        // The XOR of the first digits that differ, which is 1, 2 or 3.
        let digit = self.distance(other) << (2 * level) >> 62;
        Subtree(3 * level + digit as u8 - 1)
    }

    /// Returns the positions in a subtree of this member.
    #[inline]
    pub(super) fn span(self, subtree: Subtree) -> RangeInclusive<u64> {
        let digit = u64::from(subtree.0 % 3 + 1) << 62 >> (2 * subtree.level());
        prefix_span(self.position() ^ digit, subtree.depth())
    }

    /// Returns the positions in all subtrees of this member from a level on.
    #[inline]
    pub(super) fn below(self, level: u8) -> RangeInclusive<u64> {
        prefix_span(self.position(), level)
    }
}

/// Returns the positions that share their first `digits` with `position`.
#[inline]
fn prefix_span(position: u64, digits: u8) -> RangeInclusive<u64> {
    let free = u64::MAX.checked_shr(2 * u32::from(digits)).unwrap_or(0);
    position & !free..=position | free
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::id::ShortId;

    proptest! {
        /// This is why each member gets one copy.
        #[test]
        fn subtrees_partition_all_other_names(own: u64, difference: u64, shift in 0..64_u32) {
            let name = |at: u64| Name { short: ShortId((at >> 32) as u32), generation_tag: at as u32 };
            let other = name(own ^ (difference >> shift).max(1));
            let own = name(own);
            let subtree = own.subtree_of(other);
            for any in (0..3 * LEVELS).map(Subtree) {
                prop_assert_eq!(own.span(any).contains(&other.position()), any == subtree);
            }
            prop_assert_eq!(own.span(subtree), other.below(subtree.depth()));
            prop_assert_eq!(own.span(Subtree::ALL), 0..=u64::MAX);
        }
    }
}
