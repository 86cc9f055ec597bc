//! The keys file on a disk that fails, and that loses power at every operation.

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use gossip_core::{Config, Epoch, Instant, Local, NodeId, Scope};
use parking_lot::Mutex;
use proptest::prelude::*;
use tempfile::TempDir;

use super::disk::{Disk, System};
use super::keys_log::Batch;
use super::keys_writer::{Flush, KeysWriter};
use super::{KeysFile, LogEnd};
use crate::Node;
use crate::clock::Clock;
use crate::testing::paused;

/// Keys that never change, so that a checkpoint has several pages.
const STATIC_KEYS: u16 = 1_030;

/// The bytes of one file, and how many of them are on the medium.
#[derive(Clone, Debug, Default)]
struct Content {
    bytes: Vec<u8>,
    synced: usize,
}

#[derive(Debug, Default)]
struct Medium {
    files: Vec<Content>,
    by_inode: HashMap<u64, usize>,
    /// The file that has the name of the keys file, now and on the medium.
    named: Option<usize>,
    durably_named: Option<usize>,
    /// The error of a future operation, and how many succeed before it.
    fault: Option<(u8, i32)>,
    /// What a power loss before each operation could have left.
    images: Vec<Option<Vec<u8>>>,
    /// Varies where a write is torn.
    tear: usize,
    is_recording: bool,
    written: usize,
}

impl Medium {
    /// Records what a power loss could leave now: either name, with its unsynced bytes lost, torn or whole.
    fn lose_power(&mut self) {
        self.tear = self.tear.wrapping_mul(31).wrapping_add(7);
        for name in [self.durably_named, self.named] {
            let Some(Content { bytes, synced }) = name.map(|index| &self.files[index]) else {
                self.images.push(None);
                continue;
            };
            let cut = synced + self.tear % (bytes.len() - synced + 1);
            let mut with_hole = bytes.clone();
            with_hole[*synced..cut].fill(0);
            let images =
                [bytes[..*synced].to_vec(), bytes[..cut].to_vec(), with_hole, bytes.clone()];
            self.images.extend(images.map(Some));
        }
    }

    fn begin_operation(&mut self) -> io::Result<()> {
        if self.is_recording {
            self.lose_power();
        }
        match self.fault.take() {
            Some((0, code)) => return Err(io::Error::from_raw_os_error(code)),
            fault => self.fault = fault.map(|(after, code)| (after - 1, code)),
        }
        Ok(())
    }

    fn content(&mut self, file: &File) -> &mut Content {
        let metadata = file.metadata().unwrap();
        // Inodes are reused.
        if metadata.len() == 0 {
            self.by_inode.insert(metadata.ino(), self.files.len());
            self.files.push(Content::default());
        }
        &mut self.files[self.by_inode[&metadata.ino()]]
    }
}

/// Writes real files without syncing them, and models which bytes are on the medium.
#[derive(Debug, Default)]
struct FaultyDisk(Mutex<Medium>);

impl Disk for FaultyDisk {
    fn write(&self, file: &File, bytes: &[u8]) -> io::Result<()> {
        let mut medium = self.0.lock();
        let result = medium.begin_operation();
        let bytes = if result.is_ok() { bytes } else { &bytes[..bytes.len() / 2] };
        medium.written += bytes.len();
        medium.content(file).bytes.extend(bytes);
        System.write(file, bytes).and(result)
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        let mut medium = self.0.lock();
        let result = medium.begin_operation();
        let Content { bytes, synced } = medium.content(file);
        if result.is_err() {
            // Linux marks the pages as clean, so a second sync succeeds without writing them.
            bytes[*synced..].fill(0);
        }
        *synced = bytes.len();
        result
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut medium = self.0.lock();
        medium.begin_operation()?;
        medium.named = Some(medium.by_inode[&from.metadata()?.ino()]);
        System.rename(from, to)
    }

    fn sync_directory(&self, _: &Path) -> io::Result<()> {
        let mut medium = self.0.lock();
        medium.begin_operation()?;
        medium.durably_named = medium.named;
        Ok(())
    }
}

/// The versions of each key, of which `None` is a removal.
type Versions = BTreeMap<u8, Vec<Option<u8>>>;

/// A node with a keys file on a faulty disk, and a model of what must survive.
struct Host {
    folder: TempDir,
    clock: Clock,
    disk: Arc<FaultyDisk>,
    node: Node,
    writer: KeysWriter,
    /// The batch between `next_batch` and its write.
    batch: Option<Batch>,
    versions: Versions,
    /// The flushes in progress, and the last successful one, each with the versions that it covers.
    flushes: Vec<(Flush, Versions)>,
    acknowledged: Versions,
}

fn node(seed: u8) -> Node {
    let local = Local::new(NodeId::from_u128(1), Epoch::default(), "10.0.0.1:1".parse().unwrap());
    Node::new(Instant::ORIGIN, local, Config::lan(), [seed; 32]).unwrap()
}

