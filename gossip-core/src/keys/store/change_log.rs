//! The log of changes of shared keys, which a driver appends to its keys file.
//!
//! The log has the [export format](super::saved), so an export and the changes after it restore as one. It lists every
//! version that the store accepted, the time, what the history learned from peers, and the history entries that take
//! the place of tombstones and expired values. A replay cannot derive those: a paged export may have missed the record,
//! and a zombie's tombstone may follow it.

use alloc::vec::Vec;

use super::history::Extract;
use super::{Store, saved};
use crate::Instant;
use crate::wire::NOT_A_RUMOR;

/// The changes that the driver has yet to take.
#[derive(Clone, Debug, Default)]
pub(super) struct ChangeLog {
    bytes: Vec<u8>,
    /// The last time in `bytes`.
    time: Option<Instant>,
}

impl ChangeLog {
    /// Logs the time, which applies to the entries after it.
    pub(super) fn add_time(&mut self, now: Instant) {
        if self.time.replace(now) != Some(now) {
            saved::append_time(&mut self.bytes, now);
        }
    }
}

impl Store {
    /// Logs the new version in a slot, if that is a shared key.
    pub(crate) fn log_key(&mut self, now: Instant, slot: u32) {
        let Some(mut log) = self.change_log.take() else { return };
        if let Some(record) = self.record(slot, NOT_A_RUMOR, now)
            && record.writer.is_shared()
        {
            log.add_time(now);
            saved::append_key(&mut log.bytes, &record);
        }
        self.change_log = Some(log);
    }

    /// Logs an extract if it has changed the history, whose digests were `before`. Like the log, those cover only
    /// shared keys.
    pub(crate) fn log_extract(&mut self, extract: &Extract<'_>, before: [u64; 2]) {
        if let Some(log) = &mut self.change_log
            && self.history.digests() != before
        {
            saved::append_extract(&mut log.bytes, extract);
        }
    }

    pub(crate) fn unexported_bytes(&self) -> usize {
        self.change_log.as_ref().map_or(0, |log| log.bytes.len())
    }

    /// Takes the changes, which end with the time. The first call starts the log.
    pub(crate) fn take_changes(&mut self, now: Instant) -> Vec<u8> {
        let mut log = self.change_log.replace(ChangeLog::default()).unwrap_or_default();
        log.add_time(now);
        log.bytes
    }
}
