//! The export format: a series of length-prefixed entries.
//!
//! An export has the history of shared keys, then the keys themselves. A [log of changes](super::change_log) also
//! has times.

use alloc::vec::Vec;
use core::time::Duration;

use super::history::{Extent, Extract};
use super::{Store, StoredKey};
use crate::Instant;
use crate::keys::message::{ExtraTtl, KeyRecord};
use crate::time::millis;
use crate::wire::keys::{HistoryPosition, Sequence};
use crate::wire::{NOT_A_RUMOR, Reader};

/// Size of an entry's length prefix.
const LENGTH: usize = 4;

/// Flag in the length prefix that marks a history entry.
const HISTORY: u32 = 1 << 31;

/// The prefix of a time, which is longer than any record. The node's time follows, as 64 bits of microseconds.
const TIME: u32 = 1 << 30;

/// Limits of one export page, which bound how long a driver holds its lock.
const PAGE_SLOTS: usize = 1_024;
const PAGE_BYTES: usize = 1 << 18;

/// An entry of an export.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Saved<'a> {
    Key(KeyRecord<'a>),
    /// Extracts of the history.
    History(&'a [u8]),
    /// The time at which the keys after it had their ages.
    Time(Instant),
}

impl Store {
    /// Appends one page of the export. Returns the position of the next page, if any.
    ///
    /// Position 0 is the history, and position n starts at slot n - 1. The store can change between pages, so the
    /// history comes first: it must not contain a version whose key the export has missed.
    pub(crate) fn save_shared(
        &self,
        now: Instant,
        position: usize,
        bytes: &mut Vec<u8>,
    ) -> Option<usize> {
        let slots = self.records.slot_count();
        let Some(first) = position.checked_sub(1) else {
            self.save_history(bytes);
            return (slots > 0).then_some(1);
        };
        let full = bytes.len() + PAGE_BYTES;
        for slot in first..slots {
            if slot - first == PAGE_SLOTS || bytes.len() >= full {
                return Some(slot + 1);
            }
            let slot = slot as u32;
            if self.records.get(slot).is_some_and(StoredKey::is_shared)
                && let Some(record) = self.record(slot, NOT_A_RUMOR, now)
            {
                append_key(bytes, &record);
            }
        }
        None
    }

    fn save_history(&self, bytes: &mut Vec<u8>) {
        if self.history.len() == 0 {
            return;
        }
        let extent_of =
            |of: &Sequence, _, _| if of.is_shared { Extent::All } else { Extent::Nothing };
        append_history(bytes, |bytes| {
            let mut position = Some(HistoryPosition::FIRST);
            while let Some(next) = position {
                position = self.history.write(next, extent_of, HISTORY as usize / 2, bytes);
            }
        });
    }
}

fn append_history(bytes: &mut Vec<u8>, write_extracts: impl FnOnce(&mut Vec<u8>)) {
    let start = bytes.len() + LENGTH;
    bytes.resize(start, 0);
    write_extracts(bytes);
    let len = (bytes.len() - start) as u32 | HISTORY;
    bytes[start - LENGTH..start].copy_from_slice(&len.to_le_bytes());
}

pub(super) fn append_extract(bytes: &mut Vec<u8>, extract: &Extract<'_>) {
    append_history(bytes, |bytes| extract.append_to(bytes));
}

pub(super) fn append_time(bytes: &mut Vec<u8>, time: Instant) {
    bytes.extend(TIME.to_le_bytes());
    bytes.extend(time.as_micros().to_le_bytes());
}

pub(crate) fn append_key(bytes: &mut Vec<u8>, record: &KeyRecord<'_>) {
    let start = bytes.len() + LENGTH;
    let longest = KeyRecord::OVERHEAD + record.key.len() + record.value.len();
    bytes.resize(start + longest, 0);
    let written =
        postcard::to_slice(&(record, record.extra_ttl), &mut bytes[start..]).expect("it has room");
    let len = written.len();
    bytes[start - LENGTH..start].copy_from_slice(&(len as u32).to_le_bytes());
    bytes.truncate(start + len);
}

/// Reads entries. Yields `None` in place of the first one that is malformed, and nothing after it.
pub(crate) fn read_saved(bytes: &[u8]) -> impl Iterator<Item = Option<Saved<'_>>> + Clone {
    let mut rest = bytes;
    core::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let mut reader = Reader(core::mem::take(&mut rest));
        let entry = read(&mut reader);
        if entry.is_some() {
            rest = reader.0;
        }
        Some(entry)
    })
}

