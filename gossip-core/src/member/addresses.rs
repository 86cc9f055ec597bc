//! An index of the members by their addresses.

use crate::id::ShortId;
use crate::replica::{Trie, no_share};

/// The lower bits of a trie key. They come from the slot, so that many members at one address spread over the leaves of
/// the trie.
const SLOT_MASK: u32 = 0xfff;

/// Maps the hash of a claimed address to member slots.
#[derive(Clone, Debug)]
pub(super) struct Addresses(Trie);

impl Addresses {
    pub(super) fn new() -> Self {
        Self(Trie::new())
    }

    pub(super) fn insert(&mut self, hash: u64, slot: u32) {
        self.0.insert(trie_key(hash, slot), slot, &no_share);
    }

    pub(super) fn remove(&mut self, hash: u64, slot: u32) {
        self.0.remove(trie_key(hash, slot), slot, &no_share);
    }

    /// Returns the slots with this hash. Different addresses may share one.
    pub(super) fn slots(&self, hash: u64) -> impl Iterator<Item = u32> {
        let range = self.0.between(trie_key(hash, 0), trie_key(hash, SLOT_MASK));
        self.0.slots_from(range.start).take(range.len())
    }
}

fn trie_key(hash: u64, slot: u32) -> ShortId {
    ShortId((hash as u32 & !SLOT_MASK) | (slot & SLOT_MASK))
}
