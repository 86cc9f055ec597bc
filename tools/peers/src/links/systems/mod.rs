//! The measured systems, behind one interface.

#[cfg(feature = "gossipsub")]
mod gossipsub;
mod node;
mod swarm;
mod tcp;

use std::fmt::{self, Display};

use clap::ValueEnum;

#[cfg(feature = "gossipsub")]
pub(super) use self::gossipsub::Gossipsub;
pub(super) use self::node::Node;
pub(super) use self::swarm::Swarm;
pub(super) use self::tcp::Tcp;
use super::MEMBERS;
use crate::Error;

const TOPIC: &str = "measured";

/// Number of peers of each member.
const PEERS: usize = MEMBERS as usize - 1;

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum System {
    Node,
    Swarm,
    #[cfg(feature = "gossipsub")]
    Gossipsub,
    Tcp,
}

impl Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// One member of a system. It may make progress only while one of its methods runs.
pub(super) trait Endpoint: Sized {
    /// Listens on the member's address, and begins to connect. The members with lower indexes listen already.
    async fn start(index: u8) -> Result<Self, Error>;

    /// Waits until the member has all the peers that it will use.
    async fn connected(&mut self) -> Result<(), Error>;

    /// Publishes a payload, once the system accepts it.
    async fn publish(&mut self, payload: &[u8]) -> Result<(), Error>;

    /// Returns the next payload.
    async fn receive(&mut self) -> Result<Vec<u8>, Error>;
}
