//! The wire format of a message's copy.

use core::num::NonZeroU32;

use serde::ser::SerializeTuple;
use serde::{Serialize, Serializer};

use super::{MAX_SEQUENCE, OriginName, Range};
use crate::congestion::Class;
use crate::id::ShortId;
use crate::journal::topic::{Order, Topic};
use crate::member::zone::label::Zone;
use crate::signed::Signature;
use crate::wire::{Bytes, Reader};

// The flags of a copy.
const FIFO: u8 = 1;
const FRAGMENT: u8 = 2;
const PUSHED: u8 = 4;
const RANGE: u8 = 8;
const IN_ZONE: u8 = 16;
const OF_ZONES: u8 = 32;
const REQUESTED: u8 = 64;
const BATCHED: u8 = 128;

/// Number of fragments of the largest payload.
pub(crate) const MAX_FRAGMENTS: u32 = 1 << 16;

/// What the receiver of a copy has to do with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// The receiver requested the copy, and neither acknowledges nor forwards it.
    Pulled,
    /// The receiver requested the copy, and acknowledges it.
    Answer,
    /// The receiver acknowledges the copy, and does not forward it.
    Leaf,
    /// The receiver acknowledges the copy, and forwards it to these members.
    Span(Span),
}

impl Part {
    /// Returns whether the receiver requested the copy.
    pub(crate) fn is_requested(self) -> bool {
        matches!(self, Self::Pulled | Self::Answer)
    }
}

/// The members for which the receiver of a copy is responsible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Span {
    /// All members in a range.
    All(Range),
    /// The members in a range that share the zone of sender and receiver.
    InZone(Range),
    /// All members in an inclusive range of zones.
    Zones(Zone, Zone),
}

impl Span {
    fn read(flags: u8, first: u32, last: u32) -> Option<Self> {
        let range = Range { first: ShortId(first), last: ShortId(last) };
        match flags & (IN_ZONE | OF_ZONES) {
            0 => Some(Self::All(range)),
            IN_ZONE => Some(Self::InZone(range)),
            OF_ZONES if first <= last => Some(Self::Zones(Zone(first), Zone(last))),
            _ => None,
        }
    }

    /// Returns the flags and the two bounds.
    pub(crate) fn to_wire(self) -> (u8, [u32; 2]) {
        match self {
            Self::All(Range { first, last }) => (RANGE, [first.0, last.0]),
            Self::InZone(Range { first, last }) => (RANGE | IN_ZONE, [first.0, last.0]),
            Self::Zones(first, last) => (RANGE | OF_ZONES, [first.0, last.0]),
        }
    }
}

/// The position of a fragment in a payload that is larger than a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fragment {
    /// This fragment's sequence number minus the first fragment's. It exceeds `index` if other messages came between.
    pub(crate) distance: u64,
    pub(crate) index: u32,
    /// The number of fragments. Its niche saves a word in each retained message.
    pub(crate) count: NonZeroU32,
}

impl Fragment {
    /// Creates the fragment `index` of `count`, which must be greater.
    pub(crate) fn new(distance: u64, index: u32, count: u32) -> Self {
        Self { distance, index, count: NonZeroU32::new(count).expect("count exceeds index") }
    }

    /// Returns the number of fragments that follow this one.
    pub(crate) fn remaining(self) -> u32 {
        self.count.get() - 1 - self.index
    }

    /// Returns whether this is a continuation: any fragment but the first of its payload.
    pub(crate) fn continues(self) -> bool {
        self.index > 0
    }
}

/// The number of an origin's *continuations*: all fragments but the first of each payload. A sequence number minus this
/// count is the message number. The wire specification calls it the *surplus*.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ContinuationCount {
    /// The continuations up to and including this sequence number.
    pub(crate) total: u64,
    /// The continuations among the [recent](MessageCopy::recent) messages and this one.
    pub(crate) recent: u64,
}

/// The fields that follow a copy's payload and any signature. Zeros at the end are omitted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Trailer {
    continuation_count: ContinuationCount,
    topic_check: u32,
    is_check_signed: bool,
}

