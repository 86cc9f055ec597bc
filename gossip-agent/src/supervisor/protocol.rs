//! The messages between the owner of a job and its watchdog. Process ids, signals and statuses are raw values.

use std::ffi::OsString;

use serde::{Deserialize, Serialize};

use super::moment::Moment;
use super::scope::Scope;

/// The owner's first message. As arguments of the watchdog, the command would match a script's own `pgrep -f`.
#[derive(Deserialize, Serialize)]
pub(super) struct Start {
    pub(super) command: Vec<OsString>,
    pub(super) deadline: Option<Moment>,
}

/// The watchdog's first message: the command's process id, or why it did not start.
pub(super) type Started = Result<i32, String>;

/// A later message from the owner.
#[derive(Deserialize, Serialize)]
pub(super) enum Request {
    Signal(i32),
    Terminate,
    KillAt(Moment),
    /// Leave the remaining processes running.
    Detach,
}

/// A later message from the watchdog.
#[derive(Deserialize, Serialize)]
pub(super) enum Report {
    /// A signal has suspended the command.
    Suspended(i32),
    /// The watchdog has received a signal.
    Signaled(i32),
    /// The deadline has passed, and SIGKILL follows.
    Expired,
    /// The command has exited, and the processes in `scope` still belong to the job.
    Exited { status: i32, was_interrupted: bool, scope: Scope },
    /// No process of the job is left.
    Gone,
}
