//! Messages of the failure detector.

use serde::{Deserialize, Serialize};

use crate::NodeId;
use crate::wire::kind::{ACK, INDIRECT_ACK, NACK, PING, PING_REQUEST};
use crate::wire::{ReadError, Reader, take};

/// A message of the failure detector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DetectorMessage {
    Ping(Ping),
    Ack(Ack),
    PingRequest(PingRequest),
    IndirectAck(IndirectAck),
    Nack(Nack),
}

impl DetectorMessage {
    pub(crate) fn read(kind: u8, body: &[u8]) -> Result<Self, ReadError> {
        match kind {
            PING => Ping::read(body).map(Self::Ping).ok_or(ReadError::Malformed),
            ACK => Ack::read(body).map(Self::Ack).ok_or(ReadError::Malformed),
            PING_REQUEST => {
                PingRequest::read(body).map(Self::PingRequest).ok_or(ReadError::Malformed)
            }
            INDIRECT_ACK => take(body).map(Self::IndirectAck),
            NACK => take(body).map(Self::Nack),
            _ => Err(ReadError::Unknown),
        }
    }
}

/// A liveness check of the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Ping {
    /// A random number, so that only a node that received the ping can answer it.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) nonce: u32,
    /// A hash of the target's id and generation, so that a later process at its address does not ack.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) target_tag: u32,
    /// The digest of the sender's table.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) digest: u32,
    /// The ring in which the sender monitors the target, [`NO_RING`](Self::NO_RING) or [`BACK`](Self::BACK).
    pub(crate) ring: u8,
    /// The digest of the sender's keys. Omitted if zero, as on a node without keys.
    #[serde(with = "postcard::fixint::le", skip_serializing_if = "is_zero")]
    pub(crate) keys: u32,
}

impl Ping {
    pub(crate) const NO_RING: u8 = u8::MAX;
    /// Marks a ping-back. It goes to the source of a datagram, so it does not show that the target's address works.
    pub(crate) const BACK: u8 = u8::MAX - 1;

    #[inline(always)]
    fn read(body: &[u8]) -> Option<Self> {
        let mut reader = Reader(body);
        Some(Self {
            nonce: reader.fixed32()?,
            target_tag: reader.fixed32()?,
            digest: reader.fixed32()?,
            ring: reader.byte()?,
            keys: reader.fixed32().unwrap_or(0),
        })
    }
}

/// The response to a ping or a reliable payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Ack {
    /// The nonce of the ping.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) nonce: u32,
    /// The digest of the sender's table.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) digest: u32,
    /// Whether the sender has the receiver's record. If not, the receiver sends it.
    pub(crate) acquainted: bool,
    /// Milliseconds until the monitor should ping again, or [`NO_APPOINTMENT`](Self::NO_APPOINTMENT).
    #[serde(with = "postcard::fixint::le")]
    pub(crate) appointment: u16,
    /// The digest of the sender's keys. Omitted if zero, as on a node without keys.
    #[serde(with = "postcard::fixint::le", skip_serializing_if = "is_zero")]
    pub(crate) keys: u32,
}

impl Ack {
    pub(crate) const NO_APPOINTMENT: u16 = 0;

    #[inline(always)]
    fn read(body: &[u8]) -> Option<Self> {
        let mut reader = Reader(body);
        Some(Self {
            nonce: reader.fixed32()?,
            digest: reader.fixed32()?,
            acquainted: reader.flag()?,
            appointment: reader.array().map(u16::from_le_bytes)?,
            keys: reader.fixed32().unwrap_or(0),
        })
    }
}

fn is_zero(digest: &u32) -> bool {
    *digest == 0
}

/// A request to ping a target on the sender's behalf.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct PingRequest {
    #[serde(with = "postcard::fixint::le")]
    pub(crate) nonce: u32,
    pub(crate) target: NodeId,
}

impl PingRequest {
    fn read(body: &[u8]) -> Option<Self> {
        let mut reader = Reader(body);
        Some(Self { nonce: reader.fixed32()?, target: NodeId(reader.array()?) })
    }
}

/// A relay's report that the target answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IndirectAck {
    /// The nonce of the ping request.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) nonce: u32,
}

/// A relay's report that the target has not answered yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Nack {
    /// The nonce of the ping request.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) nonce: u32,
}
