//! An index of the members by their addresses.

use crate::id::ShortId;
use crate::replica::{Trie, no_share};

/// The lower bits of a place in the index. They come from the slot, so that many members at one address spread over the
/// leaves of the trie.
const SPREAD: u32 = 0xfff;

/// The slots of members by the hashes of the addresses that they claim.
#[derive(Clone, Debug)]
pub(super) struct Addresses(Trie);

impl Addresses {
    pub(super) fn new() -> Self {
        Self(Trie::new())
    }

    pub(super) fn insert(&mut self, hash: u64, slot: u32) {
        self.0.insert(place(hash, slot), slot, &no_share);
    }

    pub(super) fn remove(&mut self, hash: u64, slot: u32) {
        self.0.remove(place(hash, slot), slot, &no_share);
    }

    /// Returns the slots with this hash. Different addresses may share one.
    pub(super) fn slots(&self, hash: u64) -> impl Iterator<Item = u32> {
        let places = self.0.between(place(hash, 0), place(hash, SPREAD));
        self.0.numbers(places.start).take(places.len())
    }
}

fn place(hash: u64, slot: u32) -> ShortId {
    ShortId(hash as u32 & !SPREAD | slot & SPREAD)
}
