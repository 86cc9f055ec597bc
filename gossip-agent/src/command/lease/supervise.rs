//! One run of a command under a lease.

use std::ffi::OsString;
use std::io::{self, stderr, stdin, stdout};
use std::os::fd::AsFd;
use std::pin::pin;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::time::sleep;

use super::claim::Claim;
use super::deadline::Deadline;
use super::diagnosis::Diagnosis;
use super::duplicates::{Duplicates, Recipient};
use crate::client::{CliError, CliResult};
use crate::supervisor::{Event, Job, Moment, Options, Signals, Terminal};
use crate::util::text::{print_stderr, sanitize};

/// Time for a command's children to finish after it has exited. A shell does not wait for a process substitution.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Replaces the grace period after a request to exit, because a shutdown may be slow. It is systemd's default.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(90);

/// A command that has started, and the state of its lease.
struct Run {
    job: Job,
    terminal: Option<Terminal>,
    signals: Signals,
    duplicates: Duplicates,
    deadline: Deadline,
    diagnosis: Diagnosis,
    /// When the command exited.
    exited_at: Option<Instant>,
    /// Whether SIGTERM was forwarded.
    is_terminated: bool,
    has_explained_wait: bool,
    /// When SIGKILL follows the SIGTERM that was sent. Later renewals do not move it.
    kill_at: Option<Moment>,
    /// Why the command was stopped.
    loss: Option<String>,
}

/// Runs a command, and releases the lease once its whole job is gone.
pub(super) async fn run(
    claim: &Claim,
    deadline: Deadline,
    command: &[OsString],
    terminate: Signals,
) -> CliResult<ExitStatus> {
    let mut run = match Run::start(claim, deadline, command, terminate).await {
        Ok(run) => run,
        Err(error) => {
            claim.release().await;
            return Err(CliError::Supervisor(error));
        }
    };
    run.watch(claim).await;
    if !run.job.is_gone() {
        return Err(CliError::LeaseOutlived { name: claim.name.clone() });
    }
    run.job.reap_watchdog();
    if let Some(reason) = run.loss {
        claim.release_lost(&reason).await;
        return Err(CliError::LeaseLost { name: claim.name.clone(), reason });
    }
    claim.release().await;
    run.job.wait().await.map_err(CliError::Supervisor)
}

impl Run {
    async fn start(
        claim: &Claim,
        deadline: Deadline,
        command: &[OsString],
        terminate: Signals,
    ) -> io::Result<Self> {
        let diagnosis = Diagnosis::new(claim.duration, Moment::now());
        let job = Job::spawn(Options {
            command: command.to_vec(),
            env: &[
                ("GOSSIP_LEASE_NAME".into(), claim.name.clone()),
                ("GOSSIP_LEASE_TERM".into(), claim.term.to_string()),
            ],
            env_remove: &[],
            stdio: [stdin().as_fd(), stdout().as_fd(), stderr().as_fd()],
            deadline: Some(deadline.kill),
        })
        .await?;
        // Only now, so that the command inherits an ignored signal, as under `nohup`.
        let signals = terminate.and_others()?;
        let terminal = Terminal::open(&job);
        job.signal(Signal::CONT);
        Ok(Self {
            job,
            terminal,
            signals,
            duplicates: Duplicates::default(),
            deadline,
            diagnosis,
            exited_at: None,
            is_terminated: false,
            has_explained_wait: false,
            kill_at: None,
            loss: None,
        })
    }

    /// Renews the lease until the job is gone, or has outlived the lease in spite of SIGKILL.
    async fn watch(&mut self, claim: &Claim) {
        let mut renewal = pin!(claim.next_renewal());
        loop {
            self.diagnosis.on_wake(Moment::now());
            while let Some(event) = self.job.next_event() {
                self.on_event(event);
            }
            if self.job.is_gone() {
                return;
            }
            if self.deadline.end.has_passed() {
                self.expire();
                // After a pause of this process, the SIGKILL may be only a moment old.
                return self.job.kill().await;
            }
            self.enforce();
            tokio::select! {
                // A service manager signals this process and the command together.
                biased;
                signal = self.signals.recv() => self.forward(signal, Recipient::Cli),
                renewed = &mut renewal => {
                    self.on_renewal(renewed);
                    renewal.set(claim.next_renewal());
                }
                () = self.job.changed() => {}
                () = sleep(self.kill_at.unwrap_or(self.deadline.terminate).next_check()) => {}
            }
        }
    }

