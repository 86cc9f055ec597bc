//! The reasons why an agent cannot run.

use std::error::Error as _;
use std::io::{self, ErrorKind};
use std::iter::successors;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use gossip_tokio::error::{Insecure, KeysFileError, PlaintextCause};

use super::guard::GuardError;
use super::tls::TlsError;
use crate::settings::error::SettingsError;
use crate::state::keyring::KeyringError;

/// A reason why an agent cannot run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AgentError {
    #[error(transparent)]
    Settings(#[from] SettingsError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("invalid `{setting}`")]
    Refused { setting: &'static str, source: gossip_tokio::Error },
    #[error(
        "invalid `tags`: together with the saved ones in {}, they exceed {limit} bytes",
        file.display()
    )]
    SavedTags { file: PathBuf, limit: usize },
    #[error(transparent)]
    Node(#[from] gossip_tokio::Error),
    #[error("cannot use the data directory {}", path.display())]
    DataDir { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Guard(#[from] GuardError),
    #[error("cannot open the control socket {}", path.display())]
    Socket { path: PathBuf, source: io::Error },
    #[error("cannot open the HTTP interface at {address}")]
    Http { address: String, source: io::Error },
    #[error("cannot start the DNS server at {address}")]
    Dns { address: String, source: io::Error },
    #[error(transparent)]
    Keyring(#[from] KeyringError),
    #[error(
        "refusing to accept plaintext on {}, where anyone could join the cluster\n\n{}",
        .0.address,
        ways_forward(.0.cause)
    )]
    Insecure(Insecure),
    #[error("a system call failed")]
    System(#[from] io::Error),
    #[error(
        "id conflict: the agent at {0} has this agent's id, probably because this machine or its data directory is a \
         copy. A voter does not draw a new id, because its seat may be a copy too: start this agent without --seat, or \
         with an unused seat and an empty data directory"
    )]
    IdConflict(SocketAddr),
    #[error("cannot restart at the new address of `interface`")]
    Restart(#[source] io::Error),
    #[error("the node stopped unexpectedly: see the log for the cause")]
    Stopped,
}

impl AgentError {
    /// Returns the exit status: 2 for an invalid configuration, as for invalid arguments.
    pub(super) fn exit_code(&self) -> ExitCode {
        match self {
            // The name may resolve on a later attempt.
            Self::Refused { source: gossip_tokio::Error::Resolve { .. }, .. } => ExitCode::FAILURE,
            Self::Settings(_)
            | Self::Tls(_)
            | Self::Refused { .. }
            | Self::SavedTags { .. }
            | Self::Keyring(_)
            | Self::Guard(GuardError::Refused { .. })
            | Self::Node(gossip_tokio::Error::KeysFile(KeysFileError::OtherCluster { .. }))
            | Self::Insecure(_) => ExitCode::from(2),
            // A service manager must not restart a clone, which would disturb the original each time.
            Self::IdConflict(_) => ExitCode::from(4),
            _ => ExitCode::FAILURE,
        }
    }

    /// Returns advice to append to an OS error.
    pub(super) fn advice(&self) -> &'static str {
        let sources = successors(self.source(), |&error| error.source());
        let kind = sources.filter_map(|error| error.downcast_ref()).map(io::Error::kind).last();
        match (self, kind) {
            // The agent's own errors, such as a misspelt address, say what to do.
            (_, Some(ErrorKind::Other)) => "",
            (Self::Node(_), Some(ErrorKind::AddrInUse)) => {
                "; check for a running agent with `gossip info`, or choose another port with \
                 --bind"
            }
            (Self::Http { .. }, Some(_)) => "; choose another address with --http",
            (Self::Dns { .. }, Some(_)) => "; choose another address with --dns",
            (Self::Socket { .. }, Some(ErrorKind::NotFound | ErrorKind::PermissionDenied)) => {
                "; choose another path with --socket"
            }
            (Self::DataDir { .. } | Self::Guard(_), Some(kind))
                if kind != ErrorKind::ResourceBusy =>
            {
                "; choose another directory with --data-dir, or use --ephemeral instead to keep nothing"
            }
            _ => "",
        }
    }
}

/// Says how to encrypt, and how to permit plaintext.
fn ways_forward(cause: PlaintextCause) -> &'static str {
    match cause {
        PlaintextCause::NoKeyring => {
            "\
To encrypt, every agent needs the same key. For a new cluster, create it once and copy it to each machine:

    gossip seal generate > gossip.key

Then start each agent with that file, and with the address of another one:

    gossip agent --key-file gossip.key --join HOST

To permit plaintext on a network that you trust, or to rejoin a plaintext cluster:

    gossip agent --insecure

These are also the variables GOSSIP_KEY_FILE and GOSSIP_INSECURE=yes, and the config entries `key-file` and
`insecure = true`. Agents on one machine need neither with --bind 127.0.0.1."
        }
        PlaintextCause::SealMode => {
            "\
The modes `plain` and `prefer` accept plaintext. Once all members encrypt:

    gossip agent --key-file gossip.key --seal require

Until then, add --insecure (or GOSSIP_INSECURE=yes, or `insecure = true` in the config file)."
        }
        PlaintextCause::UdpMode => {
            "\
TLS does not protect UDP. Once all members send over TLS, set --udp off.

Until then, add --insecure (or GOSSIP_INSECURE=yes, or `insecure = true` in the config file)."
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::net::resolve;

    #[tokio::test]
    async fn only_an_os_error_gets_advice() {
        let advice = |source| AgentError::Http { address: String::new(), source }.advice();
        assert_eq!(advice(resolve("127.0.0.01", 0).await.unwrap_err()), "");
        assert!(advice(ErrorKind::AddrInUse.into()).ends_with("--http"));
    }
}
