//! The keys file, which persists shared keys across restarts.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crc::{CRC_32_ISCSI, Crc, Digest};
use gossip_core::Config;

use crate::error::KeysFileError;
use crate::files::{read, replace, with_suffix};

/// First byte of a file: the version of its format. Version 1 covers files with and without a history; any further
/// change of the bytes needs a new version.
const VERSION: u8 = 1;

/// Bytes before the keys: the version, and the time of writing.
const HEADER: usize = 9;

/// Last four bytes of a file: the checksum of the cluster's name and of all bytes before.
const CHECKSUM: Crc<u32> = Crc::<u32>::new(&CRC_32_ISCSI);

/// Maximum size of a file without keys, in bytes.
const EMPTY: u64 = 64;

/// Maximum overhead of a key or tombstone in bytes, including its history.
const PER_KEY: u64 = 1_024;

/// Number of moved-aside files that a node searches for its own.
const MAX_MOVED: usize = 16;

/// Suffixes of a file that the node cannot use, and of one that exceeds its limits.
const UNUSED: &str = ".unused";
const OVERFLOW: &str = ".overflow";

/// Reads and writes the [keys file](crate::Builder::keys_file), for tools and tests.
///
/// # Format
///
/// | Bytes | Content |
/// | --- | --- |
/// | 1 | The format version, 1 |
/// | 8 | [`SavedKeys::written_at`], little-endian |
/// | Any | [`SavedKeys::bytes`] |
/// | 4 | The CRC-32C of the cluster name followed by all preceding bytes, little-endian |
#[derive(Clone, Debug)]
pub struct KeysFile {
    path: PathBuf,
    cluster: String,
    /// Maximum size of a file within the limits, in bytes.
    max_size: u64,
}

/// The contents of a [`KeysFile`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SavedKeys {
    /// The time of the write in milliseconds since 1970, or zero if the wall clock was not set.
    pub written_at: u64,
    /// The output of [`Node::export_shared_keys`](gossip_core::Node::export_shared_keys).
    pub bytes: Vec<u8>,
}

impl SavedKeys {
    /// Creates the contents of a keys file.
    #[must_use]
    pub fn new(written_at: u64, bytes: Vec<u8>) -> Self {
        Self { written_at, bytes }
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
    /// Creates a handle to the file at `path`, for a node with the given cluster name and configuration.
    #[must_use]
    pub fn new(path: impl Into<PathBuf>, cluster: impl Into<String>, config: &Config) -> Self {
        let keys = &config.keys;
        let records = PER_KEY * u64::from(keys.max);
        // Each node keeps 12.5% headroom for replicated keys.
        let max_size = (keys.max_bytes as u64 / 8 * 9).saturating_add(records + EMPTY);
        Self { path: path.into(), cluster: cluster.into(), max_size }
    }

    /// Reads the file, or returns `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read, is damaged, or belongs to another cluster.
    pub fn load(&self) -> Result<Option<SavedKeys>, KeysFileError> {
        let bytes = match self.read() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            bytes => bytes.map_err(|source| self.failed("read", source))?,
        };
        let saved = bytes.and_then(|bytes| self.decode(bytes));
        saved.map(Some).ok_or_else(|| KeysFileError::Damaged(self.path.clone()))
    }

    /// Reads the file, unless it is both oversized and damaged: garbage must not exhaust the memory.
    fn read(&self) -> io::Result<Option<Vec<u8>>> {
        let mut file = File::open(&self.path)?;
        let len = file.metadata()?.len();
        if len > self.max_size {
            let mut digest = self.digest();
            let mut chunk = Vec::new();
            let mut checksum = [0; 4];
            let mut content = (&file).take(len - checksum.len() as u64);
            while (&mut content).take(1 << 16).read_to_end(&mut chunk)? > 0 {
                digest.update(&chunk);
                chunk.clear();
            }
            file.read_exact(&mut checksum)?;
            if digest.finalize() != u32::from_le_bytes(checksum) {
                return Ok(None);
            }
        }
        read(&self.path, len.max(self.max_size)).map(Some)
    }

    fn decode(&self, mut bytes: Vec<u8>) -> Option<SavedKeys> {
        let (content, &checksum) = bytes.split_last_chunk()?;
        let (&[version, written_at @ ..], _) = content.split_first_chunk::<HEADER>()?;
        let is_whole = u32::from_le_bytes(checksum) == self.checksum([content]);
        if version != VERSION || !is_whole {
            return None;
        }
        bytes.truncate(content.len());
        bytes.drain(..HEADER);
        Some(SavedKeys { written_at: u64::from_le_bytes(written_at), bytes })
    }

