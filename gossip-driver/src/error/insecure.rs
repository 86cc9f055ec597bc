//! The refusal to accept plaintext from other machines.

use std::fmt::{self, Display};
use std::net::SocketAddr;

/// A node or swarm member would accept plaintext on an address other than loopback.
///
/// Anyone who can reach that address could then join, read and write. Set a [`key_ring`](crate::Builder::key_ring), or
/// permit plaintext with [`insecure`](crate::Builder::insecure).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Insecure {
    /// The address to bind or advertise.
    pub address: SocketAddr,
    /// The reason why the node accepts plaintext.
    pub cause: PlaintextCause,
}

/// The reason why a node accepts plaintext.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PlaintextCause {
    /// It has neither a keyring nor TLS.
    NoKeyring,
    /// The mode of its keyring is not [`SealMode::Require`](crate::seal::SealMode::Require).
    SealMode,
    /// It has TLS, but its [`UdpMode`](crate::config::UdpMode) is not `Off`.
    UdpMode,
}

impl Display for Insecure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let remedy = match self.cause {
            PlaintextCause::NoKeyring => {
                "create a key with `(umask 077; openssl rand -base64 32 > gossip.key)`, copy it to all members, and \
                 add `.key_ring(std::fs::read_to_string(\"gossip.key\")?.parse::<KeyRing>()?)` to the builder, \
                 with the adapter's `KeyRing` imported"
            }
            PlaintextCause::SealMode => "set `.mode(SealMode::Require)` on the keyring",
            PlaintextCause::UdpMode => "set `.udp(UdpMode::Off)` on the builder",
        };
        write!(
            f,
            "refusing to accept plaintext on {}, where anyone could join: to encrypt, {remedy}; to permit plaintext \
             on a trusted network, add `.insecure()` to the builder",
            self.address
        )
    }
}

impl std::error::Error for Insecure {}
