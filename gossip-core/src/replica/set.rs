//! The sets of records that a node holds.

use crate::wire::kind::OF_KEYS;

/// A set of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Set {
    /// The records of the members.
    Members,
    /// The keys.
    Keys,
}

impl Set {
    /// Returns the kind of a message about records of this set: `kind` is that about members.
    pub(crate) const fn kind(self, kind: u8) -> u8 {
        match self {
            Self::Members => kind,
            Self::Keys => kind | OF_KEYS,
        }
    }

    /// Splits the kind of a message about records into the set and the kind about members.
    pub(crate) const fn split(kind: u8) -> (Self, u8) {
        if kind & OF_KEYS == 0 { (Self::Members, kind) } else { (Self::Keys, kind & !OF_KEYS) }
    }
}
