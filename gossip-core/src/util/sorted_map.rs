//! An ordered map as a two-level B+ tree. With `BTreeMap`, firmware that has all protocols takes 9 KiB more flash.

use alloc::vec::Vec;

/// Number of entries at which a page is split.
const PAGE: usize = 128;

#[derive(Clone, Debug)]
pub(crate) struct SortedMap<K, V> {
    /// Two neighbours together hold more than half a page. Only a sole page may be empty, which saves an allocation.
    pages: Vec<Vec<(K, V)>>,
    len: usize,
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self { pages: Vec::new(), len: 0 }
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Returns the page of a key, and its offset there or where to insert it.
    fn search(&self, key: &K) -> (usize, Result<usize, usize>) {
        let [_, others @ ..] = &self.pages[..] else { return (0, Err(0)) };
        let page = others.partition_point(|page| page[0].0 <= *key);
        (page, self.pages[page].binary_search_by(|(other, _)| other.cmp(key)))
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        let (page, offset) = self.search(key);
        offset.ok().map(|offset| &self.pages[page][offset].1)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let (page, offset) = self.search(key);
        offset.ok().map(|offset| &mut self.pages[page][offset].1)
    }

    /// Returns the last entry whose key is at most `key`.
    pub(crate) fn floor(&self, key: &K) -> Option<&(K, V)> {
        match self.search(key) {
            (_, Err(0)) => None,
            (page, Err(next)) => Some(&self.pages[page][next - 1]),
            (page, Ok(offset)) => Some(&self.pages[page][offset]),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &(K, V)> {
        Entries { page: &[], later: &self.pages }
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.pages.iter_mut().flatten().map(|(key, value)| (&*key, value))
    }

    /// Iterates over the entries whose keys are at least `first`.
    pub(crate) fn iter_from(&self, first: K) -> impl Iterator<Item = &(K, V)> {
        let (page, Ok(offset) | Err(offset)) = self.search(&first);
        match self.pages[page..].split_first() {
            Some((page, later)) => Entries { page: &page[offset..], later },
            None => Entries { page: &[], later: &[] },
        }
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        let (page, offset) = match self.search(&key) {
            (page, Ok(offset)) => {
                self.pages[page][offset].1 = value;
                return;
            }
            (page, Err(offset)) => (page, offset),
        };
        if self.pages.is_empty() {
            self.pages = Vec::from([Vec::new()]);
        }
        self.pages[page].insert(offset, (key, value));
        self.len += 1;
        if self.pages[page].len() == PAGE {
            let upper = self.pages[page].split_off(PAGE / 2);
            self.pages.insert(page + 1, upper);
        }
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let (page, offset) = self.search(key);
        offset.ok().map(|offset| self.take(page, offset).1)
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        (self.len > 0).then(|| self.take(0, 0))
    }

    fn take(&mut self, page: usize, offset: usize) -> (K, V) {
        let entry = self.pages[page].remove(offset);
        self.len -= 1;
        if self.pages[page].is_empty() && self.len > 0 {
            self.pages.remove(page);
        }
        self.merge_if_sparse(page);
        self.merge_if_sparse(page.saturating_sub(1));
        entry
    }

    /// Merges a page with the next one if they fit into half a page.
    fn merge_if_sparse(&mut self, page: usize) {
        if let [lower, upper, ..] = &mut self.pages[page..]
            && lower.len() + upper.len() <= PAGE / 2
        {
            lower.append(upper);
            self.pages.remove(page + 1);
        }
    }
}

/// An iterator over entries. `flatten` would generate its loops again for every caller.
struct Entries<'a, T> {
    /// The rest of the current page.
    page: &'a [T],
    later: &'a [Vec<T>],
}

impl<'a, T> Iterator for Entries<'a, T> {
    type Item = &'a T;

    fn next(&mut self) -> Option<&'a T> {
        if self.page.is_empty() {
            self.page = self.later.split_off_first()?;
        }
        self.page.split_off_first()
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use super::*;
    use crate::util::rng::Rng;

    #[test]
    fn matches_a_btree_map_while_it_grows_and_shrinks() {
        let mut rng = Rng::new(&[1; 32], "test");
        let mut ours = SortedMap::default();
        let mut model = BTreeMap::new();
        let copy = |(key, value): (&usize, &u32)| (*key, *value);
        for step in 0..40_000 {
            let key = rng.below(2_000);
            let inserts = if step % 10_000 < 4_000 { 15 } else { 1 };
            match rng.below(20) {
                19 => assert_eq!(ours.pop_first(), model.pop_first()),
                op if op >= inserts => assert_eq!(ours.remove(&key), model.remove(&key)),
                _ => {
                    ours.insert(key, step);
                    model.insert(key, step);
                }
            }
            assert_eq!(ours.len(), model.len());
            assert_eq!(ours.get(&key), model.get(&key));
            assert_eq!(ours.floor(&key).copied(), model.range(..=key).next_back().map(copy));
            assert!(ours.iter_from(key).copied().take(3).eq(model.range(key..).map(copy).take(3)));
            assert!(ours.pages.len() <= 4 * ours.len() / PAGE + 1);
        }
    }
}
