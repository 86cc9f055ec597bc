//! Starting this program again, in another role.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{self, Command};
use std::{env, fs};

use rustix::process::Pid;

/// Returns a command that runs this program under another name, as the leader of a new process group.
pub(super) fn command(name: &str) -> Command {
    let mut command = Command::new(program());
    command.arg0(name).args(loader_arguments().unwrap_or_default());
    // A dynamic loader discards the name above.
    command.arg(name).arg(process::id().to_string()).process_group(0);
    command
}

/// Reads the parent's process id, which [`command`] passes after the name.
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

/// If this process was started as `ld.so [OPTIONS] PATH`, [`program`] is the dynamic loader. Returns its arguments.
fn loader_arguments() -> Option<Vec<OsString>> {
    // An emulator may add arguments too, but is not reported as the executable.
    if !env::current_exe().ok()?.file_name()?.to_str()?.contains(".so") {
        return None;
    }
    let line = fs::read("/proc/self/cmdline").ok()?;
    let words = line.strip_suffix(&[0])?.split(|byte| *byte == 0);
    let consumed = words.clone().count().checked_sub(env::args_os().len())?;
    Some(words.skip(1).take(consumed).map(|word| OsStr::from_bytes(word).into()).collect())
}
