//! Decides what to write to the keys file and when, and tracks which changes are on disk.
//!
//! One thread at a time takes a [`Batch`] with all changes since the last one, and syncs it (group commit). When the
//! log has outgrown its checkpoint, each batch also brings a page of a new checkpoint, so writes never wait for a whole
//! one.

use std::sync::Arc;
use std::time::Duration;

use gossip_core::Instant;
use parking_lot::Mutex;

use super::keys_log::{Batch, KeysLog, Page};
use super::{KeysFile, frame};
use crate::Node;
use crate::error::KeysFileError;

/// Minimum time between batches that nobody waits for, such as those of replicated writes.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);

/// Time from a failed write to the next attempt, if it was the first failure or a new flush waits.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The limit to which that time doubles otherwise, because each attempt writes a whole checkpoint.
const MAX_RETRY_INTERVAL: Duration = Duration::from_secs(32);

/// The factor by which the log may exceed its checkpoint. Checkpoints then add at most half to the bytes written.
const LOG_FACTOR: usize = 2;

/// The size up to which the log of a small store may grow regardless.
const MIN_LOG_BYTES: usize = 1 << 20;

/// The size beyond which changes that wait for a slow disk are dropped from memory, for a checkpoint to cover them.
const MAX_PENDING_BYTES: usize = 64 << 20;

/// A pending flush.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flush {
    /// The batch that has the last change before it.
    batch: u64,
    /// The number of failed writes before it.
    failures: u64,
}

/// What a start has found in the keys file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RestoredKeys {
    #[default]
    NoFile,
    None,
    Some,
    Damaged,
}

/// A node's keys file and its write schedule.
pub(crate) struct KeysWriter {
    pub(crate) file: KeysFile,
    /// Locked by the thread that writes, before the node's state.
    pub(crate) log: Arc<Mutex<KeysLog>>,
    /// Whether a thread has been started that will look for the next batch.
    has_thread: bool,
    /// When the next batch may begin, if nobody waits for it.
    next_at: Instant,
    /// The deadline after the last input.
    announced: Option<Instant>,
    /// The number of the last batch with changes that was taken, that is on disk, and that somebody waits for.
    taken: u64,
    saved: u64,
    awaited: u64,
    /// Whether the next batch is needed for its time, even without changes.
    needs_time: bool,
    /// Whether the next batch is due at once, however the one in progress ends.
    is_stopping: bool,
    /// Whether the log lacks changes that only a checkpoint from its first page on can supply.
    has_gap: bool,
    /// Whether the log has all changes up to the last batch.
    can_append: bool,
    next_page: Option<usize>,
    checkpoint_len: usize,
    pub(super) log_len: usize,
    failures: u64,
    failed_at: Instant,
    /// The time from the next failure to its retry.
    backoff: Duration,
    /// The error of the last write, until the changes are on disk again.
    failure: Option<Arc<KeysFileError>>,
    pub(crate) restored: RestoredKeys,
    /// The last error.
    pub(crate) error: Option<Arc<KeysFileError>>,
}

impl KeysWriter {
    /// Creates a writer whose first batch begins a checkpoint.
    pub(super) fn new(now: Instant, file: KeysFile, log: KeysLog) -> Self {
        Self {
            file,
            log: Arc::new(Mutex::new(log)),
            has_thread: false,
            next_at: now,
            announced: None,
            taken: 0,
            saved: 0,
            awaited: 0,
            needs_time: false,
            is_stopping: false,
            has_gap: true,
            can_append: false,
            next_page: None,
            checkpoint_len: 0,
            log_len: 0,
            failures: 0,
            failed_at: now,
            backoff: RETRY_INTERVAL,
            failure: None,
            restored: RestoredKeys::NoFile,
            error: None,
        }
    }

    /// Returns the error of the last write, if it failed.
    pub(crate) fn write_error(&self) -> Option<&KeysFileError> {
        self.failure.as_deref()
    }

    /// Makes the file record the current time, against which a restart measures TTLs.
    pub(crate) fn record_time(&mut self) {
        self.needs_time = true;
    }

    /// Makes a last batch due, even after a failure. Its frame also shows that the one before it was not torn.
    pub(crate) fn on_stop(&mut self) {
        self.record_time();
        self.is_stopping = true;
    }

    /// Bounds the memory of the changes that wait. Returns whether the driver has yet to learn of a deadline.
    pub(crate) fn on_input(&mut self, now: Instant, node: &mut Node) -> bool {
        if node.keys().unexported_bytes() > MAX_PENDING_BYTES {
            drop(node.export_shared_changes(now));
            self.taken += 1;
            self.has_gap = true;
        }
        let deadline = self.deadline(node);
        std::mem::replace(&mut self.announced, deadline) != deadline && deadline.is_some()
    }

