//! The wire format of broadcasts: copies, acks, haves, requests, stability checks and heads.

mod copy;
pub(crate) mod heads;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

pub(crate) use self::copy::{ContinuationCount, Fragment, MAX_FRAGMENTS, MessageCopy, Part, Span};
use super::seen;
use crate::congestion::{Load, PacketId};
use crate::id::ShortId;
use crate::wire::kind::{ASK, COPY, HAVE, HEADS, RECEIVED, STABILITY_ANSWER, STABILITY_CHECK};
use crate::wire::{Items, ReadError, Reader, take};

/// The highest valid sequence number. No origin reaches it.
pub(crate) const MAX_SEQUENCE: u64 = 1 << 62;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BroadcastMessage<'a> {
    Copy(MessageCopy<'a>),
    Received(Items<'a, { CopyAck::SIZE }>, Load),
    Have(Items<'a, { Have::SIZE }>),
    Ask(Asks<'a>),
    StabilityCheck(StabilityCheck<'a>),
    StabilityAnswer(StabilityAnswer<'a>),
    Heads(heads::HeadsMessage<'a>),
}

impl<'a> BroadcastMessage<'a> {
    pub(crate) fn read(kind: u8, body: &'a [u8]) -> Result<Self, ReadError> {
        match kind {
            COPY => MessageCopy::read(body).map(Self::Copy).ok_or(ReadError::Malformed),
            RECEIVED => {
                let mut reader = Reader(body);
                let items = reader.value().ok_or(ReadError::Malformed)?;
                Ok(Self::Received(items, Load(reader.byte().unwrap_or(0))))
            }
            HAVE => take(body).map(Self::Have),
            ASK => Asks::read(body).map(Self::Ask),
            STABILITY_CHECK => take(body).map(Self::StabilityCheck),
            STABILITY_ANSWER => take(body).map(Self::StabilityAnswer),
            HEADS => heads::HeadsMessage::read(body).map(Self::Heads),
            _ => Err(ReadError::Unknown),
        }
    }
}

/// An origin, as messages identify it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct OriginName {
    pub(crate) short: ShortId,
    /// The target tag of the generation.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) generation_tag: u32,
}

impl OriginName {
    /// Returns the name as one integer, which in a swarm is the member's position in the overlay.
    #[inline]
    pub(crate) fn position(self) -> u64 {
        u64::from(self.short.0) << 32 | u64::from(self.generation_tag)
    }
}

/// An inclusive range of short ids on the member ring. It may wrap around.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Range {
    pub(crate) first: ShortId,
    pub(crate) last: ShortId,
}

impl Range {
    /// Returns the whole ring except one id, starting just after that id.
    pub(crate) fn all_but(one: ShortId) -> Self {
        Self { first: ShortId(one.0.wrapping_add(1)), last: ShortId(one.0.wrapping_sub(1)) }
    }

    /// Returns the ranges before and after a short id. If the id is outside, the first result is the whole range.
    pub(crate) fn split(self, place: ShortId) -> (Option<Self>, Option<Self>) {
        let Self { first, last } = self;
        let offset = |short: ShortId| short.0.wrapping_sub(first.0);
        if offset(place) > offset(last) {
            return (Some(self), None);
        }
        let before = Self { first, last: ShortId(place.0.wrapping_sub(1)) };
        let after = Self { first: ShortId(place.0.wrapping_add(1)), last };
        ((place != first).then_some(before), (place != last).then_some(after))
    }
}

/// The acknowledgement of a copy that was pushed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CopyAck {
    pub(crate) origin: ShortId,
    /// The low 32 bits of the sequence number.
    pub(crate) sequence: u32,
}

/// Acks for one member.
pub(crate) type CopyAcks = SmallVec<CopyAck, 2>;

impl CopyAck {
    pub(crate) const SIZE: usize = 8;

    pub(crate) fn id(self) -> PacketId {
        PacketId { origin: self.origin, sequence: self.sequence, level: 0 }
    }

    pub(crate) fn from_bytes(bytes: [u8; Self::SIZE]) -> Self {
        let mut reader = Reader(&bytes);
        let mut word = || reader.fixed32().unwrap_or(0);
        Self { origin: ShortId(word()), sequence: word() }
    }

    pub(crate) fn to_bytes(self) -> [u8; Self::SIZE] {
        let mut bytes = [0; Self::SIZE];
        bytes[..4].copy_from_slice(&self.origin.0.to_le_bytes());
        bytes[4..].copy_from_slice(&self.sequence.to_le_bytes());
        bytes
    }
}

/// Announces a message that the sender holds, and those before it, like gossipsub's IHAVE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Have {
    pub(crate) origin: OriginName,
    pub(crate) high: u64,
    /// The number of messages up to `high` that members may still hold.
    pub(crate) count: u16,
    /// Milliseconds since `high` was published.
    pub(crate) age: u32,
}

impl Have {
    pub(crate) const SIZE: usize = 22;

    pub(crate) fn is_valid(self) -> bool {
        (self.count.into()..=MAX_SEQUENCE).contains(&self.high)
    }

    pub(crate) fn from_bytes(bytes: [u8; Self::SIZE]) -> Self {
        let mut reader = Reader(&bytes);
        let origin = read_origin(&mut reader);
        let high = u64::from_le_bytes(reader.array().unwrap_or_default());
        let count = u16::from_le_bytes(reader.array().unwrap_or_default());
        Self { origin, high, count, age: reader.fixed32().unwrap_or(0) }
    }

    pub(crate) fn to_bytes(self) -> [u8; Self::SIZE] {
        let mut bytes = [0; Self::SIZE];
        write_origin(&mut bytes, self.origin);
        bytes[8..16].copy_from_slice(&self.high.to_le_bytes());
        bytes[16..18].copy_from_slice(&self.count.to_le_bytes());
        bytes[18..].copy_from_slice(&self.age.to_le_bytes());
        bytes
    }
}

/// A request for `count` messages from `first` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ask {
    pub(crate) origin: OriginName,
    pub(crate) first: u64,
    pub(crate) count: u16,
}

impl Ask {
    pub(crate) const SIZE: usize = 18;

    pub(crate) fn of(origin: OriginName, span: seen::Span) -> Self {
        Self { origin, first: span.first, count: span.len().try_into().unwrap_or(u16::MAX) }
    }

    /// Returns whether the request has no upper bound, which is encoded as the maximum count.
    pub(crate) fn is_open(self) -> bool {
        self.count == u16::MAX
    }

    pub(crate) fn from_bytes(bytes: [u8; Self::SIZE]) -> Self {
        let mut reader = Reader(&bytes);
        let origin = read_origin(&mut reader);
        let first = u64::from_le_bytes(reader.array().unwrap_or_default());
        Self { origin, first, count: u16::from_le_bytes(reader.array().unwrap_or_default()) }
    }

    pub(crate) fn to_bytes(self) -> [u8; Self::SIZE] {
        let mut bytes = [0; Self::SIZE];
        write_origin(&mut bytes, self.origin);
        bytes[8..16].copy_from_slice(&self.first.to_le_bytes());
        bytes[16..].copy_from_slice(&self.count.to_le_bytes());
        bytes
    }
}

/// The request for some holes of one origin, the lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Asks<'a> {
    pub(crate) items: Items<'a, { Ask::SIZE }>,
    /// The sender needs only messages younger than this, in milliseconds.
    pub(crate) max_age: u32,
}

