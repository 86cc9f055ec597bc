//! Restores shared keys at startup, and decides when to write them.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use gossip_core::Instant;

use crate::clock::Clock;
use crate::error::KeysFileError;
use crate::files::{KeysFile, SavedKeys, is_disk_full};
use crate::{Node, trace};

/// Time between two checks whether the file is out of date.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Factor by which the time between two writes exceeds the time that a write takes.
const IDLE_FACTOR: u32 = 20;

/// Number of rewrites per grace period. After a restart, tombstones and TTLs continue from the ages in the file.
const REWRITES_PER_GRACE: u32 = 8;

/// A node's keys file and its write schedule.
pub(crate) struct KeysWriter {
    pub(crate) file: KeysFile,
    /// The fingerprint of the keys in the file, and when it was written; `None` if the last write has failed.
    written: Option<(u64, Instant)>,
    /// The content of a file without a history, until a copy of it is written.
    unwritten_copy: Option<Arc<SavedKeys>>,
    /// When to check whether the file is out of date; `None` while a thread writes it.
    pub(crate) deadline: Option<Instant>,
    /// Whether the file was damaged at the start.
    pub(crate) was_damaged: bool,
    /// The last error.
    pub(crate) error: Option<Arc<KeysFileError>>,
}

/// A write in progress. The keys are read one page at a time.
pub(crate) struct Export {
    saved: SavedKeys,
    /// The old file, to be copied before it is replaced.
    copy: Option<Arc<SavedKeys>>,
    fingerprint: u64,
    at: Instant,
    /// Where the next page begins.
    next: Option<usize>,
}

impl Export {
    /// Reads some more keys, for less than a millisecond. Returns whether there are more.
    pub(crate) fn read(&mut self, node: &Node, now: Instant) -> bool {
        self.next =
            self.next.and_then(|at| node.export_shared_page(now, at, &mut self.saved.bytes));
        self.next.is_some()
    }

    pub(crate) fn save(self, file: &KeysFile) -> Result<Self, KeysFileError> {
        if let Some(copy) = &self.copy {
            file.old().save(copy)?;
        }
        file.save(&self.saved)?;
        Ok(self)
    }
}

impl KeysWriter {
    /// Restores the keys from the file, and rewrites it.
    ///
    /// # Errors
    ///
    /// The file cannot be read, or cannot be written for another reason than a full disk.
    pub(crate) fn start(
        clock: &Clock,
        node: &mut Node,
        file: KeysFile,
    ) -> Result<Self, KeysFileError> {
        let id = node.local().id();
        let now = clock.now();
        let mut writer = Self {
            file: file.clone(),
            written: None,
            unwritten_copy: None,
            deadline: Some(now + CHECK_INTERVAL),
            was_damaged: false,
            error: None,
        };
        match writer.restore(clock, node, &file) {
            Ok(restored) => trace::keys_restored(id, restored),
            Err(error @ KeysFileError::File { .. }) => return Err(error),
            Err(error) => {
                trace::keys_file(id, &error);
                trace::keys_moved_aside(id, &file.move_aside()?);
                writer.was_damaged = true;
                writer.error = Some(Arc::new(error));
                if file.restore_moved()? {
                    match writer.restore(clock, node, &file) {
                        Ok(restored) => trace::keys_restored(id, restored),
                        Err(_) => drop(file.move_aside()?),
                    }
                }
            }
        }
        let merged = writer.restore_overflow(clock, node)?;
        // Discard the events for the restored keys, because there is no subscriber yet.
        while node.poll_event().is_some() {}
        let mut export = writer.export(node, now, clock.wall());
        while export.read(node, now) {}
        match export.save(&file) {
            Err(error) if !is_disk_full(&error) => return Err(error),
            result => writer.finish_write(clock.now(), Duration::ZERO, result),
        }
        if writer.written.is_some() {
            // A file that remains is merged again at the next start.
            for file in merged {
                let _ = std::fs::remove_file(file.path());
            }
        }
        Ok(writer)
    }

