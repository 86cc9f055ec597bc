//! The wire format of key messages, as specified in `docs/protocol/keys.md`.

use serde::ser::SerializeTuple;
use serde::{Deserialize, Serialize, Serializer};

use super::store::sequence::KeyWriter;
use crate::MAX_KEY;
use crate::id::ShortId;
use crate::replica::Want;
use crate::signed::Signature;
use crate::wire::keys::{
    ClockReading, HistoryPosition, Import, ImportStatus, PieceWant, ValuePosition,
    serialize_appended,
};
use crate::wire::kind::{CLOCK, HISTORY, IMPORT, IMPORT_STATUS, KEY, KEY_WANT, PIECE, PIECE_WANT};
use crate::wire::{Bytes, ReadError, Reader, Rest, take};

// The flags of a key record.
const SHARED: u8 = 1;
const DELETED: u8 = 2;
const TTL: u8 = 4;
const WITHOUT_VALUE: u8 = 8;
const LONG_TTL: u8 = 16;
const COUNTED: u8 = 32;

/// A message about keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeysMessage<'a> {
    Key(KeyRecord<'a>),
    Want(Want<'a>),
    History(HistoryPage<'a>),
    Clock(WallClock),
    PieceWant(PieceWant),
    Piece(Piece<'a>),
    Import(Import),
    ImportStatus(ImportStatus),
}

impl<'a> KeysMessage<'a> {
    pub(crate) fn read(kind: u8, body: &'a [u8]) -> Result<Self, ReadError> {
        match kind {
            KEY => KeyRecord::read(body).map(Self::Key).ok_or(ReadError::Malformed),
            KEY_WANT => take(body).map(Self::Want),
            HISTORY => HistoryPage::read(body).map(Self::History).ok_or(ReadError::Malformed),
            CLOCK => WallClock::read(body).map(Self::Clock).ok_or(ReadError::Malformed),
            PIECE_WANT => PieceWant::read(body).map(Self::PieceWant).ok_or(ReadError::Malformed),
            PIECE => Piece::read(body).map(Self::Piece).ok_or(ReadError::Malformed),
            IMPORT => take(body).map(Self::Import),
            IMPORT_STATUS => take(body).map(Self::ImportStatus),
            _ => Err(ReadError::Unknown),
        }
    }
}

/// The milliseconds by which a TTL exceeds `u32::MAX`. Zero takes no bytes.
///
/// The field follows the record and its signature. No signature covers it, so it applies only if the signed TTL is
/// `u32::MAX`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ExtraTtl(pub(crate) u64);

impl Serialize for ExtraTtl {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            0 => ().serialize(serializer),
            millis => millis.to_le_bytes().serialize(serializer),
        }
    }
}

/// The value in a key record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Value<'a> {
    Whole(&'a [u8]),
    /// The length of a value that did not fit: the receiver requests it.
    Absent(u32),
}

impl Value<'_> {
    pub(crate) fn len(self) -> usize {
        match self {
            Self::Whole(value) => value.len(),
            Self::Absent(len) => len as usize,
        }
    }
}

/// A request for a page of a member's history, or the response with that page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HistoryPage<'a> {
    /// The fingerprint of the sender's keys.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) keys: u64,
    /// The digest of the sender's history of shared keys.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) digest: u64,
    pub(crate) is_answer: bool,
    /// The start of the requested page. In a response, the start of the next page, if any.
    pub(crate) place: Option<HistoryPosition>,
    #[serde(serialize_with = "crate::wire::serialize_bytes")]
    pub(crate) extracts: &'a [u8],
    /// In a request, the digest of the sender's expiries, unless that is 0.
    #[serde(serialize_with = "serialize_appended", skip_deserializing)]
    pub(crate) expiry_digest: Option<[u8; 8]>,
}

impl<'a> HistoryPage<'a> {
    /// Maximum encoded size without the extracts.
    pub(crate) const OVERHEAD: usize = 48;

    fn read(body: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(body);
        let page = reader.value()?;
        Some(Self { expiry_digest: reader.array(), ..page })
    }
}

/// The sender's clocks, for skew detection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct WallClock {
    /// Milliseconds since the Unix epoch.
    pub(crate) millis: u64,
    /// Whether the sender requests the receiver's clock.
    pub(crate) asks: bool,
    /// The sender's hybrid clock, if it is ahead of the wall clock.
    pub(crate) stamp: ClockReading,
}

impl WallClock {
    fn read(body: &[u8]) -> Option<Self> {
        let mut reader = Reader(body);
        Some(Self {
            millis: reader.varint()?,
            asks: reader.flag()?,
            stamp: ClockReading::take(&mut reader),
        })
    }
}

/// A piece of a large value. An empty piece only offers the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Piece<'a> {
    pub(crate) at: ValuePosition,
    pub(crate) bytes: &'a [u8],
    /// The record without its value.
    pub(crate) record: KeyRecord<'a>,
    /// The signature of the whole record, if it has one.
    pub(crate) signature: &'a [u8],
    /// The record's sync version, a hash that covers the value.
    pub(crate) version: [u8; 4],
}

impl<'a> Piece<'a> {
    /// Maximum encoded size without the content, key and signature.
    pub(crate) const OVERHEAD: usize = KeyRecord::OVERHEAD + 16;