impl<'a> Asks<'a> {
    /// Reads a request. Without a maximum age, any age will do.
    pub(crate) fn read(body: &'a [u8]) -> Result<Self, ReadError> {
        let mut reader = Reader(body);
        let items = reader.value().ok_or(ReadError::Malformed)?;
        Ok(Self { items, max_age: reader.varint32().unwrap_or(u32::MAX) })
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Ask> {
        self.items.iter().map(Ask::from_bytes)
    }
}

/// An origin's stability check, perhaps forwarded: do all members in the range have all messages up to a number?
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StabilityCheck<'a> {
    pub(crate) origin: OriginName,
    pub(crate) high: u64,
    pub(crate) range: Range,
    /// The sender's remaining timeout in milliseconds.
    pub(crate) wait: u32,
    /// The short ids of the members that were late in the previous check. This check does not wait for them.
    #[serde(borrow)]
    pub(crate) exempt: Items<'a, 4>,
}

/// The answer to a stability check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StabilityAnswer<'a> {
    pub(crate) origin: OriginName,
    pub(crate) high: u64,
    /// Whether the sender still waits, for messages or for the answers of others.
    pub(crate) is_waiting: bool,
    /// The short ids of members that lack something, as far as the sender knows.
    #[serde(borrow)]
    pub(crate) late: Items<'a, 4>,
}

fn read_origin(reader: &mut Reader<'_>) -> OriginName {
    let mut word = || reader.fixed32().unwrap_or(0);
    OriginName { short: ShortId(word()), generation_tag: word() }
}

fn write_origin(bytes: &mut [u8], origin: OriginName) {
    bytes[..4].copy_from_slice(&origin.short.0.to_le_bytes());
    bytes[4..8].copy_from_slice(&origin.generation_tag.to_le_bytes());
}
