//! The announcement in which a member publishes its mode and the ids of its encryption keys.
//!
//! It is an annotation: the value of a node-owned key, which is replicated and removed like any other.
//!
//! One such key per member would triple the bytes of a join, so a node announces nothing while there is nothing to
//! negotiate: it has one key and requires encryption, and its datagrams imply that key. Once it learns of a member that
//! needs negotiation, it announces for the rest of its generation. During a rotation, all members therefore announce.

use super::Seal;
use super::ring::SealMode;
use crate::id::SealKeyId;
use crate::member::{Annotation, Table};
use crate::{Address, NodeId};

/// The announcement of a member: its mode, and the ids of the keys that it accepts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Announcement<'a>(pub(super) &'a [u8]);

impl<'a> Announcement<'a> {
    /// Returns what a member has announced, if anything.
    pub(crate) fn of<A: Address>(table: &'a Table<A>, id: &NodeId) -> Option<Self> {
        table.annotation(id, Annotation::Keyring).map(Self)
    }

    /// Returns whether the member accepts a key.
    pub(crate) fn accepts(self, id: SealKeyId) -> bool {
        self.key_ids().any(|accepted| accepted == id)
    }

    /// Iterates over the ids of the keys that the member accepts.
    pub(super) fn key_ids(self) -> impl Iterator<Item = SealKeyId> {
        let (ids, _) = self.0.get(1..).unwrap_or_default().as_chunks();
        ids.iter().copied().map(SealKeyId)
    }

    /// Returns whether the member needs the announcements of others: it has several keys, or accepts plaintext.
    pub(crate) fn needs_negotiation(self) -> bool {
        self.0.first() != Some(&(SealMode::Require as u8))
            || self.0.len() > 1 + size_of::<SealKeyId>()
    }

    /// Returns whether the member encrypts what it sends.
    pub(crate) fn seals(self) -> bool {
        self.0.first().is_some_and(|&mode| mode >= SealMode::Prefer as u8)
    }
}

impl Seal {
    /// Returns the key that members without an announcement accept: the one that this node holds alone, or did before a
    /// rotation. Otherwise they could not have been members.
    pub(crate) fn implicit_key(&self) -> Option<SealKeyId> {
        if self.needs_negotiation() { self.rotation.implicit_key } else { self.key_ids().next() }
    }

    /// Returns what this node announces.
    pub(crate) fn announcement(&self) -> impl Iterator<Item = u8> {
        let ids = self.key_ids().flat_map(|id| id.0);
        [self.mode as u8].into_iter().chain(ids)
    }
}
