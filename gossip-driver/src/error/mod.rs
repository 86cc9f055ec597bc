//! Error types.
//!
//! An underlying OS error is available from [`source`](std::error::Error::source) and is not repeated in the message.
//! Use [`Report`] to print an error with all its sources. Most errors here use that format for `Debug` too, so
//! returning one from `main` prints a readable message.

mod ambiguous_host;
mod cause;
mod insecure;

use std::fmt::{self, Display};
use std::io;
use std::iter::successors;
use std::net::SocketAddr;
use std::path::PathBuf;

pub use gossip_core::events::JoinError;
use gossip_core::lease::LeaseError;
pub use gossip_core::{CommandError, ConfigError};

pub use self::ambiguous_host::AmbiguousHost;
pub use self::cause::NotReadyCause;
pub use self::insecure::{Insecure, PlaintextCause};

/// An error that prevents a node or swarm member from starting.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A bind address, advertise address or seed is malformed.
    ///
    /// It has an invalid port or an [ambiguous host](AmbiguousHost), or it is a seed with port 0. Omitting the port is
    /// not an error.
    #[error("invalid address `{name}`: {}", address_advice(name))]
    NoPort {
        /// The address or seed, as given.
        name: String,
    },
    /// The host name in the bind or advertise address does not resolve.
    #[error("cannot resolve `{name}`")]
    Resolve {
        /// The address, as given.
        name: String,
        /// The underlying error.
        source: io::Error,
    },
    /// A socket could not be bound, for example because the port is in use.
    #[error("cannot bind {address} ({transport})")]
    Bind {
        /// The address that could not be bound.
        address: SocketAddr,
        /// The protocol of the socket: `"UDP"` or `"TCP"`.
        transport: &'static str,
        /// The underlying error.
        source: io::Error,
    },
    /// The [advertised address](crate::Builder::advertise), which defaults to the bound address, is not one that peers
    /// could reach.
    #[error("{0}; set a reachable address with `advertise`")]
    Address(AddressError),
    /// The bind or advertise address is not loopback, and the node would accept plaintext there.
    #[error(transparent)]
    Insecure(#[from] Insecure),
    /// The node was started outside a tokio runtime. Only `gossip-tokio` returns this error.
    #[error(
        "no tokio runtime found: start the node inside a runtime, for example under `#[tokio::main]`"
    )]
    NoRuntime,
    /// A configuration setting is out of range.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The [snapshot](crate::Builder::snapshot) cannot be read or written, for example because its directory does not
    /// exist.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The [keys file](crate::Builder::keys_file) cannot be read or written.
    #[error(transparent)]
    KeysFile(#[from] KeysFileError),
    /// Both a [name](crate::Builder::name), which is a tag, and raw [metadata](crate::Builder::meta) were set.
    #[error("`name` is stored as a tag and cannot be combined with `meta`: use `tags` instead")]
    NameWithMeta,
    /// The [seat](crate::Builder::seat) or the [lease duration](crate::Builder::lease_duration) is out of range.
    #[error(transparent)]
    Lease(#[from] LeaseError),
    /// The operating system failed to provide a resource, such as random numbers, a thread or an event loop.
    #[error("operating system error")]
    System(#[source] io::Error),
    /// A [`sibling`](crate::swarm::Swarm::sibling) has the same name as a swarm that is already running on the socket.
    #[error("a swarm named `{name}` is already running on this socket")]
    NameTaken {
        /// The name of the swarm.
        name: String,
    },
    /// A [`sibling`](crate::swarm::Swarm::sibling) was started after the socket was closed.
    #[error("the socket is closed: all its swarms have stopped")]
    SocketClosed,
    /// The options are incompatible with the [transport](crate::Builder::over).
    #[error(transparent)]
    Transport(#[from] TransportError),
}

/// The accepted address formats.
const ADDRESS_FORMS: &str =
    "expected a host, host:port or [IPv6 address]:port, with a port from 1 to 65535";

fn address_advice(address: &str) -> String {
    AmbiguousHost::check(address).map_or_else(|error| error.to_string(), |()| ADDRESS_FORMS.into())
}

/// A mismatch between a node's options and its [transport](crate::Builder::over).
#[derive(Clone, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum TransportError {
    /// The node has no transport, but is unbound or configured not to send UDP.
    #[error("`unbound` and `udp` need a transport: set one with `over`")]
    Missing,
    /// The node is unbound, but its transport needs a socket.
    #[error("`Tcp` and `Tls` need a socket: use `bind` instead of `unbound`")]
    NeedsSocket,
    /// The node is unbound, but its [`UdpMode`](crate::config::UdpMode) is not `Off`.
    #[error("an unbound node has no UDP socket: `udp` works only with `bind`, and `Tcp` or `Tls`")]
    UnboundUdp,
    /// The node is bound, but its transport accepts its own connections.
    #[error("a custom transport accepts its own connections: use `unbound` instead of `bind`")]
    NeedsNoSocket,
    /// The server name for the cluster's certificates is not a valid DNS name.
    #[error("invalid certificate name `{0}`: expected a DNS name, such as `orders.internal`")]
    ServerName(String),
}

/// The reason why an address cannot be advertised.
#[derive(Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum AddressError {
    /// The address is a wildcard, such as `0.0.0.0`. A node can bind to it but not advertise it.
    #[error("cannot advertise {0}: it is a wildcard address")]
    Unspecified(SocketAddr),
    /// The port is 0.
    #[error("cannot advertise {0}: the port is 0")]
    NoPort(SocketAddr),
    /// The address is the broadcast address.
    #[error("cannot advertise {0}: it is the broadcast address")]
    Broadcast(SocketAddr),
    /// The address is a multicast address.
    #[error("cannot advertise {0}: it is a multicast address")]
    Multicast(SocketAddr),
    /// The address is a link-local IPv6 address, whose scope id differs between hosts.
    #[error(
        "cannot advertise {0}: a link-local address needs a scope id, which differs between hosts"
    )]
    LinkLocal(SocketAddr),
}

