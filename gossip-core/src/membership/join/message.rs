//! The join and welcome messages.

use serde::{Deserialize, Serialize};

use crate::NodeId;
use crate::wire::keys::ClockReading;
use crate::wire::kind::{JOIN, WELCOME};
use crate::wire::{ReadError, Reader, take};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum JoinMessage {
    Join(Join),
    Welcome(Welcome),
}

impl JoinMessage {
    pub(crate) fn read(kind: u8, body: &[u8]) -> Result<Self, ReadError> {
        match kind {
            JOIN => take(body).map(Self::Join),
            WELCOME => Welcome::read(body).map(Self::Welcome).ok_or(ReadError::Malformed),
            _ => Err(ReadError::Unknown),
        }
    }
}

/// A request for admission, and for the records of some members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Join {
    #[serde(with = "postcard::fixint::le")]
    pub(crate) nonce: u32,
}

/// The answer to a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Welcome {
    /// The nonce of the join.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) nonce: u32,
    /// The id of the sender.
    pub(crate) id: NodeId,
    /// Whether the sender admitted the joiner. It refuses if its table is full.
    pub(crate) admitted: bool,
    /// The reading of the sender's hybrid clock, if it holds or has seen any key.
    pub(crate) stamp: ClockReading,
    #[serde(skip_serializing_if = "JoinStatus::is_ready")]
    pub(crate) status: JoinStatus,
}

/// The readiness of a welcome's sender.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum JoinStatus {
    #[default]
    Ready,
    /// It is not ready, and has no objection to founding a cluster.
    Searching,
    /// It has a silent seed or recently had one, or it waits for a ready member's keys.
    Waiting,
}

impl JoinStatus {
    pub(crate) fn is_ready(&self) -> bool {
        *self == Self::Ready
    }
}

impl Welcome {
    fn read(body: &[u8]) -> Option<Self> {
        let mut reader = Reader(body);
        Some(Self {
            nonce: reader.fixed32()?,
            id: NodeId(reader.array()?),
            admitted: reader.flag()?,
            stamp: ClockReading::take(&mut reader),
            status: reader.value().unwrap_or_default(),
        })
    }
}
