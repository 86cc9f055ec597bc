//! Keyed deadlines.

use core::hash::Hash;
use core::time::Duration;

use super::hash::HashKey;
use super::heap::Heap;
use super::index_map::IndexMap;
use crate::Instant;

/// A map of values, ordered by deadline and then by key. Its operations take O(log n) and do not allocate in steady
/// state.
#[derive(Clone, Debug)]
pub(crate) struct Deadlines<K, V = ()> {
    heap: Heap,
    values: IndexMap<K, V>,
}

impl<K: Copy + Ord + Hash, V> Deadlines<K, V> {
    /// Creates an empty map. `secret` prevents chosen collisions of keys.
    pub(crate) fn new(secret: HashKey) -> Self {
        Self { heap: Heap::default(), values: IndexMap::new(secret) }
    }

    pub(crate) fn len(&self) -> usize {
        self.values.len()
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.values.get(key)
    }

    /// Returns a value with its deadline.
    pub(crate) fn entry(&self, key: &K) -> Option<(Instant, &V)> {
        let index = self.values.index_of(key)?;
        Some((self.heap.deadline(index), &self.values.entries()[index].1))
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.values.get_mut(key)
    }

    /// Iterates over all keys with their deadlines and values, in unspecified order.
    pub(crate) fn iter_with_deadlines(&self) -> impl Iterator<Item = (&K, Instant, &V)> {
        let entries = self.values.entries().iter().enumerate();
        entries.map(|(index, (key, value))| (key, self.heap.deadline(index), value))
    }

    /// Iterates over all keys and values, in unspecified order.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.values.iter_mut()
    }

    /// Iterates over all values in unspecified order.
    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.values.values()
    }

    /// Sets or replaces a value and its deadline.
    pub(crate) fn set(&mut self, key: K, at: Instant, value: V) {
        let index = self.values.insert(key, value);
        self.heap.set(index, at, &by_key(self.values.entries()));
    }

    /// Changes a value, and sets the deadline that `change` returns. Returns whether the key exists.
    pub(crate) fn update(&mut self, key: &K, change: impl FnOnce(&mut V) -> Instant) -> bool {
        let Some(index) = self.values.index_of(key) else { return false };
        let at = change(self.values.value_mut(index));
        self.heap.set(index, at, &by_key(self.values.entries()));
        true
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.values.index_of(key).map(|index| self.take(index).1)
    }

    /// Takes the value with the earliest deadline, if it has passed at `now`.
    pub(crate) fn pop(&mut self, now: Instant) -> Option<(K, V)> {
        let (at, index) = self.heap.first()?;
        (at <= now).then(|| self.take(index))
    }

    fn take(&mut self, index: usize) -> (K, V) {
        let entry = self.values.swap_remove(index);
        self.heap.swap_remove(index, &by_key(self.values.entries()));
        entry
    }

    /// Returns the earliest deadline.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.heap.first().map(|(at, _)| at)
    }

    /// Returns the key with the earliest deadline.
    pub(crate) fn first(&self) -> Option<K> {
        self.heap.first().map(|(_, index)| self.values.entries()[index].0)
    }

    /// Extends all deadlines by `pause`. `also` extends those inside a value.
    pub(crate) fn postpone(&mut self, pause: Duration, also: impl Fn(&mut V)) {
        self.heap.postpone(pause);
        self.values.iter_mut().for_each(|(_, value)| also(value));
    }

    /// Frees the memory that no value takes.
    pub(crate) fn shrink(&mut self) {
        self.heap.shrink_to_fit();
        self.values.shrink_to_fit();
    }
}

fn by_key<K: Ord, V>(entries: &[(K, V)]) -> impl Fn(usize, usize) -> bool {
    |a, b| entries[a].0 < entries[b].0
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn deadlines_match_a_sorted_map(ops in prop::collection::vec((0..4u8, 0..32u32, 0..50u64), 0..200)) {
            let mut ours = Deadlines::new(HashKey::new(1, 2));
            let mut model = BTreeMap::<u32, u64>::new();
            for (op, key, at) in ops {
                match op {
                    0 | 1 => {
                        ours.set(key, Instant::from_micros(at), at);
                        model.insert(key, at);
                    }
                    2 => prop_assert_eq!(ours.remove(&key), model.remove(&key)),
                    _ => {
                        let due = |(key, at): (&u32, &u64)| (*at, *key);
                        let expected = model.iter().map(due).min().filter(|(due, _)| *due <= at);
                        let popped = ours.pop(Instant::from_micros(at));
                        prop_assert_eq!(popped.map(|(key, value)| (value, key)), expected);
                        expected.map(|(_, key)| model.remove(&key));
                    }
                }
                let next = model.values().min().map(|&at| Instant::from_micros(at));
                prop_assert_eq!(ours.next(), next);
                prop_assert_eq!(ours.len(), model.len());
            }
        }
    }

    #[test]
    fn replaced_deadlines_leave_nothing_behind() {
        let mut deadlines = Deadlines::new(HashKey::new(1, 2));
        deadlines.set(0, Instant::ORIGIN, ());
        for at in 1..10_000 {
            deadlines.set(1, Instant::from_micros(at), ());
        }
        assert_eq!(deadlines.len(), 2);
        deadlines.postpone(Duration::from_micros(5), |()| ());
        let due: Vec<_> = core::iter::from_fn(|| deadlines.pop(Instant::from_micros(5))).collect();
        assert_eq!(due, [(0, ())]);
        assert_eq!(deadlines.next(), Some(Instant::from_micros(10_004)));
        deadlines.remove(&1);
        assert_eq!(deadlines.heap.first(), None);
    }
}
