//! The versions of one sequence that a node has seen.

use alloc::vec::Vec;
use core::iter;

use crate::util::sorted_map::SortedMap;

/// An inclusive range of versions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Range {
    pub(crate) first: u64,
    pub(crate) last: u64,
}

impl Range {
    fn new(first: u64, last: u64) -> Option<Self> {
        (first <= last).then_some(Self { first, last })
    }
}

/// A set of versions, stored as the greatest version and the gaps below it. The versions next to a gap are real writes.
///
/// The stamps of shared keys contain a time, so they are not consecutive. If their low 16 bits count the writes, those
/// bits show whether a write is missing between two stamps.
#[derive(Clone, Debug, Default)]
pub(crate) struct Seen {
    last: u64,
    /// The gaps, as a map from first to last version. A bulk transfer delivers versions in random order, so there can
    /// briefly be about as many gaps as keys.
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

    /// Iterates over the gaps, clipped to start no earlier than `first`.
    pub(crate) fn missing_from(&self, first: u64) -> impl Iterator<Item = Range> {
        let straddling = self.missing_at(first).filter(|range| range.first < first);
        let clipped = straddling.map(|range| Range { first, ..range });
        clipped.into_iter().chain(self.missing.iter_from(first).map(to_range))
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

    /// Adds a version, which splits the gap around it. `counts` is whether its low bits count the writes.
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

    /// Removes a version. Versions start at 1, so that every gap has a predecessor.
    pub(crate) fn remove(&mut self, version: u64) {
        if version > 0 && self.has(version) {
            self.missing.insert(version, version);
        }
    }

    /// Adds all versions in `range`, except for the `missing` ones.
    pub(crate) fn learn(&mut self, range: Range, missing: impl Iterator<Item = Range>) {
        if range.last > self.last {
            let last = core::mem::replace(&mut self.last, range.last);
            self.add_gap(Range::new(last + 1, range.last));
        }
        // Remove the local gaps within `range`, but keep their parts outside it.
        let here = self.missing_from(range.first).take_while(|gap| gap.first <= range.last);
        let here: Vec<Range> = here.collect();
        for gap in &here {
            if self.missing.remove(&gap.first).is_none()
                && let Some(straddling) = self.missing_at(gap.first)
            {
                self.missing.insert(straddling.first, range.first - 1);
            }
            self.add_gap(range.last.checked_add(1).and_then(|next| Range::new(next, gap.last)));
        }
        // Restore the gaps that both nodes have.
        for gap in intersect(here.into_iter(), missing) {
            self.missing.insert(gap.first, gap.last);
        }
        if self.gaps() == 0 {
            // Free the page that an emptied map keeps.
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

/// Returns whether two stamps have consecutive write counts.
fn follows(before: u64, after: u64) -> bool {
    after as u16 == (before as u16).wrapping_add(1)
}

/// Returns what two ascending lists of ranges have in common.
fn intersect(
    one: impl Iterator<Item = Range>,
    other: impl Iterator<Item = Range>,
) -> impl Iterator<Item = Range> {
    let mut one = one.peekable();
    let mut other = other.peekable();
    let pairs = iter::from_fn(move || {
        let a = *one.peek()?;
        let b = *other.peek()?;
        if a.last <= b.last {
            one.next();
        } else {
            other.next();
        }
        Some((a, b))
    });
    pairs.filter_map(|(a, b)| Range::new(a.first.max(b.first), a.last.min(b.last)))
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// Returns the stamp of the write with this number.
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
        fn seen_versions_match_a_set_model(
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
        fn complete_sequence_has_no_gaps(count in 1..200u16, order in any::<u64>()) {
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
    fn uncounted_version_does_not_close_a_gap() {
        let mut seen = Seen::default();
        seen.add(version(2) & !0xffff | 1, false);
        assert!(!seen.has(version(1)) && !seen.has(1));
    }

    #[test]
    fn version_zero_is_never_a_gap() {
        let mut seen = seen(&[1]);
        seen.remove(0);
        assert_eq!(seen.gaps(), 0);
    }

    #[test]
    fn maximum_version_does_not_overflow() {
        let mut seen = Seen::default();
        seen.add(u64::MAX, false);
        assert_eq!((seen.has(u64::MAX), seen.has(7), seen.last()), (true, false, u64::MAX));
        seen.learn(Range { first: 7, last: u64::MAX }, iter::empty());
        assert!(seen.has(7) && !seen.has(6));
    }
}
