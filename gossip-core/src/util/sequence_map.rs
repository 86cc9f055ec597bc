//! An ordered map for sequence numbers, which are mostly consecutive but arrive in any order.

use alloc::collections::VecDeque;
use core::ops::Range;

use super::queue::{self, FEW};

/// Number of consecutive keys that share a page.
const PAGE: u64 = u32::BITS as u64;

/// The values in pages, each with a bitmap of its keys. A lookup reads no other value, and an insertion moves only values
/// of its page. A binary search through a full retransmit buffer would miss the cache at each step.
#[derive(Clone, Debug)]
pub(crate) struct SequenceMap<T> {
    /// Ascending. No page is empty.
    pages: VecDeque<Page<T>>,
    len: usize,
}

#[derive(Clone, Debug)]
struct Page<T> {
    /// Its keys, divided by [`PAGE`].
    number: u64,
    keys: u32,
    values: VecDeque<T>,
}

impl<T> Page<T> {
    /// Returns the number of values below a key.
    fn rank(&self, key: u64) -> usize {
        let bits = key.saturating_sub(self.number * PAGE).min(PAGE);
        (u64::from(self.keys) & ((1 << bits) - 1)).count_ones() as usize
    }
}

/// The index of a page, and of a value in it. After the last value comes the start of a page that does not exist.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Position {
    page: usize,
    rank: usize,
}

impl Position {
    /// Returns the position of a rank, which may be the end of its page.
    fn new<T>(pages: &VecDeque<Page<T>>, page: usize, rank: usize) -> Self {
        if rank < pages[page].values.len() {
            Self { page, rank }
        } else {
            Self { page: page + 1, rank: 0 }
        }
    }
}

/// An iterator over the values from `front` up to `back`. `flat_map` would generate its loops again for every caller.
struct Values<'a, T> {
    pages: &'a VecDeque<Page<T>>,
    front: Position,
    back: Position,
}

impl<'a, T> Iterator for Values<'a, T> {
    type Item = &'a T;

    fn next(&mut self) -> Option<&'a T> {
        if self.front == self.back {
            return None;
        }
        let Position { page, rank } = self.front;
        self.front = Position::new(self.pages, page, rank + 1);
        self.pages[page].values.get(rank)
    }
}

impl<'a, T> DoubleEndedIterator for Values<'a, T> {
    fn next_back(&mut self) -> Option<&'a T> {
        if self.front == self.back {
            return None;
        }
        if self.back.rank == 0 {
            self.back.page -= 1;
            self.back.rank = self.pages[self.back.page].values.len();
        }
        self.back.rank -= 1;
        self.pages[self.back.page].values.get(self.back.rank)
    }
}

/// Returns the bit of a key in its page's bitmap.
fn bit(key: u64) -> u32 {
    1 << (key % PAGE)
}

