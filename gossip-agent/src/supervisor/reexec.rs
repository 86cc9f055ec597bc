//! Starting this program again, in another role.

use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{self, Command};

use rustix::process::Pid;

/// Returns a command that runs this program under another name, as the leader of a new process group.
pub(super) fn command(name: &str) -> Command {
    let mut command = Command::new(program());
    command.arg0(name).arg(process::id().to_string()).process_group(0);
    command
}

/// Reads the parent's process id, which [`command`] passes as the first argument.
pub(super) fn read_parent(arguments: &mut impl Iterator<Item = OsString>) -> Option<Pid> {
    Pid::from_raw(arguments.next()?.to_str()?.parse().ok().filter(|id| *id > 0)?)
}

fn program() -> PathBuf {
    // The link still works after an upgrade has replaced the file, and `killall gossip` misses such a process.
    let link = PathBuf::from("/proc/self/exe");
    if link.exists() {
        return link;
    }
    // It fails in a chroot without /proc.
    env::current_exe().unwrap_or_else(|_| env::args_os().next().unwrap_or_default().into())
}
