//! The join and welcome messages.

use serde::{Deserialize, Serialize};

use crate::NodeId;
use crate::id::ShortId;
use crate::wire::keys::{ClockReading, serialize_appended};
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
    pub(crate) keys: KeysStatus,
}

/// What the key-value protocol contributes to a welcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct KeysStatus {
    /// The reading of the sender's hybrid clock, if it holds or has seen any key.
    pub(crate) stamp: ClockReading,
    #[serde(skip_serializing_if = "JoinStatus::is_joined")]
    pub(crate) status: JoinStatus,
    /// The member that the sender waits for. That member is established if the sender is waiting, and waiting if the
    /// sender is searching.
    #[serde(serialize_with = "serialize_appended")]
    pub(crate) referral: Option<ShortId>,
}

/// The progress of a seed's own join.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum JoinStatus {
    #[default]
    Joined,
    /// Its seeds were still joining, so it asks other members.
    Searching,
    /// It waits for a seed to respond, or for that seed's keys.
    Waiting,
}

impl JoinStatus {
    pub(crate) fn is_joined(&self) -> bool {
        *self == Self::Joined
    }
}

impl Welcome {
    fn read(body: &[u8]) -> Option<Self> {
        let mut reader = Reader(body);
        Some(Self {
            nonce: reader.fixed32()?,
            id: NodeId(reader.array()?),
            admitted: reader.flag()?,
            keys: KeysStatus {
                stamp: ClockReading::take(&mut reader),
                status: reader.value().unwrap_or_default(),
                referral: reader.fixed32().map(ShortId),
            },
        })
    }
}
