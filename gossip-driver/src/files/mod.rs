//! The files that outlive a node. They are whole at any moment.

mod engine;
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
pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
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

/// Returns whether a file was not written for lack of space, which can pass without a change of the configuration.
pub(crate) fn is_disk_full(error: &dyn Error) -> bool {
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

/// Writes the new name to the disk, which on Unix takes a sync of the folder. Some file systems, such as shared
/// folders of virtual machines, have none.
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
    fn folder_without_sync_is_fine() {
        let refused = File::open("/proc").unwrap().sync_all().unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::InvalidInput);
        sync_folder(Path::new("/proc/file")).unwrap();
    }
}
