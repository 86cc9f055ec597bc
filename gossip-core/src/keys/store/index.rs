//! The index for prefix reads: the visible keys, sorted by key and then by owner.
//!
//! It is a two-level B+ tree of slot numbers, which takes about five bytes per key. Tombstones are not indexed, and
//! overwriting a value does not touch it.
//!
//! A [`SortedMap`](crate::util::sorted_map::SortedMap) would need a copy of every key. This tree compares through the
//! store instead, and copies one key per page.

use alloc::vec::Vec;

use super::merge::KeyName;
use super::{Store, StoredKey};
use crate::NodeId;
use crate::replica::grow;

/// Number of slots at which a page is split.
const PAGE: usize = 256;

/// Sorted pages of slots. No page is empty, and two neighbours together hold more than half a page.
#[derive(Clone, Debug, Default)]
pub(super) struct Index<K = KeyName> {
    pages: Vec<Page<K>>,
}

#[derive(Clone, Debug, Default)]
struct Page<K> {
    slots: Vec<u32>,
    /// The greatest key that belongs here, unless this is the last page. It is a copy, which saves cache misses.
    separator: K,
}

#[derive(Clone, Copy)]
struct Position {
    page: usize,
    offset: usize,
}

impl<K: Default> Index<K> {
    /// Returns the position at which a target is, or would be inserted.
    fn search(
        &self,
        is_key_below: impl Fn(&K) -> bool,
        is_slot_below: impl Fn(&u32) -> bool,
    ) -> Position {
        let Some((_, others)) = self.pages.split_last() else {
            return Position { page: 0, offset: 0 };
        };
        let page = others.partition_point(|page| is_key_below(&page.separator));
        Position { page, offset: self.pages[page].slots.partition_point(is_slot_below) }
    }

    fn slots_from(&self, at: Position) -> impl Iterator<Item = u32> {
        self.pages[at.page..].iter().flat_map(|page| &page.slots).skip(at.offset).copied()
    }

    fn insert(&mut self, at: Position, slot: u32, key_of: impl Fn(u32) -> K) {
        if self.pages.is_empty() {
            self.pages.insert(0, Page::default());
        }
        let slots = &mut self.pages[at.page].slots;
        grow(slots);
        slots.insert(at.offset, slot);
        if slots.len() == PAGE {
            let (lower, upper) = slots.split_at(PAGE / 2);
            let lower = Page { slots: lower.to_vec(), separator: key_of(lower[lower.len() - 1]) };
            *slots = upper.to_vec();
            self.pages.insert(at.page, lower);
        }
    }

    fn remove(&mut self, at: Position) {
        let slots = &mut self.pages[at.page].slots;
        slots.remove(at.offset);
        if slots.is_empty() {
            self.pages.remove(at.page);
        }
        self.merge_if_sparse(at.page);
        self.merge_if_sparse(at.page.saturating_sub(1));
    }

    /// Merges a page with the next one if they fit into half a page.
    fn merge_if_sparse(&mut self, page: usize) {
        if let [lower, upper, ..] = &mut self.pages[page..]
            && lower.slots.len() + upper.slots.len() <= PAGE / 2
        {
            lower.slots.extend_from_slice(&upper.slots);
            self.pages[page].separator = self.pages.remove(page + 1).separator;
        }
    }
}

impl Store {
    /// Returns the visible keys that start with a prefix, sorted by key and then by owner.
    pub(crate) fn with_prefix<'a, 'p>(
        &'a self,
        prefix: &'p [u8],
    ) -> impl Iterator<Item = &'a StoredKey> + use<'a, 'p> {
        let slots = self.index.slots_from(self.position(prefix, None));
        slots
            .map(|slot| self.records.slot(slot))
            .take_while(|stored| stored.key().starts_with(prefix))
    }

    /// Adds a key that has become visible.
    pub(super) fn add_to_index(&mut self, slot: u32) {
        self.index.insert(self.position_of(slot), slot, |slot| {
            let stored = self.records.slot(slot);
            (self.writers.get(stored.writer()).writer_id.owner(), stored.key().into())
        });
    }

    /// Removes a key that was visible. Its record and its writer must still be stored.
    pub(super) fn remove_from_index(&mut self, slot: u32) {
        let position = self.position_of(slot);
        debug_assert!(
            self.index.slots_from(position).next() == Some(slot),
            "visible keys are indexed"
        );
        self.index.remove(position);
    }

    fn position_of(&self, slot: u32) -> Position {
        let stored = self.records.slot(slot);
        self.position(stored.key(), self.owner(stored))
    }

    fn position(&self, key: &[u8], owner: Option<NodeId>) -> Position {
        self.index.search(
            |separator| (&*separator.1, separator.0) < (key, owner),
            |&slot| {
                let stored = self.records.slot(slot);
                stored.key().cmp(key).then_with(|| self.owner(stored).cmp(&owner)).is_lt()
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use core::cell::Cell;

    use proptest::prelude::*;

    use super::*;

    fn search(index: &Index<u32>, target: u32) -> Position {
        index.search(|key| *key < target, |slot| *slot < target)
    }

    proptest! {
        #[test]
        fn pages_match_a_sorted_set_and_stay_dense(
            runs in prop::collection::vec((any::<bool>(), 0..1_500u32, 0..900u32, 1..4u32), 0..16),
        ) {
            let mut index = Index::default();
            let mut model = BTreeSet::new();
            for (inserts, first, count, step) in runs {
                for slot in (0..count).map(|number| (first + number * step) % 1_500) {
                    let at = search(&index, slot);
                    if inserts && model.insert(slot) {
                        index.insert(at, slot, |slot| slot);
                    } else if !inserts && model.remove(&slot) {
                        index.remove(at);
                    }
                    let pages = &index.pages;
                    prop_assert!(pages.iter().all(|page| (1..PAGE).contains(&page.slots.len())));
                    prop_assert!(pages.array_windows().all(|[a, b]| a.slots.len() + b.slots.len() > PAGE / 2));
                }
                for from in [0, first, 1_500] {
                    let slots = index.slots_from(search(&index, from));
                    prop_assert!(slots.eq(model.range(from..).copied()));
                }
            }
        }
    }

    #[test]
    fn million_keys_take_few_comparisons_and_bytes() {
        const KEYS: u32 = 1_000_000;
        let mut index = Index::default();
        for slot in (0..KEYS).map(|number| number.wrapping_mul(0x9e37_79b9)) {
            let comparisons = Cell::new(0);
            let is_below = |other: &u32| {
                comparisons.set(comparisons.get() + 1);
                *other < slot
            };
            let at = index.search(is_below, is_below);
            assert!(comparisons.get() <= 24);
            index.insert(at, slot, |slot| slot);
        }
        let slots: usize = index.pages.iter().map(|page| page.slots.capacity()).sum();
        let bytes = slots * size_of::<u32>() + index.pages.capacity() * size_of::<Page<KeyName>>();
        assert!(bytes < 5 * KEYS as usize, "{bytes}");
    }
}
