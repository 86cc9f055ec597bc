//! The drafts of membership.

use alloc::vec::Vec;

use crate::NodeId;
use crate::wire::rank::RankReply;

/// A message of the failure detector, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DetectorDraft {
    /// A ping, with the record of `attach`.
    Ping {
        nonce: u32,
        target_tag: u32,
        attach: Option<NodeId>,
        /// The ring in which this node monitors the receiver, or `Ping::BACK`.
        ring: Option<u8>,
    },
    /// An ack, with the standing of the receiver, and its record if it is not live here.
    Ack {
        nonce: u32,
        acquainted: bool,
        /// The receiver, if it should get its standing: it is not live here, or not where it is.
        standing_of: Option<NodeId>,
        /// Whether to add its record.
        with_record: bool,
        /// Nonce and target tag of a ping to the receiver, until its address is verified.
        ping_back: Option<(u32, u32)>,
        /// Whether to add the roots of this node's members, and of its keys.
        differs: [bool; 2],
        /// Milliseconds until a monitor should ping again.
        appointment: Option<u16>,
    },
    PingRequest {
        target: NodeId,
        nonce: u32,
    },
    IndirectAck {
        nonce: u32,
    },
    Nack {
        nonce: u32,
    },
}

/// A message to a member about its own claim, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClaimDraft {
    /// The member's standing, which always fits.
    Standing { of: NodeId },
    /// The member's record, without metadata if there is too little room.
    Record { of: NodeId },
    /// The record of a member that is dead in its current incarnation, or its standing if the accusation does not fit.
    Death { of: NodeId },
    /// The reply to the ping of another process with this node's id. The ack is for one that cannot read the rank.
    Rank { reply: RankReply, with_ack: bool },
}

/// A message of joining, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum JoinDraft {
    Join { nonce: u32 },
    Welcome { nonce: u32, admitted: bool },
}

/// A message between applications, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DirectDraft {
    Payload {
        target_tag: u32,
        bytes: Vec<u8>,
        number: u16,
    },
    /// The ack to a payload.
    Ack {
        nonce: u32,
    },
}
