//! A set of records: a slab of slots, their order by short id, and a fingerprint.

use alloc::vec::Vec;

use smallvec::SmallVec;

use super::leaf::grow;
use super::trie::Trie;
use super::{Advert, Prefix};
use crate::id::ShortId;

/// A record that [`Records`] can store.
pub(crate) trait Entry {
    fn short(&self) -> ShortId;

    /// Returns the record's share of the fingerprint, or zero if it has none.
    fn fingerprint_share(&self) -> u64;

    fn set_share(&mut self, share: u64);

    /// Returns whether the record is hidden from peers. All other records are *visible*.
    fn is_hidden_from_peers(&self) -> bool {
        false
    }

    /// Returns the sync version, a hash that anti-entropy compares for equality.
    fn version(&self) -> u32 {
        self.fingerprint_share() as u32
    }
}

/// All records of one kind that this node knows. Two sets with the same visible records have the
/// same fingerprint, whatever their history.
#[derive(Clone, Debug)]
pub(crate) struct Records<E> {
    slots: Vec<Option<E>>,
    /// The advert of each slot. Callers read dozens at a time, so a separate array saves cache misses. It stays empty
    /// in a set that derives its adverts from the shares.
    adverts: Vec<Option<[u8; Advert::SIZE]>>,
    free: Vec<u32>,
    trie: Trie,
    capacity: usize,
    /// Set if the set refused a record since it last had room.
    overflowing: bool,
}

