//! The process that becomes a command with a deadline. It stops itself until the owner knows its process group, so the
//! command never runs unguarded or without its terminal.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, WaitOptions, getpid, getppid, kill_process, waitpid};

use super::reexec;
use crate::util::text::{print_error, quoted};

/// The name under which this program is the launcher.
pub(super) const NAME: &str = "job-launcher";

/// Starts a launcher, and waits until it has stopped itself. Returns its id, which is also that of its group.
pub(super) fn spawn(command: &[OsString], stdio: [OwnedFd; 3]) -> io::Result<Pid> {
    let [stdin, stdout, stderr] = stdio;
    let child =
        reexec::command(NAME).args(command).stdin(stdin).stdout(stdout).stderr(stderr).spawn()?;
    let id = Pid::from_child(&child);
    // A stray SIGCONT may hide the stop, and must not leave the watchdog waiting here while the command runs.
    match retry_on_intr(|| waitpid(Some(id), WaitOptions::UNTRACED | WaitOptions::CONTINUED))? {
        Some((_, status)) if status.stopped() || status.continued() => Ok(id),
        _ => Err(io::Error::other("its process exited before it could start")),
    }
}

/// Becomes the command at SIGCONT. Returns `None` if the arguments are not those of [`spawn`].
pub(super) fn run(
    watchdog: Pid,
    mut arguments: impl Iterator<Item = OsString>,
) -> Option<ExitCode> {
    let program = arguments.next()?;
    // The last resort if the owner and the watchdog are killed together. It does not reach the command's children.
    #[cfg(any(target_os = "linux", target_os = "freebsd"))]
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    // The system also continues a stopped process whose parent dies.
    let is_guarded = || getppid() == Some(watchdog);
    if !(is_guarded() && kill_process(getpid(), Signal::STOP).is_ok() && is_guarded()) {
        return Some(ExitCode::FAILURE);
    }
    let error = Command::new(&program).args(arguments).exec();
    let program = program.to_string_lossy();
    let hint = if program.contains(' ') { "; it runs without a shell, so use `sh -c`" } else { "" };
    print_error(format_args!("cannot run {}: {error}{hint}", quoted(&program)));
    Some(ExitCode::from(if error.kind() == ErrorKind::NotFound { 127 } else { 126 }))
}
