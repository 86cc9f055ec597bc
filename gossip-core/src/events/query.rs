//! Events of queries.

use alloc::vec::Vec;
use core::fmt::{self, Debug, Display};

use crate::NodeId;
use crate::journal::topic::Topic;
use crate::util::text::Bytes;

/// Identifier of one call of [`Node::query`](crate::Node::query).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct QueryId(pub(crate) u32);

/// Identifier of a question that another member asked, for [`Node::answer`](crate::Node::answer).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct QuestionId {
    pub(crate) from: NodeId,
    pub(crate) id: u32,
}

/// A question, or something about a query of this node.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum QueryEvent {
    /// A member asks, on a topic that this node accepts. Reported once for each question.
    Asked {
        /// The question, for [`Node::answer`](crate::Node::answer) and
        /// [`Node::decline`](crate::Node::decline).
        question: QuestionId,
        /// The topic.
        topic: Topic,
        /// The member that asks. Nothing authenticates it.
        from: NodeId,
        /// The question's payload.
        payload: Vec<u8>,
    },
    /// A member answered a query of this node.
    Answered {
        /// The query.
        id: QueryId,
        /// The member.
        from: NodeId,
        /// The answer.
        payload: Vec<u8>,
    },
    /// A query of this node has ended: all members have answered, declined, died or left, or the time
    /// is over.
    Finished {
        /// The query.
        id: QueryId,
        /// Number of members that answered.
        answered: usize,
        /// Number of members that declined.
        declined: usize,
        /// The members that did neither.
        silent: Vec<NodeId>,
    },
}

/// Writes one line, with at most 64 bytes of a payload.
impl Display for QueryEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Asked { topic, from, payload, .. } => {
                write!(f, "{from:.8} asks {} on topic {topic}", Bytes(payload))
            }
            Self::Answered { from, payload, .. } => {
                write!(f, "{from:.8} answers {}", Bytes(payload))
            }
            Self::Finished { answered, declined, silent, .. } => {
                let silent = silent.len();
                write!(f, "a query ends: {answered} answered, {declined} declined, {silent} silent")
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
