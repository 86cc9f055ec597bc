//! The operations that decide what survives a crash. Tests replace them, to fail or crash at each one.

use std::fmt::Debug;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

pub(crate) trait Disk: Debug + Send + Sync {
    fn write(&self, file: &File, bytes: &[u8]) -> io::Result<()>;

    /// Persists a file's content and length.
    fn sync(&self, file: &File) -> io::Result<()>;

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Persists the names in a directory.
    fn sync_directory(&self, path: &Path) -> io::Result<()>;
}

/// The operating system's file system.
#[derive(Debug)]
pub(crate) struct System;

impl Disk for System {
    fn write(&self, mut file: &File, bytes: &[u8]) -> io::Result<()> {
        file.write_all(bytes)
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        file.sync_data()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        // Only Unix opens a directory as a file.
        if cfg!(not(unix)) {
            return Ok(());
        }
        match File::open(path).and_then(|directory| directory.sync_all()) {
            // Some file systems do not support it, such as the shared folders of virtual machines.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            // A drop box can be written, but not read.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
            synced => synced,
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn directory_that_cannot_be_synced_is_accepted() {
        let refused = File::open("/proc").unwrap().sync_all().unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::InvalidInput);
        System.sync_directory(Path::new("/proc")).unwrap();
    }
}