fn file(folder: &TempDir, disk: &Arc<FaultyDisk>) -> KeysFile {
    let mut file = KeysFile::new(folder.path().join("keys"), "shop");
    file.disk = Arc::clone(disk) as Arc<dyn Disk>;
    file
}

fn value_of(node: &Node, key: u8) -> Option<u8> {
    node.keys().get_shared(&[key]).map(|it| it.value[0])
}

impl Host {
    fn new(keys: u32) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let clock = paused::clock();
        let disk = Arc::default();
        let mut node = node(0);
        for key in 0..keys {
            node.set_key(clock.now(), Scope::Shared, &key.to_be_bytes(), b"value", None).unwrap();
        }
        let writer = KeysWriter::start(&clock, &mut node, file(&folder, &disk)).unwrap();
        let versions: Versions = (0..4).map(|key| (key, vec![None])).collect();
        let acknowledged = versions.clone();
        Self {
            folder,
            clock,
            disk,
            node,
            writer,
            batch: None,
            versions,
            flushes: Vec::new(),
            acknowledged,
        }
    }

    fn write(&mut self, key: u8, value: Option<u8>) {
        let now = self.clock.now();
        match value {
            Some(value) => self.node.set_key(now, Scope::Shared, &[key], &[value], None).unwrap(),
            None => drop(self.node.remove_key(now, Scope::Shared, &[key]).unwrap()),
        }
        self.versions.get_mut(&key).unwrap().push(value);
    }

    fn flush(&mut self) {
        self.flushes.push((self.writer.begin_flush(&self.node), self.versions.clone()));
    }

    /// Takes a batch, or writes the one that was taken. Returns whether there was work.
    fn work(&mut self) -> bool {
        let now = self.clock.now();
        let Some(batch) = self.batch.take() else {
            self.batch = self.writer.next_batch(now, self.clock.wall(), &mut self.node);
            return self.batch.is_some();
        };
        let result = self.writer.log.lock().write(&batch);
        self.writer.finish_batch(now, &batch, result);
        true
    }

    /// Checks the images so far, then acknowledges the flushes that have succeeded, and checks that at once.
    fn check(&mut self) {
        self.check_images();
        self.flushes.retain(|(flush, versions)| {
            let outcome = self.writer.outcome(*flush, false);
            if let Some(Ok(())) = outcome {
                self.acknowledged.clone_from(versions);
                self.disk.0.lock().lose_power();
            }
            outcome.is_none()
        });
        self.check_images();
    }

    fn check_images(&self) {
        let mut images = std::mem::take(&mut self.disk.0.lock().images);
        images.sort_unstable();
        images.dedup();
        for image in images {
            let file = KeysFile::new(self.folder.path().join("image"), "shop");
            fs::write(file.path(), image.expect("the file exists")).unwrap();
            let saved = file.load().unwrap().unwrap();
            assert_ne!(saved.end, LogEnd::Damaged, "a power loss is no damage");
            let mut restored = node(1);
            restored.restore_shared_keys(Instant::ORIGIN, &saved.bytes, Duration::ZERO).unwrap();
            assert_eq!(
                restored.keys().iter().filter(|it| it.key.len() > 1).count(),
                STATIC_KEYS.into()
            );
            for (&key, versions) in &self.versions {
                let allowed = &versions[self.acknowledged[&key].len() - 1..];
                let value = value_of(&restored, key);
                assert!(allowed.contains(&value), "key {key} is {value:?}, not one of {allowed:?}");
            }
        }
    }

    /// Loses power, and starts again from one of the possible images.
    fn restart(&mut self, choice: usize, seed: u8) {
        let mut medium = self.disk.0.lock();
        medium.lose_power();
        let bytes = medium.images[choice % medium.images.len()].clone().unwrap();
        let path = self.writer.file.path();
        fs::write(path, &bytes).unwrap();
        medium.named = Some(medium.files.len());
        medium.durably_named = medium.named;
        medium.files.push(Content { synced: bytes.len(), bytes });
        drop(medium);
        self.check_images();
        // The dead process has no destructors that could delete the temporary file of the next.
        std::mem::forget(Arc::clone(&self.writer.log));
        // A start that fails with an I/O error is repeated.
        loop {
            self.node = node(seed);
            if let Ok(writer) =
                KeysWriter::start(&self.clock, &mut self.node, file(&self.folder, &self.disk))
            {
                self.writer = writer;
                break;
            }
        }
        assert_ne!(self.writer.restored, super::keys_writer::RestoredKeys::Damaged);
        self.batch = None;
        self.flushes.clear();
        self.versions = (0..4).map(|key| (key, vec![value_of(&self.node, key)])).collect();
        self.acknowledged.clone_from(&self.versions);
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Set(u8),
    Remove(u8),
    Flush,
    Work,
    /// The log has outgrown its checkpoint.
    Outgrow,
    Fail {
        after: u8,
        code: i32,
    },
    /// Time passes until a retry.
    Wait,
    Restart(usize),
}

