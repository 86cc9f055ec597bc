//! gossip's nodes in its own simulator.

use std::time::Duration;

use gossip_sim::{Network, Sim, SimConfig, Traffic};

use super::Nodes;

/// Returns a simulation with the invariant checks disabled.
pub(crate) fn sim_config(network: Network, seed: u64) -> SimConfig {
    SimConfig { checks: false, ..SimConfig::new(seed).network(network) }
}

impl Nodes for Sim {
    fn run_for(&mut self, duration: Duration) {
        self.run_for(duration);
    }

    fn traffic(&self, number: usize) -> Traffic {
        self.traffic(number)
    }
}
