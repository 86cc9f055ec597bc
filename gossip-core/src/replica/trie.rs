//! A 16-way Merkle trie that orders records by short id.
//!
//! A short id has eight hexadecimal digits. The hash of a prefix is the sum of the keyed hashes of all records below
//! it, so it can be updated incrementally, and does not depend on the order of insertion. Two nodes compare their sets
//! 16 sums at a time, and find *d* differences among *n* records in O(d log n) bytes.
//!
//! A small set is a single leaf. A full leaf splits into 16, which merge again when few records are left. Each change
//! therefore does bounded work, however large the set is. With one flat vector, setting 300,000 keys takes six times as
//! long.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::array;
use core::ops::Range;

use super::leaf::{Leaf, ShareFn};
use super::prefix::{DIGITS, Prefix, digit};
use crate::id::ShortId;

/// Number of records above which a leaf splits into sixteen.
const MAX_LEAF: usize = 256;

/// An index of records that the caller stores in numbered slots. It stores only sums, so its methods take a `share`
/// function that returns the hash of a slot's record.
#[derive(Clone, Debug)]
pub(crate) struct Trie {
    root: Node,
}

/// All records below a prefix.
#[derive(Clone, Debug)]
enum Node {
    Leaf(Leaf),
    Inner(Box<Inner>),
}

/// An inner node, with the count and the hash sum of all records below it.
#[derive(Clone, Debug)]
struct Inner {
    len: usize,
    total: u64,
    children: [Node; 16],
}

impl Trie {
    pub(crate) fn new() -> Self {
        Self { root: Node::Leaf(Leaf::new(0, Vec::new(), &no_share)) }
    }

    #[cfg_attr(target_os = "none", inline(never))]
    pub(crate) fn len(&self) -> usize {
        self.root.len()
    }

    /// Returns the sum of all hashes.
    #[cfg_attr(target_os = "none", inline(never))]
    pub(super) fn total(&self) -> u64 {
        self.root.total()
    }

    /// Returns the slots of the records with this short id, usually one.
    #[cfg_attr(not(target_os = "none"), inline(always))]
    pub(crate) fn find(&self, short: ShortId) -> impl Iterator<Item = u32> {
        let mut node = &self.root;
        let mut digits = 0;
        let leaf = loop {
            match node {
                Node::Leaf(leaf) => break leaf,
                Node::Inner(inner) => node = &inner.children[digit(short, digits)],
            }
            digits += 1;
        };
        let entries = leaf.entries[leaf.rank(short)..].iter();
        entries.take_while(move |entry| entry.0 == short).map(|entry| entry.1)
    }

    /// Inserts a record. `share` must already find it.
    pub(crate) fn insert(&mut self, short: ShortId, slot: u32, share: ShareFn<'_>) {
        let leaf = self.leaf_mut(short, 1, share(slot));
        leaf.insert(short, slot, share);
        if leaf.entries.len() > MAX_LEAF && leaf.digits < DIGITS {
            let inner = Inner::split(leaf, share);
            let (node, _) = self.node_mut(short, |_| false);
            *node = Node::Inner(Box::new(inner));
        }
    }

    /// Removes a record. `share` must still find it.
    pub(crate) fn remove(&mut self, short: ShortId, slot: u32, share: ShareFn<'_>) {
        let leaf = self.leaf_mut(short, -1, share(slot).wrapping_neg());
        leaf.remove(short, slot, share);
        let (node, digits) = self.node_mut(short, |node| node.len() <= MAX_LEAF / 2);
        if let Node::Inner(_) = node {
            let entries = node.entries(0).collect();
            *node = Node::Leaf(Leaf::new(digits, entries, share));
        }
    }

    /// Updates the sums after a record's hash has changed.
    pub(super) fn change(&mut self, short: ShortId, before: u64, after: u64) {
        let difference = after.wrapping_sub(before);
        self.leaf_mut(short, 0, difference).change(short, difference);
    }

