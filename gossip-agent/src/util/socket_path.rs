//! Where the agent creates its control socket, and where the CLI looks for it.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::process::getuid;

use super::env::{env_var, expand_tilde};

/// Returns the default socket path. `XDG_RUNTIME_DIR` is ignored for root, whose services have no runtime directory.
pub(crate) fn default_path() -> PathBuf {
    if getuid().is_root() {
        return "/run/gossip.sock".into();
    }
    match std::env::var_os("XDG_RUNTIME_DIR") {
        Some(directory) => Path::new(&directory).join("gossip.sock"),
        None => in_temp_dir(),
    }
}

/// Finds this user's agent socket: `GOSSIP_SOCKET`, or any default path, because cron or a service manager may have
/// started the agent with a different environment.
pub(crate) fn find() -> PathBuf {
    if let Some(path) = env_var("GOSSIP_SOCKET") {
        return expand_tilde(path.into());
    }
    let user = getuid().as_raw();
    let usual = default_path();
    if getuid().is_root() {
        return usual;
    }
    let candidates = [usual.clone(), format!("/run/user/{user}/gossip.sock").into(), in_temp_dir()];
    // Every user may write to the directory for temporary files.
    let is_own = |path: &Path| path.symlink_metadata().is_ok_and(|file| file.uid() == user);
    candidates.into_iter().find(|path| path.exists() && is_own(path)).unwrap_or(usual)
}

/// Returns the path for a user without a runtime directory.
pub(crate) fn in_temp_dir() -> PathBuf {
    std::env::temp_dir().join(format!("gossip-{}.sock", getuid().as_raw()))
}
