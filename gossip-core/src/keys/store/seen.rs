//! The versions of one sequence that a node has seen.

use alloc::vec::Vec;
use core::iter;

use crate::util::sorted_map::SortedMap;

/// Versions from `first` to `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) first: u64,
    pub(crate) last: u64,
}

impl Range {
    fn new(first: u64, last: u64) -> Option<Self> {
        (first <= last).then_some(Self { first, last })
    }
}

/// The versions that a node has seen: the greatest one, and the ranges below it that are missing. Next to a range
/// is a version of the sequence.
///
/// Versions of shared keys grow by more than one, since they hold the time of a write. If their lowest sixteen bits
/// count the writes, they show whether any version lies between two.
#[derive(Clone, Debug, Default)]
pub(crate) struct Seen {
    last: u64,
    /// The last version of each missing range, by the first one. A node that copies many keys receives their versions
    /// in any order, and has as many ranges for a moment.
    missing: SortedMap<u64, u64>,
}

impl Seen {
    pub(crate) fn has(&self, version: u64) -> bool {
        version <= self.last && self.missing_at(version).is_none()
    }

    /// Returns the greatest version.
    pub(crate) fn last(&self) -> u64 {
        self.last
    }

    /// Returns the number of missing ranges.
    pub(crate) fn gaps(&self) -> usize {
        self.missing.len()
    }

    /// Iterates over the missing ranges from a version on.
    pub(crate) fn missing_from(&self, first: u64) -> impl Iterator<Item = Range> {
        let begun = self.missing_at(first).filter(|range| range.first < first);
        let begun = begun.map(|range| Range { first, ..range });
        begun.into_iter().chain(self.missing.iter_from(first).map(to_range))
    }

    fn missing_at(&self, version: u64) -> Option<Range> {
        let before = self.missing.floor(&version).map(to_range);
        before.filter(|range| range.last >= version)
    }

    fn add_gap(&mut self, range: Option<Range>) {
        if let Some(range) = range {
            self.missing.insert(range.first, range.last);
        }
    }

    /// Adds a version. `counts` is whether its lowest bits are the number of the write.
    pub(crate) fn add(&mut self, version: u64, counts: bool) {
        let gap = if version > self.last {
            let last = core::mem::replace(&mut self.last, version);
            Range { first: last + 1, last: version }
        } else {
            let Some(gap) = self.missing_at(version) else { return };
            self.missing.remove(&gap.first);
            gap
        };
        let follows = |before, after| counts && follows(before, after);
        if !follows(gap.first.wrapping_sub(1), version) {
            self.add_gap(Range::new(gap.first, version - 1));
        }
        if version < gap.last && !follows(version, gap.last.wrapping_add(1)) {
            self.add_gap(Range::new(version + 1, gap.last));
        }
    }

    /// Forgets a version.
    pub(crate) fn remove(&mut self, version: u64) {
        if self.has(version) {
            self.missing.insert(version, version);
        }
    }

    /// Adds what another node has seen: all versions of a range but those that are `missing` there.
    pub(crate) fn learn(&mut self, range: Range, missing: impl Iterator<Item = Range>) {
        if range.last > self.last {
            let last = core::mem::replace(&mut self.last, range.last);
            self.add_gap(Range::new(last + 1, range.last));
        }
        let here = self.missing_from(range.first).take_while(|gap| gap.first <= range.last);
        let here: Vec<Range> = here.collect();
        for gap in &here {
            if self.missing.remove(&gap.first).is_none()
                && let Some(begun) = self.missing_at(gap.first)
            {
                self.missing.insert(begun.first, range.first - 1);
            }
            self.add_gap(range.last.checked_add(1).and_then(|next| Range::new(next, gap.last)));
        }
        let both: Vec<Range> = intersect(here.into_iter(), missing).collect();
        both.into_iter().for_each(|gap| self.add_gap(Some(gap)));
        if self.gaps() == 0 {
            // An emptied map keeps a page.
            self.missing = SortedMap::default();
        }
    }

    /// Forgets what lies between the two oldest missing ranges.
    pub(crate) fn merge_oldest_gaps(&mut self) {
        if let Some((first, _)) = self.missing.pop_first()
            && let Some((_, last)) = self.missing.pop_first()
        {
            self.missing.insert(first, last);
        }
    }
}

