//! The messages of queries.

use serde::{Deserialize, Serialize};

use crate::journal::topic::Topic;
use crate::wire::kind::{ANSWER, QUESTION};
use crate::wire::{ReadError, take};

/// A message of queries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueryMessage<'a> {
    Question(Question<'a>),
    Answer(Answer<'a>),
}

impl<'a> QueryMessage<'a> {
    pub(crate) fn read(kind: u8, body: &'a [u8]) -> Result<Self, ReadError> {
        match kind {
            QUESTION => take(body).map(Self::Question),
            ANSWER => take(body).map(Self::Answer),
            _ => Err(ReadError::Unknown),
        }
    }
}

/// A question. Each receiver answers or declines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Question<'a> {
    /// A random number that the answer repeats.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) id: u32,
    pub(crate) topic: Topic,
    /// Milliseconds over which the receivers spread their answers.
    pub(crate) spread: u32,
    /// Milliseconds until the asker waits no longer. Zero cancels an earlier question.
    pub(crate) timeout: u32,
    #[serde(serialize_with = "crate::wire::serialize_bytes")]
    pub(crate) payload: &'a [u8],
}

impl Question<'_> {
    /// Bytes of the longest question, besides its payload.
    pub(crate) const OVERHEAD: usize = 4 + 4 + 5 + 5 + 3;

    /// Returns the question that cancels another one. On its topic no application answers, also where it is taken for a
    /// new question.
    pub(crate) const fn cancellation(id: u32) -> Self {
        Self { id, topic: Topic::QUERIES, spread: 0, timeout: 0, payload: &[] }
    }
}

/// The answer to a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Answer<'a> {
    #[serde(with = "postcard::fixint::le")]
    pub(crate) id: u32,
    /// Whether the sender has no answer.
    pub(crate) declined: bool,
    #[serde(serialize_with = "crate::wire::serialize_bytes")]
    pub(crate) payload: &'a [u8],
}

impl Answer<'_> {
    /// Bytes of the longest answer, besides its payload.
    pub(crate) const OVERHEAD: usize = 4 + 1 + 3;
}