fn read<'a>(reader: &mut Reader<'a>) -> Option<Saved<'a>> {
    let len = reader.fixed32()?;
    if len == TIME {
        return Some(Saved::Time(Instant::from_micros(u64::from_le_bytes(reader.array()?))));
    }
    let body = reader.slice(usize::try_from(len & !HISTORY).ok()?)?;
    if len & HISTORY != 0 {
        return Extract::is_well_formed(body).then_some(Saved::History(body));
    }
    let record = KeyRecord::read(body)?;
    (record.writer.is_shared() && record.has_value()).then_some(Saved::Key(record))
}

/// Ages a record by the node's `downtime`. A tombstone keeps its age, because peers that were down still need it.
pub(crate) fn with_downtime(record: KeyRecord<'_>, downtime: Duration) -> KeyRecord<'_> {
    if record.deleted { record } else { with_added_age(record, downtime) }
}

pub(crate) fn with_added_age(record: KeyRecord<'_>, time: Duration) -> KeyRecord<'_> {
    let age = time.saturating_add(Duration::from_millis(record.age.into()));
    // The age that does not fit 32 bits is deducted from the extra TTL.
    let excess = u64::try_from(age.as_millis() - u128::from(millis(age))).unwrap_or(u64::MAX);
    KeyRecord {
        age: millis(age),
        extra_ttl: ExtraTtl(record.extra_ttl.0.saturating_sub(excess)),
        ..record
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use proptest::prelude::*;

    use super::*;
    use crate::id::ShortId;
    use crate::keys::message::Value;
    use crate::keys::store::sequence::KeyWriter;

    fn record(key: &[u8]) -> KeyRecord<'_> {
        KeyRecord {
            round: NOT_A_RUMOR,
            age: u32::MAX - 5_000,
            writer: KeyWriter::Shared { short: ShortId(u32::MAX), counts: true },
            stamp: u64::MAX,
            deleted: false,
            ttl: Some(u32::MAX),
            extra_ttl: ExtraTtl(u64::MAX),
            key,
            value: Value::Whole(&[7; 300]),
        }
    }

    #[test]
    fn longest_record_round_trips() {
        let mut bytes = vec![];
        append_key(&mut bytes, &record(&[1; 255]));
        append_key(&mut bytes, &record(&[2]));
        let read: Vec<_> = read_saved(&bytes).collect();
        assert_eq!(read, [&[1; 255][..], &[2]].map(|key| Some(Saved::Key(record(key)))));
        let cut = read_saved(&bytes[..bytes.len() - 1]);
        assert_eq!(cut.map(|record| record.is_some()).collect::<Vec<_>>(), [true, false]);
    }

    #[test]
    fn key_ages_beyond_32_bits_and_tombstone_does_not_age() {
        let after = |downtime| {
            let record = with_downtime(record(b"a"), downtime);
            (record.age, record.extra_ttl)
        };
        assert_eq!(after(Duration::from_secs(2)), (u32::MAX - 3_000, ExtraTtl(u64::MAX)));
        assert_eq!(after(Duration::from_secs(7)), (u32::MAX, ExtraTtl(u64::MAX - 2_000)));
        assert_eq!(after(Duration::MAX), (u32::MAX, ExtraTtl(0)));
        let tombstone = KeyRecord { deleted: true, ..record(b"a") };
        assert_eq!(with_downtime(tombstone, Duration::MAX), tombstone);
    }

    #[test]
    fn node_owned_and_valueless_records_are_rejected() {
        for refused in [
            KeyRecord {
                writer: KeyWriter::Owner { short: ShortId(1), generation_tag: 2 },
                ..record(b"a")
            },
            KeyRecord { value: Value::Absent(300), ..record(b"a") },
        ] {
            let mut bytes = vec![];
            append_key(&mut bytes, &refused);
            assert_eq!(read_saved(&bytes).collect::<Vec<_>>(), [None]);
        }
    }

    proptest! {
        #[test]
        fn reading_stops_at_the_first_malformed_entry(bytes: Vec<u8>, flip: prop::sample::Index) {
            let mut whole = vec![];
            append_key(&mut whole, &record(&[1; 9]));
            append_key(&mut whole, &record(b"b"));
            let index = flip.index(whole.len());
            whole[index] = whole[index].wrapping_add(bytes.len() as u8);
            for bytes in [bytes, whole] {
                let read: Vec<_> = read_saved(&bytes).collect();
                prop_assert!(read.len() <= bytes.len() / LENGTH + 1);
                prop_assert!(read.iter().rev().skip(1).all(Option::is_some));
            }
        }
    }
}
