//! Accusations: reports by other nodes that a member is suspect or dead.

use core::cmp::Ordering;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::Incarnation;
use crate::id::ShortId;

/// The severity of an accusation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Level {
    Suspect,
    Dead,
    /// Departed, and explicitly forgotten by an application.
    Forgotten,
}

/// A report by other nodes that they could not reach one incarnation of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Accusation {
    pub(crate) incarnation: Incarnation,
    pub(crate) level: Level,
    pub(crate) accusers: Accusers,
}

impl Accusation {
    pub(crate) fn new(incarnation: Incarnation, level: Level, accuser: ShortId) -> Self {
        let mut accusation = Self::anonymous(incarnation, level);
        accusation.accusers.insert(accuser);
        accusation
    }

    /// Returns an accusation that names no accuser.
    pub(crate) fn anonymous(incarnation: Incarnation, level: Level) -> Self {
        Self { incarnation, level, accusers: Accusers::default() }
    }

    /// Replaces this accusation with the least upper bound of both, so a verdict keeps the suspicion's accusers.
    /// Returns whether it changed.
    pub(crate) fn merge(&mut self, other: &Self) -> bool {
        match self.incarnation.cmp(&other.incarnation) {
            Ordering::Less => {
                self.clone_from(other);
                true
            }
            Ordering::Equal => {
                let mut changed = self.level < other.level;
                self.level = self.level.max(other.level);
                for &accuser in other.accusers.as_slice() {
                    changed |= self.accusers.insert(accuser);
                }
                changed
            }
            Ordering::Greater => false,
        }
    }
}

/// The four smallest short ids among all accusers, in ascending order. This bottom-k sketch of a union is itself a
/// semilattice. Four are enough for the minimum suspicion timeout.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Accusers {
    ids: [ShortId; Self::MAX],
    len: u8,
}

impl Accusers {
    pub(crate) const MAX: usize = 4;

    pub(crate) fn as_slice(&self) -> &[ShortId] {
        &self.ids[..usize::from(self.len)]
    }

    pub(super) fn is_full(&self) -> bool {
        usize::from(self.len) == Self::MAX
    }

    /// Inserts an accuser. Returns whether the set changed.
    pub(super) fn insert(&mut self, id: ShortId) -> bool {
        let len = usize::from(self.len);
        let Err(index) = self.as_slice().binary_search(&id) else { return false };
        if index == Self::MAX {
            return false;
        }
        let last = len.min(Self::MAX - 1);
        self.ids.copy_within(index..last, index + 1);
        self.ids[index] = id;
        self.len = (last + 1) as u8;
        debug_assert!(self.as_slice().is_sorted(), "the wire format requires sorted accusers");
        true
    }
}

impl Serialize for Accusers {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut bytes = [0; 4 * Self::MAX];
        for (chunk, id) in bytes.as_chunks_mut().0.iter_mut().zip(self.as_slice()) {
            *chunk = id.0.to_le_bytes();
        }
        serializer.serialize_bytes(&bytes[..4 * usize::from(self.len)])
    }
}

impl<'de> Deserialize<'de> for Accusers {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (chunks, rest) = <&[u8]>::deserialize(deserializer)?.as_chunks::<4>();
        let mut accusers = Self::default();
        if !rest.is_empty() || chunks.len() > Self::MAX {
            return Err(D::Error::custom("accusers"));
        }
        for chunk in chunks {
            let id = ShortId::from_bytes(*chunk);
            if accusers.as_slice().last() >= Some(&id) {
                return Err(D::Error::custom("order of the accusers"));
            }
            accusers.insert(id);
        }
        Ok(accusers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sketch_keeps_four_smallest_accusers() {
        let mut accusers = Accusers::default();
        for id in [9, 5, 7, 5, 1, 8, 3] {
            accusers.insert(ShortId(id));
        }
        assert_eq!(accusers.as_slice(), [1, 3, 5, 7].map(ShortId));
        assert!(!accusers.insert(ShortId(8)));
    }
}
