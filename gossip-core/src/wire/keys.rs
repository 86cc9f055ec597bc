//! The fields of messages about keys that the layers below them carry, in drafts and welcomes.

use serde::{Deserialize, Serialize, Serializer};

use super::reader::Reader;
use crate::id::ShortId;

/// The versions that one writer numbers: those of the keys that it owns in one generation, or those of the shared keys
/// that it writes under one name. Or all versions of one shared key that was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Sequence {
    pub(crate) is_shared: bool,
    /// The short id of the owner, or the name.
    pub(crate) writer: ShortId,
    /// The tag of the generation of an owner, or 0 for a name.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) generation_tag: u32,
}

impl Sequence {
    /// Returns the sequence of a removed shared key, by a hash of the key.
    pub(crate) fn of_removal(hash: u64) -> Self {
        Self {
            is_shared: true,
            writer: ShortId(hash as u32),
            generation_tag: (hash >> 32) as u32 | 1,
        }
    }

    pub(crate) fn is_removal(&self) -> bool {
        self.is_shared && self.generation_tag != 0
    }
}

/// A place in a history: a sequence, and a version of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct HistoryPosition {
    pub(crate) of: Sequence,
    pub(crate) version: u64,
}

impl HistoryPosition {
    pub(crate) const FIRST: Self = Self {
        of: Sequence { is_shared: false, writer: ShortId(0), generation_tag: 0 },
        version: 1,
    };
}

/// A place in the value of a key. As a message it requests the pieces of a large value from there on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PieceWant {
    pub(crate) of: ShortId,
    /// Number of bytes before it.
    pub(crate) first: u32,
}

/// The reading of a hybrid clock at the end of a message, from the minor version 2 on. `None` takes no bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClockReading(pub(crate) Option<u64>);

impl ClockReading {
    pub(crate) fn take(reader: &mut Reader<'_>) -> Self {
        Self(reader.array().map(u64::from_le_bytes))
    }
}

impl Serialize for ClockReading {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            None => ().serialize(serializer),
            Some(stamp) => stamp.to_le_bytes().serialize(serializer),
        }
    }
}