impl Trailer {
    /// Reads the bytes after a copy's payload, skipping any signature.
    fn read(bytes: &[u8]) -> Self {
        let mut reader = Reader(bytes.get(size_of::<Signature>()..).unwrap_or(bytes));
        let total = reader.varint().unwrap_or(0);
        // The recent continuations are among the total, so a total of zero implies their count.
        let recent = if total == 0 { 0 } else { reader.varint().unwrap_or(0).min(total) };
        let topic_check = reader.fixed32().unwrap_or(0);
        let is_check_signed = topic_check != 0 && reader.byte() == Some(1);
        Self {
            continuation_count: ContinuationCount { total, recent },
            topic_check,
            is_check_signed,
        }
    }
}

impl Serialize for Trailer {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { continuation_count, topic_check, is_check_signed } = *self;
        let ContinuationCount { total, recent } = continuation_count;
        let mut tuple = serializer.serialize_tuple(4)?;
        if total != 0 || topic_check != 0 {
            tuple.serialize_element(&total)?;
        }
        if total != 0 {
            tuple.serialize_element(&recent)?;
        }
        if topic_check != 0 {
            tuple.serialize_element(&topic_check.to_le_bytes())?;
        }
        if is_check_signed {
            tuple.serialize_element(&true)?;
        }
        tuple.end()
    }
}

/// The last of a copy's [signed](MessageCopy::signed) fields. Without a check, it has no bytes.
#[derive(Serialize)]
struct SignedCheck {
    #[serde(skip_serializing_if = "Option::is_none")]
    check: Option<[u8; 4]>,
}

/// A copy of a message, or of a fragment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MessageCopy<'a> {
    pub(crate) origin: OriginName,
    pub(crate) sequence: u64,
    /// The distance in sequence numbers to the previous message with this topic's short hash, or zero if there is none.
    pub(crate) predecessor: u64,
    /// How many of the preceding sequence numbers the origin still offered when it published this one.
    pub(crate) recent: u64,
    /// Milliseconds since the message was published.
    pub(crate) age: u32,
    pub(crate) hops: u8,
    pub(crate) order: Order,
    pub(crate) topic: Topic,
    /// Whether the origin's signature covers the topic's check. Members of 0.1.4 cannot verify such a signature.
    pub(crate) is_check_signed: bool,
    pub(crate) fragment: Option<Fragment>,
    /// Whether this is a small message from a standing queue, which travels like a fragment.
    pub(crate) is_batched: bool,
    pub(crate) part: Part,
    pub(crate) payload: &'a [u8],
    pub(crate) continuation_count: ContinuationCount,
}

impl<'a> MessageCopy<'a> {
    /// Maximum encoded size, excluding the payload and the signature. The terms are the origin, the flags, three
    /// numbers, the age, the hops, the topic, the fragment, the span, the payload's length and the continuation count.
    /// The topic's check needs no term: only a first fragment has one, and its distance and index are 10 bytes shorter.
    pub(crate) const OVERHEAD: usize = 4 + 4 + 1 + 3 * 9 + 5 + 1 + 4 + (9 + 3 + 3) + 8 + 3 + 2 * 9;

    /// Reads a copy, or returns `None` if it is malformed. Unknown trailing bytes are ignored.
    pub(crate) fn read(body: &'a [u8]) -> Option<Self> {
        Self::take(&mut Reader(body))
    }

