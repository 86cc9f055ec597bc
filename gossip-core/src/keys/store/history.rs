//! The versions of keys that a node has seen, whether or not it still holds them: a version vector with gaps.
//!
//! A removed key must not come back with a member that was offline for a month. Keeping tombstones until every member
//! has them would prevent that, but one absent member would pin them all: 2.6 million after a month at one removal per
//! second.
//!
//! Instead, a node remembers each [`Sequence`] (the versions of one writer) as its greatest version and the gaps below
//! it. A version that it has seen but does not hold was replaced or removed, or has expired. If it reappears, it is a
//! *zombie*, and the node removes it again. That tombstone has the original writer and version, so all nodes write the
//! same bytes. Members [exchange](crate::keys::sync::history) their histories, so that this knowledge outlives each of
//! them.
//!
//! Versions cannot show that a write from the other side of a long partition is older than a removal. The most recent
//! removals of shared keys therefore have an entry each, which counts all earlier versions of the key as seen. So do
//! the most recent expiries.
//!
//! # Limits
//!
//! - The history holds `keys.max` writers, and evicts those that have been idle longest.
//! - Beyond 2 × `keys.max` gaps, the writers with the most gaps lose their oldest versions. The last `keys.max` / 8
//!   versions that were removed or expired on this node are exempt.
//! - It keeps the `keys.max` / 8 removals with the greatest stamps.
//! - It keeps as many expiries, in addition to all other entries. Keys can expire at any rate, and evict nothing else.
//!
//! # Digest
//!
//! The digest is the sum, modulo 2^64, over all shared writers of `h(name u32, greatest version u64, first missing
//! version u64 or 0)` plus the number of gaps after the first. A mismatch only makes a response longer.
//!
//! Expiries have a digest of their own, because 0.1.4 keeps none.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::seen::{Range, Seen};
use super::sequence::KeyWriter;
use crate::Instant;
use crate::id::ShortId;
use crate::util::hash::HashKey;
use crate::util::oldest::nth_time;
use crate::util::sorted_map::SortedMap;
use crate::wire::Reader;
use crate::wire::keys::{HistoryPosition, Sequence, SequenceKind};

/// How much of a sequence a page contains.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Extent {
    /// Nothing of this sequence, or of any later one.
    End,
    Nothing,
    UpToFirstGap,
    All,
}

/// Maximum number of sequences that a node scans for one page.
const MAX_SCANNED: usize = 4_096;

#[derive(Clone, Debug)]
struct Entry {
    seen: Seen,
    /// When this node last saw a greater version.
    advanced_at: Instant,
}

/// The history of one node.
#[derive(Clone, Debug)]
pub(crate) struct History {
    entries: SortedMap<Sequence, Entry>,
    totals: Totals,
    /// The latest versions that were deleted or have expired. They survive when gaps are shed, because unlike
    /// overwritten versions, they have no stored successor that would reject them.
    recently_deleted: VecDeque<(KeyWriter, u64)>,
    capacity: usize,
}

/// Running totals over all entries.
#[derive(Clone, Debug)]
struct Totals {
    /// Number of missing ranges.
    gaps: usize,
    /// Number of entries that stand for a removal.
    removals: usize,
    /// Number of entries that stand for an expiry.
    expiries: usize,
    /// Sum of the hashes, except for those of expiries.
    digest: u64,
    /// Sum of the hashes of expiries.
    expiry_digest: u64,
    cluster: HashKey,
}

impl Totals {
    fn add(&mut self, of: Sequence, seen: &Seen) {
        self.gaps += seen.gaps();
        self.removals += usize::from(of.kind() == SequenceKind::Removal);
        if of.kind() == SequenceKind::Expiry {
            self.expiries += 1;
            self.expiry_digest = self.expiry_digest.wrapping_add(hash(self.cluster, of, seen));
        } else if of.is_shared {
            self.digest = self.digest.wrapping_add(hash(self.cluster, of, seen));
        }
    }

    fn remove(&mut self, of: Sequence, seen: &Seen) {
        self.gaps -= seen.gaps();
        self.removals -= usize::from(of.kind() == SequenceKind::Removal);
        if of.kind() == SequenceKind::Expiry {
            self.expiries -= 1;
            self.expiry_digest = self.expiry_digest.wrapping_sub(hash(self.cluster, of, seen));
        } else if of.is_shared {
            self.digest = self.digest.wrapping_sub(hash(self.cluster, of, seen));
        }
    }
}

