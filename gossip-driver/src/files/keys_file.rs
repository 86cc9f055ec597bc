//! The keys file, which persists shared keys across restarts.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::disk::{Disk, System};
use super::frame::{self, CHECKSUM};
use super::replace::{follow_links, ignore_missing};
use super::{read, with_suffix};
use crate::error::KeysFileError;

/// First byte of a file: the version of its format. Any change of the bytes needs a new version.
pub(super) const VERSION: u8 = 2;

/// The number of bytes that are read at a time, until the file has proved to be a keys file. Garbage must not exhaust
/// the memory.
const CHUNK: u64 = 1 << 20;

/// Number of suffixes that a node tries for overflow files, beyond which it stops at the first gap.
const MAX_MOVED: usize = 16;

/// Suffixes of a damaged file, and of one that exceeds the node's limits.
const UNUSED: &str = ".unused";
const OVERFLOW: &str = ".overflow";

/// Reads and writes the [keys file](crate::Builder::keys_file), for tools and tests.
///
/// # Format
///
/// The file has the format version (the byte 2), followed by frames:
///
/// 1. One with the cluster name.
/// 2. The checkpoint: the pages of an [export](gossip_core::Node::export_shared_page), and the changes during it.
/// 3. An empty one.
/// 4. The log: one for each batch of [changes](gossip_core::Node::export_shared_changes).
///
/// | Bytes | Content of a frame, with little-endian numbers |
/// | --- | --- |
/// | 4 | The length of the body |
/// | 8 | [`SavedKeys::written_at`] |
/// | 4 | The CRC-32C of the body |
/// | 4 | The CRC-32C of the frame's offset in the file (8 bytes), followed by the fields above |
/// | Any | The body |
///
/// A frame of the log is synced before the next is written. A bad frame is therefore a torn write if no intact one
/// follows, and damage otherwise.
///
/// Version 1 has the byte 1, `written_at`, an export, and the CRC-32C of the cluster name followed by those bytes.
#[derive(Clone, Debug)]
pub struct KeysFile {
    path: PathBuf,
    pub(super) cluster: String,
    pub(super) disk: Arc<dyn Disk>,
}

/// The contents of a [`KeysFile`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SavedKeys {
    /// The time of the last write in milliseconds since 1970, or zero if the wall clock was not set.
    pub written_at: u64,
    /// The input for [`Node::restore_shared_keys`](gossip_core::Node::restore_shared_keys).
    pub bytes: Vec<u8>,
    /// How the log ends. `bytes` has only the changes before a torn or damaged frame.
    pub end: LogEnd,
}

/// How the log in a [`KeysFile`] ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LogEnd {
    /// With an intact frame.
    Intact,
    /// With a bad frame, as after a crash during a write.
    Torn,
    /// With a bad frame that intact ones follow.
    Damaged,
}

impl SavedKeys {
    /// Creates the contents of a keys file.
    #[must_use]
    pub fn new(written_at: u64, bytes: Vec<u8>) -> Self {
        Self { written_at, bytes, end: LogEnd::Intact }
    }

    /// Returns the age of the file by the wall clock, unless that is earlier or either time is unknown.
    pub(crate) fn age(&self, wall: Option<u64>) -> Option<Duration> {
        if self.written_at == 0 {
            return None;
        }
        wall?.checked_sub(self.written_at).map(Duration::from_millis)
    }
}

impl KeysFile {
    /// Creates a handle to the file at `path`, for a node with the given cluster name.
    #[must_use]
    pub fn new(path: impl Into<PathBuf>, cluster: impl Into<String>) -> Self {
        Self { path: path.into(), cluster: cluster.into(), disk: Arc::new(System) }
    }

    /// Reads the file, or returns `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read, has no intact checkpoint, or belongs to another cluster.
    pub fn load(&self) -> Result<Option<SavedKeys>, KeysFileError> {
        let start = ignore_missing(read(&self.path, CHUNK));
        let Some(start) = start.map_err(|source| self.failed("read", source))? else {
            return Ok(None);
        };
        match (start.first(), frame::decode(&start, 1)) {
            (Some(&VERSION), Some(name)) => {
                self.ensure_own(&start[name.body.clone()])?;
                self.load_frames(name.body.end).map(Some)
            }
            (Some(1), None) => self.load_version_1().map(Some),
            _ => Err(self.damaged()),
        }
    }