    /// Asks for the changes so far to be written without delay.
    pub(crate) fn begin_flush(&mut self, node: &Node) -> Flush {
        self.awaited = self.taken + u64::from(node.keys().unexported_bytes() > 0);
        if self.failure.is_some() {
            self.next_at = self.failed_at + RETRY_INTERVAL;
        }
        Flush { batch: self.awaited, failures: self.failures }
    }

    pub(crate) fn has_unsaved(&self, node: &Node) -> bool {
        self.saved < self.taken || node.keys().unexported_bytes() > 0
    }

    pub(crate) fn is_saved(&self, flush: Flush) -> bool {
        self.saved >= flush.batch
    }

    /// Returns the result of a flush, once its changes are on disk or a write has failed since it began.
    pub(crate) fn outcome(
        &self,
        flush: Flush,
        has_stopped: bool,
    ) -> Option<Result<(), Arc<KeysFileError>>> {
        if self.is_saved(flush) {
            return Some(Ok(()));
        }
        self.failure.clone().filter(|_| has_stopped || self.failures > flush.failures).map(Err)
    }

    /// Returns when the next batch is due, if there is anything to write.
    fn due(&self, node: &Node) -> Option<Instant> {
        let has_work = self.has_gap || self.needs_time || node.keys().unexported_bytes() > 0;
        let is_awaited = self.awaited > self.saved && self.failure.is_none();
        if self.is_stopping || self.next_page.is_some() || (has_work && is_awaited) {
            return Some(Instant::ORIGIN);
        }
        has_work.then_some(self.next_at)
    }

    /// Returns when to call [`needs_thread`](Self::needs_thread).
    pub(crate) fn deadline(&self, node: &Node) -> Option<Instant> {
        self.due(node).filter(|_| !self.has_thread)
    }

    /// Returns whether the caller must start a thread, which then takes batches until none is due.
    pub(crate) fn needs_thread(&mut self, now: Instant, node: &Node) -> bool {
        let is_needed = self.deadline(node).is_some_and(|deadline| deadline <= now);
        self.has_thread |= is_needed;
        is_needed
    }

    /// Takes the next batch, if one is due. The caller holds the [`log`](Self::log) until it has finished the batch.
    pub(crate) fn next_batch(
        &mut self,
        now: Instant,
        wall: Option<u64>,
        node: &mut Node,
    ) -> Option<Batch> {
        if self.due(node).is_none_or(|due| due > now) {
            self.has_thread = false;
            return None;
        }
        let is_outgrown = self.next_page.is_none()
            && self.log_len > MIN_LOG_BYTES.max(LOG_FACTOR * self.checkpoint_len);
        let begins_checkpoint = self.has_gap || is_outgrown;
        if begins_checkpoint {
            self.can_append &= !self.has_gap;
            self.has_gap = false;
            self.next_page = Some(0);
            self.checkpoint_len = 0;
        }
        let has_changes = node.keys().unexported_bytes() > 0;
        self.taken += u64::from(has_changes);
        let mut changes = node.export_shared_changes(now);
        if begins_checkpoint && !self.can_append {
            // The pages have these changes. What the disk refused may be far larger than the store.
            changes = node.export_shared_changes(now);
        }
        let appends = self.can_append && (has_changes || self.needs_time);
        self.needs_time = false;
        self.is_stopping = false;
        self.log_len += frame::HEADER + changes.len();
        let page = self.next_page.map(|place| {
            let mut bytes = Vec::new();
            self.next_page = node.export_shared_page(now, place, &mut bytes);
            self.checkpoint_len += bytes.len();
            Page { bytes, is_first: begins_checkpoint, is_last: self.next_page.is_none() }
        });
        Some(Batch { number: self.taken, written_at: wall.unwrap_or(0), changes, appends, page })
    }

    /// Records the result of writing a batch.
    pub(crate) fn finish_batch(
        &mut self,
        now: Instant,
        batch: &Batch,
        result: Result<(), KeysFileError>,
    ) {
        if let Err(error) = result {
            self.failure = Some(Arc::new(error));
            self.error.clone_from(&self.failure);
            self.failures += 1;
            self.has_gap = true;
            self.next_page = None;
            self.failed_at = now;
            self.next_at = now + self.backoff;
            self.backoff = MAX_RETRY_INTERVAL.min(self.backoff * 2);
            return;
        }
        let ends_checkpoint = batch.page.as_ref().is_some_and(|page| page.is_last);
        if ends_checkpoint {
            self.can_append = true;
            self.log_len = 0;
        }
        if batch.appends || ends_checkpoint {
            self.saved = batch.number;
            self.failure = None;
            self.backoff = RETRY_INTERVAL;
            self.next_at = now + BATCH_INTERVAL;
        }
    }
}
