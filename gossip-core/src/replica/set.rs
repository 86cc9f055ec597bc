//! The sets of records that a node holds.

use crate::wire::kind::OF_KEYS;

/// A set of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Set {
    Members,
    Keys,
}

impl Set {
    /// Converts a message kind for members to the corresponding kind for this set.
    pub(crate) const fn kind(self, kind: u8) -> u8 {
        match self {
            Self::Members => kind,
            Self::Keys => kind | OF_KEYS,
        }
    }

    /// The inverse of [`kind`](Self::kind).
    pub(crate) const fn split(kind: u8) -> (Self, u8) {
        if kind & OF_KEYS == 0 { (Self::Members, kind) } else { (Self::Keys, kind & !OF_KEYS) }
    }
}
