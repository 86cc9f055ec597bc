//! The agent's part in leases.

use gossip_tokio::lease::Seat;

/// The lease settings of an agent.
#[derive(Default)]
pub(crate) struct Leases {
    pub(crate) seat: Option<Seat>,
}

impl Leases {
    pub(super) fn new(seat: Option<Seat>) -> Self {
        Self { seat }
    }
}
