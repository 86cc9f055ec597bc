//! Benchmarks that compare gossip with other libraries in a single run.
//!
//! Each module implements one subcommand of `peers`, whose `--help` describes the method. [`sockets`], [`simulated`],
//! [`packets`] and [`instructions`] compare with foca, and [`keys`] with chitchat. [`broadcast`] compares with foca and
//! iroh-gossip, [`swarm`] and [`topic`] with iroh-gossip, and [`links`] with gossipsub and plain TCP. The `calls`
//! subcommand is in [`peers_calls`].

pub mod broadcast;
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

/// The identity of a foca node. As in foca's example agent, it can rejoin immediately.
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
