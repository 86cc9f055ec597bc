//! Warnings about a node's environment.

pub(crate) mod dropped;
pub(crate) mod filter;
pub(crate) mod startup;

use std::fmt::{self, Display};
use std::net::SocketAddr;
use std::path::PathBuf;

use gossip_core::events::JoinError;
use gossip_core::lease::LeaseWarning;
use gossip_core::{NodeId, Reject};

use self::dropped::DropReason;
use crate::Member;

/// A problem with the node's network, configuration or files that an operator should fix.
///
/// The node keeps running, and also logs the warning at `WARN` level. A warning is not repeated on every retry. It is
/// emitted again if the reason changes, or if the problem returns after being resolved.
///
/// If you call [`Gossip::events`](crate::Gossip::events) within five seconds of the start, you also receive the first
/// 64 warnings raised before you subscribed. [`Gossip::current_warnings`](crate::Gossip::current_warnings) lists those
/// that still apply.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Warning {
    /// A join failed at every seed, and the node has no live peer. Among the current warnings, it also lists the
    /// configured seeds that stay silent while the node has peers.
    NoSeed {
        /// Each seed's address and the reason it failed.
        seeds: Vec<(SocketAddr, JoinError)>,
    },
    /// A seed's host name does not resolve, or has no usable address.
    Unresolved {
        /// The seed, as given.
        seed: String,
        /// The reason.
        reason: String,
    },
    /// The node cannot search the LAN with mDNS, or is alone and cannot use any of the answers.
    ///
    /// It keeps trying. Until a search has succeeded, it does not found a cluster.
    DiscoveryFailed {
        /// The reason.
        reason: String,
    },
    /// Packets are arriving from a node in another cluster. Its cluster name or seeds may be wrong.
    OtherCluster {
        /// The sender's address.
        from: SocketAddr,
    },
    /// Packets are arriving with an unsupported protocol version.
    OtherVersion {
        /// The sender's address.
        from: SocketAddr,
        /// The version in the packet.
        version: u8,
    },
    /// A live member [is outdated](gossip_core::Member::is_outdated). The cluster must run 0.1.4 before it upgrades
    /// further.
    ///
    /// The warning names one such member, and repeats at most once per hour.
    OutdatedMember {
        /// The member's id.
        id: NodeId,
        /// Its advertised address.
        address: SocketAddr,
    },
    /// Packets are arriving that this node cannot decrypt, usually because the keyrings differ.
    Unreadable {
        /// The sender's address.
        from: SocketAddr,
        /// [`Reject::Unsealed`], [`Reject::UnknownKey`] or [`Reject::Forged`].
        reason: Reject,
    },
    /// This swarm member is behind a symmetric NAT, and all public members that it can reach are at their
    /// [`max_leaves`](crate::swarm::Config::max_leaves) limit.
    ///
    /// It keeps retrying, backing off to once every few minutes.
    NoRoom {
        /// The addresses of the public members.
        hubs: Vec<SocketAddr>,
    },
    /// The [snapshot](crate::Builder::snapshot) or [keys file](crate::Builder::keys_file) cannot be written, for
    /// example because the disk is full.
    ///
    /// The node retries every few seconds, and a restart in the meantime loads the previous contents.
    /// [`Gossip::write_failures`](crate::Gossip::write_failures) lists the warning until a write succeeds.
    FileNotWritten {
        /// The path, as configured.
        path: PathBuf,
        /// The operation that failed and the OS error.
        reason: String,
    },
    /// The snapshot or keys file was moved aside at startup, because it was damaged.
    FileDamaged {
        /// The path, as configured.
        path: PathBuf,
    },
    /// Leases cannot be granted, because voters are missing or their seats conflict.
    Lease(LeaseWarning),
    /// This node or its peer rejected a [transport](crate::Builder::over) connection, for example because a certificate
    /// is invalid or has expired.
    ConnectionRefused {
        /// The dialed address, or the source address of an incoming connection.
        peer: SocketAddr,
        /// The transport's error message.
        reason: String,
    },
    /// A seed responds over the [transport](crate::Builder::over) but does not connect back, so this node cannot join.
    NotDialed {
        /// The seed's address.
        seed: SocketAddr,
        /// This node's advertised address, which the seed would dial.
        advertised: SocketAddr,
    },
    /// The node cannot open or accept a connection, because the process or the system is out of file descriptors.
    ///
    /// Requests are delayed or fail until descriptors are free. The warning repeats at most once per hour.
    TooManyOpenFiles,
    /// Messages that `publish` accepted have expired, or `leave` has timed out, before any peer acknowledged them.
    /// Unacknowledged messages also count if the node must begin a new generation, although they may still arrive.
    ///
    /// The warning repeats at most once per minute, and when the node has left.
    MessagesUnsent {
        /// The number of messages since the last such warning.
        count: u64,
    },
    /// The node has dropped application data, which it counts in its [metrics](crate::metrics).
    ///
    /// The warning is logged at most once per minute and reason. It is not sent to [`Events`](crate::Events), because
    /// the reader that misses the data already sees a gap, a lag or a failed query.
    Dropped(DropReason),
}

