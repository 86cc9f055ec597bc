//! Query and call events.

use alloc::vec::Vec;
use core::fmt::{self, Debug, Display};

use crate::NodeId;
use crate::journal::topic::Topic;
use crate::util::text::Bytes;

/// Identifies an outgoing [query](crate::Node::query) or [call](crate::Node::call).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct QueryId(pub(crate) u32);

/// Identifies an incoming query or call. Pass it to [`Node::answer`](crate::Node::answer) to respond.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct QuestionId {
    pub(crate) from: NodeId,
    pub(crate) id: u32,
}

/// An incoming query or call, or the progress of an outgoing one.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum QueryEvent {
    /// A query or call arrived on a topic that this node [accepts](crate::Node::accept_queries). Each is reported at
    /// most once.
    Asked {
        /// The id to pass to [`Node::answer`](crate::Node::answer) or [`Node::decline`](crate::Node::decline).
        question: QuestionId,
        /// The topic.
        topic: Topic,
        /// The sender's id. It is not authenticated.
        from: NodeId,
        /// The payload.
        payload: Vec<u8>,
    },
    /// A member responded to a query or call from this node.
    Answered {
        /// The id of the query or call.
        id: QueryId,
        /// The member that responded.
        from: NodeId,
        /// The response.
        payload: Vec<u8>,
    },
    /// A query or call from this node has finished: every target has responded, declined, died or left, or the timeout
    /// has expired.
    Finished {
        /// The id of the query or call.
        id: QueryId,
        /// The number of members that responded.
        answered: usize,
        /// The number of members that declined.
        declined: usize,
        /// The members that neither responded nor declined.
        silent: Vec<NodeId>,
    },
    /// A member refused a call from this node because it is leaving. Its application has not received the call and
    /// never will, so it is safe to retry on another member. [`Finished`](Self::Finished) follows, and counts the
    /// member as having declined.
    Refused {
        /// The id of the call.
        id: QueryId,
        /// The member that is leaving.
        from: NodeId,
    },
    /// A call from this node ended while it waited in the queue, so it is safe to retry.
    /// [`Finished`](Self::Finished) follows, and lists the member as silent.
    Unsent {
        /// The id of the call.
        id: QueryId,
    },
}

/// Writes one line, with at most 64 bytes of a payload.
impl Display for QueryEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Asked { topic, from, payload, .. } => {
                write!(f, "{from:.8} sent query {} on topic {topic}", Bytes(payload))
            }
            Self::Answered { from, payload, .. } => {
                write!(f, "{from:.8} responded with {}", Bytes(payload))
            }
            Self::Refused { from, .. } => write!(f, "{from:.8} is leaving and refused a call"),
            Self::Unsent { .. } => f.write_str("a call was not sent"),
            Self::Finished { answered, declined, silent, .. } => {
                let silent = silent.len();
                write!(
                    f,
                    "query finished: {answered} responded, {declined} declined, {silent} silent"
                )
            }
        }
    }
}

/// Writes all fields, with at most 64 bytes of a payload.
impl Debug for QueryEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Asked { question, topic, from, payload } => f
                .debug_struct("Asked")
                .field("question", question)
                .field("topic", topic)
                .field("from", from)
                .field("payload", &Bytes(payload))
                .finish(),
            Self::Answered { id, from, payload } => f
                .debug_struct("Answered")
                .field("id", id)
                .field("from", from)
                .field("payload", &Bytes(payload))
                .finish(),
            Self::Unsent { id } => f.debug_struct("Unsent").field("id", id).finish(),
            Self::Refused { id, from } => {
                f.debug_struct("Refused").field("id", id).field("from", from).finish()
            }
            Self::Finished { id, answered, declined, silent } => f
                .debug_struct("Finished")
                .field("id", id)
                .field("answered", answered)
                .field("declined", declined)
                .field("silent", silent)
                .finish(),
        }
    }
}
