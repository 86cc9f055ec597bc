//! The owner's handle to a supervised command.

use std::ffi::OsString;
use std::io;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};

use rustix::io::{Errno, retry_on_intr};
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, wait, waitpid};
use tokio::time::{sleep, timeout};

use super::channel::Channel;
use super::descendants::{self, Bystanders, Descendants};
use super::moment::{Moment, TICK};
use super::protocol::{Report, Request, Start, Started};
use super::reexec;
use super::scope::Scope;
use super::tree::Tree;
use super::watchdog::{self, KILL_TIMEOUT, TERMINATE_TIMEOUT};

/// How to start a job.
pub(crate) struct Options<'a> {
    /// The program and its arguments.
    pub(crate) command: Vec<OsString>,
    /// Environment variables, in addition to the owner's.
    pub(crate) env: &'a [(String, String)],
    /// Environment variables that the command does not inherit.
    pub(crate) env_remove: &'a [&'a str],
    pub(crate) stdio: [BorrowedFd<'a>; 3],
    /// When the watchdog kills the job. A job with a deadline starts only at SIGCONT, is killed as soon as it is
    /// dropped, and must be the only job of its owner.
    pub(crate) deadline: Option<Moment>,
}

/// Something that happened to a job.
pub(crate) enum Event {
    /// A signal has suspended the command.
    Suspended(Signal),
    /// The watchdog has received a signal. Without a deadline, the owner gets the signal itself instead.
    Signaled(Signal),
    /// The job is being killed, because its deadline has passed.
    Expired,
    /// The job is being killed, because its watchdog has exited.
    Unguarded,
}

/// A command and its descendants. Dropping it stops them in the background, but daemons only if it has a deadline.
///
/// Its thread must also run [the reaper](super::spawn_reaper).
pub(crate) struct Job {
    /// The id of the command, and of its process group.
    pub(super) leader: Pid,
    watchdog: Pid,
    channel: Channel,
    /// Whether this process inherits the job if the watchdog is killed.
    is_subreaper: bool,
    bystanders: Option<Bystanders>,
    /// The job, after its watchdog was killed.
    unguarded: Option<Tree>,
    scope: Scope,
    status: Option<ExitStatus>,
    was_interrupted: bool,
    is_gone: bool,
}

impl Job {
    pub(crate) async fn spawn(options: Options<'_>) -> io::Result<Self> {
        let Options { command, env, env_remove, stdio, deadline } = options;
        let is_subreaper = deadline.is_some() && descendants::adopt();
        let bystanders = (is_subreaper && may_have_other_children()).then(Bystanders::list);
        let (socket, watchdog) = spawn_watchdog(env, env_remove)?;
        let mut channel = Channel::connect(socket, stdio, &Start { command, deadline })?;
        let started: Started = channel.recv().await.map_err(|_| watchdog_exited())?;
        let leader = started.map_err(io::Error::other)?;
        Ok(Self {
            leader: Pid::from_raw(leader).ok_or(io::ErrorKind::InvalidData)?,
            watchdog,
            channel,
            is_subreaper,
            bystanders,
            unguarded: None,
            scope: Scope::All,
            status: None,
            was_interrupted: false,
            is_gone: false,
        })
    }

    /// Returns the command's exit status. It may have left other processes behind.
    pub(crate) fn status(&self) -> Option<ExitStatus> {
        self.status
    }

    /// Returns whether the command has exited because a signal asked it to.
    pub(crate) fn was_interrupted(&self) -> bool {
        self.was_interrupted
    }

    /// Returns whether all processes of the job have exited.
    pub(crate) fn is_gone(&self) -> bool {
        self.is_gone
    }

    /// Names the remaining processes, for a message.
    pub(crate) fn describe(&self) -> String {
        let names = Descendants::list(self.watchdog, self.leader, self.scope, None).names();
        if names.is_empty() {
            format!("process group {}", self.leader.as_raw_pid())
        } else {
            names.join(", ")
        }
    }

