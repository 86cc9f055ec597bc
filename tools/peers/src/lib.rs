//! Measurements of the gossip engine beside others, in one run.
//!
//! Foca, another engine of the SWIM family, takes part in real clusters on loopback ([`sockets`]),
//! clusters in one simulated network ([`simulated`]), the cost of a packet ([`packets`]) and of idle nodes
//! ([`instructions`]). Chitchat takes part in replicated keys ([`keys`]). Foca and iroh-gossip take part in messages
//! to all members ([`broadcast`]), and iroh-gossip in swarms ([`swarm`]) and in a topic at full speed ([`topic`]).
//! Gossipsub and plain TCP take part on rate-limited links ([`links`]), and plain TCP in [`calls`].

pub mod broadcast;
pub mod calls;
mod clusters;
pub mod instructions;
pub mod keys;
mod known;
pub mod links;
pub mod packets;
mod run;
pub mod simulated;
pub mod sockets;
pub mod swarm;
mod table;
pub mod topic;

use std::fmt::Debug;
use std::net::SocketAddr;

use foca::{Identity, NoCustomBroadcast};
use rand::rngs::SmallRng;
use serde::{Deserialize, Serialize};

/// An error as one line.
pub type Error = Box<dyn std::error::Error>;

/// A foca node as in its documentation and examples, with a quick generator.
pub type Foca<A = SocketAddr, B = NoCustomBroadcast> =
    foca::Foca<Id<A>, foca::PostcardCodec, SmallRng, B>;

/// The identity of a foca node, as in foca's own example of an agent: it can rejoin at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Id<A = SocketAddr> {
    /// The address.
    pub addr: A,
    /// A number that grows with each restart, and each time that others declared the node dead.
    pub bump: u64,
}

impl<A: Clone + Debug + Eq> Identity for Id<A> {
    type Addr = A;

    fn renew(&self) -> Option<Self> {
        Some(Self { addr: self.addr.clone(), bump: self.bump.wrapping_add(1) })
    }

    fn addr(&self) -> A {
        self.addr.clone()
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.bump > adversary.bump
    }
}
