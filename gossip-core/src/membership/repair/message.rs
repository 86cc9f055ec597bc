//! Anti-entropy messages.

use serde::{Deserialize, Serialize};

use crate::id::ShortId;
use crate::replica::{Prefix, Set, View};
use crate::wire::kind::{DIGESTS, ROOTS, SYNC, SYNC_END};
use crate::wire::{Items, ReadError, Reader, take};

/// An anti-entropy message, about one set of records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RepairMessage<'a> {
    Sync(Sync<'a>),
    SyncEnd(SyncEnd),
    Roots(Roots),
    Digests(Digests),
}

impl<'a> RepairMessage<'a> {
    /// Reads a message. Returns it with its set.
    pub(crate) fn read(kind: u8, body: &'a [u8]) -> Result<(Set, Self), ReadError> {
        let (set, kind) = Set::split(kind);
        let message = match kind {
            SYNC => take(body).map(Self::Sync),
            SYNC_END => take(body).map(Self::SyncEnd),
            ROOTS => Roots::read(body).map(Self::Roots).ok_or(ReadError::Malformed),
            DIGESTS => Digests::read(body).map(Self::Digests).ok_or(ReadError::Malformed),
            _ => Err(ReadError::Unknown),
        };
        message.map(|message| (set, message))
    }
}

/// The versions of all records that the sender has in a range of short ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sync<'a> {
    pub(crate) first: ShortId,
    pub(crate) last: ShortId,
    /// Short id and version of each.
    #[serde(borrow)]
    pub(crate) items: Items<'a, 8>,
}

impl<'a> Sync<'a> {
    /// Encoded size of a short id and its version.
    pub(crate) const ITEM_LEN: usize = 8;

    pub(crate) fn iter(self) -> impl Iterator<Item = (ShortId, u32)> + 'a {
        self.items.iter().map(|[a, b, c, d, e, f, g, h]| {
            (ShortId::from_bytes([a, b, c, d]), u32::from_le_bytes([e, f, g, h]))
        })
    }
}

/// Ends the reply to a [`Sync`] on a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SyncEnd {
    /// The digest of the sender's table.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) digest: u32,
    /// Whether the reply could not hold everything in this range: the receiver asks again.
    pub(crate) more: bool,
}

/// The digests of the sender's sixteen top-level subtrees, truncated to two bytes each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Roots {
    pub(crate) digests: [[u8; 2]; 16],
}

impl Roots {
    fn read(body: &[u8]) -> Option<Self> {
        Some(Self { digests: *body.as_chunks().0.first_chunk()? })
    }

    pub(crate) fn of(view: View<'_>) -> Self {
        let digests = view.digests(Prefix::ROOT);
        Self { digests: digests.map(|digest| (digest as u16).to_le_bytes()) }
    }
}

/// The digests of the sender's sixteen subtrees below a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Digests {
    pub(crate) first: ShortId,
    /// Length of the prefix in hexadecimal digits.
    pub(crate) digits: u8,
    pub(crate) digests: [[u8; 4]; 16],
}

impl Digests {
    fn read(body: &[u8]) -> Option<Self> {
        let mut reader = Reader(body);
        let first = ShortId(reader.fixed32()?);
        let digits = reader.byte()?;
        Some(Self { first, digits, digests: *reader.0.as_chunks().0.first_chunk()? })
    }
}
