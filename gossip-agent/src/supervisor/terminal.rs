//! Job control for a command in a process group of its own.
//!
//! If the CLI is a shell job by itself, the command gets the terminal at its start. Otherwise the CLI's group stays in
//! the foreground, with the rest of its pipeline or script, until the command stops for lack of the terminal.

use std::fs::File;
use std::io::{stderr, stdout};
use std::os::fd::AsFd;

use nix::sys::signal::{SigSet, Signal::SIGTTOU};
use rustix::fs::{FileType, fstat};
use rustix::process::{Pid, Signal, getpgrp, getpid, kill_current_process_group};
use rustix::termios::{tcgetpgrp, tcsetpgrp};

use super::job::Job;

/// The controlling terminal. Dropping this takes it back from the command.
pub(crate) struct Terminal {
    file: File,
    command: Pid,
    /// Whether the command gets the terminal as soon as the CLI is in the foreground.
    is_wanted: bool,
}

impl Terminal {
    /// Opens the terminal, if there is one. Later children of this process inherit a blocked SIGTTOU.
    pub(crate) fn open(job: &Job) -> Option<Self> {
        let file = File::open("/dev/tty").ok()?;
        // Otherwise taking the terminal back would stop this process.
        SigSet::from(SIGTTOU).thread_block().ok()?;
        // A program that catches or ignores SIGTTIN never stops for the terminal.
        let mut terminal = Self { file, command: job.leader, is_wanted: is_whole_shell_job() };
        terminal.hand_over();
        Some(terminal)
    }

    /// Handles a stop of the command. If the shell should see the job as stopped, this process stops as well.
    /// Returns whether the command can continue without the terminal, as after `bg`.
    pub(crate) fn on_stop(&mut self, signal: Signal) -> bool {
        let stops_job = match signal {
            Signal::TTIN | Signal::TTOU => !self.is_foreground(getpgrp()),
            Signal::TSTP if self.is_foreground(self.command) => true,
            _ => return false,
        };
        self.is_wanted = true;
        if stops_job {
            self.take_back();
            let _ = kill_current_process_group(Signal::TSTP);
        }
        signal == Signal::TSTP && !self.is_foreground(getpgrp())
    }

    /// Gives the terminal to a command that waits for it, if the CLI has it. Returns whether the command can continue.
    pub(crate) fn hand_over(&mut self) -> bool {
        if !self.is_wanted || !self.is_foreground(getpgrp()) {
            return false;
        }
        self.is_wanted = false;
        tcsetpgrp(&self.file, self.command).is_ok()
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

/// Returns whether this process shares its group with neither a calling script nor the rest of a pipeline.
fn is_whole_shell_job() -> bool {
    getpgrp() == getpid() && !is_pipe(stdout()) && !is_pipe(stderr())
}

/// ksh builds its pipelines from sockets.
fn is_pipe(stream: impl AsFd) -> bool {
    let kind = fstat(stream).map(|stat| FileType::from_raw_mode(stat.st_mode));
    matches!(kind, Ok(FileType::Fifo | FileType::Socket))
}
