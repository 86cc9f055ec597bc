//! Direct message events.

use alloc::vec::Vec;
use core::fmt::{self, Debug, Display};

use crate::NodeId;
use crate::util::text::Bytes;

/// Identifies one call to [`Node::send`](crate::Node::send).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct SendId(pub(crate) u64);

/// An incoming direct message, or the outcome of a reliable send.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum MessageEvent {
    /// A member sent a payload with [`send`](crate::Node::send) or [`send_reliable`](crate::Node::send_reliable).
    Received {
        /// The sender's id. It matches the packet header and, for a datagram, the source address, but it is not
        /// authenticated.
        from: NodeId,
        /// The payload.
        payload: Vec<u8>,
    },
    /// A reliable send succeeded: the payload is in the receiver's event queue.
    Delivered {
        /// The id returned by [`Node::send`](crate::Node::send).
        id: SendId,
    },
    /// A reliable send was not acknowledged. The payload may still have arrived, unless [`Refused`](Self::Refused)
    /// or [`Unsent`](Self::Unsent) preceded this event.
    Failed {
        /// The id returned by [`Node::send`](crate::Node::send).
        id: SendId,
    },
    /// The receiver rejected a reliable send, because its queue is full or it does not know this node yet.
    ///
    /// You can retry without causing a duplicate. A [`Failed`](Self::Failed) event follows.
    Refused {
        /// The id returned by [`Node::send`](crate::Node::send).
        id: SendId,
    },
    /// A reliable send ended before it reached its receiver: it waited in the queue, or got no connection.
    ///
    /// You can retry without causing a duplicate. A [`Failed`](Self::Failed) event follows.
    Unsent {
        /// The id returned by [`Node::send`](crate::Node::send).
        id: SendId,
    },
}

/// Writes one line, with at most 64 bytes of a payload.
impl Display for MessageEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Received { from, payload } => write!(f, "{from:.8} sent {}", Bytes(payload)),
            Self::Delivered { .. } => f.write_str("a message was delivered"),
            Self::Failed { .. } => f.write_str("a message was not acknowledged"),
            Self::Refused { .. } => f.write_str("a message was refused"),
            Self::Unsent { .. } => f.write_str("a message was not sent"),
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
            Self::Unsent { id } => f.debug_struct("Unsent").field("id", id).finish(),
        }
    }
}
