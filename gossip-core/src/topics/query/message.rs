//! The messages of queries.

use core::time::Duration;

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
            QUESTION => Question::read(body).map(Self::Question),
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
    /// Milliseconds until the requester no longer waits. Zero cancels an earlier question.
    pub(crate) timeout: u32,
    #[serde(serialize_with = "crate::wire::serialize_bytes")]
    pub(crate) payload: &'a [u8],
    /// Left out unless the question is a call. Nodes that do not know the field take a call for a query.
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub(crate) call: Option<Call>,
}

/// What a call says beyond its question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Call {
    /// The receiver, as in a ping. Its next generation must not take a retransmission for a new call.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) target_tag: u32,
    /// The caller has the answers to all its earlier calls in this slot, or waits for them no longer.
    pub(crate) slot: u8,
}

impl<'a> Question<'a> {
    /// Bytes of the longest question, besides its payload and [`Call`].
    pub(crate) const OVERHEAD: usize = 4 + 4 + 5 + 5 + 3;

    pub(crate) fn read(body: &'a [u8]) -> Result<Self, ReadError> {
        let (question, rest) = postcard::take_from_bytes(body).or(Err(ReadError::Malformed))?;
        let call = match *rest {
            [1, a, b, c, d, slot, ..] => {
                Some(Call { target_tag: u32::from_le_bytes([a, b, c, d]), slot })
            }
            _ => None,
        };
        Ok(Self { call, ..question })
    }

    /// Returns the question that cancels another one. On its topic no application answers, also where it is taken for a
    /// new question.
    pub(crate) const fn cancellation(id: u32) -> Self {
        Self { id, topic: Topic::QUERIES, spread: 0, timeout: 0, payload: &[], call: None }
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

    /// Returns the payload that marks a declined answer as a refusal. Older nodes ignore it.
    pub(super) fn refusal_payload(history: u32) -> [u8; 5] {
        let [a, b, c, d] = history.to_le_bytes();
        [1, a, b, c, d]
    }

    /// If this is a refusal, returns how far back its sender is sure not to have admitted the call.
    pub(super) fn refusal_history(&self) -> Option<Duration> {
        let [1, a, b, c, d, ..] = *self.payload else { return None };
        self.declined.then(|| Duration::from_millis(u32::from_le_bytes([a, b, c, d]).into()))
    }
}