fn step() -> impl Strategy<Value = Step> {
    let code = prop::sample::select(&[libc::ENOSPC, libc::EIO]);
    prop_oneof![
        5 => (0..4_u8).prop_map(Step::Set),
        3 => (0..4_u8).prop_map(Step::Remove),
        5 => Just(Step::Flush),
        16 => Just(Step::Work),
        2 => Just(Step::Outgrow),
        2 => (0..10_u8, code).prop_map(|(after, code)| Step::Fail { after, code }),
        3 => Just(Step::Wait),
        1 => any::<usize>().prop_map(Step::Restart),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 8, ..ProptestConfig::default() })]

    #[test]
    fn acknowledged_changes_survive_a_power_loss_at_any_operation(
        steps in prop::collection::vec(step(), 0..80),
        tear: usize,
    ) {
        let mut host = Host::new(STATIC_KEYS.into());
        host.disk.0.lock().tear = tear;
        host.disk.0.lock().is_recording = true;
        for (number, step) in (2..).zip(steps) {
            match step {
                Step::Set(key) => host.write(key, Some(number)),
                Step::Remove(key) => host.write(key, None),
                Step::Flush => host.flush(),
                Step::Work => drop(host.work()),
                Step::Outgrow => host.writer.log_len = usize::MAX / 2,
                Step::Fail { after, code } => host.disk.0.lock().fault = Some((after, code)),
                Step::Wait => host.clock.advance(Duration::from_secs(2)),
                Step::Restart(choice) => host.restart(choice, number),
            }
            host.check();
        }
        // A disk that works again saves everything.
        host.disk.0.lock().fault = None;
        host.clock.advance(Duration::from_secs(2));
        host.flush();
        while host.work() {
            host.check();
        }
        host.check();
        prop_assert_eq!(host.acknowledged, host.versions);
    }
}

/// Returns the bytes that a store of this size writes per small change, over several checkpoints.
fn bytes_per_write(keys: u32) -> usize {
    const WRITES: usize = 400_000;
    let mut host = Host::new(keys);
    host.disk.0.lock().written = 0;
    for write in 0..WRITES {
        let key = (write as u32 % keys).to_be_bytes();
        host.node.set_key(host.clock.now(), Scope::Shared, &key, b"other", None).unwrap();
        if write % 64 == 0 {
            host.writer.begin_flush(&host.node);
            while host.work() {}
        }
    }
    let medium = host.disk.0.lock();
    assert!(medium.files.len() > 2, "the bytes include checkpoints");
    medium.written / WRITES
}

#[test]
fn cost_of_a_write_hardly_depends_on_the_size_of_the_store() {
    let [small, large] = [1_000, 100_000].map(bytes_per_write);
    assert!(large < 2 * small, "{small} and {large} bytes");
}

#[test]
fn stop_during_a_write_saves_the_later_changes() {
    let mut host = Host::new(0);
    host.write(0, Some(1));
    host.flush();
    assert!(host.work());
    host.write(0, None);
    host.writer.on_stop();
    while host.work() {}
    assert!(!host.writer.has_unsaved(&host.node));
}

#[test]
fn retries_back_off_unless_a_flush_waits() {
    let mut host = Host::new(0);
    let fail = |host: &mut Host| {
        host.disk.0.lock().fault = Some((0, libc::ENOSPC));
        while host.work() {}
        let due = host.writer.deadline(&host.node).unwrap();
        due.saturating_duration_since(host.clock.now())
    };
    for _ in 0..2 {
        host.write(0, Some(1));
        host.flush();
        for seconds in [2, 4, 8, 16, 32, 32] {
            let pause = fail(&mut host);
            assert_eq!(pause.as_secs(), seconds);
            host.clock.advance(pause);
        }
        fail(&mut host);
        host.disk.0.lock().fault = None;
        host.flush();
        assert!(!host.work());
        host.clock.advance(Duration::from_secs(2));
        while host.work() {}
        assert!(!host.writer.has_unsaved(&host.node));
    }
}

#[test]
fn idle_node_writes_nothing() {
    let mut host = Host::new(10);
    host.write(0, Some(1));
    host.flush();
    while host.work() {}
    assert_eq!(host.writer.deadline(&host.node), None);
}

#[test]
fn changes_beyond_the_memory_limit_are_saved_by_a_checkpoint() {
    let mut host = Host::new(STATIC_KEYS.into());
    let now = host.clock.now();
    host.write(0, Some(1));
    for _ in 0..70 {
        host.node.set_key(now, Scope::Shared, &[9], &vec![0; 1_000_000], None).unwrap();
        host.writer.on_input(now, &mut host.node);
    }
    assert!(host.node.keys().unexported_bytes() < 10_000_000);
    host.flush();
    while host.work() {}
    host.check();
    assert_eq!(host.acknowledged, host.versions);
}
