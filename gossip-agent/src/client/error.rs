//! The errors of CLI commands, and their exit codes.

use std::io;

use super::Address;

pub(crate) type CliResult<T = ()> = Result<T, CliError>;

/// The error of a CLI command. Its message says what to do next.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    #[error(
        "cannot connect to an agent at {address}: start one with `gossip agent`, or set its \
         address with --agent"
    )]
    NoAgent { address: Address },
    #[error(
        "the socket {address} belongs to another user: use `sudo`, or --agent with the agent's HTTP address"
    )]
    Forbidden { address: Address },
    #[error(
        "{address} closed the connection: the agent is stopping, or another service uses this port"
    )]
    Ended { address: Address },
    #[error(
        "the agent at {address} is not responding: check whether its process is suspended or \
         overloaded"
    )]
    Silent { address: Address },
    #[error(
        "the agent closed the stream because this command read nothing for a minute: run it again"
    )]
    Slow,
    #[error("unexpected response from {address}, which may not be an agent: {reason}")]
    NotAnAgent { address: Address, reason: String },
    /// The agent refused, or the command has nothing to show.
    #[error("{0}")]
    Refused(String),
    /// The arguments are invalid.
    #[error("{0}")]
    Usage(String),
    #[error("timed out waiting for the lease {name:?}: {reason}")]
    LeaseTimeout { name: String, reason: String },
    #[error("the command was stopped because the lease {name:?} is ending: {reason}")]
    LeaseLost { name: String, reason: String },
    #[error(
        "the lease {name:?} has expired, but some of the command's processes survived SIGKILL: \
         stop them manually"
    )]
    LeaseOutlived { name: String },
    #[error("cannot run the command: {0}")]
    Supervisor(io::Error),
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
}

impl CliError {
    /// Returns the process exit code.
    pub(crate) fn code(&self) -> u8 {
        match self {
            Self::Usage(_) => 2,
            _ if self.is_unreachable() => 3,
            Self::LeaseTimeout { .. } => 124,
            Self::LeaseLost { .. } | Self::LeaseOutlived { .. } => 125,
            Self::Supervisor(_) => 126,
            _ => 1,
        }
    }

    /// Returns whether no agent has responded.
    pub(crate) fn is_unreachable(&self) -> bool {
        matches!(
            self,
            Self::NoAgent { .. }
                | Self::Forbidden { .. }
                | Self::Ended { .. }
                | Self::Silent { .. }
        )
    }

    /// Returns whether standard output is a broken pipe, which counts as success.
    pub(crate) fn is_closed_pipe(&self) -> bool {
        matches!(self, Self::Output(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }
}
