//! The order of all records, and fingerprints of them and of parts of them.
//!
//! The trie orders records by short id. The 32 bits of a short id are eight hexadecimal digits. Each
//! prefix of digits has a sum: that of the keyed hashes of all records below the prefix. Two nodes
//! compare their tables digit by digit, sixteen sums at a time, and find *d* differences among *n*
//! records in O(d log n) bytes. This is a Merkle trie with addition, so that the trie can subtract
//! the share of a record again. The sums depend on the set of records only.
//!
//! A small set is a single leaf. A leaf with too many records splits into sixteen, and these join again
//! when few are left. Each change therefore does bounded work, however large the set is. With one flat vector
//! instead, setting 300,000 keys takes six times as long.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::Range;
use core::{array, iter};

use super::leaf::{Leaf, Share};
use super::prefix::{DIGITS, Prefix, digit};
use crate::id::ShortId;

/// Number of records above which a leaf splits into sixteen.
const MAX_LEAF: usize = 256;

/// The order and the sums of records that the caller stores by number. The caller passes `share`, the
/// hash of a record by its number.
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

/// The nodes below the sixteen prefixes that are one digit longer, with the number and the sum of all
/// their records.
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

    pub(crate) fn len(&self) -> usize {
        self.root.len()
    }

    /// Returns the sum of all hashes.
    pub(super) fn total(&self) -> u64 {
        self.root.total()
    }

    /// Returns the numbers of the records with this short id, usually one.
    #[cfg_attr(not(target_os = "none"), inline(always))]
    pub(crate) fn find(&self, short: ShortId) -> impl Iterator<Item = u32> {
        let (mut node, mut digits) = (&self.root, 0);
        let leaf = loop {
            match node {
                Node::Leaf(leaf) => break leaf,
                Node::Inner(inner) => node = &inner.children[digit(short, digits)],
            }
            digits += 1;
        };
        let entries = leaf.entries[leaf.before(short)..].iter();
        entries.take_while(move |entry| entry.0 == short).map(|entry| entry.1)
    }

    /// Inserts a record. `share` must already find it.
    pub(crate) fn insert(&mut self, short: ShortId, number: u32, share: Share<'_>) {
        let leaf = self.leaf_mut(short, 1, share(number));
        leaf.insert(short, number, share);
        if leaf.entries.len() > MAX_LEAF && leaf.digits < DIGITS {
            let inner = Inner::split(leaf, share);
            *self.node_mut(short, |_| false).0 = Node::Inner(Box::new(inner));
        }
    }

    /// Removes a record. `share` must still find it.
    pub(crate) fn remove(&mut self, short: ShortId, number: u32, share: Share<'_>) {
        let leaf = self.leaf_mut(short, usize::MAX, share(number).wrapping_neg());
        leaf.remove(short, number, share);
        let (node, digits) = self.node_mut(short, |node| node.len() <= MAX_LEAF / 2);
        if let Node::Inner(_) = node {
            let entries = node.entries(0).collect();
            *node = Node::Leaf(Leaf::new(digits, entries, share));
        }
    }

    /// Updates the sums after a change of the hash of a record with this short id.
    pub(super) fn change(&mut self, short: ShortId, before: u64, after: u64) {
        let difference = after.wrapping_sub(before);
        self.leaf_mut(short, 0, difference).change(short, difference);
    }

    /// Returns the places of all records from short id `first` to `last`, in the order of short ids.
    pub(crate) fn between(&self, first: ShortId, last: ShortId) -> Range<usize> {
        let end = last.0.checked_add(1).map_or(self.len(), |next| self.before(ShortId(next)));
        self.before(first)..end
    }

    /// Returns the numbers of the records from a place on, in the order of short ids.
    pub(crate) fn numbers(&self, from: usize) -> impl Iterator<Item = u32> {
        self.root.entries(from).map(|entry| entry.1)
    }

    /// Returns the sums of the sixteen prefixes that are one digit longer.
    pub(super) fn children(&self, prefix: Prefix, share: Share<'_>) -> [u64; 16] {
        let (mut node, mut digits) = (&self.root, 0);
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
    fn before(&self, first: ShortId) -> usize {
        let (mut node, mut digits, mut before) = (&self.root, 0, 0);
        loop {
            match node {
                Node::Leaf(leaf) => return before + leaf.before(first),
                Node::Inner(inner) => {
                    let (left, right) = inner.children.split_at(digit(first, digits));
                    before += left.iter().map(Node::len).sum::<usize>();
                    node = &right[0];
                }
            }
            digits += 1;
        }
    }

    /// Returns the leaf of a short id, and changes number and sum of all nodes above it.
    fn leaf_mut(&mut self, short: ShortId, len_difference: usize, difference: u64) -> &mut Leaf {
        let (mut node, mut digits) = (&mut self.root, 0);
        loop {
            match node {
                Node::Leaf(leaf) => return leaf,
                Node::Inner(inner) => {
                    inner.len = inner.len.wrapping_add(len_difference);
                    inner.total = inner.total.wrapping_add(difference);
                    node = &mut inner.children[digit(short, digits)];
                }
            }
            digits += 1;
        }
    }

    /// Returns the first node above a short id that `is_match` accepts, or its leaf, with the number of digits
    /// of its prefix.
    fn node_mut(&mut self, short: ShortId, is_match: impl Fn(&Node) -> bool) -> (&mut Node, u8) {
        let (mut node, mut digits) = (&mut self.root, 0);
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

    /// Returns the entries from a place on.
    fn entries(&self, mut from: usize) -> impl Iterator<Item = (ShortId, u32)> {
        let runs = iter::from_fn(move || {
            let run = self.run(from);
            from += run.len();
            (!run.is_empty()).then_some(run)
        });
        runs.flatten().copied()
    }

    /// Returns the entries from a place to the end of its leaf.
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

impl Inner {
    /// Splits the records of a leaf by their next digit.
    fn split(leaf: &Leaf, share: Share<'_>) -> Self {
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

/// The share of each record in an order whose fingerprints no node compares.
pub(crate) fn no_share(_: u32) -> u64 {
    0
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Short id and hash of each record, by number.
    type Records = Vec<(ShortId, u64)>;

    fn share(records: &Records) -> impl Fn(u32) -> u64 {
        |number| records[number as usize].1
    }

    /// Generates records. Many short ids share digits, and some are equal.
    fn records() -> impl Strategy<Value = Records> {
        let short = prop_oneof![0..64u32, any::<u32>(), (0..8u32).prop_map(|top| top << 29)];
        prop::collection::vec((short.prop_map(ShortId), any::<u64>()), 1..1_200)
    }

    fn build(records: &Records, numbers: impl Iterator<Item = u32>) -> Trie {
        let mut trie = Trie::new();
        numbers.for_each(|number| trie.insert(records[number as usize].0, number, &share(records)));
        trie
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn sums_ignore_history(
            records in records(),
            removed in prop::collection::vec(any::<bool>(), 1_200),
            digits in 0..9u8,
            first in any::<u32>(),
        ) {
            let all = 0..records.len() as u32;
            let mut one = build(&records, all.clone());
            for number in all.clone().filter(|&number| removed[number as usize]) {
                one.remove(records[number as usize].0, number, &share(&records));
            }
            let left = all.clone().filter(|&number| !removed[number as usize]);
            let other = build(&records, left.clone().rev());

            let prefixes = [Prefix::ROOT, Prefix::new(first, digits), Prefix::new(first & 63, digits)];
            for prefix in prefixes {
                let (low, high) = prefix.range();
                let mut naive = [0u64; 16];
                let mut count = 0;
                for number in left.clone() {
                    let (short, hash) = records[number as usize];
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
                let walked: Vec<_> = trie.numbers(from.start).collect();
                let shorts: Vec<_> = walked.iter().map(|&number| records[number as usize].0).collect();
                prop_assert!(shorts.is_sorted() && shorts.iter().all(|short| short.0 >= first));
                prop_assert_eq!(walked.len(), from.len());
                for number in all.clone() {
                    let mut found = trie.find(records[number as usize].0);
                    prop_assert_eq!(found.any(|other| other == number), !removed[number as usize]);
                }
            }
        }
    }
}
