//! Writes the snapshot and the keys file, off the driver's thread.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::{Engine, State};
use crate::files::Snapshot;
use crate::files::keys_writer::KeysWriter;
use crate::files::snapshot_writer::SnapshotWriter;
use crate::resolver::spawn_thread;
use crate::trace::{self, Entry};
use crate::{Report, Warning};

/// Pause between two pages of keys, in which the driver can take the lock.
const PAGE_PAUSE: Duration = Duration::from_micros(100);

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
        if !state.owns_files() {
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

    /// Writes the shared keys, if there is a file for them.
    pub(crate) fn save_keys(&self) {
        // The state is read under the file lock, so an older state never overwrites a newer one.
        let _file_lock = self.file_lock.lock();
        let begin = self.instant();
        let (file, mut export) = {
            let state = self.shared.lock();
            if !state.owns_files() {
                return;
            }
            let Some(writer) = &state.keys_writer else { return };
            let export = writer.export(&state.node, self.now(), self.link.clock.wall());
            (writer.file.clone(), export)
        };
        while export.read(&self.shared.lock().node, self.now()) {
            // Locking again immediately would starve the driver.
            thread::sleep(PAGE_PAUSE);
        }
        let result = export.save(&file);
        // The command wakes the driver, which otherwise does not know of the next period.
        self.shared.command(|state, now| {
            state.report_write(file.path(), result.as_ref().err());
            if let Some(writer) = &mut state.keys_writer {
                writer.finish_write(now, self.instant() - begin, result);
            }
        });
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
            self.warn_at_start(now, writer.file.path(), writer.was_damaged, writer.write_error());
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
