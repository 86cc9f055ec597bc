//! A hash map that keeps its entries in a vector.
//!
//! The hash table holds only indices, so all maps share one copy of its code. With the `indexmap` crate, firmware that
//! has all protocols takes 11 KiB more flash. A `HashMap` also leaves up to half of its large buckets empty.

use alloc::vec::Vec;
use core::hash::{BuildHasher, Hash};

use hashbrown::HashTable;

use super::hash::HashKey;
use super::queue::FEW;

/// A map whose entries have consecutive indices. A removal moves the last entry into the gap.
#[derive(Clone, Debug)]
pub(crate) struct IndexMap<K, V> {
    entries: Vec<(K, V)>,
    indices: Indices,
    secret: HashKey,
}

impl<K: Eq + Hash, V> IndexMap<K, V> {
    /// Creates an empty map. `secret` prevents chosen collisions of keys.
    pub(crate) fn new(secret: HashKey) -> Self {
        Self { entries: Vec::new(), indices: Indices::default(), secret }
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn entries(&self) -> &[(K, V)] {
        &self.entries
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.entries.iter().map(|(_, value)| value)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.entries.iter_mut().map(|(key, value)| (&*key, value))
    }

    pub(crate) fn index_of(&self, key: &K) -> Option<usize> {
        if self.entries.is_empty() {
            return None;
        }
        self.indices.find(hash(&self.secret, key), &|index| self.entries[index].0 == *key)
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.index_of(key).is_some()
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.index_of(key).map(|index| &self.entries[index].1)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.index_of(key).map(|index| &mut self.entries[index].1)
    }

    pub(crate) fn value_mut(&mut self, index: usize) -> &mut V {
        &mut self.entries[index].1
    }

    pub(crate) fn get_or_insert(&mut self, key: K, value: V) -> &mut V {
        let index = self.index_of(&key).unwrap_or_else(|| self.push(key, value));
        &mut self.entries[index].1
    }

    /// Sets or replaces a value, and returns its index.
    pub(crate) fn insert(&mut self, key: K, value: V) -> usize {
        let Some(index) = self.index_of(&key) else { return self.push(key, value) };
        self.entries[index].1 = value;
        index
    }

    fn push(&mut self, key: K, value: V) -> usize {
        let index = self.entries.len();
        self.indices.insert(hash(&self.secret, &key), index);
        if index < FEW {
            self.entries.reserve_exact(1);
        }
        self.entries.push((key, value));
        index
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.index_of(key).map(|index| self.swap_remove(index).1)
    }

    pub(crate) fn swap_remove(&mut self, index: usize) -> (K, V) {
        self.indices.swap_remove(index);
        self.entries.swap_remove(index)
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&K, &V) -> bool) {
        for index in (0..self.entries.len()).rev() {
            let (key, value) = &self.entries[index];
            if !keep(key, value) {
                self.swap_remove(index);
            }
        }
    }

    /// Removes all entries, and frees their memory.
    pub(crate) fn clear(&mut self) {
        *self = Self::new(self.secret);
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.entries.shrink_to_fit();
        self.indices.shrink_to_fit();
    }
}

fn hash(secret: &HashKey, key: &impl Hash) -> u32 {
    secret.hash_one(key) as u32
}

/// The indices of the entries, by hash.
#[derive(Clone, Debug, Default)]
struct Indices {
    table: HashTable<u32>,
    /// The hash of each entry.
    hashes: Vec<u32>,
}

impl Indices {
    #[inline]
    fn find(&self, hash: u32, is_match: &dyn Fn(usize) -> bool) -> Option<usize> {
        self.table.find(widen(hash), |&index| is_match(index as usize)).map(|&index| index as usize)
    }

    fn insert(&mut self, hash: u32, index: usize) {
        self.hashes.push(hash);
        self.table.insert_unique(widen(hash), index as u32, |&it| widen(self.hashes[it as usize]));
    }

    fn swap_remove(&mut self, index: usize) {
        let hash = self.hashes.swap_remove(index);
        let last = self.hashes.len();
        let is = |index: usize| move |it: &u32| *it as usize == index;
        if let Ok(removed) = self.table.find_entry(widen(hash), is(index)) {
            removed.remove();
        }
        if let Some(&hash) = self.hashes.get(index)
            && let Some(moved) = self.table.find_mut(widen(hash), is(last))
        {
            *moved = index as u32;
        }
    }

    fn shrink_to_fit(&mut self) {
        self.hashes.shrink_to_fit();
        self.table.shrink_to_fit(|&it| widen(self.hashes[it as usize]));
    }
}

/// The table reads both the lowest and the highest bits of a hash.
fn widen(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn matches_a_btree_map(ops in prop::collection::vec((0..12u8, 0..40u32, 0..9u8), 0..200)) {
            let mut ours = IndexMap::new(HashKey::new(1, 2));
            let mut model = BTreeMap::new();
            for (op, key, value) in ops {
                match op {
                    0 => ours.shrink_to_fit(),
                    1 => {
                        ours.retain(|_, it| *it != value);
                        model.retain(|_, it| *it != value);
                    }
                    2..=4 => prop_assert_eq!(ours.remove(&key), model.remove(&key)),
                    5 => prop_assert_eq!(ours.get_or_insert(key, value), model.entry(key).or_insert(value)),
                    _ => {
                        let index = ours.insert(key, value);
                        model.insert(key, value);
                        prop_assert_eq!(ours.entries()[index], (key, value));
                    }
                }
                prop_assert_eq!(ours.len(), model.len());
                prop_assert!((0..40).all(|key| ours.get(&key) == model.get(&key)));
            }
        }
    }
}