impl<T> SequenceMap<T> {
    pub(crate) const fn new() -> Self {
        Self { pages: VecDeque::new(), len: 0 }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the index of the page for a key, or where to insert that page.
    fn find_page(&self, key: u64) -> Result<usize, usize> {
        queue::find_number(&self.pages, key / PAGE, |page| page.number)
    }

    /// Returns the index of a value's page, and its index in that page.
    fn find(&self, key: u64) -> Option<(usize, usize)> {
        let index = self.find_page(key).ok()?;
        let page = &self.pages[index];
        (page.keys & bit(key) != 0).then(|| (index, page.rank(key)))
    }

    pub(crate) fn get(&self, key: u64) -> Option<&T> {
        let (index, rank) = self.find(key)?;
        self.pages[index].values.get(rank)
    }

    pub(crate) fn get_mut(&mut self, key: u64) -> Option<&mut T> {
        let (index, rank) = self.find(key)?;
        self.pages[index].values.get_mut(rank)
    }

    pub(crate) fn front(&self) -> Option<&T> {
        self.pages.front()?.values.front()
    }

    /// Iterates over the values in a range of keys.
    pub(crate) fn range(&self, keys: Range<u64>) -> impl DoubleEndedIterator<Item = &T> {
        let front = self.position(keys.start);
        let back = self.position(keys.end.max(keys.start));
        Values { pages: &self.pages, front, back }
    }

    /// Returns the position of the first value from a key on.
    fn position(&self, key: u64) -> Position {
        match self.find_page(key) {
            Ok(page) => Position::new(&self.pages, page, self.pages[page].rank(key)),
            Err(page) => Position { page, rank: 0 },
        }
    }

    /// Iterates over the values from a key on. No sequence number reaches `u64::MAX`.
    pub(crate) fn tail(&self, first: u64) -> impl DoubleEndedIterator<Item = &T> {
        self.range(first..u64::MAX)
    }

    /// Returns the last value of the prefix for which a predicate holds, by binary search.
    pub(crate) fn last_where(&self, predicate: &dyn Fn(&T) -> bool) -> Option<&T> {
        let pages = self.pages.partition_point(|page| predicate(&page.values[0]));
        let values = &self.pages[pages.checked_sub(1)?].values;
        values.get(values.partition_point(predicate).saturating_sub(1))
    }

    /// Inserts a value, unless its key has one.
    pub(crate) fn insert(&mut self, key: u64, value: T) {
        let index = self.find_page(key).unwrap_or_else(|index| {
            // A page tends to get as full as the one before it.
            let before =
                self.pages.get(index.wrapping_sub(1)).filter(|page| page.number + 1 == key / PAGE);
            let expected =
                before.map(|page| page.values.len()).filter(|len| *len > FEW).unwrap_or(1);
            let values = VecDeque::with_capacity(expected.next_power_of_two());
            queue::grow(&mut self.pages);
            self.pages.insert(index, Page { number: key / PAGE, keys: 0, values });
            index
        });
        let page = &mut self.pages[index];
        if page.keys & bit(key) == 0 {
            queue::grow(&mut page.values);
            page.values.insert(page.rank(key), value);
            page.keys |= bit(key);
            self.len += 1;
        }
    }

    /// Removes a value, and frees the memory that is mostly unused.
    pub(crate) fn remove(&mut self, key: u64) -> Option<T> {
        let (index, rank) = self.find(key)?;
        let is_last = index + 1 == self.pages.len();
        let page = &mut self.pages[index];
        let value = page.values.remove(rank);
        page.keys &= !bit(key);
        self.len -= 1;
        let is_wasteful = if page.values.capacity() <= FEW {
            !is_last
        } else {
            // A busy first page is about to be empty anyway.
            index > 0 && page.values.capacity() > 4 * page.values.len()
        };
        if page.keys == 0 {
            self.pages.remove(index);
            queue::trim(&mut self.pages);
        } else if is_wasteful {
            page.values.shrink_to_fit();
        }
        value
    }

    #[cfg(test)]
    pub(crate) fn capacity(&self) -> usize {
        self.pages.capacity() + self.pages.iter().map(|page| page.values.capacity()).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn key() -> impl Strategy<Value = u64> {
        prop_oneof![0..100u64, 0..1_000u64, u64::MAX - 40..u64::MAX]
    }

    proptest! {
        #[test]
        fn behaves_like_an_ordered_set(
            steps in prop::collection::vec((prop::bool::weighted(0.7), key(), key()), 0..300),
        ) {
            let mut map = SequenceMap::new();
            let mut model = BTreeSet::new();
            for (is_insertion, key, other) in steps {
                if is_insertion {
                    map.insert(key, key);
                    model.insert(key);
                } else {
                    prop_assert_eq!(map.remove(key), model.take(&key));
                }
                prop_assert_eq!((map.len(), map.front()), (model.len(), model.first()));
                prop_assert_eq!(map.get(other), model.get(&other));
                prop_assert_eq!(map.last_where(&|it| *it < other), model.range(..other).next_back());
                prop_assert!(map.range(key..other).rev().eq(model.range(key..other.max(key)).rev()));
                prop_assert!(map.tail(other).eq(model.range(other..)));
            }
        }
    }

    #[test]
    fn sparse_keys_take_memory_in_proportion() {
        let mut map = SequenceMap::new();
        (0..1_000 * PAGE).for_each(|key| map.insert(key, key));
        (0..1_000 * PAGE).filter(|key| key % PAGE > 0).for_each(|key| _ = map.remove(key));
        (1_000 * PAGE..1_001 * PAGE).for_each(|key| map.insert(key, key));
        (1_001..2_000).rev().for_each(|page| map.insert(page * PAGE, page));
        assert!(map.capacity() <= 4 * map.len(), "room for {}", map.capacity());
    }
}