    /// Keeps the restored file if it exceeds a limit, and merges the files that earlier starts kept. Returns those that
    /// now fit.
    fn restore_overflow(
        &mut self,
        clock: &Clock,
        node: &mut Node,
    ) -> Result<Vec<KeysFile>, KeysFileError> {
        let (earlier, next) = self.file.overflow_files();
        if let Some(setting) = node.keys().restore_limit() {
            self.file.move_to(&next)?;
            self.report_overflow(node, next, setting);
        }
        let mut merged = Vec::new();
        // The history of a newer file keeps the removed keys of an older one from reappearing.
        for file in earlier.into_iter().rev() {
            match self.restore(clock, node, &file).map(|_| node.keys().restore_limit()) {
                Ok(None) => merged.push(file),
                Ok(Some(setting)) => self.report_overflow(node, file.path().to_owned(), setting),
                Err(error) => trace::keys_file(node.local().id(), &error),
            }
        }
        Ok(merged)
    }

    fn report_overflow(&mut self, node: &Node, path: PathBuf, setting: &'static str) {
        let error = KeysFileError::Overflow { path, setting };
        trace::keys_overflow(node.local().id(), &error);
        self.error = Some(Arc::new(error));
    }

    /// Restores the keys regardless of the file's age, because peers know which keys were removed since.
    fn restore(
        &mut self,
        clock: &Clock,
        node: &mut Node,
        file: &KeysFile,
    ) -> Result<usize, KeysFileError> {
        let Some(saved) = file.load()? else { return Ok(0) };
        let away = saved.age(clock.wall()).unwrap_or_default();
        let restored = node.restore_shared_keys(clock.now(), &saved.bytes, away);
        let restored = restored.map_err(|_| KeysFileError::Damaged(file.path().to_owned()))?;
        if node.keys().restore_lacks_history() {
            trace::keys_without_history(node.local().id(), self.file.old().path());
            self.unwritten_copy = Some(Arc::new(saved));
        }
        Ok(restored)
    }

    /// Begins to read the keys for a write.
    pub(crate) fn export(&self, node: &Node, now: Instant, wall: Option<u64>) -> Export {
        Export {
            saved: SavedKeys::new(wall.unwrap_or(0), Vec::new()),
            copy: self.unwritten_copy.clone(),
            fingerprint: node.keys().shared_fingerprint(),
            at: now,
            next: Some(0),
        }
    }

    /// Returns the error of the last write, if it failed.
    pub(crate) fn write_error(&self) -> Option<&KeysFileError> {
        if self.written.is_none() { self.error.as_deref() } else { None }
    }

    /// Returns whether to write the file now.
    pub(crate) fn is_stale(&mut self, now: Instant, node: &Node) -> bool {
        if self.deadline.is_none_or(|deadline| deadline > now) {
            return false;
        }
        let fresh = node.config().keys.grace / REWRITES_PER_GRACE;
        let is_stale = self.written.is_none_or(|(fingerprint, at)| {
            now.saturating_duration_since(at) >= fresh
                || fingerprint != node.keys().shared_fingerprint()
        });
        self.deadline = (!is_stale).then_some(now + CHECK_INTERVAL);
        is_stale
    }

