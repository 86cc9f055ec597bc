//! Which descendants of a command belong to its job.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use rustix::process::Signal;
use serde::{Deserialize, Serialize};

/// A subset of a command's descendants.
#[derive(Clone, Copy, Deserialize, PartialEq, Serialize)]
pub(super) enum Scope {
    /// The command's process group.
    Group,
    /// All but daemons, which have sessions of their own.
    Session,
    All,
}

impl Scope {
    /// Returns what remains of a job whose command exited before the job was terminated.
    pub(super) fn after(status: ExitStatus, was_interrupted: bool) -> Self {
        match status.signal().map(Signal::from_named_raw) {
            // It may have left other processes behind on purpose.
            None if !was_interrupted => Self::Group,
            // A terminal sends these directly to the command.
            Some(Some(Signal::INT | Signal::QUIT | Signal::HUP)) => Self::All,
            // It may have been waiting for a step in another group, as under timeout(1).
            _ => Self::Session,
        }
    }
}
