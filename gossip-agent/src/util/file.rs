//! Atomic writes of text files, and the permissions of files with secrets.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use rustix::process::getegid;

/// Replaces a file with a text and a newline. After an error or a crash, it holds either the old or the new content.
/// Only its owner may read a new file.
pub(crate) fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    // A rename must not replace a symlink, a device or a pipe.
    let path = path.canonicalize().or_else(|_| std::path::absolute(path))?;
    if path.exists() && !path.is_file() {
        return writeln!(File::create(path)?, "{text}");
    }
    let new = path.with_extension(format!("{:08x}.new", rand::random::<u32>()));
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&new)?;
    let written = writeln!(file, "{text}").and_then(|()| file.sync_all());
    written.and_then(|()| fs::rename(&new, &path)).inspect_err(|_| drop(fs::remove_file(&new)))?;
    // This persists the rename, on file systems that support it.
    let _ = File::open(path.with_file_name("")).and_then(|directory| directory.sync_all());
    Ok(())
}

/// Takes away other users' access to a regular file. Terminals and pipes stay as they are.
pub(crate) fn make_private(file: impl AsFd) -> io::Result<()> {
    let file = File::from(file.as_fd().try_clone_to_owned()?);
    let data = file.metadata()?;
    // Someone has chosen any other group, so that a service can read the file.
    let denied = if data.gid() == getegid().as_raw() { 0o077 } else { 0o027 };
    if data.is_file() && data.mode() & denied != 0 {
        file.set_permissions(Permissions::from_mode(data.mode() & !denied))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn symlink_and_device_stay_in_place() {
        let dir = tempfile::tempdir().unwrap();
        let [file, link, device] = ["file", "link", "device"].map(|name| dir.path().join(name));
        replace_file(&file, "old").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        replace_file(&link, "new").unwrap();
        assert!(link.is_symlink());
        assert_eq!(fs::read_to_string(file).unwrap(), "new\n");

        let _socket = std::os::unix::net::UnixListener::bind(&device).unwrap();
        assert!(replace_file(&device, "text").is_err());
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 3, "no temporary file remains");
    }
}
