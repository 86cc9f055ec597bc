//! Starting this program again, in another role.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::Pid;

/// Returns a command that runs this program under another name, as the leader of a new process group.
pub(super) fn command(name: &str, pid: Pid) -> io::Result<Command> {
    // The link still works after an upgrade has replaced the file, and `killall gossip` misses such a process.
    let is_linux = cfg!(target_os = "linux");
    let program = if is_linux { "/proc/self/exe".into() } else { std::env::current_exe()? };
    let mut command = Command::new(program);
    command.arg0(name).arg(pid.as_raw_pid().to_string()).process_group(0);
    Ok(command)
}

/// Reads the process id that [`command`] passes as the first argument.
pub(super) fn read_pid(arguments: &mut impl Iterator<Item = OsString>) -> Option<Pid> {
    Pid::from_raw(arguments.next()?.to_str()?.parse().ok().filter(|id| *id > 0)?)
}