impl Warning {
    /// Returns the warning about a member, if it is live and outdated.
    pub(crate) fn of_member(member: &Member) -> Option<Self> {
        (member.is_outdated() && member.status().is_live())
            .then(|| Self::OutdatedMember { id: member.id(), address: *member.address() })
    }
}

impl Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSeed { seeds } => {
                f.write_str("cannot join through these seeds")?;
                seeds.iter().enumerate().try_for_each(|(index, (address, error))| {
                    let before = if index == 0 { ": " } else { "; " };
                    write!(f, "{before}{address} ({error})")
                })
            }
            Self::Unresolved { seed, reason } => {
                write!(f, "cannot resolve seed `{seed}`: {reason}")
            }
            Self::DiscoveryFailed { reason } => write!(f, "mDNS discovery failed: {reason}"),
            Self::OtherCluster { from } => {
                write!(f, "ignoring packets from {from}: it belongs to another cluster")
            }
            Self::OtherVersion { from, version } => {
                write!(f, "ignoring packets from {from}: unsupported protocol version {version}")
            }
            Self::OutdatedMember { id, address } => write!(
                f,
                "member {id:.8} at {address} runs a release older than 0.1.4, which is not supported: \
                 upgrade it to 0.1.4 first"
            ),
            Self::Unreadable { from, reason } => {
                let advice = match reason {
                    Reject::Unsealed => "give that node the cluster's keyring",
                    Reject::Forged(_) => "they were forged or corrupted in transit",
                    _ => "compare the keyrings of both nodes",
                };
                write!(f, "rejecting packets from {from}: {reason}; {advice}")
            }
            Self::NoRoom { hubs } => write!(
                f,
                "this member is behind a symmetric NAT, and the public members at {hubs:?} are full; \
                 add a public member, or raise `max_leaves` on them"
            ),
            Self::Lease(warning) => Display::fmt(warning, f),
            Self::Dropped(reason) => Display::fmt(reason, f),
            Self::ConnectionRefused { peer, reason } => {
                write!(f, "connection with {peer} rejected: {reason}")
            }
            Self::NotDialed { seed, advertised } => write!(
                f,
                "seed {seed} responds but does not connect back: it cannot dial the advertised \
                 address {advertised}, or its `udp` mode is still `send`"
            ),
            Self::TooManyOpenFiles => f.write_str(
                "cannot open a connection: too many open files; raise the open-file limit (`ulimit -n`)",
            ),
            Self::MessagesUnsent { count } => write!(
                f,
                "dropped {count} published message(s) that no peer had acknowledged: the link may be down, \
                 or too slow for `broadcast.window` or `leave_timeout`"
            ),
            Self::FileNotWritten { reason, .. } => f.write_str(reason),
            Self::FileDamaged { path } => write!(
                f,
                "the file {} was moved aside at startup: it is damaged",
                path.display()
            ),
        }
    }
}
