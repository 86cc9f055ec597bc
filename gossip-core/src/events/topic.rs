//! Events of messages to all members.

use alloc::vec::Vec;
use core::fmt::{self, Debug, Display};

use crate::NodeId;
use crate::journal::topic::Topic;
use crate::util::text::Bytes;

/// A message to all members, or a gap among them, on a topic to which this node subscribes.
///
/// A sequence number counts the messages of one life of its origin on all topics, from 1 on, its queries included.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum TopicEvent {
    /// A member published a message, this node included. Each message is reported at most once.
    Published {
        /// The topic.
        topic: Topic,
        /// The member that published the message. Nothing authenticates it.
        origin: NodeId,
        /// The sequence number.
        sequence: u64,
        /// The number of hops from the origin to this node, 0 for own messages.
        hops: u8,
        /// The payload.
        payload: Vec<u8>,
    },
    /// This node missed messages of an origin, and no member could bring them in time. At least one
    /// may have been on this topic. Reported once, before any later message of the origin on this topic that waited
    /// for them. After a restart of the origin, the numbers may be those of its former life.
    ///
    /// A gap from 0 to 0 with this node's id says that the cluster has forgotten
    /// [publishers](crate::BroadcastConfig::max_origins), so earlier messages of any origin may be missing.
    Gap {
        /// The topic.
        topic: Topic,
        /// The member that published what is missing.
        origin: NodeId,
        /// The first sequence number that is missing.
        first: u64,
        /// The last sequence number that is missing.
        last: u64,
    },
    /// There is room to publish again, after [`CommandError::Busy`](crate::CommandError::Busy).
    Ready,
}

/// A [`TopicEvent::Published`] whose payload is not copied: the result of
/// [`Node::poll_message`](crate::Node::poll_message).
#[cfg(target_has_atomic = "ptr")]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicMessage {
    /// The topic.
    pub topic: Topic,
    /// The member that published the message. Nothing authenticates it.
    pub origin: NodeId,
    /// The sequence number.
    pub sequence: u64,
    /// The number of hops from the origin to this node, 0 for own messages.
    pub hops: u8,
    /// The payload. If it came in one datagram, these are the bytes that the node keeps for other members.
    pub payload: alloc::sync::Arc<[u8]>,
}

/// Writes one line, with at most 64 bytes of a payload.
impl Display for TopicEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Published { topic, origin, payload, .. } => {
                write!(f, "{origin:.8} publishes {} on topic {topic}", Bytes(payload))
            }
            Self::Gap { topic, last: 0, .. } => {
                write!(f, "messages of forgotten publishers may be missing on topic {topic}")
            }
            Self::Gap { topic, origin, first, last } if first == last => {
                write!(f, "message {first} of {origin:.8} is missing on topic {topic}")
            }
            Self::Gap { topic, origin, first, last } => {
                write!(f, "messages {first} to {last} of {origin:.8} are missing on topic {topic}")
            }
            Self::Ready => f.write_str("there is room to publish again"),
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