    /// Records the result of a write, and schedules the next check.
    pub(crate) fn finish_write(
        &mut self,
        now: Instant,
        took: Duration,
        result: Result<Export, KeysFileError>,
    ) {
        self.deadline = Some(now + CHECK_INTERVAL.max(IDLE_FACTOR * took));
        match result {
            Ok(Export { fingerprint, at, .. }) => {
                self.written = Some((fingerprint, at));
                self.unwritten_copy = None;
            }
            Err(error) => {
                self.written = None;
                self.error = Some(Arc::new(error));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use gossip_core::{Config, Epoch, Local, NodeId, Scope};

    use super::*;
    use crate::testing::paused;

    fn node() -> Node {
        node_with(Config::lan(), 0)
    }

    fn node_with(config: Config, seed: u8) -> Node {
        let address = "10.0.0.1:1".parse().unwrap();
        let local = Local::new(NodeId::from_u128(1), Epoch::default(), address);
        Node::new(Instant::ORIGIN, local, config, [seed; 32]).unwrap()
    }

    fn file(folder: &Path) -> KeysFile {
        KeysFile::new(folder.join("keys"), "", &Config::lan())
    }

    /// Writes a file with one key, this long ago.
    fn write(folder: &Path, clock: &Clock, ago: i64) {
        write_with_ttl(folder, clock, ago, None);
    }

    fn write_with_ttl(folder: &Path, clock: &Clock, ago: i64, ttl: Option<Duration>) {
        let mut node = node();
        node.set_key(Instant::ORIGIN, Scope::Shared, b"a", b"1", ttl).unwrap();
        let mut bytes = Vec::new();
        node.export_shared_keys(Instant::ORIGIN, &mut bytes);
        let written_at = clock.wall().unwrap().saturating_add_signed(-1_000 * ago);
        file(folder).save(&SavedKeys::new(written_at, bytes)).unwrap();
    }

    #[test]
    fn file_of_any_age_is_used() {
        let folder = tempfile::tempdir().unwrap();
        let clock = paused::clock();
        for ago in [0, 3_500, 400 * 86_400, -60, -400 * 86_400] {
            write(folder.path(), &clock, ago);
            let mut node = node();
            let writer = KeysWriter::start(&clock, &mut node, file(folder.path())).unwrap();
            assert!(writer.error.is_none() && node.poll_event().is_none());
            assert_eq!(node.keys().iter().count(), 1, "{ago} s");
        }
    }

    #[test]
    fn ttl_runs_while_the_node_is_down() {
        const DAY: i64 = 86_400;
        let folder = tempfile::tempdir().unwrap();
        let clock = paused::clock();
        for (ttl, ago, keys) in [
            (100, 10, 1),
            (100, 101, 0),
            (100, -DAY, 1),
            (90 * DAY, 89 * DAY, 1),
            (90 * DAY, 91 * DAY, 0),
        ] {
            write_with_ttl(folder.path(), &clock, ago, Some(Duration::from_secs(ttl as u64)));
            let mut node = node();
            KeysWriter::start(&clock, &mut node, file(folder.path())).unwrap();
            assert_eq!(node.keys().iter().count(), keys, "a TTL of {ttl} s after {ago} s");
        }
    }

    /// Starts a node with the keys file in a folder, and returns its shared keys.
    fn start_in_shop(folder: &Path) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut node = node();
        let file = KeysFile::new(folder.join("keys"), "shop", &Config::lan());
        KeysWriter::start(&paused::clock(), &mut node, file).unwrap();
        // The TTL of one key may have run out since the file was stored.
        let without_ttl = node.keys().iter().filter(|it| it.key != b"lasting");
        without_ttl.map(|it| (it.key.to_vec(), it.value.to_vec())).collect()
    }

    const WITHOUT_HISTORY: &[u8] = include_bytes!("../../tests/stored/keys");

    #[test]
    fn file_without_a_history_is_copied_once() {
        let folder = tempfile::tempdir().unwrap();
        let copy = folder.path().join("keys.old");
        std::fs::write(folder.path().join("keys"), WITHOUT_HISTORY).unwrap();
        let keys = start_in_shop(folder.path());
        assert_eq!(keys.len(), 2);
        assert_eq!(std::fs::read(&copy).unwrap(), WITHOUT_HISTORY);

        std::fs::remove_file(&copy).unwrap();
        assert_eq!(start_in_shop(folder.path()), keys);
        assert!(!copy.exists(), "the rewritten file has a history");
    }

    #[test]
    fn changes_under_lowered_limits_survive_the_return_of_the_keys() {
        let folder = tempfile::tempdir().unwrap();
        let clock = paused::clock();
        let run = |max: u8, removed: &[u8], set: &[u8]| {
            let mut node = node_with(Config::lan().with(|it| it.keys.max = max.into()), max);
            let writer = KeysWriter::start(&clock, &mut node, file(folder.path())).unwrap();
            let now = clock.now();
            for &key in removed {
                assert!(node.remove_key(now, Scope::Shared, &[key]).unwrap());
            }
            for &key in set {
                node.set_key(now, Scope::Shared, &[key], &[max], None).unwrap();
            }
            let mut export = writer.export(&node, now, clock.wall());
            while export.read(&node, now) {}
            export.save(&writer.file).unwrap();
            let keys: Vec<_> = node.keys().iter().map(|it| (it.key[0], it.value[0])).collect();
            (keys, writer.error)
        };
        run(9, b"", b"abcde");
        let (_, error) = run(3, b"a", b"bf");
        assert!(matches!(
            error.as_deref(),
            Some(KeysFileError::Overflow { setting: "keys.max", .. })
        ));
        run(1, b"", b"");
        run(0, b"", b"");
        let (keys, error) = run(8, b"", b"");
        assert_eq!(keys, [(b'b', 3), (b'c', 9), (b'd', 9), (b'e', 9), (b'f', 3)]);
        assert!(error.is_none());
        assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 1, "merged files are deleted");
    }

    #[test]
    fn malformed_keys_are_set_aside() {
        let folder = tempfile::tempdir().unwrap();
        let clock = paused::clock();
        let written_at = clock.wall().unwrap();
        file(folder.path()).save(&SavedKeys::new(written_at, vec![1; 9])).unwrap();
        let writer = KeysWriter::start(&clock, &mut node(), file(folder.path())).unwrap();
        assert!(matches!(writer.error.as_deref(), Some(KeysFileError::Damaged(_))));
        assert!(folder.path().join("keys.unused").exists());
    }

    #[test]
    fn wrong_cluster_name_loses_no_keys() {
        let folder = tempfile::tempdir().unwrap();
        let clock = paused::clock();
        write(folder.path(), &clock, 0);
        let wrong = || KeysFile::new(folder.path().join("keys"), "ordres", &Config::lan());
        for _ in 0..2 {
            let mut other = node();
            KeysWriter::start(&clock, &mut other, wrong()).unwrap();
            assert_eq!(other.keys().iter().count(), 0);
            let mut node = node();
            KeysWriter::start(&clock, &mut node, file(folder.path())).unwrap();
            assert_eq!(node.keys().iter().count(), 1, "the file is there again");
        }
    }

    #[test]
    fn file_is_written_after_changes_and_with_age() {
        let folder = tempfile::tempdir().unwrap();
        let (clock, mut node) = (paused::clock(), node());
        let mut writer = KeysWriter::start(&clock, &mut node, file(folder.path())).unwrap();
        let mut now = writer.deadline.unwrap();
        assert!(!writer.is_stale(now, &node), "nothing has changed");
        node.set_key(now, Scope::Own, b"a", b"1", None).unwrap();
        now = writer.deadline.unwrap();
        assert!(!writer.is_stale(now, &node), "own keys are not stored");
        node.set_key(now, Scope::Shared, b"a", b"1", None).unwrap();
        assert!(!writer.is_stale(now, &node), "it is too early");
        now = writer.deadline.unwrap();
        assert!(writer.is_stale(now, &node));
        assert_eq!(writer.deadline, None, "a thread writes it");

        let mut export = writer.export(&node, now, clock.wall());
        while export.read(&node, now) {}
        let result = export.save(&writer.file);
        writer.finish_write(now, Duration::from_secs(1), result);
        assert_eq!(writer.deadline, Some(now + Duration::from_secs(20)));
        now = now + Duration::from_secs(20);
        assert!(!writer.is_stale(now, &node));
        now = now + Duration::from_secs(450);
        assert!(writer.is_stale(now, &node), "ages have changed");
    }
}