/// An error returned by [`Gossip::set_address`](crate::Gossip::set_address). The address is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum SetAddressError {
    /// The new address cannot be advertised.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The new address is not loopback, and the node accepts plaintext.
    #[error(transparent)]
    Insecure(#[from] Insecure),
    /// The node rejected the change.
    #[error(transparent)]
    Command(#[from] CommandError),
}

/// An error from reading or writing a [`Snapshot`](crate::files::Snapshot).
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The file is not a valid snapshot: the checksum is wrong or the version is unknown.
    #[error("the snapshot {} is damaged", .0.display())]
    Damaged(PathBuf),
    /// The file could not be read, written or renamed.
    #[error("cannot {action} the snapshot {}", path.display())]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The action that failed.
        action: &'static str,
        /// The underlying error.
        source: io::Error,
    },
}

/// An error from reading or writing the [keys file](crate::Builder::keys_file).
///
/// The node renames a damaged file with the suffix `.unused`, followed by a number if that name is taken, and logs
/// the new path.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeysFileError {
    /// The file is damaged, or has an unknown version.
    #[error("the keys file {} is damaged, so some or all of its keys were not restored", .0.display())]
    Damaged(PathBuf),
    /// The file belongs to another cluster, which fails the start.
    #[error(
        "the keys file {} belongs to {}: correct the cluster name, use another path, or move the file away",
        path.display(),
        cluster.as_ref().map_or("another cluster, or is damaged".into(), |name| format!("the cluster {name:?}"))
    )]
    #[non_exhaustive]
    OtherCluster {
        /// The path of the file.
        path: PathBuf,
        /// The name of that cluster. A file of version 1 does not record it, and may be damaged instead.
        cluster: Option<String>,
    },
    /// The file exceeds a limit, so the node loaded only the keys that fit. It retries the rest at each start.
    #[error(
        "some saved keys exceed `{setting}` and are kept in {}: raise the limit and restart to restore them",
        path.display()
    )]
    #[non_exhaustive]
    Overflow {
        /// The path at which the file is kept.
        path: PathBuf,
        /// The name of the setting, such as `keys.max`.
        setting: &'static str,
    },
    /// The file could not be read, written or renamed.
    #[error("cannot {action} the keys file {}", path.display())]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The action that failed.
        action: &'static str,
        /// The underlying error.
        source: io::Error,
    },
}

