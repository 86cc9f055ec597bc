//! The limits on a member's address and metadata, which keep its record within one datagram.

use serde::Serialize;

use crate::id::encoded_len;
use crate::signed::RECORD_PROOF;
use crate::wire::{MIN_BUDGET, max_body};
use crate::{Config, MAX_ADDRESS, MAX_META};

/// Bytes of the largest record, without address and metadata.
const RECORD_OVERHEAD: usize = 78;

impl Config {
    /// Returns the metadata size in bytes that fits with any address, for a node that does not use signed mode.
    ///
    /// This is [`MAX_META`], or less if [`datagram_budget`](Self::datagram_budget) is small. Even if it is 0, the
    /// encoded address and the metadata may take 21 bytes together.
    #[must_use]
    pub fn max_meta(&self) -> usize {
        room(self.datagram_budget).saturating_sub(MAX_ADDRESS).min(MAX_META)
    }
}

/// Returns the maximum metadata size of a member with this address.
pub(crate) fn max_meta(config: &Config, address: &impl Serialize, is_signed: bool) -> usize {
    if is_signed {
        room(config.datagram_budget).saturating_sub(MAX_ADDRESS + RECORD_PROOF).min(MAX_META)
    } else {
        config.max_meta().max(room(MIN_BUDGET).saturating_sub(encoded_len(address)))
    }
}

/// Returns the maximum size of the encoded address of a member with this much metadata.
pub(crate) fn max_address(config: &Config, meta_len: usize) -> usize {
    room(config.datagram_budget).saturating_sub(meta_len).min(MAX_ADDRESS)
}

/// Returns the bytes that the address and the metadata share.
fn room(budget: usize) -> usize {
    max_body(budget).saturating_sub(RECORD_OVERHEAD)
}
