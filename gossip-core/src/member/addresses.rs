//! An index of the members by their addresses.

use alloc::collections::BTreeSet;

/// The slots of members by the hashes of the addresses that they claim: half of a hash, and then the slot.
#[derive(Clone, Debug, Default)]
pub(super) struct Addresses(BTreeSet<u64>);

impl Addresses {
    pub(super) fn insert(&mut self, hash: u64, slot: u32) {
        self.0.insert(entry(hash, slot));
    }

    pub(super) fn remove(&mut self, hash: u64, slot: u32) {
        self.0.remove(&entry(hash, slot));
    }

    /// Returns the slots with this hash, in order. Different addresses may share one.
    pub(super) fn slots(&self, hash: u64) -> impl Iterator<Item = u32> {
        self.0.range(entry(hash, 0)..=entry(hash, u32::MAX)).map(|entry| *entry as u32)
    }
}

fn entry(hash: u64, slot: u32) -> u64 {
    hash << 32 | u64::from(slot)
}
