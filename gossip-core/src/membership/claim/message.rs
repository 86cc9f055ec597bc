//! The messages about a node's own claim: how a peer sees it, and the rank of another process with its id.

use serde::{Deserialize, Serialize};

use crate::Incarnation;
use crate::member::{Level, Member, Phase};
use crate::wire::kind::{RANK, STANDING};
use crate::wire::rank::RankReply;
use crate::wire::{ReadError, take};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClaimMessage {
    Standing(Standing),
    Rank(RankReply),
}

impl ClaimMessage {
    pub(crate) fn read(kind: u8, body: &[u8]) -> Result<Self, ReadError> {
        match kind {
            STANDING => take(body).map(Self::Standing),
            RANK => take(body).map(Self::Rank),
            _ => Err(ReadError::Unknown),
        }
    }
}

/// The receiver's *standing*: the sender's view of it. At most 22 bytes, so that it fits where a record with its
/// address and metadata may not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Standing {
    pub(crate) incarnation: Incarnation,
    /// Whether the receiver has left in this incarnation, by its own claim.
    pub(crate) left: bool,
    /// The level of the accusation against this incarnation.
    pub(crate) accused: Option<Level>,
}

impl Standing {
    pub(crate) fn of<A>(member: &Member<A>) -> Self {
        Self {
            incarnation: member.incarnation(),
            left: member.claim.phase == Phase::Left,
            accused: member.current_accusation().map(|accusation| accusation.level),
        }
    }
}