    fn read(body: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(body);
        let at = ValuePosition::take(&mut reader)?;
        let len = reader.varint32()?;
        let bytes = reader.slice(len as usize)?;
        let record = KeyRecord::take(&mut reader)?;
        let end = at.first.checked_add(len)?;
        let is_piece = matches!(record.value, Value::Absent(len) if end <= len);
        if record.extra_ttl != ExtraTtl(0) {
            reader.0 = reader.0.split_last_chunk::<8>()?.0;
        }
        let signature = reader.slice(size_of::<Signature>()).unwrap_or_default();
        is_piece.then_some(Self { at, bytes, record, signature, version: reader.array()? })
    }
}

impl Serialize for Piece<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let record = (&self.record, Rest(self.signature), self.version, self.record.extra_ttl);
        (self.at, Bytes(self.bytes), record).serialize(serializer)
    }
}

/// One version of a key, as it is sent and saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyRecord<'a> {
    /// The age of the rumour in rounds, or [`NOT_A_RUMOR`](crate::wire::NOT_A_RUMOR).
    pub(crate) round: u8,
    /// Milliseconds since the write, or 0 if the record never expires.
    pub(crate) age: u32,
    pub(crate) writer: KeyWriter,
    /// The version: the owner's write counter, or the hybrid clock's timestamp for a shared key.
    pub(crate) stamp: u64,
    pub(crate) deleted: bool,
    /// TTL, in milliseconds.
    pub(crate) ttl: Option<u32>,
    /// The rest of a TTL that is longer than 49.7 days.
    pub(crate) extra_ttl: ExtraTtl,
    pub(crate) key: &'a [u8],
    pub(crate) value: Value<'a>,
}

impl<'a> KeyRecord<'a> {
    /// Maximum encoded size without the key and value.
    pub(crate) const OVERHEAD: usize = 48;

    /// Reads a record; `None` if it is malformed. Bytes after it are ignored.
    pub(crate) fn read(body: &'a [u8]) -> Option<Self> {
        Self::take(&mut Reader(body))
    }

    /// Reads a record, and leaves the bytes after it.
    pub(crate) fn take(reader: &mut Reader<'a>) -> Option<Self> {
        let round = reader.byte()?;
        let age = reader.varint32()?;
        let flags = reader.byte()?;
        let has = |flag: u8| flags & flag != 0;
        let short = ShortId(reader.fixed32()?);
        let (writer, stamp) = if has(SHARED) {
            (KeyWriter::Shared { short, counts: has(COUNTED) }, u64::from_le_bytes(reader.array()?))
        } else {
            (KeyWriter::Owner { short, generation_tag: reader.fixed32()? }, reader.varint()?)
        };
        let ttl = if has(TTL) { Some(reader.varint32()?) } else { None };
        let len = usize::try_from(reader.varint()?).ok()?;
        let key = reader.slice(len).filter(|key| (1..=MAX_KEY).contains(&key.len()))?;
        let len = reader.varint32()?;
        let value = if has(WITHOUT_VALUE) {
            Value::Absent(len)
        } else {
            Value::Whole(reader.slice(len as usize)?)
        };
        let deleted = has(DELETED);
        let is_valid = !deleted || (ttl.is_none() && value == Value::Whole(&[]));
        let extra_ttl = if has(LONG_TTL) && ttl == Some(u32::MAX) {
            u64::from_le_bytes(*reader.0.last_chunk()?)
        } else {
            0
        };
        let extra_ttl = ExtraTtl(extra_ttl);
        is_valid.then_some(Self { round, age, writer, stamp, deleted, ttl, extra_ttl, key, value })
    }

    /// Returns `false` if the record only offers its value.
    pub(crate) fn has_value(&self) -> bool {
        matches!(self.value, Value::Whole(_))
    }

    /// Returns the fields that the owner signs with the value.
    pub(crate) fn signed(&self) -> impl Serialize {
        (
            self.writer.generation().to_le_bytes(),
            self.stamp,
            self.deleted,
            self.ttl,
            Bytes(self.key),
        )
    }

    fn flags(&self) -> u8 {
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        flag(self.writer.is_shared(), SHARED)
            | flag(self.writer.counts(), COUNTED)
            | flag(self.deleted, DELETED)
            | flag(self.ttl.is_some(), TTL)
            | flag(self.extra_ttl != ExtraTtl(0), LONG_TTL)
            | flag(!self.has_value(), WITHOUT_VALUE)
    }
}

impl Serialize for KeyRecord<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut tuple = serializer.serialize_tuple(8)?;
        tuple.serialize_element(&(self.round, self.age, self.flags(), self.writer.short()))?;
        match self.writer {
            KeyWriter::Owner { generation_tag, .. } => {
                tuple.serialize_element(&generation_tag.to_le_bytes())?;
                tuple.serialize_element(&self.stamp)?;
            }
            KeyWriter::Shared { .. } => tuple.serialize_element(&self.stamp.to_le_bytes())?,
        }
        if let Some(ttl) = self.ttl {
            tuple.serialize_element(&ttl)?;
        }
        tuple.serialize_element(&Bytes(self.key))?;
        match self.value {
            Value::Whole(value) => tuple.serialize_element(&Bytes(value))?,
            Value::Absent(len) => tuple.serialize_element(&len)?,
        }
        tuple.end()
    }
}
