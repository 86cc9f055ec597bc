//! A leaf of the trie: the few hundred records below a prefix, and their sums.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::prefix::{DIGITS, Prefix, digit};
use crate::id::ShortId;

/// Number of records above which a leaf stores the sums of its sixteen parts. It drops them at half as
/// many.
const MAX_UNSUMMED: usize = 32;

/// Returns the hash of a record by its number.
pub(super) type Share<'a> = &'a dyn Fn(u32) -> u64;

/// The records below a prefix.
#[derive(Clone, Debug)]
pub(super) struct Leaf {
    /// Short id and number of each record, in the order of short ids.
    pub(super) entries: Vec<(ShortId, u32)>,
    pub(super) total: u64,
    /// The sums of the prefixes that are one digit longer than that of the leaf. Others are added up on
    /// demand.
    sums: Option<Box<[u64; 16]>>,
    /// Number of digits of the leaf's prefix.
    pub(super) digits: u8,
}

impl Leaf {
    /// Returns the leaf of a prefix with `digits` digits. The entries are in order.
    pub(super) fn new(digits: u8, entries: Vec<(ShortId, u32)>, share: Share<'_>) -> Self {
        let mut leaf = Self { entries, total: 0, sums: None, digits };
        leaf.total = leaf.entries.iter().fold(0, |sum, entry| sum.wrapping_add(share(entry.1)));
        leaf.adapt_sums(share);
        leaf
    }

    pub(super) fn insert(&mut self, short: ShortId, number: u32, share: Share<'_>) {
        let place = self.before(short);
        grow(&mut self.entries);
        self.entries.insert(place, (short, number));
        self.change(short, share(number));
        self.adapt_sums(share);
    }

    pub(super) fn remove(&mut self, short: ShortId, number: u32, share: Share<'_>) {
        let start = self.before(short);
        let place = self.entries[start..].iter().position(|entry| entry.1 == number);
        if let Some(place) = place {
            self.entries.remove(start + place);
            self.change(short, share(number).wrapping_neg());
            self.adapt_sums(share);
        }
    }

    /// Adds `difference` to the sums in which a record with this short id has a share.
    pub(super) fn change(&mut self, short: ShortId, difference: u64) {
        self.total = self.total.wrapping_add(difference);
        if let Some(sums) = &mut self.sums {
            let sum = &mut sums[digit(short, self.digits)];
            *sum = sum.wrapping_add(difference);
        }
    }

    /// Returns the number of records before short id `first`.
    ///
    /// Short ids are hashes, and so spread evenly. The search begins where this one would be then, and is a
    /// few steps long.
    #[cfg_attr(not(target_os = "none"), inline(always))]
    pub(super) fn before(&self, first: ShortId) -> usize {
        let rest = (u64::from(first.0) << (4 * self.digits)) as u32;
        let place = ((u64::from(rest) * self.entries.len() as u64) >> 32) as usize;
        let (left, right) = self.entries.split_at(place);
        match left.iter().rev().take_while(|entry| entry.0 >= first).count() {
            0 => place + right.iter().take_while(|entry| entry.0 < first).count(),
            steps => place - steps,
        }
    }

    /// Returns the sums of the sixteen prefixes that are one digit longer than `prefix`, which begins with
    /// that of the leaf.
    pub(super) fn children(&self, prefix: Prefix, share: Share<'_>) -> [u64; 16] {
        match &self.sums {
            Some(sums) if prefix.digits() == self.digits => **sums,
            _ => self.add_up(prefix, share),
        }
    }

    fn add_up(&self, prefix: Prefix, share: Share<'_>) -> [u64; 16] {
        let mut sums = [0u64; 16];
        if prefix.digits() < DIGITS {
            let (first, last) = prefix.range();
            let entries = self.entries[self.before(first)..].iter();
            for &(short, number) in entries.take_while(|entry| entry.0 <= last) {
                let sum = &mut sums[digit(short, prefix.digits())];
                *sum = sum.wrapping_add(share(number));
            }
        }
        sums
    }

    /// Stores the sums of the parts, or drops them, as the number of records demands.
    fn adapt_sums(&mut self, share: Share<'_>) {
        let len = self.entries.len();
        // Records without hashes have no sums.
        let has_sums = self.total != 0 && self.digits < DIGITS;
        if self.sums.is_none() && len > MAX_UNSUMMED && has_sums {
            let prefix = Prefix::new(self.entries[0].0.0, self.digits);
            self.sums = Some(Box::new(self.add_up(prefix, share)));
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
