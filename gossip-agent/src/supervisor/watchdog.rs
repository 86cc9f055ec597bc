//! The parent process of a command, which signals and reaps the job for its owner.
//!
//! It kills the job when the deadline passes, and stops it when the owner's socket closes. It has a process group of
//! its own, so the signals of a terminal and of job control miss it.

use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::time::Duration;

use rustix::process::{Pid, Signal, getppid, kill_process};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::channel::Channel;
use super::moment::{Moment, TICK};
use super::protocol::{Report, Request, Start, Started};
use super::signals::Signals;
use super::tree::Tree;
use super::{descendants, launcher};

/// The name under which this program is the watchdog.
pub(super) const NAME: &str = "job-watchdog";

/// Time between SIGTERM and SIGKILL for a job without a deadline.
pub(super) const TERMINATE_TIMEOUT: Duration = Duration::from_secs(1);

/// Time for killed processes to exit. Processes of another user, or stuck in the kernel, may remain.
pub(super) const KILL_TIMEOUT: Duration = Duration::from_secs(2);

struct Watchdog {
    owner: Pid,
    channel: Channel,
    tree: Tree,
    deadline: Option<Moment>,
    has_expired: bool,
    /// Whether the owner needs to tell relayed signals from its own.
    reports_signals: bool,
}

/// Runs the job that `owner` sends to the standard input.
pub(super) fn run(owner: Pid) -> ExitCode {
    // Otherwise `ps` and `top` show `exe`.
    #[cfg(target_os = "linux")]
    let _ = std::fs::write("/proc/self/comm", NAME);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = runtime.and_then(|runtime| runtime.block_on(serve(owner)));
    result.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

async fn serve(owner: Pid) -> io::Result<()> {
    let socket = io::stdin().as_fd().try_clone_to_owned()?;
    let (mut channel, stdio) = Channel::accept(socket.into())?;
    let start: Start = channel.recv().await?;
    let is_subreaper = descendants::adopt();
    let (leader, mut signals) = match spawn(&start, stdio) {
        Ok(spawned) => spawned,
        Err(error) => return channel.send(&Started::Err(error.to_string())),
    };
    let tree = Tree::new(leader, is_subreaper);
    let mut watchdog = Watchdog {
        owner,
        channel,
        tree,
        deadline: start.deadline,
        has_expired: false,
        reports_signals: start.deadline.is_some(),
    };
    if watchdog.watch(leader, &mut signals).await.is_err() {
        watchdog.stop_abandoned_job().await;
    }
    // The command may have sent a signal just before it exited.
    while let Ok(signal) = timeout(Duration::from_millis(1), signals.recv()).await {
        watchdog.relay(signal);
    }
    Ok(())
}

/// Starts the command in a new process group. The signal handlers are in place before it runs.
fn spawn(start: &Start, stdio: [OwnedFd; 3]) -> io::Result<(Pid, Signals)> {
    let signals = Signals::new(&[Signal::TERM])?;
    if start.deadline.is_some() {
        let leader = launcher::spawn(&start.command, stdio)?;
        return Ok((leader, signals.and_others()?));
    }
    let signals = signals.and_others()?;
    let (program, arguments) = start.command.split_first().ok_or(ErrorKind::InvalidInput)?;
    let [stdin, stdout, stderr] = stdio;
    let mut command = Command::new(program);
    command.args(arguments).stdin(stdin).stdout(stdout).stderr(stderr).process_group(0);
    Ok((Pid::from_child(&command.spawn()?), signals))
}

impl Watchdog {
    /// Serves the owner until the job is gone or detached. Fails if the owner has abandoned the job.
    async fn watch(&mut self, leader: Pid, signals: &mut Signals) -> io::Result<()> {
        self.channel.send(&Started::Ok(leader.as_raw_pid()))?;
        let mut exits = signal(SignalKind::child())?;
        loop {
            if let Some(report) = self.tree.reap() {
                self.channel.send(&report)?;
            }
            if self.tree.is_gone() {
                return self.channel.send(&Report::Gone);
            }
            while let Some(request) = self.channel.try_recv()? {
                match request {
                    Request::Detach => return Ok(()),
                    Request::KillAt(deadline) => self.deadline = Some(deadline),
                    // A suspended job must not continue after its deadline.
                    _ if self.is_overdue() => {}
                    Request::Terminate => self.tree.terminate(),
                    Request::Signal(raw) => {
                        self.tree
                            .signal(Signal::from_named_raw(raw).ok_or(ErrorKind::InvalidData)?);
                    }
                }
            }
            self.enforce_deadline()?;
            // No SIGCHLD reports that the last process has left the group.
            let must_poll = self.deadline.is_some() || self.tree.has_exited;
            tokio::select! {
                signal = signals.recv() => self.relay(signal),
                _ = exits.recv() => {}
                () = self.channel.readable() => {}
                () = sleep(self.deadline.map_or(TICK, Moment::next_check)), if must_poll => {}
            }
        }
    }

    fn is_overdue(&self) -> bool {
        self.has_expired || self.deadline.is_some_and(Moment::has_passed)
    }

    fn enforce_deadline(&mut self) -> io::Result<()> {
        if self.is_overdue() {
            self.tree.kill();
            if !self.has_expired {
                self.has_expired = true;
                self.channel.send(&Report::Expired)?;
            }
        }
        Ok(())
    }

    /// Passes a signal on to the owner, which a script addresses as `$PPID`.
    fn relay(&self, signal: Signal) {
        if self.reports_signals {
            let _ = self.channel.send(&Report::Signaled(signal.as_raw()));
        } else if getppid() == Some(self.owner) {
            // Once the owner has exited, its id may belong to another process.
            let _ = kill_process(self.owner, signal);
        }
    }

    async fn stop_abandoned_job(&mut self) {
        if self.deadline.is_none() {
            // One of them may be restarting the owner.
            self.tree.spare_daemons();
            let _ = timeout(TERMINATE_TIMEOUT, self.until_gone(Tree::terminate)).await;
        }
        let _ = timeout(KILL_TIMEOUT, self.until_gone(Tree::kill)).await;
    }

    async fn until_gone(&mut self, stop: fn(&mut Tree)) {
        self.tree.reap();
        while !self.tree.is_gone() {
            stop(&mut self.tree);
            sleep(TICK).await;
            self.tree.reap();
        }
    }
}
