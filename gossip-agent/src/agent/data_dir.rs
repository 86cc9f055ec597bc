//! Creating and locking the data directory.

use std::fs::{DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Locks the data directory until the returned files are closed.
///
/// It locks both the file `lock`, which works on all file systems, and the directory itself, because a full disk may
/// prevent creating that file.
pub(super) fn lock(path: &Path) -> io::Result<Vec<File>> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    let is_full = |error: &io::Error| {
        matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
    };
    let directory = File::open(path).and_then(lock_exclusively);
    match (directory, File::create(path.join("lock")).and_then(lock_exclusively)) {
        (Err(error), _) if error.kind() == ErrorKind::ResourceBusy => Err(error),
        (Ok(directory), Err(error)) if is_full(&error) => Ok(vec![directory]),
        (directory, file) => Ok(directory.into_iter().chain([file?]).collect()),
    }
}

fn lock_exclusively(file: File) -> io::Result<File> {
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            let text = "another agent is using it: choose another --data-dir";
            Err(io::Error::new(ErrorKind::ResourceBusy, text))
        }
        Err(TryLockError::Error(error)) => Err(error),
    }
}
