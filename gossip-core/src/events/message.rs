//! Events of messages between applications.

use alloc::vec::Vec;
use core::fmt::{self, Debug, Display};

use crate::NodeId;
use crate::util::text::Bytes;

/// Identifier of one call of [`Node::send`](crate::Node::send).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct SendId(pub(crate) u64);

/// A message between two applications, or the outcome of sending one.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum MessageEvent {
    /// A member sent a payload with [`Node::send`](crate::Node::send).
    Received {
        /// The sender's id. It fits the envelope, and by datagram the source address, but nothing
        /// authenticates it.
        from: NodeId,
        /// The payload.
        payload: Vec<u8>,
    },
    /// The receiver's application has a payload that was sent by request in its queue.
    Delivered {
        /// The payload, as returned by [`Node::send`](crate::Node::send).
        id: SendId,
    },
    /// The receiver did not acknowledge a payload in time. It may have arrived all the same.
    Failed {
        /// The payload, as returned by [`Node::send`](crate::Node::send).
        id: SendId,
    },
    /// The receiver has not taken a payload: its application has no room, or it does not know this node yet. So sending
    /// it again causes no duplicate. [`Failed`](Self::Failed) follows.
    Refused {
        /// The payload, as returned by [`Node::send`](crate::Node::send).
        id: SendId,
    },
}

/// Writes one line, with at most 64 bytes of a payload.
impl Display for MessageEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Received { from, payload } => write!(f, "{from:.8} sends {}", Bytes(payload)),
            Self::Delivered { .. } => f.write_str("a message was delivered"),
            Self::Failed { .. } => f.write_str("a message was not acknowledged"),
            Self::Refused { .. } => f.write_str("a message was refused"),
        }
    }
}

/// Writes all fields, with at most 64 bytes of a payload.
impl Debug for MessageEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Received { from, payload } => {
                let mut received = f.debug_struct("Received");
                received.field("from", from).field("payload", &Bytes(payload)).finish()
            }
            Self::Delivered { id } => f.debug_struct("Delivered").field("id", id).finish(),
            Self::Failed { id } => f.debug_struct("Failed").field("id", id).finish(),
            Self::Refused { id } => f.debug_struct("Refused").field("id", id).finish(),
        }
    }
}