    /// Replaces the file atomically.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written.
    pub fn save(&self, saved: &SavedKeys) -> Result<(), KeysFileError> {
        let written_at = saved.written_at.to_le_bytes();
        let checksum = self.checksum([&[VERSION][..], &written_at, &saved.bytes]).to_le_bytes();
        let parts = [&[VERSION][..], &written_at, &saved.bytes, &checksum];
        replace(&self.path, &parts).map_err(|source| self.failed("write", source))
    }

    /// Moves the file aside without overwriting earlier ones. Returns its new path.
    pub(crate) fn move_aside(&self) -> Result<PathBuf, KeysFileError> {
        let free =
            self.moved_paths(UNUSED).find(|path| !path.exists()).expect("there are names enough");
        self.move_to(&free).map(|()| free)
    }

    pub(crate) fn move_to(&self, path: &Path) -> Result<(), KeysFileError> {
        fs::rename(&self.path, path).map_err(|source| self.failed("move aside", source))
    }

    /// Restores the last file of this cluster that was moved aside, in case the node ran with another cluster name for
    /// a while. Returns whether there was such a file.
    pub(crate) fn restore_moved(&self) -> Result<bool, KeysFileError> {
        let is_own = |path: &PathBuf| {
            let file = Self { path: path.clone(), ..self.clone() };
            matches!(file.load(), Ok(Some(_)))
        };
        let Some(own) = self.moved_paths(UNUSED).take(MAX_MOVED).filter(is_own).last() else {
            return Ok(false);
        };
        let moved = fs::rename(own, &self.path);
        moved.map(|()| true).map_err(|source| self.failed("take back", source))
    }

    /// Returns the files that exceeded the limits at earlier starts, oldest first, and the path for the next one.
    pub(crate) fn overflow_files(&self) -> (Vec<Self>, PathBuf) {
        let paths = self.moved_paths(OVERFLOW).enumerate();
        let paths = paths.take_while(|(index, path)| *index < MAX_MOVED || path.exists());
        let paths: Vec<_> = paths.filter(|(_, path)| path.exists()).collect();
        let next = paths.last().map_or(0, |(index, _)| index + 1);
        let next = self.moved_paths(OVERFLOW).nth(next).expect("there are names enough");
        (paths.into_iter().map(|(_, path)| Self { path, ..self.clone() }).collect(), next)
    }

    /// Returns the copy that is kept of a file without a history.
    pub(crate) fn old(&self) -> Self {
        Self { path: with_suffix(&self.path, ".old"), ..self.clone() }
    }

    /// Iterates over the paths for files that are moved aside.
    fn moved_paths(&self, suffix: &'static str) -> impl Iterator<Item = PathBuf> {
        let names = (2..).map(move |number| format!("{suffix}.{number}"));
        let names = std::iter::once(suffix.to_owned()).chain(names);
        names.map(|name| with_suffix(&self.path, &name))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn digest(&self) -> Digest<'static, u32> {
        let mut digest = CHECKSUM.digest();
        digest.update(self.cluster.as_bytes());
        digest
    }

    fn checksum<const N: usize>(&self, parts: [&[u8]; N]) -> u32 {
        let mut digest = self.digest();
        parts.iter().for_each(|part| digest.update(part));
        digest.finalize()
    }

    fn failed(&self, action: &'static str, source: io::Error) -> KeysFileError {
        KeysFileError::File { path: self.path.clone(), action, source }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn file(folder: &Path, cluster: &str) -> KeysFile {
        KeysFile::new(folder.join("keys"), cluster, &Config::lan())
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
    fn any_damage_and_other_cluster_are_detected() {
        let folder = tempfile::tempdir().unwrap();
        let of = |cluster| file(folder.path(), cluster);
        of("orders").save(&SavedKeys::new(1, vec![7; 20])).unwrap();
        let whole = fs::read(of("orders").path()).unwrap();
        let flipped = (0..8 * whole.len()).map(|bit| {
            let mut bytes = whole.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            bytes
        });
        let cut = (0..whole.len()).map(|len| whole[..len].to_vec());
        for bytes in flipped.chain(cut) {
            fs::write(of("orders").path(), &bytes).unwrap();
            assert!(matches!(of("orders").load(), Err(KeysFileError::Damaged(_))), "{bytes:?}");
        }
        fs::write(of("orders").path(), &whole).unwrap();
        assert!(matches!(of("other").load(), Err(KeysFileError::Damaged(_))));
        let mut small = Config::lan();
        (small.keys.max, small.keys.max_bytes) = (0, 0);
        of("orders").save(&SavedKeys::new(1, vec![7; 100])).unwrap();
        let small = KeysFile::new(of("orders").path(), "orders", &small);
        assert!(matches!(small.load(), Ok(Some(_))), "its size is no damage");
        fs::write(small.path(), [7; 100]).unwrap();
        assert_eq!(small.read().unwrap(), None);
    }
}
