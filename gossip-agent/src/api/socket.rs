//! The Unix socket of the control API.

use std::fs::remove_file;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileTypeExt, MetadataExt, symlink};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use axum::serve::Listener;
use rustix::fs::Mode;
use rustix::process::{getuid, umask};
use tokio::net::UnixListener;

use crate::util::socket_path::{default_path, in_temp_dir};

/// An open control socket. Its file is removed before the listener closes. Otherwise a new agent could replace the
/// stale file, and then have its own file removed.
pub(crate) struct Socket {
    listener: UnixListener,
    path: PathBuf,
    /// The file's device and inode numbers.
    file: (u64, u64),
    _link: Option<Link>,
}

/// A symlink to the default socket, for commands that run without `XDG_RUNTIME_DIR`.
struct Link(PathBuf);

impl Link {
    fn create(socket: &Path) -> Option<Self> {
        let link = in_temp_dir();
        let is_elsewhere = !getuid().is_root() && socket == default_path() && socket != link;
        if !is_elsewhere || link.exists() {
            return None;
        }
        // A dangling link is left over from an agent that was killed.
        let _ = remove_file(&link);
        symlink(socket, &link).ok()?;
        Some(Self(link))
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        let _ = remove_file(&self.0);
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        // Another process may have removed or replaced it.
        if identity(&self.path).is_ok_and(|file| file == self.file) {
            let _ = remove_file(&self.path);
        }
    }
}

impl Listener for Socket {
    type Io = tokio::net::UnixStream;
    type Addr = tokio::net::unix::SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        Listener::accept(&mut self.listener).await
    }

    fn local_addr(&self) -> io::Result<Self::Addr> {
        self.listener.local_addr()
    }
}

/// Returns a file's device and inode numbers.
fn identity(path: &Path) -> io::Result<(u64, u64)> {
    path.symlink_metadata().map(|file| (file.dev(), file.ino()))
}

/// Listens on a socket that only this user can open, replacing a stale socket file.
pub(crate) fn listen(path: &Path) -> io::Result<Socket> {
    match UnixStream::connect(path) {
        Ok(_) => {
            let text =
                "another agent is listening on it: stop that agent, or choose another --socket";
            return Err(io::Error::new(ErrorKind::AddrInUse, text));
        }
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
            if !path.symlink_metadata()?.file_type().is_socket() {
                let text =
                    "the file exists and is not a socket: remove it, or choose another --socket";
                return Err(io::Error::new(ErrorKind::AlreadyExists, text));
            }
            remove_file(path)?;
        }
        Err(_) => {}
    }
    let old_mask = umask(Mode::RWXG | Mode::RWXO | Mode::XUSR);
    let listener = UnixListener::bind(path);
    umask(old_mask);
    Ok(Socket {
        listener: listener?,
        path: path.into(),
        file: identity(path)?,
        _link: Link::create(path),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn drop_keeps_the_socket_file_of_a_newer_agent() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        let first = listen(&path).unwrap();
        remove_file(&path).unwrap();
        let second = listen(&path).unwrap();
        drop(first);
        assert!(path.exists());
        drop(second);
        assert!(!path.exists());
    }
}