    fn forward(&mut self, signal: Signal, recipient: Recipient) {
        if self.duplicates.admit(signal, recipient, Instant::now()) {
            self.is_terminated |= signal == Signal::TERM;
            self.job.signal(signal);
        }
    }

    /// Sends the signals that are due.
    fn enforce(&mut self) {
        if self.deadline.terminate.has_passed() {
            self.expire();
        }
        if let Some(kill_at) = self.kill_at {
            if kill_at.has_passed() || self.deadline.kill.has_passed() {
                self.job.kill_at(Moment::now());
            }
        } else if let Some(status) = self.job.status() {
            self.wind_down(status);
        } else if self.terminal.as_mut().is_some_and(Terminal::hand_over) {
            self.job.signal(Signal::CONT);
        }
    }

    /// Deals with the processes that outlive the command.
    fn wind_down(&mut self, status: ExitStatus) {
        // Ctrl-C must reach this process again.
        self.terminal = None;
        let waited = self.exited_at.get_or_insert_with(Instant::now).elapsed();
        if self.is_terminated || self.job.was_interrupted() {
            self.shut_down(waited);
        } else if status.code().is_none() {
            self.stop(format!("the command was killed ({status})"));
        } else if waited >= GRACE_PERIOD {
            self.stop(format!("the grace period of {GRACE_PERIOD:?} is over"));
        }
    }

    /// Lets the rest of an interrupted job shut down.
    fn shut_down(&mut self, waited: Duration) {
        // A shell's background processes ignore SIGINT and SIGQUIT.
        self.job.terminate();
        if waited >= SHUTDOWN_TIMEOUT {
            self.stop(format!("the shutdown timeout of {SHUTDOWN_TIMEOUT:?} is over"));
        } else if waited >= GRACE_PERIOD && !self.has_explained_wait {
            self.has_explained_wait = true;
            let names = sanitize(&self.job.describe());
            print_stderr(format_args!("waiting up to {SHUTDOWN_TIMEOUT:?} for {names} to exit"));
        }
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Suspended(signal) => {
                if self.terminal.as_mut().is_some_and(|terminal| terminal.on_stop(signal)) {
                    self.job.signal(Signal::CONT);
                }
            }
            Event::Signaled(signal) => self.forward(signal, Recipient::Watchdog),
            Event::Expired => self.expire(),
            Event::Unguarded => self.stop("its watchdog process has exited".into()),
        }
    }

    fn on_renewal(&mut self, renewed: Result<Deadline, String>) {
        match renewed {
            Ok(deadline) if self.kill_at.is_some() => self.deadline.extend(deadline),
            // The watchdog may have acted on the old deadline.
            Ok(_) if self.deadline.kill.has_passed() => {}
            Ok(deadline) => {
                self.diagnosis.on_response(deadline.sent_at);
                self.deadline.extend(deadline);
                self.job.kill_at(self.deadline.kill);
            }
            Err(reason) => self.stop(reason),
        }
    }

    /// Stops the job because its deadline is near.
    fn expire(&mut self) {
        let cause = self.diagnosis.cause(Moment::now());
        self.stop(format!("it was not renewed in time: {cause}"));
    }

    /// Stops the job for the first reason that arises. A command that has already exited keeps its status.
    fn stop(&mut self, reason: String) {
        if self.kill_at.is_some() {
            return;
        }
        let leftovers = self.job.status().map(|_| self.job.describe());
        self.job.terminate();
        self.kill_at = Some(self.deadline.kill);
        match leftovers {
            Some(names) => print_stderr(sanitize(&format!(
                "warning: stopping {names}, which the command left running under the lease: {reason}"
            ))),
            None => self.loss = Some(reason),
        }
    }
}