    fn ensure_own(&self, cluster: &[u8]) -> Result<(), KeysFileError> {
        if cluster == self.cluster.as_bytes() {
            return Ok(());
        }
        let cluster = Some(String::from_utf8_lossy(cluster).into_owned());
        Err(KeysFileError::OtherCluster { path: self.path.clone(), cluster })
    }

    /// Joins the bodies of the frames from `offset` on.
    fn load_frames(&self, mut offset: usize) -> Result<SavedKeys, KeysFileError> {
        let mut bytes = fs::read(&self.path).map_err(|source| self.failed("read", source))?;
        let mut len = 0;
        let mut written_at = 0;
        let mut has_checkpoint = false;
        while let Some(frame) = frame::decode(&bytes, offset) {
            offset = frame.body.end;
            written_at = frame.written_at;
            has_checkpoint |= frame.body.is_empty();
            bytes.copy_within(frame.body.clone(), len);
            len += frame.body.len();
        }
        // A part of a checkpoint has the history of keys that it lacks, which would make them count as removed.
        if !has_checkpoint {
            return Err(self.damaged());
        }
        let end = if offset == bytes.len() {
            LogEnd::Intact
        } else if (offset..bytes.len()).any(|later| frame::decode(&bytes, later).is_some()) {
            LogEnd::Damaged
        } else {
            LogEnd::Torn
        };
        bytes.truncate(len);
        Ok(SavedKeys { written_at, bytes, end })
    }

    fn load_version_1(&self) -> Result<SavedKeys, KeysFileError> {
        let unreadable = |source| self.failed("read", source);
        if !self.has_version_1_checksum().map_err(unreadable)? {
            // That checksum cannot tell another cluster from damage, and refusing to start loses nothing.
            return Err(KeysFileError::OtherCluster { path: self.path.clone(), cluster: None });
        }
        let bytes = fs::read(&self.path).map_err(unreadable)?;
        let fields =
            bytes.get(1..bytes.len().saturating_sub(4)).and_then(<[u8]>::split_first_chunk);
        let (written_at, export) = fields.ok_or_else(|| self.damaged())?;
        Ok(SavedKeys::new(u64::from_le_bytes(*written_at), export.to_vec()))
    }

    fn has_version_1_checksum(&self) -> io::Result<bool> {
        let mut file = File::open(&self.path)?;
        let mut content = (&file).take(file.metadata()?.len().saturating_sub(4));
        let mut digest = CHECKSUM.digest();
        digest.update(self.cluster.as_bytes());
        let mut chunk = Vec::new();
        while (&mut content).take(CHUNK).read_to_end(&mut chunk)? > 0 {
            digest.update(&chunk);
            chunk.clear();
        }
        file.read_to_end(&mut chunk)?;
        Ok(chunk == digest.finalize().to_le_bytes())
    }

    /// Returns the path for a damaged file, which overwrites no earlier one.
    pub(super) fn unused_path(&self) -> PathBuf {
        self.moved_paths(UNUSED).find(|path| !path.exists()).expect("there are names enough")
    }

    pub(super) fn move_to(&self, path: &Path) -> Result<(), KeysFileError> {
        let moved = self.disk.rename(&follow_links(&self.path), path);
        moved.map_err(|source| self.failed("move aside", source))
    }

    /// Returns the files that exceeded the limits at earlier starts, oldest first, and the path for the next one.
    pub(super) fn overflow_files(&self) -> (Vec<Self>, PathBuf) {
        let paths = self.moved_paths(OVERFLOW).enumerate();
        let paths = paths.take_while(|(index, path)| *index < MAX_MOVED || path.exists());
        let paths: Vec<_> = paths.filter(|(_, path)| path.exists()).collect();
        let next = paths.last().map_or(0, |(index, _)| index + 1);
        let next = self.moved_paths(OVERFLOW).nth(next).expect("there are names enough");
        (paths.into_iter().map(|(_, path)| Self { path, ..self.clone() }).collect(), next)
    }

    /// Returns the path of the copy that is kept of a file without a history.
    pub(super) fn old_path(&self) -> PathBuf {
        with_suffix(&self.path, ".old")
    }

