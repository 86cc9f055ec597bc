//! Writes the snapshot and the keys file, off the driver's thread.

use std::error::Error;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Engine, State};
use crate::error::KeysFileError;
use crate::files::Snapshot;
use crate::files::keys_log::Batch;
use crate::files::keys_writer::RestoredKeys;
use crate::files::keys_writer::{Flush, KeysWriter};
use crate::files::snapshot_writer::SnapshotWriter;
use crate::resolver::spawn_thread;
use crate::shared::DriverState;
use crate::trace::{self, Entry};
use crate::{Pending, Report, Warning};

impl Engine {
    /// Writes files on a thread of its own, since a disk may take long. A paused clock would not wait for it.
    pub(crate) fn spawn_file_write(self: &Arc<Self>, write: fn(&Self)) {
        let engine = Arc::clone(self);
        if self.link.clock.is_paused()
            || spawn_thread("gossip-files", move || write(&engine)).is_err()
        {
            write(self);
        }
    }

    /// Leaves the node's files as they are from now on, to simulate a power loss. Not part of the public API.
    #[doc(hidden)]
    #[cfg(feature = "test-util")]
    pub fn abandon_files(&self) {
        let mut state = self.shared.lock();
        state.snapshot_writer = None;
        state.keys_writer = None;
    }

    /// Returns what to write, and where.
    fn next_snapshot(&self) -> Option<(PathBuf, Snapshot)> {
        let state = self.shared.lock();
        // A write that begins after the shutdown would overwrite the file of the next generation.
        if !state.owns_files() || state.driver == DriverState::Stopped {
            return None;
        }
        let writer = state.snapshot_writer.as_ref()?;
        Some((writer.path.clone(), writer.next(&state.node, state.seeds.restored())))
    }

    /// Writes the snapshot, if there is a file for it.
    pub(crate) fn save_snapshot(&self) {
        // The state is read under the file lock, so an older state never overwrites a newer one.
        let _file_lock = self.file_lock.lock();
        let Some((path, snapshot)) = self.next_snapshot() else { return };
        let result = snapshot.save(&path);
        // The command wakes the driver, which otherwise does not know of the next period.
        self.shared.command(|state, now| {
            state.report_write(&path, result.as_ref().err());
            if let Some(snapshot_writer) = &mut state.snapshot_writer {
                snapshot_writer.finish_write(now, snapshot, result);
            }
        });
    }

    /// Writes batches to the keys file, if there is one, until none is due.
    pub(crate) fn save_keys(&self) {
        let log = self.shared.lock().keys_writer.as_ref().map(|writer| Arc::clone(&writer.log));
        let Some(log) = log else { return };
        let mut log = log.lock();
        while let Some(batch) = self.next_keys_batch() {
            let result = log.write(&batch);
            let finish = |state: &mut State, now| {
                let Some(mut writer) = state.keys_writer.take() else { return };
                writer.finish_batch(now, &batch, result);
                state.report_write(writer.file.path(), writer.write_error());
                state.keys_writer = Some(writer);
            };
            // A log subscriber may panic, which must not end the writes.
            let _ = catch_unwind(AssertUnwindSafe(|| self.shared.update(finish)));
            self.keys_written.notify();
        }
    }

    fn next_keys_batch(&self) -> Option<Batch> {
        let mut state = self.shared.lock();
        let owns_files = state.owns_files() && state.driver != DriverState::Stopped;
        let State { keys_writer, node, .. } = &mut *state;
        let writer = keys_writer.as_mut().filter(|_| owns_files)?;
        let batch = writer.next_batch(self.now(), self.link.clock.wall(), node);
        let has_deadline = writer.deadline(node).is_some();
        drop(state);
        if has_deadline {
            self.link.wake_driver();
        }
        batch
    }

    /// Writes the last changes of a node that is stopping, on this thread.
    pub(crate) fn save_last_keys(&self) {
        if let Some(writer) = &mut self.shared.lock().keys_writer {
            writer.on_stop();
        }
        self.save_keys();
    }

