//! The processes of a job, as seen by the process that reaps them.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Instant;

use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getpid, kill_process, kill_process_group, test_kill_process_group,
    wait,
};

use super::descendants::{Bystanders, Descendants};
use super::interruption;
use super::protocol::Report;
use super::scope::Scope;

/// A command and its descendants.
pub(super) struct Tree {
    /// The id of the command, and of its process group.
    leader: Pid,
    /// Decided by whichever comes first: SIGTERM or SIGKILL for the job, or the command's own exit.
    scope: Option<Scope>,
    /// `None` if all descendants of this process come from the command.
    bystanders: Option<Bystanders>,
    pub(super) has_exited: bool,
    /// Once the group is empty, its id may be reused.
    is_group_gone: bool,
    has_children: bool,
    is_terminating: bool,
    /// When the last of [`interruption::SIGNALS`] was sent.
    signaled_at: Option<Instant>,
}

impl Tree {
    /// Tracks a child. A subreaper must have no descendants outside the job. Any other process covers only the group.
    pub(super) fn new(leader: Pid, is_subreaper: bool) -> Self {
        Self {
            leader,
            scope: (!is_subreaper).then_some(Scope::Group),
            bystanders: None,
            has_exited: false,
            is_group_gone: false,
            has_children: true,
            is_terminating: false,
            signaled_at: None,
        }
    }

    /// Takes over a job from a watchdog that was killed, and that may have reaped the command.
    pub(super) fn inherit(leader: Pid, scope: Scope, bystanders: Option<Bystanders>) -> Self {
        Self { scope: Some(scope), bystanders, has_exited: true, ..Self::new(leader, true) }
    }

    /// Reaps all exited children of this process, and returns what happened to the command.
    pub(super) fn reap(&mut self) -> Option<Report> {
        let mut report = None;
        self.has_children = loop {
            match wait(WaitOptions::NOHANG | WaitOptions::UNTRACED) {
                Ok(Some((id, status))) if id == self.leader && !self.has_exited => {
                    report = Some(self.on_status(status.as_raw()));
                }
                Ok(Some(_)) => {}
                Ok(None) => break true,
                Err(error) => break error != Errno::CHILD,
            }
        };
        self.is_group_gone |=
            self.has_exited && test_kill_process_group(self.leader) == Err(Errno::SRCH);
        report
    }

    /// Returns whether all processes of the job had exited at the last [`Self::reap`].
    pub(super) fn is_gone(&self) -> bool {
        if !self.is_group_gone {
            return false;
        }
        match self.scope.unwrap_or(Scope::All) {
            Scope::Group => true,
            // Unlike a scan, this cannot miss a process that forks.
            Scope::All if self.bystanders.is_none() => !self.has_children,
            scope => self.descendants(scope).is_empty(),
        }
    }

    /// Sends a signal to the processes for which it is meant, and lets suspended processes handle it.
    pub(super) fn signal(&mut self, signal: Signal) {
        self.is_terminating |= signal == Signal::TERM;
        if interruption::SIGNALS.contains(&signal) {
            self.signaled_at = Some(Instant::now());
        }
        match signal {
            Signal::TERM => self.signal_job(&[signal, Signal::CONT]),
            // The command may carry on, and still need its daemons.
            Signal::INT | Signal::QUIT => {
                self.signal_scope(self.scope.unwrap_or(Scope::Session), &[signal, Signal::CONT]);
            }
            // Their meaning is specific to the command, and they would kill its children.
            Signal::USR1 | Signal::USR2 => self.signal_command(signal),
            Signal::CONT => self.signal_group(&[signal]),
            _ => self.signal_group(&[signal, Signal::CONT]),
        }
    }

    /// Excludes the processes in other sessions from the job.
    pub(super) fn spare_daemons(&mut self) {
        if self.scope != Some(Scope::Group) {
            self.scope = Some(Scope::Session);
        }
    }

    /// Sends SIGTERM unless that was done: many programs skip their cleanup at the second one.
    pub(super) fn terminate(&mut self) {
        if !self.is_terminating {
            self.signal(Signal::TERM);
        }
    }

    /// Sends SIGKILL. Repeat it until the job is gone, because a process may fork during the scan.
    pub(super) fn kill(&mut self) {
        // The group need not wait for the scan.
        self.signal_group(&[Signal::KILL]);
        self.signal_job(&[Signal::KILL]);
    }

    fn on_status(&mut self, raw: i32) -> Report {
        let status = ExitStatus::from_raw(raw);
        if let Some(signal) = status.stopped_signal() {
            return Report::Suspended(signal);
        }
        self.has_exited = true;
        let was_interrupted =
            interruption::explains(status, self.signaled_at.map(|at| at.elapsed()));
        let scope = *self.scope.get_or_insert(Scope::after(status, was_interrupted));
        Report::Exited { status: raw, was_interrupted, scope }
    }

    fn signal_job(&mut self, signals: &[Signal]) {
        let scope = *self.scope.get_or_insert(Scope::All);
        self.signal_scope(scope, signals);
    }

    fn signal_scope(&self, scope: Scope, signals: &[Signal]) {
        if scope == Scope::Group {
            return self.signal_group(signals);
        }
        // Listed first, to spare the processes that a signal handler starts for its cleanup.
        let descendants = self.descendants(scope);
        self.signal_group(signals);
        for signal in signals {
            descendants.signal_other_groups(*signal);
        }
    }

    fn signal_group(&self, signals: &[Signal]) {
        if self.is_group_gone {
            return;
        }
        for signal in signals {
            // They may have exited already.
            let _ = kill_process_group(self.leader, *signal);
        }
    }

    fn signal_command(&self, signal: Signal) {
        if !self.has_exited {
            // It may belong to another user.
            let _ = kill_process(self.leader, signal);
        }
    }

    fn descendants(&self, scope: Scope) -> Descendants {
        Descendants::list(getpid(), self.leader, scope, self.bystanders.as_ref())
    }
}
