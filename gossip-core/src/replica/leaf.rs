//! A leaf of the trie: the few hundred records below a prefix, and their sums.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::prefix::{DIGITS, Prefix, digit};
use crate::id::ShortId;

/// Number of records above which a leaf caches the sums of its 16 child prefixes. It drops them at half as many.
const MAX_UNSUMMED: usize = 32;

/// Returns the hash of the record in a slot.
pub(super) type ShareFn<'a> = &'a dyn Fn(u32) -> u64;

/// The records below a prefix.
#[derive(Clone, Debug)]
pub(super) struct Leaf {
    /// The short id and slot of each record, sorted by short id.
    pub(super) entries: Vec<(ShortId, u32)>,
    pub(super) total: u64,
    /// The cached sums of the 16 child prefixes. Deeper sums are computed on demand.
    sums: Option<Box<[u64; 16]>>,
    /// Number of digits of the leaf's prefix.
    pub(super) digits: u8,
}

impl Leaf {
    /// Creates the leaf for a prefix of `digits` digits. `entries` must be sorted.
    pub(super) fn new(digits: u8, entries: Vec<(ShortId, u32)>, share: ShareFn<'_>) -> Self {
        let mut leaf = Self { entries, total: 0, sums: None, digits };
        leaf.total = leaf.entries.iter().fold(0, |sum, entry| sum.wrapping_add(share(entry.1)));
        leaf.update_sums_cache(share);
        leaf
    }

    pub(super) fn insert(&mut self, short: ShortId, slot: u32, share: ShareFn<'_>) {
        let index = self.rank(short);
        grow(&mut self.entries);
        self.entries.insert(index, (short, slot));
        self.change(short, share(slot));
        self.update_sums_cache(share);
    }

    pub(super) fn remove(&mut self, short: ShortId, slot: u32, share: ShareFn<'_>) {
        let start = self.rank(short);
        let index = self.entries[start..].iter().position(|entry| entry.1 == slot);
        if let Some(index) = index {
            self.entries.remove(start + index);
            self.change(short, share(slot).wrapping_neg());
            self.update_sums_cache(share);
        }
    }

    /// Adds `difference` to the sums that cover a short id.
    pub(super) fn change(&mut self, short: ShortId, difference: u64) {
        self.total = self.total.wrapping_add(difference);
        if let Some(sums) = &mut self.sums {
            let sum = &mut sums[digit(short, self.digits)];
            *sum = sum.wrapping_add(difference);
        }
    }

    /// Returns the number of records before short id `first`.
    ///
    /// This is an interpolation search. Short ids are uniformly distributed hashes, so it takes only a few steps.
    #[cfg_attr(not(target_os = "none"), inline(always))]
    pub(super) fn rank(&self, first: ShortId) -> usize {
        let rest = (u64::from(first.0) << (4 * self.digits)) as u32;
        let index = ((u64::from(rest) * self.entries.len() as u64) >> 32) as usize;
        let (left, right) = self.entries.split_at(index);
        match left.iter().rev().take_while(|entry| entry.0 >= first).count() {
            0 => index + right.iter().take_while(|entry| entry.0 < first).count(),
            steps => index - steps,
        }
    }

    /// Returns the sums of the 16 children of `prefix`, which must lie within this leaf.
    pub(super) fn children(&self, prefix: Prefix, share: ShareFn<'_>) -> [u64; 16] {
        match &self.sums {
            Some(sums) if prefix.digits() == self.digits => **sums,
            _ => self.compute_sums(prefix, share),
        }
    }

    fn compute_sums(&self, prefix: Prefix, share: ShareFn<'_>) -> [u64; 16] {
        let mut sums = [0u64; 16];
        if prefix.digits() < DIGITS {
            let (first, last) = prefix.range();
            let entries = self.entries[self.rank(first)..].iter();
            for &(short, slot) in entries.take_while(|entry| entry.0 <= last) {
                let sum = &mut sums[digit(short, prefix.digits())];
                *sum = sum.wrapping_add(share(slot));
            }
        }
        sums
    }

    fn update_sums_cache(&mut self, share: ShareFn<'_>) {
        let len = self.entries.len();
        // Records without hashes have no sums.
        let has_sums = self.total != 0 && self.digits < DIGITS;
        if self.sums.is_none() && len > MAX_UNSUMMED && has_sums {
            let prefix = Prefix::new(self.entries[0].0.0, self.digits);
            self.sums = Some(Box::new(self.compute_sums(prefix, share)));
        } else if len <= MAX_UNSUMMED / 2 {
            self.sums = None;
        }
    }
}

/// Reserves room for one more item. It grows by an eighth, because sets are large and live long.
pub(crate) fn grow<T>(vec: &mut Vec<T>) {
    if vec.len() == vec.capacity() {
        vec.reserve_exact((vec.len() / 8).max(2));
    }
}
