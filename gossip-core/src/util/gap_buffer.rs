//! A queue that is also cheap to fill in the middle.

use alloc::collections::VecDeque;
use core::ops::{Index, Range};

use super::queue;

/// Distance from the end up to which an insertion shifts the items behind it, and leaves the gap where it is.
const MAX_SHIFT: usize = 64;

/// A sequence in two parts, as in a text editor. Consecutive insertions anywhere take constant time, and so do
/// appending and removing the first item.
#[derive(Clone, Debug)]
pub(crate) struct GapBuffer<T> {
    low: VecDeque<T>,
    high: VecDeque<T>,
}

impl<T> GapBuffer<T> {
    pub(crate) const fn new() -> Self {
        Self { low: VecDeque::new(), high: VecDeque::new() }
    }

    pub(crate) fn len(&self) -> usize {
        self.low.len() + self.high.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn get(&self, index: usize) -> Option<&T> {
        match index.checked_sub(self.low.len()) {
            Some(index) => self.high.get(index),
            None => self.low.get(index),
        }
    }

    pub(crate) fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        let (part, index) = self.locate(index);
        part.get_mut(index)
    }

    pub(crate) fn front(&self) -> Option<&T> {
        self.get(0)
    }

    pub(crate) fn back(&self) -> Option<&T> {
        self.high.back().or(self.low.back())
    }

    pub(crate) fn range(
        &self,
        range: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = &T> + ExactSizeIterator {
        range.map(|index| &self[index])
    }

    /// Iterates over the items from an index on.
    pub(crate) fn tail(
        &self,
        first: usize,
    ) -> impl DoubleEndedIterator<Item = &T> + ExactSizeIterator {
        self.range(first..self.len())
    }

    /// Returns the number of first items for which a predicate holds, by binary search.
    pub(crate) fn partition_point(&self, predicate: impl Fn(&T) -> bool) -> usize {
        match self.low.partition_point(&predicate) {
            all if all == self.low.len() => all + self.high.partition_point(predicate),
            some => some,
        }
    }

    pub(crate) fn insert(&mut self, index: usize, item: T) {
        if self.len() - index > MAX_SHIFT {
            self.move_gap(index);
            self.low.push_back(item);
        } else {
            let (part, index) = self.locate(index);
            part.insert(index, item);
        }
    }

    /// Removes an item, and frees the memory of a part that is mostly empty.
    pub(crate) fn remove(&mut self, index: usize) -> Option<T> {
        let (part, index) = self.locate(index);
        let item = part.remove(index);
        queue::trim(part);
        item
    }

    fn locate(&mut self, index: usize) -> (&mut VecDeque<T>, usize) {
        match index.checked_sub(self.low.len()) {
            Some(index) => (&mut self.high, index),
            None => (&mut self.low, index),
        }
    }

    fn move_gap(&mut self, index: usize) {
        if self.low.is_empty() && index > self.high.len() / 2 {
            core::mem::swap(&mut self.low, &mut self.high);
        }
        while self.low.len() < index {
            self.low.extend(self.high.pop_front());
        }
        while self.low.len() > index
            && let Some(last) = self.low.pop_back()
        {
            self.high.push_front(last);
        }
    }

    #[cfg(test)]
    pub(crate) fn capacity(&self) -> usize {
        self.low.capacity() + self.high.capacity()
    }
}

impl<T> Index<usize> for GapBuffer<T> {
    type Output = T;

    fn index(&self, index: usize) -> &T {
        self.get(index).expect("the index is in bounds")
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn buffer_matches_a_vector(ops in prop::collection::vec((0..4u8, 0..500u32), 0..600)) {
            let (mut buffer, mut model) = (GapBuffer::new(), Vec::new());
            for (op, value) in ops {
                let index = model.partition_point(|other| *other < value);
                prop_assert_eq!(buffer.partition_point(|other| *other < value), index);
                if op > 0 {
                    buffer.insert(index, value);
                    model.insert(index, value);
                } else if index < model.len() {
                    prop_assert_eq!(buffer.remove(index), Some(model.remove(index)));
                }
                prop_assert_eq!((buffer.front(), buffer.back()), (model.first(), model.last()));
            }
            prop_assert!(buffer.tail(0).eq(&model));
        }
    }

    #[test]
    fn consecutive_insertions_stay_at_the_gap() {
        let mut buffer = GapBuffer::new();
        (0..2_000).for_each(|index| buffer.insert(index, 0));
        for index in 1_000..1_500 {
            buffer.insert(index, 1);
            assert_eq!(buffer.low.len(), index + 1);
            buffer.insert(buffer.len(), 2);
        }
    }
}
