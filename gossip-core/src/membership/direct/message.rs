//! The message that carries a payload from one application to another.

use serde::Serialize;

use crate::NodeId;
use crate::wire::kind::{PAYLOAD, SEQUENCED_PAYLOAD};
use crate::wire::{ReadError, Reader, SendSequence};

/// How a payload names its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(crate) enum Sender {
    Id(NodeId),
    Sequence(SendSequence),
}

impl Sender {
    /// Returns the kind of its message.
    pub(crate) fn kind(self) -> u8 {
        match self {
            Self::Id(_) => PAYLOAD,
            Self::Sequence(_) => SEQUENCED_PAYLOAD,
        }
    }
}

/// A message between applications.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Payload<'a> {
    pub(crate) from: Sender,
    /// Identifies the receiver, as in a ping. The ack of a reliable payload echoes it as its nonce.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) target_tag: u32,
    #[serde(serialize_with = "crate::wire::serialize_bytes")]
    pub(crate) bytes: &'a [u8],
    /// The sequence number for deduplicating datagrams, starting at 1. On a stream it is zero, and omitted.
    #[serde(with = "postcard::fixint::le", skip_serializing_if = "is_zero")]
    pub(crate) number: u16,
}

impl<'a> Payload<'a> {
    pub(crate) fn read(kind: u8, body: &'a [u8]) -> Result<Self, ReadError> {
        let mut reader = Reader(body);
        let from = match kind {
            PAYLOAD => reader.array().map(NodeId).map(Sender::Id),
            SEQUENCED_PAYLOAD => SendSequence::read(&mut reader).map(Sender::Sequence),
            _ => return Err(ReadError::Unknown),
        };
        from.and_then(|from| Self::read_fields(from, reader)).ok_or(ReadError::Malformed)
    }

    /// Reads the fields that follow the sender.
    fn read_fields(from: Sender, mut reader: Reader<'a>) -> Option<Self> {
        let target_tag = reader.fixed32()?;
        let len = usize::try_from(reader.varint()?).ok()?;
        let bytes = reader.slice(len)?;
        let number = reader.array().map_or(0, u16::from_le_bytes);
        Some(Self { from, target_tag, bytes, number })
    }
}

fn is_zero(number: &u16) -> bool {
    *number == 0
}
