//! The options of `gossip lease`.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use gossip_core::lease::{LeaseError, Leases};

use super::{ClientOptions, read};

/// A lease, and the command to run under it.
#[derive(Args)]
pub(crate) struct Lease {
    /// Lease name, 1 to 128 bytes. Without it, all leases and their voters are listed
    #[arg(value_parser = name)]
    pub(crate) name: Option<String>,
    /// Command to run while holding the lease, without a shell
    #[arg(last = true, conflicts_with = "json", requires = "name")]
    pub(crate) command: Vec<OsString>,
    /// Maximum time to wait for the lease, such as 1s [default: no limit]
    ///
    /// Acquiring even a free lease takes one round trip to the voters.
    #[arg(long, value_name = "TIME", value_parser = read::lease_timeout, requires = "command")]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) common: ClientOptions,
}

fn name(text: &str) -> Result<String, LeaseError> {
    let is_valid = (1..=Leases::MAX_NAME).contains(&text.len());
    if is_valid { Ok(text.into()) } else { Err(LeaseError::Name) }
}
