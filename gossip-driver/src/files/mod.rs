//! The files that a node keeps across restarts: the snapshot and the keys file.
//!
//! Enable them with [`Builder::snapshot`](crate::Builder::snapshot) and
//! [`Builder::keys_file`](crate::Builder::keys_file). The types in this module are for tools and tests that read or
//! write the files directly.
//!
//! Both files are versioned and checksummed. The node replaces a file atomically: it writes a temporary file with the
//! suffix `.new`, syncs it and renames it. A crash or failed write leaves the previous file intact. On Unix the files
//! have mode 0600.
//!
//! # Full disks
//!
//! A full disk or exceeded quota neither stops a node nor prevents it from starting. The node emits
//! [`Warning::FileNotWritten`](crate::Warning::FileNotWritten) and retries every five seconds. A restart in the
//! meantime loads the older files. Any other write error at startup, such as a missing permission, fails the start.
//!
//! There is one exception. If the wall clock is behind the epoch in the snapshot, the new epoch comes from the
//! snapshot. A node that cannot store this epoch refuses to start, because the next start would reuse it. A clock that
//! is set back after a start on a full disk can still produce an earlier epoch, as it can without a snapshot.

pub(crate) mod keys_file;
pub(crate) mod keys_writer;
pub(crate) mod snapshot;
pub(crate) mod snapshot_writer;

use std::error::Error;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
#[cfg(unix)]
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

pub use self::keys_file::{KeysFile, SavedKeys};
pub use self::snapshot::Snapshot;

/// Appends a suffix to the file name of `path`.
fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Reads at most `limit` bytes of a file.
pub(crate) fn read(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(limit).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Replaces a file atomically: even after a crash it holds either the old or the new content, given in parts. They are
/// first written to a file of the same name with `.new` added. On Unix only the owner may read and write the file.
pub(crate) fn replace(path: &Path, parts: &[&[u8]]) -> io::Result<()> {
    let new = with_suffix(path, ".new");
    // A process that was killed may have left a file with other permissions.
    match fs::remove_file(&new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let written = write(&new, parts).and_then(|()| fs::rename(&new, path));
    // A partial file would take the last free space of the disk.
    written.inspect_err(|_| drop(fs::remove_file(&new)))?;
    sync_folder(path)
}

/// Returns whether a write failed for lack of space, which may be temporary.
fn is_disk_full(error: &dyn Error) -> bool {
    let kind = error.source().and_then(|source| source.downcast_ref()).map(io::Error::kind);
    matches!(kind, Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
}

/// Writes a new file to the disk. Only its owner may read and write it.
fn write(path: &Path, parts: &[&[u8]]) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    options.mode(0o600);
    let mut file = options.open(path)?;
    parts.iter().try_for_each(|part| file.write_all(part))?;
    file.sync_all()
}

/// Persists the rename, which on Unix requires syncing the directory. Some file systems, such as the shared folders of
/// virtual machines, do not support that.
#[cfg(unix)]
fn sync_folder(path: &Path) -> io::Result<()> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    match File::open(folder.unwrap_or(Path::new(".")))?.sync_all() {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        synced => synced,
    }
}

#[cfg(not(unix))]
fn sync_folder(_path: &Path) -> io::Result<()> {
    Ok(())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn directory_that_cannot_be_synced_is_accepted() {
        let refused = File::open("/proc").unwrap().sync_all().unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::InvalidInput);
        sync_folder(Path::new("/proc/file")).unwrap();
    }
}