    /// Iterates over the paths for files that are moved aside. They are beside a symlink's target, on the same disk.
    fn moved_paths(&self, suffix: &'static str) -> impl Iterator<Item = PathBuf> {
        let target = follow_links(&self.path);
        let names = (2..).map(move |number| format!("{suffix}.{number}"));
        let names = std::iter::once(suffix.to_owned()).chain(names);
        names.map(move |name| with_suffix(&target, &name))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn damaged(&self) -> KeysFileError {
        KeysFileError::Damaged(self.path.clone())
    }

    pub(crate) fn failed(&self, action: &'static str, source: io::Error) -> KeysFileError {
        KeysFileError::File { path: self.path.clone(), action, source }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHECKPOINT: &[u8] = b"checkpoint";

    fn file(folder: &Path, cluster: &str) -> KeysFile {
        KeysFile::new(folder.join("keys"), cluster)
    }

    /// Returns the bytes of a file with a checkpoint and these batches, and the offset of each batch.
    fn with_log(file: &KeysFile, batches: &[&[u8]]) -> (Vec<u8>, Vec<usize>) {
        file.save(&SavedKeys::new(1, CHECKPOINT.into())).unwrap();
        let mut bytes = fs::read(file.path()).unwrap();
        let mut offsets = Vec::new();
        for batch in batches {
            offsets.push(bytes.len());
            bytes.extend(frame::encode(bytes.len() as u64, 1, &[batch]));
        }
        (bytes, offsets)
    }

    fn load(file: &KeysFile, bytes: &[u8]) -> Result<SavedKeys, KeysFileError> {
        fs::write(file.path(), bytes).unwrap();
        file.load().map(Option::unwrap)
    }

    #[test]
    fn keys_survive_saving_and_loading() {
        let folder = tempfile::tempdir().unwrap();
        let file = file(folder.path(), "orders");
        assert_eq!(file.load().unwrap(), None);
        for saved in [SavedKeys::new(1, vec![7; 99]), SavedKeys::new(u64::MAX, vec![])] {
            file.save(&saved).unwrap();
            assert_eq!(file.load().unwrap(), Some(saved));
        }
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1, "nothing else is left");
    }

    #[test]
    fn any_flipped_bit_before_the_last_frame_is_damage() {
        let folder = tempfile::tempdir().unwrap();
        let file = file(folder.path(), "orders");
        let (whole, offsets) = with_log(&file, &[b"one", b"two", b"three"]);
        for bit in 0..8 * offsets[2] {
            let mut bytes = whole.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let loaded = load(&file, &bytes);
            if bit / 8 < offsets[0] {
                assert!(matches!(loaded, Err(KeysFileError::Damaged(_))), "bit {bit}");
                continue;
            }
            let intact: &[u8] = if bit / 8 < offsets[1] { b"" } else { b"one" };
            let saved = loaded.unwrap();
            assert!(
                saved.end == LogEnd::Damaged && saved.bytes == [CHECKPOINT, intact].concat(),
                "bit {bit}"
            );
        }
    }

    #[test]
    fn cut_checkpoint_is_damage_and_cut_log_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let file = file(folder.path(), "orders");
        // The torn batch holds frames itself, as a value can.
        let (inner, _) = with_log(&file, &[b"inner"]);
        let (whole, offsets) = with_log(&file, &[&inner]);
        for len in 0..whole.len() {
            for padding in [0, 100] {
                let loaded = load(&file, &[&whole[..len], &vec![0xaa; padding]].concat());
                if len < offsets[0] {
                    assert!(matches!(loaded, Err(KeysFileError::Damaged(_))), "{len} bytes");
                } else {
                    let saved = loaded.unwrap();
                    let end =
                        if len + padding == offsets[0] { LogEnd::Intact } else { LogEnd::Torn };
                    assert_eq!((&saved.bytes[..], saved.end), (CHECKPOINT, end), "{len} bytes");
                }
            }
        }
    }

    #[test]
    fn other_cluster_is_named_unless_the_file_has_version_1() {
        let folder = tempfile::tempdir().unwrap();
        let (version_2, _) = with_log(&file(folder.path(), "shop"), &[]);
        let version_1 = include_bytes!("../../tests/stored/keys");
        for (bytes, name) in [(&version_2[..], Some("shop")), (version_1, None)] {
            let error = load(&file(folder.path(), "other"), bytes).unwrap_err();
            assert!(
                matches!(&error, KeysFileError::OtherCluster { cluster, .. } if cluster.as_deref() == name)
            );
        }
    }
}
