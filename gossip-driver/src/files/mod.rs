//! The files that a node keeps across restarts: the snapshot and the keys file.
//!
//! Enable them with [`Builder::snapshot`](crate::Builder::snapshot) and
//! [`Builder::keys_file`](crate::Builder::keys_file). The types in this module are for tools and tests that read or
//! write the files directly.
//!
//! Both files are versioned and checksummed. The node replaces a file atomically: it writes a temporary file with the
//! suffix `.new`, syncs it and renames it. A crash or failed write leaves the previous file intact. Symlinks stay, and
//! so do the mode and owner if the process may set them. On Unix a new file has mode 0600.
//!
//! # Full disks
//!
//! A full disk or exceeded quota neither stops a node nor prevents it from starting. The node emits
//! [`Warning::FileNotWritten`](crate::Warning::FileNotWritten) and retries every few seconds. Meanwhile
//! [`Keys::flush`](crate::Keys::flush) fails, and a restart loads the older files. Any other write error at startup,
//! such as a missing permission, fails the start.
//!
//! There is one exception. If the wall clock is behind the epoch in the snapshot, the new epoch comes from the
//! snapshot. A node that cannot store this epoch refuses to start, because the next start would reuse it. A clock that
//! is set back after a start on a full disk can still produce an earlier epoch, as it can without a snapshot.

#[cfg(all(test, unix))]
mod crash_tests;
mod disk;
mod frame;
pub(crate) mod keys_file;
pub(crate) mod keys_log;
mod keys_restore;
pub(crate) mod keys_writer;
mod replace;
pub(crate) mod snapshot;
pub(crate) mod snapshot_writer;

use std::error::Error;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

pub use self::keys_file::{KeysFile, LogEnd, SavedKeys};
pub use self::replace::replace;
pub use self::snapshot::Snapshot;

/// The suffix of the temporary file that replaces one of a node's files. It is fixed, so that crashes leave only one.
const NEW: &str = ".new";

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

/// Returns whether a write failed for lack of space, which may be temporary.
fn is_disk_full(error: &dyn Error) -> bool {
    let kind = error.source().and_then(|source| source.downcast_ref()).map(io::Error::kind);
    matches!(kind, Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
}
