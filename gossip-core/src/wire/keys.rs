//! The fields of messages about keys that the layers below them carry, in drafts and welcomes.

use serde::{Deserialize, Serialize, Serializer};

use super::reader::Reader;
use crate::NodeId;
use crate::id::ShortId;

/// The versions that one writer numbers: those of the keys that it owns in one generation, or those of the shared keys
/// that it writes under one name. Or all versions of one shared key that was removed or has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Sequence {
    pub(crate) is_shared: bool,
    /// The short id of the owner, or the name.
    pub(crate) writer: ShortId,
    /// The tag of the generation of an owner, or 0 for a name.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) generation_tag: u32,
}

/// What the versions of a [`Sequence`] are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SequenceKind {
    /// The writes of one writer.
    Writer,
    /// The versions of a shared key up to its removal.
    Removal,
    /// The versions of a shared key before one that has expired.
    Expiry,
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

    /// Returns the sequence of an expired shared key, by a hash of the key.
    pub(crate) fn of_expiry(hash: u64) -> Self {
        // The tag is even, unlike that of a removal, and never 0, unlike that of a name.
        Self { generation_tag: ((hash >> 32) as u32 & !1) | 2, ..Self::of_removal(hash) }
    }

    pub(crate) fn kind(&self) -> SequenceKind {
        if !self.is_shared || self.generation_tag == 0 {
            SequenceKind::Writer
        } else if self.generation_tag & 1 == 1 {
            SequenceKind::Removal
        } else {
            SequenceKind::Expiry
        }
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

/// A position in the value of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ValuePosition {
    pub(crate) of: ShortId,
    /// Number of bytes before it.
    pub(crate) first: u32,
}

impl ValuePosition {
    pub(crate) fn take(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self { of: ShortId(reader.fixed32()?), first: reader.varint32()? })
    }
}

/// A request for a part of a large value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct PieceWant {
    pub(crate) at: ValuePosition,
    pub(crate) len: u32,
    /// The sync version that the download has begun, if any.
    #[serde(serialize_with = "serialize_appended")]
    pub(crate) version: Option<[u8; 4]>,
}

impl PieceWant {
    pub(crate) fn read(body: &[u8]) -> Option<Self> {
        let mut reader = Reader(body);
        Some(Self {
            at: ValuePosition::take(&mut reader)?,
            len: reader.varint32()?,
            version: reader.array(),
        })
    }
}

/// A request that a gateway import the keys of a member, or one large value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Import {
    pub(crate) source: NodeId,
    pub(crate) key: Option<ShortId>,
}

/// The response to an [`Import`] with this `key`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImportStatus {
    pub(crate) is_importing: bool,
    pub(crate) key: Option<ShortId>,
}

/// Serialises an optional last field. `None` takes no bytes.
pub(crate) fn serialize_appended<T: Serialize, S: Serializer>(
    field: &Option<T>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match field {
        None => serializer.serialize_unit(),
        Some(value) => value.serialize(serializer),
    }
}

/// The reading of a hybrid clock at the end of a message. `None` takes no bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClockReading(pub(crate) Option<u64>);

impl ClockReading {
    pub(crate) fn take(reader: &mut Reader<'_>) -> Self {
        Self(reader.array().map(u64::from_le_bytes))
    }
}

impl Serialize for ClockReading {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serialize_appended(&self.0.map(u64::to_le_bytes), serializer)
    }
}
