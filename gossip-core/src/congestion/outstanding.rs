//! The index of the packets that are queued or in flight, by peer and id.

use core::hash::{BuildHasher, Hash};

use hashbrown::HashTable;

use super::PacketId;
use super::sent_packets::Slot;
use crate::util::hash::HashKey;

/// Number of consecutive packets that get adjacent buckets. A burst would otherwise miss the cache for each packet,
/// both when it is sent and when it is acknowledged.
const RUN: u32 = 8;

#[derive(Clone, Copy, Debug)]
struct Entry<P> {
    key: (P, PacketId),
    /// The packet's slot on its path, once it is in flight.
    slot: Option<Slot>,
    is_own: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Outstanding<P> {
    entries: HashTable<Entry<P>>,
    pub(super) secret: HashKey,
    /// Number of packets with this member's own messages.
    own: usize,
}

impl<P> Outstanding<P> {
    pub(super) fn new(secret: HashKey) -> Self {
        Self { entries: HashTable::new(), secret, own: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn has_own(&self) -> bool {
        self.own > 0
    }
}

impl<P: Copy + Eq + Hash> Outstanding<P> {
    /// Adds a queued packet, unless it is outstanding.
    pub(super) fn insert(&mut self, key: (P, PacketId), is_own: bool) {
        let rehash = |entry: &Entry<P>| hash(self.secret, entry.key);
        self.entries
            .entry(hash(self.secret, key), |entry| entry.key == key, rehash)
            .or_insert_with(|| {
                self.own += usize::from(is_own);
                Entry { key, slot: None, is_own }
            });
    }

    pub(super) fn contains(&self, key: (P, PacketId)) -> bool {
        self.entries.find(hash(self.secret, key), |entry| entry.key == key).is_some()
    }

    /// Returns the slot of an outstanding packet, which is `None` while that is queued.
    pub(super) fn slot_mut(&mut self, key: (P, PacketId)) -> Option<&mut Option<Slot>> {
        Some(&mut self.entries.find_mut(hash(self.secret, key), |entry| entry.key == key)?.slot)
    }

    /// Removes a packet. Returns its slot if it was in flight.
    pub(super) fn remove(&mut self, key: (P, PacketId)) -> Option<Slot> {
        let found = self.entries.find_entry(hash(self.secret, key), |entry| entry.key == key);
        let (entry, _) = found.ok()?.remove();
        self.own -= usize::from(entry.is_own);
        entry.slot
    }
}

/// Hashes a key. The table chooses a bucket by the low bits, and compares the top seven before it reads an entry.
fn hash(secret: HashKey, key: (impl Hash, PacketId)) -> u64 {
    let (peer, id) = key;
    let offset = u64::from(id.sequence % RUN);
    secret.hash_one((peer, PacketId { sequence: id.sequence / RUN, ..id }))
        ^ offset
        ^ (offset << 57)
}
