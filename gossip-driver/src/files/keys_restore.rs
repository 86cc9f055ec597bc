//! Restores shared keys at startup.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use super::keys_log::{Backup, KeysLog};
use super::keys_writer::{KeysWriter, RestoredKeys};
use super::{KeysFile, LogEnd, is_disk_full};
use crate::clock::Clock;
use crate::error::KeysFileError;
use crate::{Node, trace};

impl KeysWriter {
    /// Restores the keys from the file, and replaces it with a checkpoint.
    ///
    /// # Errors
    ///
    /// The file cannot be read, belongs to another cluster, or cannot be written for another reason than a full disk.
    pub(crate) fn start(
        clock: &Clock,
        node: &mut Node,
        file: KeysFile,
    ) -> Result<Self, KeysFileError> {
        let mut restore = Restore { clock, node, backup: None, error: None };
        let had_file = file.path().exists();
        restore.merge_current(&file)?;
        let was_damaged = restore.error.is_some();
        let merged = restore.merge_overflow(&file)?;
        let Restore { backup, error, .. } = restore;
        // Discard the events for the restored keys, because there is no subscriber yet.
        while node.poll_event().is_some() {}
        let mut writer = Self::new(clock.now(), file.clone(), KeysLog::new(file, backup));
        writer.restored = match node.keys().records() {
            _ if was_damaged => RestoredKeys::Damaged,
            0 if !had_file => RestoredKeys::NoFile,
            0 => RestoredKeys::None,
            _ => RestoredKeys::Some,
        };
        writer.error = error.map(Arc::new);
        while let Some(batch) = writer.next_batch(clock.now(), clock.wall(), node) {
            let result = writer.log.lock().write(&batch);
            match result {
                Err(error) if !is_disk_full(&error) => return Err(error),
                result => writer.finish_batch(clock.now(), &batch, result),
            }
        }
        if writer.write_error().is_none() {
            // A file that remains is merged again at the next start.
            for file in merged {
                let _ = fs::remove_file(file.path());
            }
        }
        Ok(writer)
    }
}

/// The restoring of a node's files.
struct Restore<'a> {
    clock: &'a Clock,
    node: &'a mut Node,
    backup: Option<Backup>,
    /// The last error that does not fail the start.
    error: Option<KeysFileError>,
}

