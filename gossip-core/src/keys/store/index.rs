//! The index for prefix reads: the visible keys, sorted by key and then by owner.
//!
//! It is a two-level B+ tree of slot numbers, so it takes under five bytes per key and holds no copy of one. Tombstones
//! are not indexed, and overwriting a value does not touch it.

use alloc::vec::Vec;

use super::{Store, StoredKey};
use crate::NodeId;
use crate::replica::grow;

/// Number of slots at which a page is split.
const PAGE: usize = 256;

/// Sorted pages of slots. No page is empty, and two neighbours together hold more than half a page.
#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    pages: Vec<Vec<u32>>,
}

#[derive(Clone, Copy)]
struct Position {
    page: usize,
    offset: usize,
}

impl Index {
    /// Returns the position of the first slot that is not below a target, or the end of the last page.
    fn search(&self, is_below: impl Fn(u32) -> bool) -> Position {
        let Some((_, others)) = self.pages.split_last() else {
            return Position { page: 0, offset: 0 };
        };
        let page = others.partition_point(|slots| is_below(slots[slots.len() - 1]));
        Position { page, offset: self.pages[page].partition_point(|&slot| is_below(slot)) }
    }

    fn slots_from(&self, at: Position) -> impl Iterator<Item = u32> {
        self.pages[at.page..].iter().flatten().skip(at.offset).copied()
    }

    fn insert(&mut self, at: Position, slot: u32) {
        if self.pages.is_empty() {
            self.pages.insert(0, Vec::new());
        }
        let slots = &mut self.pages[at.page];
        grow(slots);
        slots.insert(at.offset, slot);
        if slots.len() == PAGE {
            let upper = slots[PAGE / 2..].to_vec();
            *slots = slots[..PAGE / 2].to_vec();
            self.pages.insert(at.page + 1, upper);
        }
    }

    fn remove(&mut self, at: Position) {
        let slots = &mut self.pages[at.page];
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
            && lower.len() + upper.len() <= PAGE / 2
        {
            lower.extend_from_slice(upper);
            self.pages.remove(page + 1);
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
        slots.map(|slot| self.records.slot(slot)).take_while(|held| held.key().starts_with(prefix))
    }

    /// Adds a key that has become visible.
    pub(super) fn add_to_index(&mut self, slot: u32) {
        self.index.insert(self.position_of(slot), slot);
    }

    /// Removes a key that was visible. Its record and its writer must still be stored.
    pub(super) fn remove_from_index(&mut self, slot: u32) {
        self.index.remove(self.position_of(slot));
    }

    fn position_of(&self, slot: u32) -> Position {
        let held = self.records.slot(slot);
        self.position(held.key(), self.owner(held))
    }

    fn position(&self, key: &[u8], owner: Option<NodeId>) -> Position {
        self.index.search(|slot| {
            let held = self.records.slot(slot);
            held.key().cmp(key).then_with(|| self.owner(held).cmp(&owner)).is_lt()
        })
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use core::cell::Cell;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn pages_match_a_sorted_set_and_stay_dense(
            runs in prop::collection::vec((any::<bool>(), 0..1_500u32, 0..900u32, 1..4u32), 0..16),
        ) {
            let mut index = Index::default();
            let mut model = BTreeSet::new();
            for (inserts, first, count, step) in runs {
                for slot in (0..count).map(|number| (first + number * step) % 1_500) {
                    let at = index.search(|other| other < slot);
                    if inserts && model.insert(slot) {
                        index.insert(at, slot);
                    } else if !inserts && model.remove(&slot) {
                        index.remove(at);
                    }
                    let pages = &index.pages;
                    prop_assert!(pages.iter().all(|page| (1..PAGE).contains(&page.len())));
                    prop_assert!(pages.windows(2).all(|it| it[0].len() + it[1].len() > PAGE / 2));
                }
                for from in [0, first, 1_500] {
                    let slots = index.slots_from(index.search(|other| other < from));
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
            let at = index.search(|other| {
                comparisons.set(comparisons.get() + 1);
                other < slot
            });
            assert!(comparisons.get() <= 24);
            index.insert(at, slot);
        }
        let slots: usize = index.pages.iter().map(Vec::capacity).sum();
        let bytes = slots * size_of::<u32>() + index.pages.capacity() * size_of::<Vec<u32>>();
        assert!(bytes < 5 * KEYS as usize, "{bytes}");
    }
}