impl History {
    /// Creates an empty history of at most `capacity` sequences besides expiries, and twice as many missing ranges.
    pub(crate) fn new(cluster: HashKey, capacity: usize) -> Self {
        let totals =
            Totals { gaps: 0, removals: 0, expiries: 0, digest: 0, expiry_digest: 0, cluster };
        Self { entries: SortedMap::default(), totals, recently_deleted: VecDeque::new(), capacity }
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns a hash of the shared keys' history. Different histories can temporarily have the same digest.
    pub(crate) fn digest(&self) -> u64 {
        self.totals.digest
    }

    /// Returns a hash of the expiries, which [`digest`](Self::digest) omits.
    pub(crate) fn expiry_digest(&self) -> u64 {
        self.totals.expiry_digest
    }

    pub(crate) fn digests(&self) -> [u64; 2] {
        [self.digest(), self.expiry_digest()]
    }

    /// Returns the number of missing ranges.
    pub(crate) fn gaps(&self) -> usize {
        self.totals.gaps
    }

    /// Returns whether this node has seen a version.
    pub(crate) fn has(&self, of: Sequence, version: u64) -> bool {
        self.entries.get(&of).is_some_and(|entry| entry.seen.has(version))
    }

    /// Returns the greatest version of a sequence that this node has seen.
    pub(crate) fn last(&self, of: Sequence) -> Option<u64> {
        self.entries.get(&of).map(|entry| entry.seen.last())
    }

    /// Returns whether this node has seen any version of a sequence.
    pub(crate) fn knows(&self, of: Sequence) -> bool {
        self.entries.get(&of).is_some()
    }

    pub(crate) fn add(&mut self, now: Instant, writer: KeyWriter, version: u64) {
        let of = writer.sequence();
        if !self.has(of, version) {
            self.change(now, of, |seen| seen.add(version, writer.counts()));
        }
    }

    /// Adds a version whose key was removed or has expired.
    pub(crate) fn add_deleted(&mut self, now: Instant, writer: KeyWriter, version: u64) {
        if self.recently_deleted.len() > self.capacity / 8 {
            self.recently_deleted.pop_front();
        }
        self.recently_deleted.push_back((writer, version));
        self.add(now, writer, version);
    }

    /// Marks a version as unseen, so that this node accepts it again.
    pub(crate) fn remove(&mut self, now: Instant, of: Sequence, version: u64) {
        if self.has(of, version) {
            self.change(now, of, |seen| seen.remove(version));
        }
    }

    pub(crate) fn forget(&mut self, of: Sequence) {
        if let Some(entry) = self.entries.remove(&of) {
            self.totals.remove(of, &entry.seen);
        }
    }

    /// Applies a change to a sequence, keeps the totals current, and enforces the limits.
    fn change(&mut self, now: Instant, of: Sequence, change: impl FnOnce(&mut Seen)) {
        if !self.knows(of) {
            self.insert_sequence(now, of);
        }
        let Some(entry) = self.entries.get_mut(&of) else { return };
        self.totals.remove(of, &entry.seen);
        let last = entry.seen.last();
        change(&mut entry.seen);
        if entry.seen.last() > last {
            entry.advanced_at = now;
        }
        self.totals.add(of, &entry.seen);
        if self.totals.removals.max(self.totals.expiries) > self.capacity.div_ceil(8) {
            self.evict_earliest(of.kind());
        }
        if self.totals.gaps > 2 * self.capacity {
            self.shed_gaps();
        }
    }

    /// Frees a quarter of the space for gaps. The sequences with the most gaps forget their oldest versions, so a busy
    /// writer cannot evict a quiet writer's history.
    fn shed_gaps(&mut self) {
        let mut max_gaps =
            self.entries.iter().map(|(_, entry)| entry.seen.gaps()).max().unwrap_or(0);
        while max_gaps > 1 && 2 * self.totals.gaps > 3 * self.capacity {
            max_gaps /= 2;
            for (&of, entry) in
                self.entries.iter_mut().filter(|(_, entry)| entry.seen.gaps() > max_gaps)
            {
                self.totals.remove(of, &entry.seen);
                for _ in max_gaps..entry.seen.gaps() {
                    entry.seen.merge_oldest_gaps();
                }
                self.totals.add(of, &entry.seen);
            }
        }
        for &(writer, version) in &self.recently_deleted {
            let of = writer.sequence();
            if let Some(entry) =
                self.entries.get_mut(&of).filter(|entry| entry.seen.last() > version)
            {
                self.totals.remove(of, &entry.seen);
                entry.seen.add(version, writer.counts());
                self.totals.add(of, &entry.seen);
            }
        }
    }

    /// Adds an empty sequence, and evicts idle ones if the history is full.
    fn insert_sequence(&mut self, now: Instant, of: Sequence) {
        let is_full = self.entries.len() - self.totals.expiries >= self.capacity;
        if is_full && of.kind() != SequenceKind::Expiry {
            self.evict_idle_sequences();
        }
        let seen = Seen::default();
        self.totals.add(of, &seen);
        self.entries.insert(of, Entry { seen, advanced_at: now });
    }

    /// Drops the eighth of the removals, or of the expiries, with the smallest stamps. They are the same on all nodes.
    fn evict_earliest(&mut self, kind: SequenceKind) {
        let candidates = || self.entries.iter().filter(|(of, _)| of.kind() == kind);
        // Only the order matters, so stamps can pose as instants for `nth_time`.
        let time = |entry: &Entry| Instant::from_micros(entry.seen.last());
        let times: Vec<_> = candidates().map(|(_, entry)| time(entry)).collect();
        let last = nth_time(&times, times.len() / 8);
        let earliest = candidates().filter(|(_, entry)| time(entry) <= last);
        let earliest: Vec<Sequence> = earliest.map(|(of, _)| *of).collect();
        for sequence in earliest {
            self.forget(sequence);
        }
    }

    /// Evicts the eighth of the sequences that have been idle longest, except for expiries.
    fn evict_idle_sequences(&mut self) {
        let candidates = || self.entries.iter().filter(|(of, _)| of.kind() != SequenceKind::Expiry);
        let times: Vec<_> = candidates().map(|(_, entry)| entry.advanced_at).collect();
        let count = times.len() / 8 + 1;
        let cutoff = nth_time(&times, count - 1);
        // Many sequences can tie at the cutoff, so evict only as many of them as needed.
        let mut ties_left = count - times.iter().filter(|time| **time < cutoff).count();
        let mut oldest = Vec::with_capacity(count);
        for &(of, ref entry) in candidates() {
            let is_tie = entry.advanced_at == cutoff;
            if entry.advanced_at < cutoff || (is_tie && ties_left > 0) {
                ties_left -= usize::from(is_tie);
                oldest.push(of);
            }
        }
        for sequence in oldest {
            self.forget(sequence);
        }
    }

    /// Appends one page of at most `room` bytes, starting at `position`. Returns the start of the next page, if any.
    ///
    /// `extent_of` selects how much of each sequence to include, given when it last advanced and its number of gaps.
    pub(crate) fn write(
        &self,
        position: HistoryPosition,
        extent_of: impl Fn(&Sequence, Instant, usize) -> Extent,
        room: usize,
        bytes: &mut Vec<u8>,
    ) -> Option<HistoryPosition> {
        let end = bytes.len() + room;
        for (index, &(of, ref entry)) in self.entries.iter_from(position.of).enumerate() {
            let first = if of == position.of { position.version } else { 1 };
            if index == MAX_SCANNED {
                return Some(HistoryPosition { of, version: first });
            }
            let first_omitted_gap = match extent_of(&of, entry.advanced_at, entry.seen.gaps()) {
                Extent::End => break,
                Extent::Nothing => continue,
                Extent::UpToFirstGap => entry.seen.missing_from(first).next(),
                Extent::All => None,
            };
            let last_version = first_omitted_gap.map_or(entry.seen.last(), |gap| gap.first - 1);
            if first > last_version {
                continue;
            }
            let room = end.saturating_sub(bytes.len() + Extract::HEAD);
            if room < Extract::RANGE {
                return Some(HistoryPosition { of, version: first });
            }
            let mut missing =
                entry.seen.missing_from(first).take_while(|gap| gap.first <= last_version);
            let listed: Vec<Range> = missing.by_ref().take(room / Extract::RANGE).collect();
            let rest = missing.next();
            let last = rest.map_or(last_version, |rest| rest.first - 1);
            Extract::write(of, Range { first, last }, &listed, bytes);
            if let Some(rest) = rest {
                return Some(HistoryPosition { of, version: rest.first });
            }
        }
        None
    }

    /// Merges an extract of another node's history.
    pub(crate) fn learn(&mut self, now: Instant, extract: &Extract<'_>) {
        self.change(now, extract.of, |seen| seen.learn(extract.range, extract.missing()));
    }
}

/// The encoded form of a part of one sequence: a node has seen all versions in `range` except the `missing` ones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Extract<'a> {
    pub(crate) of: Sequence,
    pub(crate) range: Range,
    /// The encoded gaps, in ascending order.
    missing: &'a [u8],
}

