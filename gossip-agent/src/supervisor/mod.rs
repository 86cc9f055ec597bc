//! The process supervisor for `gossip lease`, health checks and handlers.
//!
//! Each [`Job`] has a [`watchdog`] process between its owner (the agent or the CLI) and its command. On Linux the
//! watchdog is a subreaper, so its descendants are exactly the processes of that job, whichever process group or
//! session they move to. It also outlives an owner that is killed, and then stops the job.

mod channel;
#[cfg_attr(not(target_os = "linux"), path = "descendants_unsupported.rs")]
mod descendants;
mod interruption;
mod job;
mod launcher;
mod moment;
mod protocol;
mod reexec;
mod scope;
mod signals;
mod terminal;
mod tree;
mod watchdog;

use std::io;
use std::process::ExitCode;

use rustix::process::{WaitOptions, wait};
use tokio::signal::unix::{SignalKind, signal};

pub(crate) use self::job::{Event, Job, Options};
pub(crate) use self::moment::{Moment, TICK};
pub(crate) use self::signals::Signals;
pub(crate) use self::terminal::Terminal;

/// Runs the launcher or the watchdog, if this process was started as one.
pub(crate) fn run_subprocess() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    match arguments.next()?.to_str()? {
        launcher::NAME => launcher::run(reexec::read_parent(&mut arguments)?, arguments),
        watchdog::NAME => Some(watchdog::run(reexec::read_parent(&mut arguments)?)),
        _ => None,
    }
}

/// Starts the task that reaps every child of this process: its watchdogs and, as process 1, all orphans.
///
/// It discards their statuses. A command's status comes from its watchdog.
pub(crate) fn spawn_reaper() -> io::Result<()> {
    let mut exits = signal(SignalKind::child())?;
    tokio::spawn(async move {
        loop {
            while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
            exits.recv().await;
        }
    });
    Ok(())
}
