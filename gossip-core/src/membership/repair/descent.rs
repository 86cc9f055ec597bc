//! The descent of the Merkle trie, from differing digests down to the differing records.

use super::encode::LIST_THRESHOLD;
use super::message::{Digests, Roots, Sync};
use crate::id::ShortIds;
use crate::replica::{Prefix, Prefixes, View};

/// The differences found in one datagram or frame. The node answers them after reading all of it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Difference {
    /// Prefixes below which the tables differ.
    pub(crate) prefixes: Prefixes,
    /// Records to send, which the peer lacks or has in another version.
    pub(crate) records: ShortIds,
    /// Records to request.
    pub(crate) wants: ShortIds,
    /// Records from short lists in which all versions match. If differing digests led to such a list, a hash collision
    /// hides the difference.
    pub(crate) unexplained: ShortIds,
}

impl Difference {
    pub(crate) fn is_empty(&self) -> bool {
        let Self { prefixes, records, wants, unexplained } = self;
        prefixes.is_empty() && records.is_empty() && wants.is_empty() && unexplained.is_empty()
    }

    /// Compares a peer's versions in a range with this node's. Returns how many records it queued to send, at most
    /// `max`.
    pub(crate) fn on_sync(&mut self, view: View<'_>, sync: Sync<'_>, max: usize) -> usize {
        let before = self.records.len();
        let mut is_equal = max > 0;
        let ours = view.versions(sync.first).take_while(|(short, _)| *short <= sync.last);
        let mut ours = ours.peekable();
        let mut theirs = sync.iter().peekable();
        while self.records.len() < before + max {
            match (ours.peek().copied(), theirs.peek().copied()) {
                (None, None) => break,
                (Some((mine, version)), Some((other, other_version))) if mine == other => {
                    if version != other_version {
                        is_equal = false;
                        self.records.push(mine);
                        self.wants.push(other);
                    }
                    ours.next();
                    theirs.next();
                }
                (Some((mine, _)), other) if other.is_none_or(|(other, _)| mine < other) => {
                    is_equal = false;
                    self.records.push(mine);
                    ours.next();
                }
                (_, Some((other, _))) => {
                    is_equal = false;
                    if !view.is_full() {
                        self.wants.push(other);
                    }
                    theirs.next();
                }
                (Some(_), None) => unreachable!("the guarded arm above matches this"),
            }
        }
        if is_equal && sync.iter().nth(LIST_THRESHOLD).is_none() {
            self.unexplained.extend(sync.iter().map(|(short, _)| short));
        }
        self.records.len() - before
    }

    /// Compares the digests below a prefix with the table. Finds at most `max` prefixes. Returns
    /// how many it found, and how many it had to leave out.
    pub(crate) fn on_digests(
        &mut self,
        view: View<'_>,
        digests: &Digests,
        max: usize,
    ) -> (usize, usize) {
        if view.is_overflowing() {
            return (0, 0);
        }
        let prefix = Prefix::new(digests.first.0, digests.digits);
        let mut prefixes = prefix.children(digests.differing(view));
        let left_out = prefixes.len().saturating_sub(max);
        prefixes.truncate(max);
        let found = prefixes.len();
        self.prefixes.extend_from_slice_copy(&prefixes);
        (found, left_out)
    }
}

impl Digests {
    /// Returns the children in which a set differs from the sender's, one bit per digit.
    pub(crate) fn differing(&self, view: View<'_>) -> u16 {
        let ours = view.digests(Prefix::new(self.first.0, self.digits));
        bits(|digit| ours[digit].to_le_bytes() != self.digests[digit])
    }
}

/// Returns the first digits below which a set differs from the sender's, one bit per digit.
pub(crate) fn differing_digits(view: View<'_>, roots: &Roots) -> u16 {
    let ours = view.digests(Prefix::ROOT);
    let theirs = roots.digests.map(u16::from_le_bytes);
    bits(|digit| ours[digit] as u16 != theirs[digit])
}

/// Returns a bitmap of the hexadecimal digits that differ.
fn bits(differs: impl Fn(usize) -> bool) -> u16 {
    (0..16).filter(|&digit| differs(digit)).fold(0, |bits, digit| bits | 1 << digit)
}