    /// Updates the job's state up to its next event. Returns `None` once the state is current.
    pub(crate) fn next_event(&mut self) -> Option<Event> {
        while !self.is_gone {
            if let Some(tree) = &mut self.unguarded {
                tree.reap();
                tree.kill();
                self.is_gone = tree.is_gone();
                break;
            }
            let Ok(report) = self.channel.try_recv() else {
                let scope = if self.is_subreaper { self.scope } else { Scope::Group };
                self.unguarded = Some(Tree::inherit(self.leader, scope, self.bystanders.take()));
                return Some(Event::Unguarded);
            };
            match report? {
                Report::Suspended(raw) => return Signal::from_named_raw(raw).map(Event::Suspended),
                Report::Signaled(raw) => return Signal::from_named_raw(raw).map(Event::Signaled),
                Report::Expired => return Some(Event::Expired),
                Report::Exited { status, was_interrupted, scope } => {
                    self.status = Some(ExitStatus::from_raw(status));
                    self.was_interrupted = was_interrupted;
                    self.scope = scope;
                }
                Report::Gone => self.is_gone = true,
            }
        }
        None
    }

    /// Waits for a possible change after [`Self::next_event`] has returned `None`. It is cancel safe.
    pub(crate) async fn changed(&self) {
        match self.unguarded {
            Some(_) => sleep(TICK).await,
            None => self.channel.readable().await,
        }
    }

    /// Waits for the command to exit.
    pub(crate) async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.until(|job| job.status.is_some() || job.is_gone).await;
        self.status.ok_or_else(watchdog_exited)
    }

    /// Sends SIGTERM to the whole job, SIGINT or SIGQUIT to all but its daemons, SIGUSR1 or SIGUSR2 to the command, and
    /// any other signal to its process group.
    pub(crate) fn signal(&self, signal: Signal) {
        self.request(&Request::Signal(signal.as_raw()));
    }

    /// Sends SIGTERM, unless the job has already received it.
    pub(crate) fn terminate(&self) {
        self.request(&Request::Terminate);
    }

    /// Moves the deadline, unless the watchdog has already acted on it.
    pub(crate) fn kill_at(&self, deadline: Moment) {
        self.request(&Request::KillAt(deadline));
    }

    /// Kills the job, and waits a moment for it to be gone.
    pub(crate) async fn kill(&mut self) {
        self.kill_at(Moment::now());
        let _ = timeout(KILL_TIMEOUT, self.until(Self::is_gone)).await;
    }

    /// Sends SIGTERM, and SIGKILL to whatever remains a moment later.
    pub(crate) async fn stop(mut self) {
        self.terminate();
        if timeout(TERMINATE_TIMEOUT, self.until(Self::is_gone)).await.is_err() {
            self.kill().await;
        }
    }

    /// Leaves the remaining processes running.
    pub(crate) fn detach(self) {
        self.request(&Request::Detach);
    }

    /// Kills and reaps the watchdog of a job that is gone. An owner that exits first would leave it to process 1, which
    /// in a container may never reap it.
    pub(crate) fn reap_watchdog(&self) {
        debug_assert!(self.is_gone);
        // If the reaper was first, the id may belong to another process.
        if let Ok(None) = waitpid(Some(self.watchdog), WaitOptions::NOHANG) {
            let _ = kill_process(self.watchdog, Signal::KILL);
            let _ = retry_on_intr(|| waitpid(Some(self.watchdog), WaitOptions::empty()));
        }
    }

    async fn until(&mut self, condition: fn(&Self) -> bool) {
        loop {
            while self.next_event().is_some() {}
            if condition(self) {
                return;
            }
            self.changed().await;
        }
    }

    fn request(&self, request: &Request) {
        // `next_event` notices a closed socket. An open one shows that the id is still the watchdog's.
        if self.channel.send(request).is_ok() {
            // It may have been suspended.
            let _ = kill_process(self.watchdog, Signal::CONT);
        }
    }
}

/// Starts a watchdog, whose environment the command inherits.
fn spawn_watchdog(env: &[(String, String)], env_remove: &[&str]) -> io::Result<(UnixStream, Pid)> {
    let (socket, input) = UnixStream::pair()?;
    let mut command = reexec::command(watchdog::NAME);
    command.envs(env.iter().cloned()).stdin(OwnedFd::from(input)).stdout(Stdio::null());
    for name in env_remove {
        command.env_remove(name);
    }
    Ok((socket, Pid::from_child(&command.spawn()?)))
}

/// Children survive `exec`, and process 1 inherits all orphans.
fn may_have_other_children() -> bool {
    getpid().is_init() || !matches!(wait(WaitOptions::NOHANG), Err(Errno::CHILD))
}

fn watchdog_exited() -> io::Error {
    io::Error::other("its watchdog process has exited")
}
