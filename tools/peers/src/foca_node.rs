//! The type, identity and configuration of foca's nodes.

use std::fmt::Debug;
use std::net::SocketAddr;
use std::num::NonZeroU32;

use foca::{Identity, NoCustomBroadcast};
use rand::rngs::SmallRng;
use serde::{Deserialize, Serialize};

/// A foca node as in its documentation and examples, with a fast random number generator.
pub(crate) type Foca<A = SocketAddr, B = NoCustomBroadcast> =
    foca::Foca<Id<A>, foca::PostcardCodec, SmallRng, B>;

/// The identity of a foca node. As in foca's example agent, it can rejoin immediately.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Id<A = SocketAddr> {
    pub(crate) addr: A,
    /// Grows with each restart, and each time that the node is marked as dead.
    pub(crate) bump: u64,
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

/// Returns foca's LAN preset for `count` nodes.
pub(crate) fn lan_config(count: u32) -> foca::Config {
    foca::Config::new_lan(NonZeroU32::new(count).unwrap_or(NonZeroU32::MIN))
}
