//! The Unix socket of the control API.

use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileTypeExt, MetadataExt, symlink};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use axum::serve::Listener;
use rustix::fs::Mode;
use rustix::process::{getuid, umask};
use tokio::net::UnixListener;

use crate::cli::{env_var, expand_tilde};

/// Returns the path at which an agent listens and a client looks for it. The services of root have no
/// runtime directory of their own, so the variable does not count for root.
pub(crate) fn default_path() -> PathBuf {
    if getuid().is_root() {
        return "/run/gossip.sock".into();
    }
    match std::env::var_os("XDG_RUNTIME_DIR") {
        Some(directory) => Path::new(&directory).join("gossip.sock"),
        None => in_temp_dir(),
    }
}

/// Returns the socket of this user's agent: the one that `GOSSIP_SOCKET` names, or that of an agent which was started with
/// other variables, as from cron or by a service manager.
pub(crate) fn find() -> PathBuf {
    if let Some(path) = env_var("GOSSIP_SOCKET") {
        return expand_tilde(path.into());
    }
    let user = getuid().as_raw();
    let usual = default_path();
    let others = [format!("/run/user/{user}/gossip.sock").into(), in_temp_dir()];
    let candidates = [&usual].into_iter().chain(others.iter().filter(|_| user != 0));
    // Every user may write to the directory for temporary files.
    let is_own = |path: &Path| path.symlink_metadata().is_ok_and(|file| file.uid() == user);
    candidates.into_iter().find(|path| path.exists() && is_own(path)).unwrap_or(&usual).clone()
}

fn in_temp_dir() -> PathBuf {
    std::env::temp_dir().join(format!("gossip-{}.sock", getuid().as_raw()))
}

/// An open control socket. Its file goes with it, and before it: a successor could take the place of a file without
/// a listener, and lose its own.
pub(crate) struct Socket {
    listener: UnixListener,
    path: PathBuf,
    /// Device and number of the file.
    file: (u64, u64),
    _link: Option<Link>,
}

/// A link to the usual socket, by which commands find it that run without `XDG_RUNTIME_DIR`.
struct Link(PathBuf);

impl Link {
    fn create(socket: &Path) -> Option<Self> {
        let link = in_temp_dir();
        let is_elsewhere = !getuid().is_root() && socket == default_path() && socket != link;
        if is_elsewhere && !link.exists() {
            // One without its socket is left of an agent that was killed.
            let _ = std::fs::remove_file(&link);
            return symlink(socket, &link).ok().map(|()| Self(link));
        }
        None
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        // Somebody may have removed or replaced it.
        if identity(&self.path).is_ok_and(|file| file == self.file) {
            let _ = std::fs::remove_file(&self.path);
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

/// Returns the device and the number of a file.
fn identity(path: &Path) -> io::Result<(u64, u64)> {
    path.symlink_metadata().map(|file| (file.dev(), file.ino()))
}

/// Listens at a path that only this user can open. A socket that an agent left behind gives way.
pub(crate) fn listen(path: &Path) -> io::Result<Socket> {
    match UnixStream::connect(path) {
        Ok(_) => {
            let text = "another agent listens there: stop it, or choose another --socket";
            return Err(io::Error::new(ErrorKind::AddrInUse, text));
        }
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
            if !path.symlink_metadata()?.file_type().is_socket() {
                let text = "the file there is no socket: remove it, or choose another --socket";
                return Err(io::Error::new(ErrorKind::AlreadyExists, text));
            }
            std::fs::remove_file(path)?;
        }
        Err(_) => {}
    }
    let others = umask(Mode::RWXG | Mode::RWXO | Mode::XUSR);
    let listener = UnixListener::bind(path);
    umask(others);
    let (listener, file) = (listener?, identity(path)?);
    Ok(Socket { listener, path: path.into(), file, _link: Link::create(path) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn file_of_a_successor_stays() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        let first = listen(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        let second = listen(&path).unwrap();
        drop(first);
        assert!(path.exists());
        drop(second);
        assert!(!path.exists());
    }
}