impl<'a> Extract<'a> {
    /// Encoded size of an extract without gaps, and of each gap.
    const HEAD: usize = 29;
    const RANGE: usize = 16;

    /// Returns an extract with all versions up to `last`.
    pub(super) fn up_to(of: Sequence, last: u64) -> Self {
        Self { of, range: Range { first: 1, last }, missing: &[] }
    }

    fn write(of: Sequence, range: Range, missing: &[Range], bytes: &mut Vec<u8>) {
        bytes.push(of.is_shared.into());
        bytes.extend(of.writer.0.to_le_bytes());
        bytes.extend(of.generation_tag.to_le_bytes());
        bytes.extend((missing.len() as u32).to_le_bytes());
        for range in core::iter::once(&range).chain(missing) {
            bytes.extend(range.first.to_le_bytes());
            bytes.extend(range.last.to_le_bytes());
        }
    }

    /// Appends this extract as it was read.
    pub(super) fn append_to(&self, bytes: &mut Vec<u8>) {
        Self::write(self.of, self.range, &self.missing().collect::<Vec<_>>(), bytes);
    }

    /// Decodes extracts until one is malformed or out of order. A page therefore cannot repeat a sequence.
    pub(crate) fn all(bytes: &'a [u8]) -> impl Iterator<Item = Self> {
        let mut reader = Reader(bytes);
        let mut last = None;
        core::iter::from_fn(move || {
            let extract = Self::read(&mut reader)?;
            (last.replace(extract.of) < Some(extract.of)).then_some(extract)
        })
    }

