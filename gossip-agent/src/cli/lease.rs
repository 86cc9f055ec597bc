//! The options of `gossip lease`.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use gossip_core::lease::{LeaseError, Leases};

use super::{ClientOptions, read};

/// A lease, and the command to run under it.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
The exit status is that of the command, or 124 if the timeout expired, 125 if the command was stopped because the \
lease ended, 126 if it cannot be run, and 127 if it was not found.")]
pub(crate) struct Lease {
    /// Name of the lease
    #[arg(value_parser = name)]
    pub(crate) name: String,
    /// Command to run while holding the lease, without a shell. It gets GOSSIP_LEASE_NAME and GOSSIP_LEASE_TERM
    #[arg(last = true, conflicts_with = "json")]
    pub(crate) command: Vec<OsString>,
    /// Maximum time to wait for the lease, such as 1s. Even a free one takes a round trip [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = read::lease_timeout, requires = "command")]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) ask: ClientOptions,
}

fn name(text: &str) -> Result<String, LeaseError> {
    let is_valid = (1..=Leases::MAX_NAME).contains(&text.len());
    is_valid.then(|| text.into()).ok_or(LeaseError::Name)
}