impl<E: Entry> Records<E> {
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            slots: Vec::new(),
            adverts: Vec::new(),
            free: Vec::new(),
            trie: Trie::new(),
            capacity,
            overflowing: false,
        }
    }

    /// Returns the number of records, expired ones included.
    pub(crate) fn len(&self) -> usize {
        self.trie.len()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.len() >= self.capacity
    }

    /// Returns whether the set is more than half full.
    pub(crate) fn is_crowded(&self) -> bool {
        2 * self.len() > self.capacity
    }

    /// Returns whether the set has refused a record for lack of room, and so cannot converge with its peers.
    pub(crate) fn is_overflowing(&self) -> bool {
        self.overflowing
    }

    /// Marks the set as overflowing.
    pub(crate) fn set_overflowing(&mut self) {
        self.overflowing = true;
    }

    /// Returns the sum of the keyed hashes of all visible records. Equal sets have equal
    /// fingerprints.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.trie.total()
    }

    /// Returns the fingerprint in four bytes.
    pub(crate) fn digest(&self) -> u32 {
        digest(self.fingerprint())
    }

    /// Returns the digests of the 16 children of a prefix.
    pub(crate) fn digests(&self, prefix: Prefix) -> [u32; 16] {
        self.trie.children(prefix, &share(&self.slots)).map(digest)
    }

    /// Returns the number of slots, free ones included.
    pub(crate) fn slot_count(&self) -> usize {
        self.slots.len()
    }

    /// Returns the current record in a slot. A slot is reused when the set forgets its record.
    pub(crate) fn get(&self, slot: u32) -> Option<&E> {
        self.slots.get(slot as usize)?.as_ref()
    }

    /// Returns the record in a slot. Panics if the slot is free.
    pub(crate) fn slot(&self, slot: u32) -> &E {
        self.slots[slot as usize].as_ref().expect("indexed slots are taken")
    }

    pub(crate) fn slot_mut(&mut self, slot: u32) -> &mut E {
        self.slots[slot as usize].as_mut().expect("indexed slots are taken")
    }

    /// Returns the slot of the record with this short id that `is_match` accepts.
    pub(crate) fn find(&self, short: ShortId, is_match: impl Fn(&E) -> bool) -> Option<u32> {
        self.trie.find(short).find(|&slot| is_match(self.slot(slot)))
    }

    /// Returns the number of records with this short id, expired ones included.
    pub(crate) fn count_by_short(&self, short: ShortId) -> usize {
        self.trie.find(short).count()
    }

    /// Returns the visible records with this short id, usually one.
    pub(crate) fn all_by_short(&self, short: ShortId) -> impl Iterator<Item = &E> {
        self.slots_by_short(short).map(|slot| self.slot(slot))
    }

    /// Returns the slots of the visible records with this short id.
    pub(crate) fn slots_by_short(&self, short: ShortId) -> impl Iterator<Item = u32> {
        self.trie.find(short).filter(|&slot| !self.slot(slot).is_hidden_from_peers())
    }

    /// Returns all visible records, in an arbitrary but reproducible order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &E> {
        self.all().filter(|entry| !entry.is_hidden_from_peers())
    }

    /// Returns all records, expired ones included.
    pub(crate) fn all(&self) -> impl Iterator<Item = &E> {
        self.slots.iter().flatten()
    }

    /// Returns the slots in the order of short ids, expired ones included.
    pub(crate) fn order(&self) -> &Trie {
        &self.trie
    }

    /// Returns short id and version of the record in a slot, if it is visible.
    pub(crate) fn version(&self, slot: u32) -> Option<(ShortId, u32)> {
        let entry = self.get(slot).filter(|entry| !entry.is_hidden_from_peers())?;
        Some((entry.short(), entry.version()))
    }

    /// Returns the slots of the visible records with a short id, ordered by a key.
    pub(crate) fn sorted_slots<K: Ord>(
        &self,
        short: ShortId,
        key: impl Fn(&E) -> K,
    ) -> SmallVec<u32, 2> {
        let mut slots = SmallVec::<u32, 2>::new();
        // An insertion sort, because `sort` would cost firmware kilobytes of code and stack.
        for slot in self.slots_by_short(short) {
            let index =
                slots.partition_point(|&other| key(self.slot(other)) <= key(self.slot(slot)));
            slots.insert(index, slot);
        }
        slots
    }

    /// Returns the advert of the record in a slot, if it is visible.
    pub(crate) fn advert(&self, slot: u32) -> Option<Advert> {
        self.adverts.get(slot as usize).copied().flatten().map(Advert::from_bytes)
    }

    /// Clears the overflow flag, for example after a record has shrunk.
    pub(crate) fn clear_overflowing(&mut self) {
        self.overflowing = false;
    }

    /// Inserts a record, and returns its slot. The caller must then set its share.
    pub(crate) fn insert(&mut self, entry: E) -> u32 {
        let short = entry.short();
        let slot = self.free.pop().unwrap_or_else(|| {
            grow(&mut self.slots);
            self.slots.push(None);
            (self.slots.len() - 1) as u32
        });
        debug_assert!(self.get(slot).is_none(), "the free list has only empty slots");
        self.slots[slot as usize] = Some(entry);
        self.trie.insert(short, slot, &share(&self.slots));
        slot
    }

    /// Updates a record's share of the fingerprint and its advert. `version` is `None` for a hidden record.
    pub(crate) fn update_share(&mut self, slot: u32, share: u64, version: Option<u16>) {
        let short = self.slot(slot).short();
        let advert = version.map(|version| Advert { short, version });
        while self.adverts.len() <= slot as usize {
            grow(&mut self.adverts);
            self.adverts.push(None);
        }
        self.adverts[slot as usize] = advert.map(Advert::to_bytes);
        self.set_share(slot, share);
    }

    /// Updates a record's share of the fingerprint, without storing an advert.
    pub(crate) fn set_share(&mut self, slot: u32, share: u64) {
        let entry = self.slot_mut(slot);
        let short = entry.short();
        let before = entry.fingerprint_share();
        entry.set_share(share);
        self.trie.change(short, before, share);
    }

    /// Removes and returns a record, and clears the overflow flag.
    pub(crate) fn remove(&mut self, slot: u32) -> E {
        self.trie.remove(self.slot(slot).short(), slot, &share(&self.slots));
        if let Some(advert) = self.adverts.get_mut(slot as usize) {
            *advert = None;
        }
        self.free.push(slot);
        self.overflowing = false;
        self.slots[slot as usize].take().expect("indexed slots are taken")
    }
}

/// Returns the item of an iterator that has exactly one.
pub(crate) fn only<T>(mut matches: impl Iterator<Item = T>) -> Option<T> {
    let first = matches.next()?;
    matches.next().is_none().then_some(first)
}

/// Returns the function with which the trie looks up a slot's share.
fn share<E: Entry>(slots: &[Option<E>]) -> impl Fn(u32) -> u64 {
    |slot| slots[slot as usize].as_ref().map_or(0, E::fingerprint_share)
}

/// Reduces a fingerprint to four bytes.
pub(super) fn digest(fingerprint: u64) -> u32 {
    (fingerprint ^ (fingerprint >> 32)) as u32
}
