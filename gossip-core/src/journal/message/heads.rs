//! The wire format of head anti-entropy. Nodes and swarms each use a single message kind for it.

use serde::{Deserialize, Serialize};

use super::{MAX_SEQUENCE, MessageCopy, OriginName};
use crate::journal::author::AuthorRef;
use crate::signed::Signature;
use crate::wire::{Items, ReadError, Reader, serialize_bytes, take};

/// Maximum number of buckets in a comparison.
pub(crate) const MAX_BUCKETS: usize = 256;

/// Maximum size of a head's proof: a copy, a digest and a signature.
const MAX_PROOF_BYTES: usize = MessageCopy::OVERHEAD + 32 + size_of::<Signature>();

/// An anti-entropy message. `horizon` is the age of the sender's horizon in milliseconds, or zero if it has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HeadsMessage<'a> {
    /// The hash of all heads that the sender has.
    Sum {
        sum: [u8; 8],
        horizon: u64,
    },
    /// One hash per bucket. The receiver responds with its heads in the buckets that differ.
    Buckets {
        salt: u8,
        horizon: u64,
        /// The sender needs only messages younger than this, in milliseconds.
        max_age: u32,
        #[serde(borrow)]
        hashes: Items<'a, 2>,
    },
    Head(#[serde(borrow)] Head<'a>),
    /// Ends a truncated response. The next request should start at `sequence`.
    Next {
        origin: OriginName,
        sequence: u64,
    },
}

impl<'a> HeadsMessage<'a> {
    pub(crate) fn read(body: &'a [u8]) -> Result<Self, ReadError> {
        const VARIANTS: u8 = 4;
        if body.first().is_some_and(|variant| *variant >= VARIANTS) {
            return Err(ReadError::Unknown);
        }
        let message: Self = take(body)?;
        if message.is_valid() { Ok(message) } else { Err(ReadError::Malformed) }
    }

    fn is_valid(&self) -> bool {
        match self {
            Self::Buckets { hashes, .. } => (1..=MAX_BUCKETS).contains(&(hashes.0.len() / 2)),
            Self::Head(Head { author, last, old, proof, .. }) => {
                (old.sequence.max(1)..=MAX_SEQUENCE).contains(&last.sequence)
                    && AuthorRef::CREDENTIAL_LENGTHS.contains(&author.credentials.len())
                    && proof.len() <= MAX_PROOF_BYTES
            }
            Self::Sum { .. } | Self::Next { .. } => true,
        }
    }
}

/// The last sequence number of an origin, as far as the sender knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head<'a> {
    #[serde(borrow)]
    pub(crate) author: AuthorRef<'a>,
    pub(crate) last: AgedSequence,
    /// The last number that the sender has dropped, or that is too old for the receiver. Zeros if there is none.
    pub(crate) old: AgedSequence,
    /// Whether the sender has dropped `old`. If not, it only exceeds a request's maximum age, which may be stale.
    pub(crate) is_dropped: bool,
    /// In signed mode, a copy of the last message whose payload is replaced by its digest.
    #[serde(serialize_with = "serialize_bytes")]
    pub(crate) proof: &'a [u8],
}

impl<'a> Head<'a> {
    /// Parses the proof into a copy, a digest and a signature. Returns `None` if the proof is not for this head.
    pub(crate) fn signed(
        &self,
        origin: OriginName,
    ) -> Option<(MessageCopy<'a>, &'a [u8; 32], Signature)> {
        let mut reader = Reader(self.proof);
        let copy = MessageCopy::take(&mut reader)?;
        if copy.origin != origin || copy.sequence != self.last.sequence {
            return None;
        }
        Some((copy, copy.payload.try_into().ok()?, reader.array()?))
    }
}

/// A sequence number with its continuation count, and a lower bound on its age in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AgedSequence {
    pub(crate) sequence: u64,
    pub(crate) continuation_count: u64,
    pub(crate) age: u64,
}
