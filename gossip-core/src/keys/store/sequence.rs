//! The writers of keys, and the sequences of their versions.

use crate::id::ShortId;
use crate::wire::keys::Sequence;

/// The only node that may write a key, or the last of all that may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyWriter {
    /// The owner, and the tag of its generation.
    Owner { short: ShortId, generation_tag: u32 },
    /// The last writer of a shared key, by its name, and whether its stamps count its writes. Those of minor
    /// version 0 do not.
    Last { short: ShortId, counts: bool },
}

impl KeyWriter {
    pub(crate) fn short(self) -> ShortId {
        match self {
            Self::Owner { short, .. } | Self::Last { short, .. } => short,
        }
    }

    pub(crate) fn is_shared(self) -> bool {
        matches!(self, Self::Last { .. })
    }

    /// Returns whether its stamps count its writes.
    pub(crate) fn counts(self) -> bool {
        matches!(self, Self::Last { counts: true, .. })
    }

    /// Returns the tag of the generation of an owner, or 0.
    pub(crate) fn generation(self) -> u32 {
        match self {
            Self::Owner { generation_tag, .. } => generation_tag,
            Self::Last { .. } => 0,
        }
    }

    /// Returns the sequence of its versions.
    pub(crate) fn sequence(self) -> Sequence {
        match self {
            Self::Owner { short, generation_tag } => {
                Sequence { is_shared: false, writer: short, generation_tag }
            }
            Self::Last { short, .. } => {
                Sequence { is_shared: true, writer: short, generation_tag: 0 }
            }
        }
    }
}
