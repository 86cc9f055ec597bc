//! Job control for a command in a process group of its own.
//!
//! The command gets the terminal only when it stops for lack of it. Until then the CLI's group stays in the
//! foreground, with the rest of its pipeline or script.

use std::fs::File;

use nix::sys::signal::{SigSet, Signal::SIGTTOU};
use rustix::process::{Pid, Signal, getpgrp, kill_current_process_group};
use rustix::termios::{tcgetpgrp, tcsetpgrp};

/// The controlling terminal. Dropping this takes it back from the command.
pub(super) struct Terminal {
    file: File,
    command: Pid,
    /// Whether the command is stopped until the CLI is in the foreground.
    is_wanted: bool,
}

impl Terminal {
    /// Opens the terminal, if there is one. Call it after starting the command, which would inherit the signal mask.
    pub(super) fn open(command: Pid) -> Option<Self> {
        let file = File::open("/dev/tty").ok()?;
        // Otherwise taking the terminal back would stop this process.
        SigSet::from(SIGTTOU).thread_block().ok()?;
        Some(Self { file, command, is_wanted: false })
    }

    /// Handles a stop of the command. If the shell should see the job as stopped, this process stops as well.
    pub(super) fn on_stop(&mut self, signal: Signal) {
        let stops_job = match signal {
            Signal::TTIN | Signal::TTOU => !self.is_foreground(getpgrp()),
            Signal::TSTP if self.is_foreground(self.command) => true,
            _ => return,
        };
        self.is_wanted = true;
        if stops_job {
            self.take_back();
            let _ = kill_current_process_group(Signal::TSTP);
        }
    }

    /// Gives the terminal to a command that waits for it, if the CLI has it. Returns whether the command can continue.
    pub(super) fn hand_over(&mut self) -> bool {
        let is_due = self.is_wanted && self.is_foreground(getpgrp());
        self.is_wanted &= !is_due;
        is_due && tcsetpgrp(&self.file, self.command).is_ok()
    }

    fn take_back(&self) {
        if self.is_foreground(self.command) {
            // It may have hung up.
            let _ = tcsetpgrp(&self.file, getpgrp());
        }
    }

    fn is_foreground(&self, group: Pid) -> bool {
        tcgetpgrp(&self.file) == Ok(group)
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.take_back();
    }
}
