//! The writers of keys, and the sequences of their versions.

use crate::id::ShortId;
use crate::wire::keys::Sequence;

/// The writer of a record, as identified on the wire. [`WriterId`](super::WriterId) is the resolved form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyWriter {
    /// One generation of a node-owned key's owner.
    Owner { short: ShortId, generation_tag: u32 },
    /// The last writer of a shared key. `short` is its writer name, and `counts` is whether the low bits of its stamps
    /// count its writes. They do not in the records of a keys file without a history.
    Shared { short: ShortId, counts: bool },
}

impl KeyWriter {
    pub(crate) fn short(self) -> ShortId {
        match self {
            Self::Owner { short, .. } | Self::Shared { short, .. } => short,
        }
    }

    pub(crate) fn is_shared(self) -> bool {
        matches!(self, Self::Shared { .. })
    }

    /// Returns whether its stamps count its writes.
    pub(crate) fn counts(self) -> bool {
        matches!(self, Self::Shared { counts: true, .. })
    }

    /// Returns an owner's generation tag, or 0 for a shared key.
    pub(crate) fn generation(self) -> u32 {
        match self {
            Self::Owner { generation_tag, .. } => generation_tag,
            Self::Shared { .. } => 0,
        }
    }

    /// Returns the sequence of its versions.
    pub(crate) fn sequence(self) -> Sequence {
        Sequence {
            is_shared: self.is_shared(),
            writer: self.short(),
            generation_tag: self.generation(),
        }
    }
}
