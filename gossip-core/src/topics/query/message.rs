//! The wire format of queries ([`Question`]) and responses ([`Answer`]).

use core::time::Duration;

use serde::ser::SerializeTuple;
use serde::{Deserialize, Serialize, Serializer};

use crate::journal::topic::Topic;
use crate::wire::kind::{ANSWER, QUESTION};
use crate::wire::{Bytes, ReadError, Reader, take};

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

/// A query. Each receiver responds or declines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Question<'a> {
    /// A random number that the response echoes.
    pub(crate) id: u32,
    pub(crate) topic: Topic,
    /// Milliseconds over which the receivers spread their responses.
    pub(crate) spread: u32,
    /// The remaining timeout in milliseconds. Zero cancels an earlier query.
    pub(crate) timeout: u32,
    pub(crate) payload: &'a [u8],
    pub(crate) call: Option<Call>,
}

/// The fields that a call adds to a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Call {
    /// The receiver's generation, as in a ping. After a restart, it must not mistake a retransmission for a new call.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) target_tag: u32,
    /// Reusing a slot acknowledges or abandons all of the caller's earlier calls in it.
    pub(crate) slot: u8,
}

impl<'a> Question<'a> {
    /// Maximum encoded size, excluding the payload, [`Call`] and the topic's check.
    pub(crate) const OVERHEAD: usize = 4 + 4 + 5 + 5 + 3;

    pub(crate) fn read(body: &'a [u8]) -> Result<Self, ReadError> {
        let mut reader = Reader(body);
        let (id, short, spread, timeout, payload) = reader.value().ok_or(ReadError::Malformed)?;
        let [id, short] = [id, short].map(u32::from_le_bytes);
        let call: Option<Option<Call>> = reader.value();
        // The check follows the optional call, so it is absent if that is.
        let check = call.and_then(|_| reader.fixed32()).unwrap_or(0);
        Ok(Self {
            id,
            topic: Topic { short, check },
            spread,
            timeout,
            payload,
            call: call.flatten(),
        })
    }

    /// Returns the cancellation of a query. It uses a reserved topic, so it reaches no application even on an older
    /// node that treats it as a new query.
    pub(crate) const fn cancellation(id: u32) -> Self {
        Self { id, topic: Topic::QUERIES, spread: 0, timeout: 0, payload: &[], call: None }
    }
}

impl Serialize for Question<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { id, topic, spread, timeout, payload, call } = *self;
        let mut tuple = serializer.serialize_tuple(4)?;
        tuple.serialize_element(&[id, topic.short].map(u32::to_le_bytes))?;
        tuple.serialize_element(&(spread, timeout, Bytes(payload)))?;
        // Empty fields at the end are omitted.
        if call.is_some() || topic.check != 0 {
            tuple.serialize_element(&call)?;
        }
        if topic.check != 0 {
            tuple.serialize_element(&topic.check.to_le_bytes())?;
        }
        tuple.end()
    }
}

/// The response to a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Answer<'a> {
    #[serde(with = "postcard::fixint::le")]
    pub(crate) id: u32,
    /// Whether the sender has no response.
    pub(crate) declined: bool,
    #[serde(serialize_with = "crate::wire::serialize_bytes")]
    pub(crate) payload: &'a [u8],
}

impl Answer<'_> {
    /// Maximum encoded size, excluding the payload.
    pub(crate) const OVERHEAD: usize = 4 + 1 + 3;

    /// Returns the payload that marks a declined answer as a refusal.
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
