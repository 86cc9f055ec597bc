//! The sets of records that a node holds.

use core::ops::{Index, IndexMut};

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
    pub(crate) const ALL: [Self; 2] = [Self::Members, Self::Keys];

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

/// One `T` for each set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PerSet<T> {
    pub(crate) members: T,
    pub(crate) keys: T,
}

impl<T> PerSet<T> {
    pub(crate) fn new(make: impl Fn(Set) -> T) -> Self {
        Self { members: make(Set::Members), keys: make(Set::Keys) }
    }
}

impl<T> Index<Set> for PerSet<T> {
    type Output = T;

    fn index(&self, set: Set) -> &T {
        match set {
            Set::Members => &self.members,
            Set::Keys => &self.keys,
        }
    }
}

impl<T> IndexMut<Set> for PerSet<T> {
    fn index_mut(&mut self, set: Set) -> &mut T {
        match set {
            Set::Members => &mut self.members,
            Set::Keys => &mut self.keys,
        }
    }
}
