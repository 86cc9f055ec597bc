//! `gossip lease`: runs a command while this machine holds a lease.
//!
//! The command must be gone before the lease ends, whatever happens to the agent or to this process. So the CLI keeps
//! a [`Deadline`](deadline::Deadline) of its own, and the [`supervisor`]'s watchdog process enforces the same one.

mod claim;
mod deadline;
mod diagnosis;
mod duplicates;
mod show;
mod supervise;

use std::convert::Infallible;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;

use rustix::process::{Signal, getpid};
use tokio::time::sleep;

use self::claim::Claim;
use crate::cli::Lease;
use crate::client::{CliError, CliResult, Client};
use crate::supervisor::{self, Signals};
use crate::util::text::{print_stderr, sanitize};

const QUIET_WAIT: Duration = Duration::from_secs(5);

pub(super) async fn run(options: &Lease) -> CliResult<ExitCode> {
    let client = Client::new(&options.common)?;
    // Otherwise a script with an empty variable would succeed whenever another member holds the lease.
    if options.command.is_empty()
        && std::env::args_os().next_back().is_some_and(|last| last == "--")
    {
        return Err(CliError::Usage("`--` must be followed by a command".into()));
    }
    let Some(name) = &options.name else {
        return show::list(&client, options.common.json).await.map(|()| ExitCode::SUCCESS);
    };
    if options.command.is_empty() {
        return show::holder(&client, name, options.common.json).await.map(|()| ExitCode::SUCCESS);
    }
    supervisor::spawn_reaper().map_err(CliError::Supervisor)?;
    // The first process of a container gets only the signals that it handles.
    let mut terminate = Signals::new(&[Signal::TERM]).map_err(CliError::Supervisor)?;
    let (claim, deadline) = tokio::select! {
        acquired = Claim::acquire(client.clone(), name, options.timeout) => acquired?,
        never = explain_wait(&client, name) => match never {},
        _ = terminate.recv() => return Ok(signal_code(Signal::TERM.as_raw())),
    };
    supervise::run(&claim, deadline, &options.command, terminate).await.map(exit_like)
}

/// Prints why the lease is taking longer than voters need after startup, and again whenever the reason changes.
async fn explain_wait(client: &Client, name: &str) -> Infallible {
    let mut printed = String::new();
    loop {
        sleep(QUIET_WAIT).await;
        let reason = claim::reason_to_wait(client, name).await;
        if reason != printed {
            print_stderr(format_args!("waiting for the lease {name:?}: {}", sanitize(&reason)));
            printed = reason;
        }
    }
}

/// Converts the command's exit status into this process's exit code.
fn exit_like(status: ExitStatus) -> ExitCode {
    let Some(signal) = status.signal() else {
        return status.code().map_or(ExitCode::FAILURE, |code| ExitCode::from(code as u8));
    };
    // After Ctrl-C, a shell ends its script or loop only if its child has died of the signal. The first process of a
    // container cannot, and would abort instead.
    if signal == Signal::INT.as_raw() && !getpid().is_init() {
        let _ = signal_hook::low_level::emulate_default_handler(signal);
    }
    signal_code(signal)
}

/// Returns the status that a shell reports for a death by a signal.
fn signal_code(signal: i32) -> ExitCode {
    ExitCode::from(128 + signal as u8)
}