impl Restore<'_> {
    /// Restores what is intact of the node's file, and keeps a damaged one.
    fn merge_current(&mut self, file: &KeysFile) -> Result<(), KeysFileError> {
        let id = self.node.local().id();
        let kept = file.unused_path();
        match self.merge(file) {
            Ok(LogEnd::Intact) => return Ok(()),
            Ok(LogEnd::Torn) => {
                trace::keys_torn(id, file.path());
                return Ok(());
            }
            // The file stays until a checkpoint has its keys.
            Ok(LogEnd::Damaged) => self.back_up(file, kept.clone())?,
            Err(KeysFileError::Damaged(_)) => file.move_to(&kept)?,
            Err(error) => return Err(error),
        }
        trace::keys_file(id, self.error.insert(file.damaged()));
        trace::keys_moved_aside(id, &kept);
        Ok(())
    }

    /// Restores the keys regardless of the file's age, because peers know which keys were removed since.
    fn merge(&mut self, file: &KeysFile) -> Result<LogEnd, KeysFileError> {
        let id = self.node.local().id();
        let Some(saved) = file.load()? else {
            trace::keys_restored(id, 0);
            return Ok(LogEnd::Intact);
        };
        let away = saved.age(self.clock.wall()).unwrap_or_default();
        let restored = self.node.restore_shared_keys(self.clock.now(), &saved.bytes, away);
        trace::keys_restored(id, restored.map_err(|_| file.damaged())?);
        if self.node.keys().restore_lacks_history() && self.backup.is_none() {
            trace::keys_without_history(id, &file.old_path());
            self.back_up(file, file.old_path())?;
        }
        Ok(saved.end)
    }

    fn back_up(&mut self, file: &KeysFile, path: PathBuf) -> Result<(), KeysFileError> {
        let bytes = fs::read(file.path()).map_err(|source| file.failed("read", source))?;
        self.backup = Some(Backup { path, bytes });
        Ok(())
    }

    /// Keeps the restored file if it exceeds a limit. Then merges the files that earlier starts kept, and returns those
    /// that now fit.
    fn merge_overflow(&mut self, file: &KeysFile) -> Result<Vec<KeysFile>, KeysFileError> {
        let (earlier, next) = file.overflow_files();
        if let Some(setting) = self.node.keys().restore_limit() {
            file.move_to(&next)?;
            self.report_overflow(next, setting);
        }
        let mut merged = Vec::new();
        // The history of a newer file keeps the removed keys of an older one from reappearing.
        for file in earlier.into_iter().rev() {
            match self.merge(&file).map(|end| (end, self.node.keys().restore_limit())) {
                Ok((LogEnd::Damaged, None)) => {
                    trace::keys_file(self.node.local().id(), &file.damaged());
                }
                Ok((_, None)) => merged.push(file),
                Ok((_, Some(setting))) => self.report_overflow(file.path().to_owned(), setting),
                Err(error) => trace::keys_file(self.node.local().id(), &error),
            }
        }
        Ok(merged)
    }

    fn report_overflow(&mut self, path: PathBuf, setting: &'static str) {
        let error = KeysFileError::Overflow { path, setting };
        trace::keys_overflow(self.node.local().id(), &error);
        self.error = Some(error);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use gossip_core::{Config, Epoch, Instant, Local, NodeId, Scope};

    use super::*;
    use crate::files::SavedKeys;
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
        KeysFile::new(folder.join("keys"), "")
    }

    fn flush(writer: &mut KeysWriter, clock: &Clock, node: &mut Node) {
        writer.begin_flush(node);
        while let Some(batch) = writer.next_batch(clock.now(), clock.wall(), node) {
            writer.log.lock().write(&batch).unwrap();
            writer.finish_batch(clock.now(), &batch, Ok(()));
        }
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
        let file = KeysFile::new(folder.join("keys"), "shop");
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
            let mut writer = KeysWriter::start(&clock, &mut node, file(folder.path())).unwrap();
            let now = clock.now();
            for &key in removed {
                assert!(node.remove_key(now, Scope::Shared, &[key]).unwrap());
            }
            for &key in set {
                node.set_key(now, Scope::Shared, &[key], &[max], None).unwrap();
            }
            flush(&mut writer, &clock, &mut node);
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
    fn wrong_cluster_name_fails_the_start_and_changes_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let clock = paused::clock();
        write(folder.path(), &clock, 0);
        let wrong = KeysFile::new(folder.path().join("keys"), "ordres");
        let before = fs::read(wrong.path()).unwrap();
        let error = KeysWriter::start(&clock, &mut node(), wrong.clone()).err();
        assert!(matches!(error, Some(KeysFileError::OtherCluster { .. })));
        assert_eq!(fs::read(wrong.path()).unwrap(), before);
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
    }

    #[test]
    fn damaged_log_is_kept_and_its_beginning_restored() {
        let folder = tempfile::tempdir().unwrap();
        let clock = paused::clock();
        let mut first = node();
        let mut writer = KeysWriter::start(&clock, &mut first, file(folder.path())).unwrap();
        for key in ["before", "damaged", "later"] {
            first.set_key(clock.now(), Scope::Shared, key.as_bytes(), b"", None).unwrap();
            flush(&mut writer, &clock, &mut first);
        }
        let mut bytes = fs::read(writer.file.path()).unwrap();
        let position = bytes.windows(7).position(|it| it == b"damaged").unwrap();
        bytes[position] = 0;
        fs::write(writer.file.path(), &bytes).unwrap();

        // A start that cannot write leaves the file for the next.
        let obstacle = folder.path().join("keys.new");
        fs::create_dir(&obstacle).unwrap();
        assert!(KeysWriter::start(&clock, &mut node(), file(folder.path())).is_err());
        fs::remove_dir(obstacle).unwrap();

        for is_first in [true, false] {
            let mut node = node_with(Config::lan(), 1);
            let writer = KeysWriter::start(&clock, &mut node, file(folder.path())).unwrap();
            assert_eq!(writer.restored == RestoredKeys::Damaged, is_first);
            assert_eq!(node.keys().iter().map(|it| it.key).collect::<Vec<_>>(), [b"before"]);
            assert_eq!(fs::read(folder.path().join("keys.unused")).unwrap(), bytes);
        }
    }
}
