//! Publish/subscribe events.

use alloc::vec::Vec;
use core::fmt::{self, Debug, Display};

use crate::NodeId;
use crate::journal::topic::Topic;
use crate::util::text::Bytes;

/// A message or a gap on a subscribed topic, or the end of backpressure.
///
/// Sequence numbers start at 1 each time a publisher starts. They count its messages on all topics and its queries, so
/// the numbers on one topic need not be consecutive.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum TopicEvent {
    /// A member, possibly this node, published a message.
    ///
    /// Each message is reported at most once, except after this node restarts or when the cluster exceeds
    /// [`max_origins`](crate::BroadcastConfig::max_origins).
    Published {
        /// The topic.
        topic: Topic,
        /// The publisher. It is authenticated only in signed mode.
        origin: NodeId,
        /// The publisher's sequence number.
        sequence: u64,
        /// The number of hops from the publisher, or 0 for this node's own messages.
        hops: u8,
        /// The payload.
        payload: Vec<u8>,
    },
    /// This node missed messages from a publisher and could not recover them in time.
    ///
    /// At least one of them may have been on this topic. The node reports a gap whenever it cannot rule out a loss, so
    /// it is possible that nothing relevant is missing. A gap is reported once, before any later message that was
    /// waiting for the missing ones. This node notices the loss after it reaches any member that knows of the message,
    /// and then normally tries to recover it for at most [`hold`](crate::BroadcastConfig::hold). If every such member
    /// has stopped, there is no gap, and this node only sees the publisher fail, leave or restart.
    ///
    /// A gap is final: if a missing message arrives afterwards, the node drops it. A late message also becomes a gap
    /// once its publisher has restarted and published on this topic again, because it could overwrite newer state. The
    /// sequence numbers then refer to the publisher's previous generation.
    ///
    /// The range can include the number of a message that was delivered:
    ///
    /// - If the node cannot tell which payload some lost fragments belong to, it reports the preceding message.
    /// - Numbers start again at 1 when the publisher restarts, so the gap may refer to another generation.
    /// - Beyond [`max_origins`](crate::BroadcastConfig::max_origins), the node forgets which messages it has received.
    /// - An adapter merges the ranges that a slow subscriber misses into one gap for each publisher.
    ///
    /// A gap from 0 to 0 with this node's own id means that the cluster has [forgotten
    /// publishers](crate::BroadcastConfig::max_origins), so earlier messages from any publisher may be missing.
    Gap {
        /// The topic.
        topic: Topic,
        /// The publisher of the missing messages.
        origin: NodeId,
        /// The first missing sequence number.
        first: u64,
        /// The last missing sequence number.
        last: u64,
    },
    /// This node can publish again after [`CommandError::Busy`](crate::CommandError::Busy).
    ///
    /// A full event queue drops this event, and the node does not repeat it. A blocked publisher must therefore also
    /// retry after [`Event::Lagged`](crate::Event::Lagged).
    Ready,
}

/// A zero-copy form of [`TopicEvent::Published`], returned by [`Node::poll_message`](crate::Node::poll_message).
#[cfg(target_has_atomic = "ptr")]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicMessage {
    /// The topic.
    pub topic: Topic,
    /// The publisher. It is authenticated only in signed mode.
    pub origin: NodeId,
    /// The publisher's sequence number.
    pub sequence: u64,
    /// The number of hops from the publisher, or 0 for this node's own messages.
    pub hops: u8,
    /// The payload. If it arrived in a single datagram, it shares its memory with the retransmit buffer.
    pub payload: alloc::sync::Arc<[u8]>,
}

/// Writes one line, with at most 64 bytes of a payload.
impl Display for TopicEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Published { topic, origin, payload, .. } => {
                write!(f, "{origin:.8} published {} on topic {topic}", Bytes(payload))
            }
            Self::Gap { topic, last: 0, .. } => {
                write!(f, "may have missed messages from forgotten publishers on topic {topic}")
            }
            Self::Gap { topic, origin, first, last } if first == last => {
                write!(f, "missed message {first} from {origin:.8} on topic {topic}")
            }
            Self::Gap { topic, origin, first, last } => {
                write!(f, "missed messages {first} to {last} from {origin:.8} on topic {topic}")
            }
            Self::Ready => f.write_str("ready to publish again"),
        }
    }
}

/// Writes all fields, with at most 64 bytes of a payload.
impl Debug for TopicEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Published { topic, origin, sequence, hops, payload } => f
                .debug_struct("Published")
                .field("topic", topic)
                .field("origin", origin)
                .field("sequence", sequence)
                .field("hops", hops)
                .field("payload", &Bytes(payload))
                .finish(),
            Self::Gap { topic, origin, first, last } => f
                .debug_struct("Gap")
                .field("topic", topic)
                .field("origin", origin)
                .field("first", first)
                .field("last", last)
                .finish(),
            Self::Ready => f.write_str("Ready"),
        }
    }
}