    /// Reads a copy, and leaves `reader` just after the payload, where the signature starts.
    pub(crate) fn take(reader: &mut Reader<'a>) -> Option<Self> {
        let flags = reader.byte()?;
        let has = |flag: u8| flags & flag != 0;
        let origin =
            OriginName { short: ShortId(reader.fixed32()?), generation_tag: reader.fixed32()? };
        let sequence = reader.varint().filter(|sequence| (1..=MAX_SEQUENCE).contains(sequence))?;
        let mut distance = || reader.varint().filter(|distance| *distance < sequence);
        let predecessor = distance()?;
        let recent = distance()?;
        let age = reader.varint32()?;
        let hops = reader.byte()?;
        let short = reader.fixed32()?;
        let fragment = if has(FRAGMENT) {
            let distance = reader.varint().filter(|distance| *distance < sequence)?;
            let index = reader.varint32()?;
            let count = reader.varint32()?;
            if index >= count || count > MAX_FRAGMENTS || u64::from(index) > distance {
                return None;
            }
            Some(Fragment::new(distance, index, count))
        } else {
            None
        };
        let part = match (has(PUSHED), has(RANGE)) {
            (true, true) => Part::Span(Span::read(flags, reader.fixed32()?, reader.fixed32()?)?),
            (true, false) if has(REQUESTED) => Part::Answer,
            (true, false) => Part::Leaf,
            (false, false) => Part::Pulled,
            (false, true) => return None,
        };
        let len = usize::try_from(reader.varint()?).ok()?;
        let payload = reader.slice(len)?;
        let order = if has(FIFO) { Order::Fifo } else { Order::None };
        let Trailer { continuation_count, topic_check, is_check_signed } = Trailer::read(reader.0);
        Some(Self {
            origin,
            sequence,
            predecessor,
            recent,
            age,
            hops,
            order,
            topic: Topic { short, check: topic_check },
            is_check_signed,
            fragment,
            is_batched: has(BATCHED),
            part,
            payload,
            continuation_count,
        })
    }

    pub(crate) fn trailer(&self) -> Trailer {
        let Self { continuation_count, topic, is_check_signed, .. } = *self;
        Trailer { continuation_count, topic_check: topic.check, is_check_signed }
    }

    /// Returns the copy as a member of 0.1.4 sees it.
    pub(crate) fn without_check(self) -> Self {
        Self { topic: Topic::from_short(self.topic.short), is_check_signed: false, ..self }
    }

    pub(crate) fn class(&self) -> Class {
        Class::new(self.fragment.is_some(), self.is_batched)
    }

    /// Returns the number up to which the origin had dropped its messages when it published this one. It is not the
    /// receiver's floor, up to which nothing is missing.
    pub(crate) fn floor(&self) -> u64 {
        self.sequence - self.recent - 1
    }

    /// Returns the fields that the origin signs along with the payload. Relays never change them.
    pub(crate) fn signed(&self) -> impl Serialize + use<> {
        let Self { sequence, predecessor, recent, topic, .. } = *self;
        let fragment = self.fragment.map(|part| (part.distance, part.index, part.count));
        let is_ordered = self.order == Order::Fifo;
        let generation_tag = self.origin.generation_tag.to_le_bytes();
        (
            generation_tag,
            sequence,
            predecessor,
            recent,
            is_ordered,
            topic.short.to_le_bytes(),
            fragment,
            SignedCheck { check: self.is_check_signed.then(|| topic.check.to_le_bytes()) },
        )
    }

    fn flags(&self) -> u8 {
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        flag(self.order == Order::Fifo, FIFO)
            | flag(self.fragment.is_some(), FRAGMENT)
            | flag(self.is_batched, BATCHED)
            | flag(self.part != Part::Pulled, PUSHED)
            | flag(self.part == Part::Answer, REQUESTED)
            | if let Part::Span(span) = self.part { span.to_wire().0 } else { 0 }
    }
}

impl Serialize for MessageCopy<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut tuple = serializer.serialize_tuple(6)?;
        tuple.serialize_element(&(self.flags(), self.origin))?;
        tuple.serialize_element(&(self.sequence, self.predecessor, self.recent))?;
        tuple.serialize_element(&(self.age, self.hops, self.topic.short.to_le_bytes()))?;
        if let Some(Fragment { distance, index, count }) = self.fragment {
            tuple.serialize_element(&(distance, index, count))?;
        }
        if let Part::Span(span) = self.part {
            tuple.serialize_element(&span.to_wire().1.map(u32::to_le_bytes))?;
        }
        tuple.serialize_element(&Bytes(self.payload))?;
        tuple.end()
    }
}
