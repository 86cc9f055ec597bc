//! Atomic writes of text files, and the permissions of files with secrets.

use std::fs::{File, Permissions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use rustix::process::getegid;

/// [Replaces](gossip_tokio::files::replace) a file with a text and a newline.
pub(crate) fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    gossip_tokio::files::replace(path, format!("{text}\n"))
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
