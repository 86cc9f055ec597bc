//! Restarting the agent in place, because a node cannot move its sockets to another address.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::{env, io};

use super::file_limit;

/// Replaces this process with the command that started it. It returns only if that fails.
///
/// The process id stays, so a service manager and a container runtime see no exit.
pub(super) fn restart() -> io::Error {
    file_limit::restore();
    let mut arguments = env::args_os();
    // The path of the running executable is invalid after an upgrade, and /proc/self/exe would rename the process.
    Command::new(arguments.next().unwrap_or_default()).args(arguments).exec()
}
