//! Atomic replacement of a file.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind, Seek, SeekFrom, Write};
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::disk::{Disk, System};
use super::with_suffix;

/// The length of the longest chain of symlinks that Linux follows.
const MAX_LINKS: usize = 40;

/// Writes a file like [`std::fs::write`], but atomically: after an error or a crash, the file has either its old or its
/// new content.
///
/// Symlinks are followed, even if their target does not exist yet. On Unix, an existing file keeps its mode and owner,
/// and a new one gets mode 0600.
///
/// A file that cannot be replaced is written in place, which is not atomic. That applies to a file that is mounted into
/// a container, lies in a read-only directory or belongs to another user. A device, a pipe or an open descriptor such
/// as `/dev/stderr` is appended to.
///
/// # Errors
///
/// Returns an error if the file cannot be written.
pub fn replace(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    let path = path.as_ref();
    let content = content.as_ref();
    if is_stream(path) {
        return File::options().append(true).open(path)?.write_all(content);
    }
    // Other processes may write the same path, or own a file with a fixed suffix.
    let suffix = format!(".{:08x}.new", RandomState::new().hash_one(()) as u32);
    let replaced = Replacement::begin(Arc::new(System), path, &suffix).and_then(|replacement| {
        if !replacement.keeps_owner {
            return Err(ErrorKind::PermissionDenied.into());
        }
        replacement.commit_with(content)
    });
    match replaced {
        Err(error) if forbids_replacing(&error) => {
            overwrite(&File::options().write(true).open(path).or(Err(error))?, content)
        }
        result => result,
    }
}

/// Returns whether a path names something other than a regular file, or a descriptor that a shell may append to.
fn is_stream(path: &Path) -> bool {
    let is_descriptor = |link: PathBuf| {
        let directory = directory_of(&link).canonicalize();
        directory.is_ok_and(|it| {
            it.ends_with("fd") && (it.starts_with("/proc") || it.starts_with("/dev"))
        })
    };
    path.metadata().is_ok_and(|it| !it.is_file()) || links(path).any(is_descriptor)
}

fn forbids_replacing(error: &io::Error) -> bool {
    use ErrorKind::{InvalidFilename, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};

    matches!(error.kind(), ResourceBusy | PermissionDenied | ReadOnlyFilesystem | InvalidFilename)
}

/// Writes a file in place. It grows first, so that a full disk leaves the old content. It is truncated last, so that a
/// crash does not leave it empty, which may look valid.
fn overwrite(mut file: &File, content: &[u8]) -> io::Result<()> {
    let old_len = file.seek(SeekFrom::End(0))?;
    let (start, growth) = content.split_at(old_len.min(content.len() as u64) as usize);
    file.write_all(growth).inspect_err(|_| drop(file.set_len(old_len)))?;
    file.rewind()?;
    file.write_all(start)?;
    file.set_len(content.len() as u64)?;
    file.sync_data()
}

/// Iterates over a path and the targets of its chain of symlinks.
fn links(path: &Path) -> impl Iterator<Item = PathBuf> {
    let follow = |link: &PathBuf| Some(directory_of(link).join(fs::read_link(link).ok()?));
    std::iter::successors(Some(path.to_owned()), follow).take(MAX_LINKS + 1)
}

/// Returns the file that a write to `path` reaches. Unlike [`Path::canonicalize`], it need not exist.
pub(super) fn follow_links(path: &Path) -> PathBuf {
    links(path).last().expect("the chain begins with the path")
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// A temporary file that takes the place of another. Dropping it first deletes it.
#[derive(Debug)]
pub(super) struct Replacement {
    disk: Arc<dyn Disk>,
    target: PathBuf,
    /// `None` after the rename.
    temporary: Option<PathBuf>,
    file: Arc<File>,
    /// Whether the file has the owner and mode of the old one. Otherwise it is private to this user.
    keeps_owner: bool,
}

impl Replacement {
    /// Replaces a file with this content. The temporary file has this suffix.
    pub(super) fn write_whole(path: &Path, suffix: &str, content: &[u8]) -> io::Result<()> {
        Self::begin(Arc::new(System), path, suffix)?.commit_with(content)
    }

    fn commit_with(self, content: &[u8]) -> io::Result<()> {
        self.disk.write(&self.file, content)?;
        self.commit()
    }

    /// Creates an empty temporary file with this suffix, beside the file that `path` leads to.
    pub(super) fn begin(disk: Arc<dyn Disk>, path: &Path, suffix: &str) -> io::Result<Self> {
        let target = follow_links(path);
        // A rename ignores the permissions of the file that it replaces, which a plain write does not.
        let existing = ignore_missing(File::options().write(true).open(&target))?;
        let temporary = with_suffix(&target, suffix);
        // A process that was killed may have left one with other permissions.
        ignore_missing(fs::remove_file(&temporary))?;
        let mut options = File::options();
        options.write(true).create_new(true);
        #[cfg(unix)]
        options.mode(0o600);
        let file = Arc::new(options.open(&temporary)?);
        let mut replacement =
            Self { disk, target, temporary: Some(temporary), file, keeps_owner: true };
        if let Some(existing) = existing {
            match inherit(&replacement.file, &existing.metadata()?) {
                // Only root can give a file to another user, or to a group that this user is not in. An id
                // that a user namespace does not map is invalid.
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::PermissionDenied | ErrorKind::InvalidInput
                    ) =>
                {
                    replacement.keeps_owner = false;
                }
                result => result?,
            }
        }
        Ok(replacement)
    }

    /// Returns the new file, which stays open after the commit.
    pub(super) fn file(&self) -> &Arc<File> {
        &self.file
    }

    /// Makes the replacement durable.
    pub(super) fn commit(mut self) -> io::Result<()> {
        self.disk.sync(&self.file)?;
        if let Some(temporary) = &self.temporary {
            self.disk.rename(temporary, &self.target)?;
        }
        self.temporary = None;
        self.disk.sync_directory(directory_of(&self.target))
    }
}

