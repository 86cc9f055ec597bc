//! Runs the nodes of each library in the same simulated network.

mod foca;
mod gossip;
mod net;

use std::time::Duration;

use gossip_sim::Traffic;

pub(crate) use self::foca::{FocaNodes, Id};
pub(crate) use self::gossip::sim_config;
pub(crate) use self::net::Net;

/// The nodes of one system in their network. They begin to join at time zero.
pub(crate) trait Nodes {
    /// Advances virtual time.
    fn run_for(&mut self, duration: Duration);

    /// Returns the traffic that a node sent.
    fn traffic(&self, number: usize) -> Traffic;

    /// Returns the traffic that the first `size` nodes sent.
    fn total_traffic(&self, size: usize) -> Traffic {
        let mut sum = Traffic::default();
        for number in 0..size {
            sum += self.traffic(number);
        }
        sum
    }
}