    /// Returns the ranks, in short id order, of the records from `first` to `last` inclusive.
    pub(crate) fn between(&self, first: ShortId, last: ShortId) -> Range<usize> {
        let end = last.0.checked_add(1).map_or(self.len(), |next| self.rank(ShortId(next)));
        self.rank(first)..end
    }

    /// Iterates over the slots in short id order, starting at rank `from`.
    pub(crate) fn slots_from(&self, from: usize) -> impl Iterator<Item = u32> {
        self.root.entries(from).map(|entry| entry.1)
    }

    /// Returns the sums of the 16 children of a prefix.
    pub(super) fn children(&self, prefix: Prefix, share: ShareFn<'_>) -> [u64; 16] {
        let mut node = &self.root;
        let mut digits = 0;
        loop {
            match node {
                Node::Leaf(leaf) => return leaf.children(prefix, share),
                Node::Inner(inner) if digits == prefix.digits() => {
                    return inner.children.each_ref().map(Node::total);
                }
                Node::Inner(inner) => node = &inner.children[digit(prefix.range().0, digits)],
            }
            digits += 1;
        }
    }

    /// Returns the number of records before short id `first`.
    fn rank(&self, first: ShortId) -> usize {
        let mut node = &self.root;
        let mut digits = 0;
        let mut before = 0;
        loop {
            match node {
                Node::Leaf(leaf) => return before + leaf.rank(first),
                Node::Inner(inner) => {
                    let (left, right) = inner.children.split_at(digit(first, digits));
                    before += left.iter().map(Node::len).sum::<usize>();
                    node = &right[0];
                }
            }
            digits += 1;
        }
    }

    /// Returns the leaf of a short id, and adds the differences to the count and the sum of each ancestor.
    fn leaf_mut(&mut self, short: ShortId, len_difference: isize, difference: u64) -> &mut Leaf {
        let mut node = &mut self.root;
        let mut digits = 0;
        loop {
            match node {
                Node::Leaf(leaf) => return leaf,
                Node::Inner(inner) => {
                    inner.len = inner.len.wrapping_add_signed(len_difference);
                    inner.total = inner.total.wrapping_add(difference);
                    node = &mut inner.children[digit(short, digits)];
                }
            }
            digits += 1;
        }
    }

    /// Returns the first node on the path to a short id that `is_match` accepts, or else the leaf, and its depth.
    fn node_mut(&mut self, short: ShortId, is_match: impl Fn(&Node) -> bool) -> (&mut Node, u8) {
        let mut node = &mut self.root;
        let mut digits = 0;
        while !is_match(node)
            && let Node::Inner(inner) = node
        {
            node = &mut inner.children[digit(short, digits)];
            digits += 1;
        }
        (node, digits)
    }
}

impl Node {
    fn len(&self) -> usize {
        match self {
            Self::Leaf(leaf) => leaf.entries.len(),
            Self::Inner(inner) => inner.len,
        }
    }

    fn total(&self) -> u64 {
        match self {
            Self::Leaf(leaf) => leaf.total,
            Self::Inner(inner) => inner.total,
        }
    }

    /// Iterates over the entries, starting at rank `from`.
    fn entries(&self, from: usize) -> Entries<'_> {
        Entries { root: self, run: &[], next_run: from }
    }

    /// Returns the entries from rank `from` to the end of its leaf.
    fn run(&self, mut from: usize) -> &[(ShortId, u32)] {
        let mut node = self;
        loop {
            match node {
                Self::Leaf(leaf) => return leaf.entries.get(from..).unwrap_or_default(),
                Self::Inner(inner) => {
                    let mut rest = &inner.children[..];
                    while let [first, others @ ..] = rest
                        && from >= first.len()
                    {
                        from -= first.len();
                        rest = others;
                    }
                    let Some(child) = rest.first() else { return &[] };
                    node = child;
                }
            }
        }
    }
}

/// An iterator over entries in short id order. `flatten` would generate its loops again for every caller.
struct Entries<'a> {
    root: &'a Node,
    /// The rest of the current leaf.
    run: &'a [(ShortId, u32)],
    /// The rank of the first entry after `run`.
    next_run: usize,
}

