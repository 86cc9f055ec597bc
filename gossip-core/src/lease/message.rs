//! The payloads of lease queries and their responses, as specified in `docs/protocol/leases.md`.

use alloc::vec::Vec;
use core::slice::Chunks;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Config;
use crate::topics::query::max_query_payload;
use crate::util::hash::HashKey;

/// The name of a lease, as a hash. Two names with one hash would exclude each other, which is safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct NameHash(#[serde(with = "postcard::fixint::le")] u64);

impl NameHash {
    pub(super) fn new(name: &str) -> Self {
        Self(HashKey::new(0, 3).hash(name.as_bytes()))
    }
}

/// The header of a candidate's request to all voters. [`Item`]s follow.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Request {
    /// The random id of the candidate's process.
    #[serde(with = "postcard::fixint::le")]
    pub(super) process: u64,
    /// The sequence number of the request within that process. Voters use it to recognise delayed requests.
    pub(super) number: u64,
    /// The candidate's lease duration, in milliseconds.
    pub(super) duration: u32,
}

/// One item of a request.
pub(super) type Item = (NameHash, Action);

/// What a request says about one lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Action {
    /// Never sent. The wire format numbers the variants by their position.
    Reserved,
    /// Extends the holder's lease, regardless of the queue and of later terms.
    Renew { term: u64 },
    /// Ends the grant, and leaves the queue.
    Release,
    /// Requests the lease if the candidate is first in the queue. Without a ticket, it goes to the back.
    Enqueue {
        term: u64,
        /// Whether the term is the candidate's wall clock, and not one that the voters have demanded.
        is_from_clock: bool,
        ticket: Option<u64>,
    },
    /// Undoes the grant for the request with this number, which missed the quorum. The candidate stays in the queue.
    Yield { number: u64 },
    /// From a voter to the first waiter: the lease is free.
    Offer,
}

impl Action {
    /// Returns the term, if the action requests a grant.
    pub(super) fn term(self) -> Option<u64> {
        match self {
            Self::Renew { term } | Self::Enqueue { term, .. } => Some(term),
            Self::Reserved | Self::Release | Self::Yield { .. } | Self::Offer => None,
        }
    }
}

/// The header of a voter's response. A [`Decision`] follows for each item of the request.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Reply {
    pub(super) ordinal: u8,
    pub(super) count: u8,
}

/// A voter's decision on one item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Decision {
    Granted,
    /// Not granted. Asking again is useless for `wait` milliseconds.
    Refused {
        wait: u32,
    },
    /// Not granted, because the term does not exceed `greatest`, or is too far ahead of the voter's clock.
    StaleTerm {
        greatest: u64,
    },
    /// Not granted, because the voter has reached its limit of grants.
    Full,
    Released,
    /// Not granted. The candidate has this ticket, and asks again on an offer or after `wait` milliseconds.
    Queued {
        wait: u32,
        ticket: u64,
    },
}

/// Splits items into requests that fit into a datagram, as do their answers.
pub(super) fn batches<'a>(items: &'a [Item], config: &Config) -> Chunks<'a, Item> {
    // A varint takes up to 10 bytes for a u64, and 5 for a u32.
    const MAX_HEADER: usize = 8 + 10 + 5;
    const MAX_ITEM: usize = 8 + 1 + 10;
    const MAX_ENQUEUE: usize = MAX_ITEM + 1 + 1 + 10;
    let enqueues = items.iter().any(|(_, action)| matches!(action, Action::Enqueue { .. }));
    let item_len = if enqueues { MAX_ENQUEUE } else { MAX_ITEM };
    // Only a node without topics has no room for an item, and its queries fail anyway.
    items.chunks((max_query_payload(config).saturating_sub(MAX_HEADER) / item_len).max(1))
}

pub(super) fn encode<T: Serialize>(header: &impl Serialize, items: &[T]) -> Vec<u8> {
    let append = |bytes, item| postcard::serialize_with_flavor(item, bytes);
    let header = postcard::to_vec(header);
    // Writing to a vector cannot fail.
    header.and_then(|header| items.iter().try_fold(header, append)).unwrap_or_default()
}

pub(super) fn decode<H: DeserializeOwned, T: DeserializeOwned>(
    bytes: &[u8],
) -> Option<(H, Vec<T>)> {
    let (header, mut rest) = postcard::take_from_bytes(bytes).ok()?;
    let mut items = Vec::new();
    while !rest.is_empty() {
        let (item, after) = postcard::take_from_bytes(rest).ok()?;
        items.push(item);
        rest = after;
    }
    Some((header, items))
}