fn to_range(&(first, last): &(u64, u64)) -> Range {
    Range { first, last }
}

/// Returns whether no write lies between two of the same sequence, which counts them.
fn follows(before: u64, after: u64) -> bool {
    after as u16 == (before as u16).wrapping_add(1)
}

/// Returns what two ascending lists of ranges have in common.
fn intersect(
    one: impl Iterator<Item = Range>,
    other: impl Iterator<Item = Range>,
) -> impl Iterator<Item = Range> {
    let (mut one, mut other) = (one.peekable(), other.peekable());
    let pairs = iter::from_fn(move || {
        let (&a, &b) = (one.peek()?, other.peek()?);
        _ = if a.last <= b.last { one.next() } else { other.next() };
        Some((a, b))
    });
    pairs.filter_map(|(a, b)| Range::new(a.first.max(b.first), a.last.min(b.last)))
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// The versions of a sequence: as stamps, with the number of the write in the lowest bits.
    fn version(number: u16) -> u64 {
        (u64::from(number) * 5) << 16 | u64::from(number)
    }

    fn seen(numbers: &[u16]) -> Seen {
        let mut seen = Seen::default();
        numbers.iter().for_each(|&number| seen.add(version(number), true));
        seen
    }

    proptest! {
        #[test]
        fn it_has_what_was_added_and_learned(
            one in prop::collection::vec(1..40u16, 0..40),
            other in prop::collection::vec(1..40u16, 0..40),
            removed in prop::collection::vec(1..40u16, 0..4),
            edges in (1..40u16, 1..40u16),
        ) {
            let mut here = seen(&one);
            let mut expected: BTreeSet<u16> = one.iter().copied().collect();
            for &number in &removed {
                here.remove(version(number));
                expected.remove(&number);
            }
            let there = seen(&other);
            let first = version(edges.0.min(edges.1));
            let last = version(edges.0.max(edges.1)).min(there.last());
            if let Some(range) = Range::new(first, last) {
                let missing = there.missing_from(first).take_while(|gap| gap.first <= last);
                let missing = missing.map(|gap| Range { last: gap.last.min(last), ..gap });
                here.learn(range, missing);
                let is_in_range = |number: &&u16| (first..=last).contains(&version(**number));
                expected.extend(other.iter().filter(is_in_range));
            }
            for number in 1..40 {
                prop_assert_eq!(here.has(version(number)), expected.contains(&number));
            }
            let ranges: Vec<Range> = here.missing_from(0).collect();
            prop_assert!(ranges.is_sorted_by(|a, b| a.last < b.first));
            prop_assert!(ranges.iter().all(|range| range.first <= range.last));
        }

        #[test]
        fn complete_sequence_misses_nothing(count in 1..200u16, order in any::<u64>()) {
            let mut numbers: Vec<u16> = (1..=count).collect();
            numbers.sort_by_key(|&number| u64::from(number).wrapping_mul(order | 1));
            let seen = seen(&numbers);
            prop_assert_eq!((seen.gaps(), seen.last()), (0, version(count)));
        }
    }

    #[test]
    fn versions_between_merged_gaps_count_as_unseen() {
        let mut seen = seen(&[2, 4, 6]);
        seen.merge_oldest_gaps();
        assert_eq!([2, 4, 6].map(|number| seen.has(version(number))), [false, true, true]);
        seen.merge_oldest_gaps();
        assert_eq!([2, 4, 6].map(|number| seen.has(version(number))), [false, false, true]);
    }

    #[test]
    fn version_without_a_count_implies_no_other() {
        let mut seen = Seen::default();
        seen.add(version(2) & !0xffff | 1, false);
        assert!(!seen.has(version(1)) && !seen.has(1));
    }

    #[test]
    fn greatest_version_has_no_successor() {
        let mut seen = Seen::default();
        seen.add(u64::MAX, false);
        assert_eq!((seen.has(u64::MAX), seen.has(7), seen.last()), (true, false, u64::MAX));
        seen.learn(Range { first: 7, last: u64::MAX }, iter::empty());
        assert!(seen.has(7) && !seen.has(6));
    }
}