impl Iterator for Entries<'_> {
    type Item = (ShortId, u32);

    #[inline]
    fn next(&mut self) -> Option<(ShortId, u32)> {
        if self.run.is_empty() {
            self.run = self.root.run(self.next_run);
            self.next_run += self.run.len();
        }
        self.run.split_off_first().copied()
    }
}

impl Inner {
    /// Splits the records of a leaf by their next digit.
    fn split(leaf: &Leaf, share: ShareFn<'_>) -> Self {
        let mut rest = &leaf.entries[..];
        let children = array::from_fn(|child| {
            let end = rest.partition_point(|entry| digit(entry.0, leaf.digits) <= child);
            let (entries, others) = rest.split_at(end);
            rest = others;
            Node::Leaf(Leaf::new(leaf.digits + 1, entries.to_vec(), share))
        });
        Self { len: leaf.entries.len(), total: leaf.total, children }
    }
}

/// The `share` function for a trie that is used only for its order.
pub(crate) fn no_share(_: u32) -> u64 {
    0
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The short id and hash of each record, by slot.
    type Records = Vec<(ShortId, u64)>;

    fn share(records: &Records) -> impl Fn(u32) -> u64 {
        |slot| records[slot as usize].1
    }

    /// Generates records. Many short ids share digits, and some are equal.
    fn records() -> impl Strategy<Value = Records> {
        let short = prop_oneof![0..64u32, any::<u32>(), (0..8u32).prop_map(|top| top << 29)];
        prop::collection::vec((short.prop_map(ShortId), any::<u64>()), 1..1_200)
    }

    fn build(records: &Records, numbers: impl Iterator<Item = u32>) -> Trie {
        let mut trie = Trie::new();
        numbers.for_each(|slot| trie.insert(records[slot as usize].0, slot, &share(records)));
        trie
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn sums_are_independent_of_insertion_and_removal_order(
            records in records(),
            removed in prop::collection::vec(any::<bool>(), 1_200),
            digits in 0..9u8,
            first in any::<u32>(),
        ) {
            let all = 0..records.len() as u32;
            let mut one = build(&records, all.clone());
            for slot in all.clone().filter(|&slot| removed[slot as usize]) {
                one.remove(records[slot as usize].0, slot, &share(&records));
            }
            let left = all.clone().filter(|&slot| !removed[slot as usize]);
            let other = build(&records, left.clone().rev());

            let prefixes = [Prefix::ROOT, Prefix::new(first, digits), Prefix::new(first & 63, digits)];
            for prefix in prefixes {
                let (low, high) = prefix.range();
                let mut naive = [0u64; 16];
                let mut count = 0;
                for slot in left.clone() {
                    let (short, hash) = records[slot as usize];
                    if (low..=high).contains(&short) {
                        count += 1;
                        if let Some(shift) = 28u32.checked_sub(4 * u32::from(prefix.digits())) {
                            let sum = &mut naive[(short.0 >> shift) as usize & 15];
                            *sum = sum.wrapping_add(hash);
                        }
                    }
                }
                for trie in [&one, &other] {
                    prop_assert_eq!(trie.children(prefix, &share(&records)), naive);
                    prop_assert_eq!(trie.between(low, high).len(), count);
                }
            }
            let total = left.clone().map(share(&records)).fold(0, u64::wrapping_add);
            for trie in [&one, &other] {
                prop_assert_eq!((trie.total(), trie.len()), (total, left.clone().count()));
                let from = trie.between(ShortId(first), ShortId(u32::MAX));
                let walked: Vec<_> = trie.slots_from(from.start).collect();
                let shorts: Vec<_> = walked.iter().map(|&slot| records[slot as usize].0).collect();
                prop_assert!(shorts.is_sorted() && shorts.iter().all(|short| short.0 >= first));
                prop_assert_eq!(walked.len(), from.len());
                for slot in all.clone() {
                    let mut found = trie.find(records[slot as usize].0);
                    prop_assert_eq!(found.any(|other| other == slot), !removed[slot as usize]);
                }
            }
        }
    }
}
