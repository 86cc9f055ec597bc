//! The drafts that spread and repair a set of records.

use smallvec::SmallVec;

use crate::id::{ShortId, ShortIds};
use crate::replica::{Prefix, Prefixes, Set};
use crate::signed::CLAIM_PROOF;
use crate::wire::{CHECKSUM, ENVELOPE, HEADER};

/// A message about records, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RumorDraft {
    /// The records being pushed, from index `first` on: those for one age of a tree, or else those that
    /// all peers get directly.
    Push {
        set: Set,
        tree_age: Option<u8>,
        first: u8,
    },
    /// The adverts of old rumours.
    Adverts(Set),
    Records(Set, ShortIds),
    /// A request for records. Padded if the receiver may not have verified this node's address
    /// yet: it then sends at most three times what it received.
    Want {
        set: Set,
        items: ShortIds,
        padded: bool,
    },
}

impl RumorDraft {
    /// Returns a request for one record.
    pub(crate) fn want(set: Set, short: ShortId) -> Self {
        Self::Want { set, items: SmallVec::inline([short]), padded: true }
    }

    /// Returns the set that the message is about.
    pub(crate) fn set(&self) -> Set {
        match self {
            Self::Push { set, .. } | Self::Want { set, .. } => *set,
            Self::Adverts(set) | Self::Records(set, _) => *set,
        }
    }

    /// Returns how much of the amplification limit this message reserves, or `None` for all of it.
    pub(crate) fn reserve(&self, is_signed: bool) -> Option<usize> {
        match self {
            Self::Want { items, padded: true, .. } => {
                Some(CHECKSUM + HEADER + 3 + padded_want(items.len(), is_signed))
            }
            Self::Want { items, .. } => Some(ENVELOPE + CHECKSUM + HEADER + 3 + items.len() * 4),
            _ => None,
        }
    }
}

/// Returns the length of a padded request for some records: a reply of three times the length can hold them.
pub(crate) fn padded_want(records: usize, is_signed: bool) -> usize {
    let proof = if is_signed { CLAIM_PROOF.div_ceil(3) } else { 0 };
    ENVELOPE + records * (40 + proof)
}

/// An anti-entropy message, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RepairDraft {
    pub(crate) set: Set,
    pub(crate) content: Content,
}

/// The content of a [`RepairDraft`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// The versions of all records from a short id on.
    Sync { first: ShortId },
    /// The versions of the records in a range of short ids, both ends included.
    Range { first: ShortId, last: ShortId },
    /// The versions or digests below each of these prefixes.
    Descend(Prefixes),
    /// A request for the versions or digests below some children of a prefix, one bit for each. Padded, it brings all
    /// answers also from a peer that has not verified this node's address.
    Describe { parent: Prefix, digits: u16, is_padded: bool },
    /// The reply to a page that arrived over a stream, and whether there are `more` differences.
    Answer { records: ShortIds, wants: ShortIds, more: bool },
}