/// The reason why joining through a seed failed.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum SeedError {
    /// The seed is malformed or has port 0.
    #[error("invalid address: {ADDRESS_FORMS}")]
    NoPort,
    /// The seed's host name does not resolve.
    #[error("cannot resolve the name")]
    Resolve(#[source] io::Error),
    /// The join failed at all of the seed's addresses. If any of them responded, this is the error from that response.
    #[error(transparent)]
    Join(#[from] JoinError),
    /// This node is leaving or has stopped.
    #[error("this node is leaving or has stopped")]
    Stopped,
    /// The seed's host is numeric, and the system resolver would misread it.
    #[error(transparent)]
    AmbiguousHost(#[from] AmbiguousHost),
    /// The seed has only IPv6 addresses and the node's UDP socket is IPv4, or the reverse.
    #[error(
        "it has no {0} address, and this node's socket on {bound} is {0} only: for dual stack, use \
         `bind(\"[::]\")`, or `--bind '[::]'` for the agent",
        if bound.is_ipv4() { "IPv4" } else { "IPv6" }
    )]
    AddressFamily {
        /// The address of the socket.
        bound: SocketAddr,
    },
}

/// An error returned by [`Gossip::ready`](crate::Gossip::ready), naming the step that had not finished.
///
/// Unless it has stopped, the node keeps trying. The log and [`why_not_ready`](crate::Gossip::why_not_ready) name the
/// cause.
#[derive(Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum NotReady {
    /// The node has no live peer, because its seeds are down, unreachable or rejecting it. A node that is its own
    /// only seed also gives this error during its founding delay.
    ///
    /// [`Warning::NoSeed`](crate::Warning::NoSeed) gives the reason for each seed.
    #[error(
        "not ready in time: no other member was found through the seeds; the log names the cause"
    )]
    NoMember,
    /// The node has a live peer, but no ready member has sent it the member list, and the cluster is not founded yet.
    #[error(
        "not ready in time: no ready member was found, and a seed may be unresponsive; the log names the cause"
    )]
    MembersNotConverged,
    /// The node has the members, but not the keys, or some are [refused](gossip_core::Keys::is_refusing).
    #[error("not ready in time: the keys have not converged; the log names the cause")]
    KeysNotConverged,
    /// The node is leaving or has stopped.
    #[error("not ready: this node is leaving or has stopped")]
    Stopped,
}

/// Formats an error and all its sources on one line.
///
/// For example: `cannot bind 127.0.0.1:7946 (UDP): address already in use`.
#[derive(Clone, Copy, Debug)]
pub struct Report<'a>(pub &'a (dyn std::error::Error + 'static));

impl Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)?;
        successors(self.0.source(), |error| error.source())
            .try_for_each(|source| write!(f, ": {source}"))
    }
}

macro_rules! debug_as_report {
    ($($error:ty),*) => {$(
        impl fmt::Debug for $error {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                Display::fmt(&Report(self), f)
            }
        }
    )*};
}

debug_as_report!(
    Error,
    AddressError,
    SetAddressError,
    SnapshotError,
    SeedError,
    NotReady,
    TransportError
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_shows_message_with_sources() {
        let source = io::Error::other("no such name");
        let error = Error::Resolve { name: "seed:1".to_owned(), source };
        let from_main: Box<dyn std::error::Error> = error.into();
        assert_eq!(format!("{from_main:?}"), "cannot resolve `seed:1`: no such name");
    }
}