    /// Like [`save_last_keys`](Self::save_last_keys), but blocks only if a change is not on disk yet.
    pub(crate) fn save_unsaved_keys(&self) {
        let is_unsaved = |state: &State| {
            state.keys_writer.as_ref().is_some_and(|it| it.has_unsaved(&state.node))
        };
        if self.shared.view(is_unsaved) {
            self.save_last_keys();
        }
    }

    /// Starts to write the changes so far. Returns `None` without a keys file.
    pub(crate) fn begin_flush(self: &Arc<Self>) -> Option<Flush> {
        let mut state = self.shared.lock();
        let State { keys_writer, node, .. } = &mut *state;
        let writer = keys_writer.as_mut()?;
        let flush = writer.begin_flush(node);
        let needs_thread = writer.needs_thread(self.now(), node);
        let awaits_retry = writer.write_error().is_some();
        drop(state);
        if needs_thread {
            self.spawn_file_write(Self::save_keys);
        } else if awaits_retry {
            // The flush has brought the retry forward.
            self.link.wake_driver();
        }
        Some(flush)
    }

    /// Waits until the changes so far are on disk, or a write fails.
    pub(crate) fn flush(self: &Arc<Self>) -> Pending<Result<(), Arc<KeysFileError>>> {
        let file = self.shared.view(|state| Some(state.keys_writer.as_ref()?.file.clone()));
        let Some((file, flush)) = file.zip(self.begin_flush()) else {
            return Pending::ready(Ok(()));
        };
        let shared = Arc::clone(&self.shared);
        Pending::new(&self.keys_written, move || {
            shared.view(|state| {
                let has_stopped = state.driver == DriverState::Stopped;
                let outcome = state
                    .keys_writer
                    .as_ref()
                    .and_then(|writer| writer.outcome(flush, has_stopped));
                let stopped = || file.failed("write", io::Error::other("the node has stopped"));
                outcome.or_else(|| has_stopped.then(|| Err(Arc::new(stopped()))))
            })
        })
    }
}

impl State {
    /// Takes over the writers after their first write. The start has already logged their warnings.
    pub(crate) fn attach_files(
        &mut self,
        now: gossip_core::Instant,
        snapshot: Option<SnapshotWriter>,
        keys: Option<KeysWriter>,
    ) {
        if let Some(writer) = &snapshot {
            self.warn_at_start(now, &writer.path, writer.was_damaged, writer.write_error());
        }
        if let Some(writer) = &keys {
            let was_damaged = writer.restored == RestoredKeys::Damaged;
            self.warn_at_start(now, writer.file.path(), was_damaged, writer.write_error());
        }
        self.snapshot_writer = snapshot;
        self.keys_writer = keys;
    }

    /// Logs a failed first write, and keeps a file's warnings for early subscribers.
    fn warn_at_start(
        &mut self,
        now: gossip_core::Instant,
        path: &Path,
        was_damaged: bool,
        error: Option<&(impl Error + 'static)>,
    ) {
        if was_damaged {
            self.startup_warnings.record(now, &Warning::FileDamaged { path: path.to_owned() });
        }
        let failure = error.map(|error| Report(error).to_string());
        if let Some(warning) = self.warning_filter.on_file_write(path, failure) {
            trace::warning(self.node.local().id(), &warning);
            self.startup_warnings.record(now, &warning);
        }
    }

    /// Warns of a file that cannot be written, once for each reason, and logs its recovery.
    fn report_write(&mut self, path: &Path, error: Option<&(impl Error + 'static)>) {
        if error.is_none() && self.warning_filter.write_failures().any(|(failed, _)| failed == path)
        {
            self.log.push(Entry::FileWritten(path.to_owned()));
        }
        let failure = error.map(|error| Report(error).to_string());
        self.warnings.extend(self.warning_filter.on_file_write(path, failure));
    }
}