impl Drop for Replacement {
    fn drop(&mut self) {
        // A partial file would take the last free space of the disk.
        if let Some(temporary) = &self.temporary {
            let _ = fs::remove_file(temporary);
        }
    }
}

/// Gives a file the owner and permissions of another.
fn inherit(file: &File, from: &fs::Metadata) -> io::Result<()> {
    let own = file.metadata()?;
    // Only what differs is set, because some file systems refuse any change. A new owner clears some mode bits.
    #[cfg(unix)]
    if (own.uid(), own.gid()) != (from.uid(), from.gid()) {
        fchown(file, Some(from.uid()), Some(from.gid()))?;
    }
    if own.permissions() != from.permissions() {
        file.set_permissions(from.permissions())?;
    }
    Ok(())
}

pub(super) fn ignore_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::fs::Permissions;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::{PermissionsExt, chown, symlink};

    use super::*;

    #[test]
    fn chain_of_links_is_followed_to_a_missing_file() {
        let folder = tempfile::tempdir().unwrap();
        let [first, second, file] =
            ["first", "second", "volume/file"].map(|it| folder.path().join(it));
        fs::create_dir(folder.path().join("volume")).unwrap();
        symlink("second", &first).unwrap();
        symlink(&file, &second).unwrap();
        for content in ["old", "new"] {
            replace(&first, content).unwrap();
            assert!(first.is_symlink() && second.is_symlink());
            assert_eq!(fs::read_to_string(&file).unwrap(), content);
        }
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(file.parent().unwrap()).unwrap().count(), 1);
    }

    #[test]
    fn mode_and_owner_stay() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        fs::write(&file, "old").unwrap();
        fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
        // Only root can give a file away.
        let _ = chown(&file, Some(1_234), Some(2_345));
        let before = file.metadata().unwrap();
        replace(&file, "new").unwrap();
        let after = file.metadata().unwrap();
        assert_ne!(after.ino(), before.ino(), "the write is atomic");
        assert_eq!(
            (after.mode(), after.uid(), after.gid()),
            (before.mode(), before.uid(), before.gid())
        );
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn file_of_another_group_keeps_it_without_the_right_to_give_files_away() {
        use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        fs::write(&file, "old").unwrap();
        // Only root can set this up. Otherwise the file stays in this user's group.
        let _ = chown(&file, None, Some(2_345));
        let before = file.metadata().unwrap();
        // Capabilities belong to a thread.
        let write = || {
            let mut sets = capabilities(None).unwrap();
            sets.effective.remove(CapabilitySet::CHOWN);
            set_capabilities(None, sets).unwrap();
            replace(&file, "new").unwrap();
        };
        std::thread::scope(|scope| scope.spawn(write).join().unwrap());
        let after = file.metadata().unwrap();
        assert_eq!((after.gid(), after.mode()), (before.gid(), before.mode()));
        assert_eq!(fs::read_to_string(&file).unwrap(), "new");
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1, "no temporary file remains");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn file_of_a_user_that_a_container_does_not_map_keeps_its_owner() {
        const FILE: &str = "GOSSIP_TEST_FILE";

        // Only a process with one thread can enter a user namespace, so this test runs itself in one.
        if let Some(file) = std::env::var_os(FILE) {
            return replace(file, "new").unwrap();
        }
        let in_namespace = || {
            let mut command = std::process::Command::new("unshare");
            command.arg("--map-root-user");
            command
        };
        if !in_namespace().arg("true").status().is_ok_and(|status| status.success()) {
            return eprintln!("skipped: this system has no user namespaces");
        }
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        fs::write(&file, "old").unwrap();
        fs::set_permissions(&file, Permissions::from_mode(0o666)).unwrap();
        // Only root can give a file away.
        let _ = chown(&file, Some(1_234), Some(2_345));
        let owner = file.metadata().unwrap().uid();
        let mut child = in_namespace();
        child.arg(std::env::current_exe().unwrap()).arg("container_does_not_map").env(FILE, &file);
        let output = child.output().unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "new", "{output:?}");
        assert_eq!(file.metadata().unwrap().uid(), owner);
    }

    #[test]
    fn open_descriptor_is_appended_to() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        fs::write(&path, "earlier\n").unwrap();
        let log = File::options().append(true).open(&path).unwrap();
        replace(format!("/dev/fd/{}", log.as_raw_fd()), "later\n").unwrap();
        assert_eq!(fs::read_to_string(path).unwrap(), "earlier\nlater\n");
    }

    #[test]
    fn file_with_the_longest_name_is_written_in_place() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("x".repeat(255));
        fs::write(&file, "a longer text").unwrap();
        for content in ["short", "the longest text of all"] {
            replace(&file, content).unwrap();
            assert_eq!(fs::read_to_string(&file).unwrap(), content);
        }
    }

    #[test]
    fn socket_and_loop_of_links_are_refused_and_stay() {
        let folder = tempfile::tempdir().unwrap();
        let [socket, link] = ["socket", "link"].map(|name| folder.path().join(name));
        let _listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
        symlink("link", &link).unwrap();
        assert!(replace(&socket, "text").is_err() && replace(&link, "text").is_err());
        assert!(!socket.is_file() && link.is_symlink());
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2, "no temporary file remains");
    }
}
