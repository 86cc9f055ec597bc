//! Prefixes of short ids, which name the nodes of the trie.

use smallvec::SmallVec;

use crate::id::ShortId;
use crate::util::small_vec;

/// Number of hexadecimal digits in a short id.
pub(crate) const DIGITS: u8 = 8;

/// The first digits of a short id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Prefix {
    /// The digits, followed by zeros.
    first: u32,
    digits: u8,
}

/// A list of prefixes. Nearly equal sets differ in one or two subtrees, which needs no allocation.
pub(crate) type Prefixes = SmallVec<Prefix, 2>;

impl Prefix {
    /// The prefix of every short id.
    pub(crate) const ROOT: Self = Self { first: 0, digits: 0 };

    /// Returns the first `digits` digits of `first`. The count is capped at [`DIGITS`].
    pub(crate) fn new(first: u32, digits: u8) -> Self {
        let digits = digits.min(DIGITS);
        Self { first: first & !suffix_mask(digits), digits }
    }

    /// Returns the prefix of one short id.
    pub(crate) fn of(short: ShortId) -> Self {
        Self::new(short.0, DIGITS)
    }

    /// Returns the prefix of exactly these short ids, if there is one.
    pub(crate) fn of_range(first: ShortId, last: ShortId) -> Option<Self> {
        let prefix = Self::new(first.0, ((first.0 ^ last.0).leading_zeros() / 4) as u8);
        (prefix.range() == (first, last)).then_some(prefix)
    }

    /// Returns the prefix without its last digit, and that digit.
    pub(crate) fn split(self) -> Option<(Self, usize)> {
        let digits = self.digits.checked_sub(1)?;
        Some((Self::new(self.first, digits), digit(ShortId(self.first), digits)))
    }

    /// Returns the first and the last short id with this prefix.
    pub(crate) fn range(self) -> (ShortId, ShortId) {
        (ShortId(self.first), ShortId(self.first | suffix_mask(self.digits)))
    }

    pub(crate) fn digits(self) -> u8 {
        self.digits
    }

    /// Returns the prefixes that are one digit longer, one for each bit that is set in `digits`.
    pub(crate) fn children(self, digits: u16) -> Prefixes {
        let set = (0..16).filter(|digit| digits >> digit & 1 == 1);
        small_vec::collect(set.filter_map(|digit| self.child(digit)))
    }

    /// Returns the prefix extended by one digit, or `None` if it is a whole short id.
    pub(crate) fn child(self, digit: u8) -> Option<Self> {
        let digits = (self.digits < DIGITS).then_some(self.digits + 1)?;
        let shift = 4 * u32::from(DIGITS - digits);
        Some(Self { first: self.first | (u32::from(digit & 15) << shift), digits })
    }
}

/// Returns the digit of a short id after its first `digits` digits.
pub(super) fn digit(short: ShortId, digits: u8) -> usize {
    (short.0 >> (4 * (DIGITS - 1 - digits))) as usize & 15
}

/// Returns the bits of a short id after its first `digits` digits.
fn suffix_mask(digits: u8) -> u32 {
    u32::MAX.checked_shr(4 * u32::from(digits)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_covers_a_range_of_short_ids() {
        let child = Prefix::ROOT.child(0xa).and_then(|prefix| prefix.child(3)).unwrap();
        assert_eq!(child, Prefix::new(0xa3ff_ffff, 2));
        assert_eq!(child.range(), (ShortId(0xa300_0000), ShortId(0xa3ff_ffff)));
        assert_eq!(Prefix::ROOT.range(), (ShortId(0), ShortId(u32::MAX)));
        assert_eq!(Prefix::new(7, 200).range(), (ShortId(7), ShortId(7)));
        assert_eq!(Prefix::new(7, 8).child(0), None);
        assert_eq!(child.split(), Some((Prefix::new(0xa000_0000, 1), 3)));
        for prefix in [Prefix::ROOT, child, Prefix::of(ShortId(7))] {
            assert_eq!(Prefix::of_range(prefix.range().0, prefix.range().1), Some(prefix));
        }
        assert_eq!(Prefix::of_range(ShortId(1), ShortId(15)), None);
    }
}
