//! The writers of keys, and the sequences of their versions.

use serde::{Deserialize, Serialize};

use crate::id::ShortId;

/// The only node that may write a key, or the last of all that may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyWriter {
    /// The owner, and the tag of its life.
    Owner { short: ShortId, life: u32 },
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

    /// Returns the tag of the life of an owner, or 0.
    pub(crate) fn life(self) -> u32 {
        match self {
            Self::Owner { life, .. } => life,
            Self::Last { .. } => 0,
        }
    }

    /// Returns the sequence of its versions.
    pub(crate) fn sequence(self) -> Sequence {
        match self {
            Self::Owner { short, life } => Sequence { is_shared: false, writer: short, life },
            Self::Last { short, .. } => Sequence { is_shared: true, writer: short, life: 0 },
        }
    }
}

/// The versions that one writer numbers: those of the keys that it owns in one life, or those of the shared
/// keys that it writes under one name. Or all versions of one shared key that was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Sequence {
    pub(crate) is_shared: bool,
    /// The short id of the owner, or the name.
    pub(crate) writer: ShortId,
    /// The tag of the life of an owner, or 0 for a name.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) life: u32,
}

impl Sequence {
    /// Returns the sequence of a removed shared key, by a hash of the key.
    pub(crate) fn of_removal(hash: u64) -> Self {
        Self { is_shared: true, writer: ShortId(hash as u32), life: (hash >> 32) as u32 | 1 }
    }

    pub(crate) fn is_removal(&self) -> bool {
        self.is_shared && self.life != 0
    }
}