    pub(crate) fn is_well_formed(bytes: &'a [u8]) -> bool {
        let mut reader = Reader(bytes);
        while !reader.0.is_empty() {
            if Self::read(&mut reader).is_none() {
                return false;
            }
        }
        true
    }

    /// Reads the next extract. Returns `None` if it is malformed.
    fn read(reader: &mut Reader<'a>) -> Option<Self> {
        let of = Sequence {
            is_shared: reader.flag()?,
            writer: ShortId(reader.fixed32()?),
            generation_tag: reader.fixed32()?,
        };
        let count = usize::try_from(reader.fixed32()?).ok()?;
        let range = to_range(reader.array()?);
        let missing = reader.slice(count.checked_mul(Self::RANGE)?)?;
        let extract = Self { of, range, missing };
        let mut next = range.first;
        let is_ascending = extract.missing().all(|range| {
            let is_next = next <= range.first && range.first <= range.last;
            next = range.last.saturating_add(1);
            is_next
        });
        let is_inside = next <= range.last.saturating_add(1);
        (range.first <= range.last && is_ascending && is_inside).then_some(extract)
    }

    fn missing(&self) -> impl Iterator<Item = Range> + 'a {
        self.missing.as_chunks().0.iter().map(|&bytes| to_range(bytes))
    }
}

fn to_range(bytes: [u8; Extract::RANGE]) -> Range {
    let both = u128::from_le_bytes(bytes);
    Range { first: both as u64, last: (both >> 64) as u64 }
}

