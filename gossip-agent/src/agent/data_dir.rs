//! Creating and locking the data directory.

use std::fs::{DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use rustix::fs::{Access, access};

/// The name of the node's snapshot in the data directory.
pub(super) const SNAPSHOT: &str = "snapshot";

/// The name of its keys file.
pub(super) const KEYS: &str = "keys";

/// Locks the data directory until the returned files are closed.
///
/// It locks both the file `lock`, which works on all file systems, and the directory itself, because a full disk may
/// prevent creating that file.
pub(super) fn lock(path: &Path) -> io::Result<Vec<File>> {
    create(path)?;
    let is_full = |error: &io::Error| {
        matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
    };
    let directory = File::open(path).and_then(lock_exclusively);
    let file = File::options().append(true).create(true).open(path.join("lock"));
    match (directory, file.and_then(lock_exclusively)) {
        (Err(error), _) if error.kind() == ErrorKind::ResourceBusy => Err(error),
        (Ok(directory), Err(error)) if is_full(&error) => Ok(vec![directory]),
        (directory, file) => Ok(directory.into_iter().chain([file?]).collect()),
    }
}

fn lock_exclusively(file: File) -> io::Result<File> {
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            let text = "another agent is using it: choose another --bind, and another --data-dir if that is set";
            Err(io::Error::new(ErrorKind::ResourceBusy, text))
        }
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Creates the directory and its missing parents, all private.
fn create(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let missing = path.ancestors().take_while(|it| !it.exists()).count();
    DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
    for parent in path.ancestors().skip(1).take(missing) {
        // A synced file is lost with a directory that is not. Some file systems cannot sync one.
        let _ = File::open(parent).and_then(|parent| parent.sync_all());
    }
    Ok(())
}

/// Checks that this user could create or write the directory, without doing so.
pub(super) fn check(path: &Path) -> io::Result<()> {
    let nearest = path.ancestors().find(|it| it.exists()).unwrap_or(path);
    if !nearest.is_dir() {
        return Err(ErrorKind::NotADirectory.into());
    }
    Ok(access(nearest, Access::WRITE_OK | Access::EXEC_OK)?)
}