/// Returns an entry's share of the digest, as specified in the module docs.
fn hash(cluster: HashKey, of: Sequence, seen: &Seen) -> u64 {
    let first = seen.missing_from(0).next().map_or(0, |range| range.first);
    let mut bytes = [0; 20];
    bytes[..4].copy_from_slice(&of.writer.0.to_le_bytes());
    bytes[4..12].copy_from_slice(&seen.last().to_le_bytes());
    bytes[12..].copy_from_slice(&first.to_le_bytes());
    cluster.hash(&bytes).wrapping_add(seen.gaps().saturating_sub(1) as u64)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOW: Instant = Instant::ORIGIN;

    fn writer(tag: u32) -> KeyWriter {
        let short = ShortId(tag);
        match tag.is_multiple_of(2) {
            true => KeyWriter::Shared { short, counts: true },
            false => KeyWriter::Owner { short, generation_tag: tag },
        }
    }

    fn sequence(tag: u32) -> Sequence {
        writer(tag).sequence()
    }

    fn version(number: u16) -> u64 {
        u64::from(number) << 20 | u64::from(number)
    }

    fn history(versions: &[(u32, u16)]) -> History {
        let mut history = History::new(HashKey::new(1, 2), 1_000);
        for &(tag, number) in versions {
            history.add(NOW, writer(tag), version(number));
        }
        history
    }

    /// Merges one history into another, in pages of `room` bytes.
    fn copy_history(from: &History, to: &mut History, room: usize) {
        let mut position = Some(HistoryPosition::FIRST);
        while let Some(next) = position {
            let mut page = Vec::new();
            position = from.write(next, |_, _, _| Extent::All, room, &mut page);
            assert!(page.len() <= room);
            let mut reader = Reader(&page);
            while !reader.0.is_empty() {
                to.learn(NOW, &Extract::read(&mut reader).unwrap());
            }
        }
    }

    fn versions() -> impl Strategy<Value = Vec<(u32, u16)>> {
        prop::collection::vec((0..4u32, 1..30u16), 0..60)
    }

    proptest! {
        #[test]
        fn histories_are_equal_after_an_exchange(
            one in versions(),
            other in versions(),
            room in 45..400usize,
        ) {
            let mut here = history(&one);
            let mut there = history(&other);
            copy_history(&there, &mut here, room);
            copy_history(&here, &mut there, room);
            for (tag, number) in one.into_iter().chain(other) {
                prop_assert!(here.has(sequence(tag), version(number)));
            }
            for (tag, number) in (0..4).flat_map(|tag| (1..30).map(move |number| (tag, number))) {
                let of = sequence(tag);
                let version = version(number);
                prop_assert_eq!(here.has(of, version), there.has(of, version));
            }
            prop_assert_eq!(here.digest(), there.digest());
        }

        #[test]
        fn malformed_extracts_do_not_panic(mut bytes: Vec<u8>, flip: prop::sample::Index) {
            let mut page = Vec::new();
            history(&[(1, 1), (1, 4), (2, 3)]).write(HistoryPosition::FIRST, |_, _, _| Extent::All, 1_000, &mut page);
            let index = flip.index(page.len());
            page[index] = page[index].wrapping_add(bytes.len() as u8);
            bytes.truncate(100);
            for bytes in [bytes, page] {
                let mut history = history(&[(1, 2)]);
                let mut reader = Reader(&bytes);
                while let Some(extract) = Extract::read(&mut reader) {
                    history.learn(NOW, &extract);
                }
            }
        }
    }

    #[test]
    fn full_history_evicts_idle_sequences() {
        let mut history = History::new(HashKey::new(1, 2), 16);
        for tag in 0..100 {
            history.add(NOW + core::time::Duration::from_secs(tag.into()), writer(tag), 1);
        }
        assert!((14..=16).contains(&history.len()) && !history.knows(sequence(0)));
        assert!((90..100).all(|tag| history.knows(sequence(tag))));
        (0..100).for_each(|tag| history.forget(sequence(tag)));
        assert_eq!((history.totals.gaps, history.digest()), (0, 0));
    }

    #[test]
    fn deleted_versions_survive_gap_shedding() {
        let mut history = History::new(HashKey::new(1, 2), 16);
        history.add_deleted(NOW, writer(1), version(1));
        (1..1_000).for_each(|number| history.add(NOW, writer(1), version(2 * number)));
        assert!(history.has(sequence(1), version(1)) && !history.has(sequence(1), version(2)));
    }

    #[test]
    fn removals_evict_only_earlier_removals() {
        let mut history = history(&[(2, 1)]);
        let removal = Sequence::of_removal;
        (1..10_000)
            .for_each(|key| history.learn(NOW, &Extract::up_to(removal(key), version(key as u16))));
        assert!(history.has(sequence(2), version(1)) && history.len() <= 1 + 125);
        assert!((9_900..10_000).all(|key| history.has(removal(key), 1)));
    }

    #[test]
    fn expiries_evict_only_earlier_expiries() {
        let mut history = History::new(HashKey::new(1, 2), 16);
        for tag in 0..15 {
            history.add(NOW, writer(tag), 1);
        }
        history.learn(NOW, &Extract::up_to(Sequence::of_removal(1), 1));
        let digest = history.digest();
        for key in 1..1_000 {
            history.learn(NOW, &Extract::up_to(Sequence::of_expiry(key), version(key as u16)));
        }
        assert_eq!((history.len(), history.digest()), (16 + 2, digest));
        assert!([998, 999].iter().all(|&key| history.has(Sequence::of_expiry(key), 1)));
    }

    #[test]
    fn number_of_missing_ranges_is_bounded() {
        let mut history = History::new(HashKey::new(1, 2), 16);
        (1..1_000).for_each(|number| history.add(NOW, writer(1), version(2 * number)));
        assert!(history.totals.gaps <= 32);
        assert!(history.has(sequence(1), version(1_998)), "recent versions are kept");
    }

    #[test]
    fn busy_writer_does_not_evict_versions_of_a_quiet_writer() {
        let mut history = History::new(HashKey::new(1, 2), 16);
        for number in 1..1_000 {
            history.add(NOW, writer(1), version(2 * number));
            if number % 250 == 0 {
                history.add(NOW, writer(2), version(number));
            }
        }
        assert!([250, 500, 750].iter().all(|&number| history.has(sequence(2), version(number))));
    }
}
