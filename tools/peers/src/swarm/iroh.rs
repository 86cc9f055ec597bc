//! Nodes of iroh-gossip as members of a swarm.

use std::mem;

use gossip_sim::swarm::SEEDS;

use super::members::Members;
use crate::Error;
use crate::broadcast::{Broadcaster, IrohCluster, Received, TOPIC};

impl Members for IrohCluster {
    fn join(&mut self) {
        self.add(SEEDS as u32);
    }

    fn publish(&mut self, member: u32, payload: &[u8]) -> Result<(), Error> {
        Broadcaster::publish(self, member, payload)
    }

    /// To the survivors a crash is a partition that never heals.
    fn crash_all_but(&mut self, survivors: &[u32]) {
        self.streams.split(survivors);
    }

    fn split(&mut self, side: &[u32]) {
        self.streams.split(side);
    }

    fn heal(&mut self) {
        self.streams.heal();
    }

    fn take_received(&mut self) -> Received {
        mem::take(&mut self.received)
    }

    fn take_last_hop(&mut self) -> u16 {
        let topics = self.nodes.iter().filter_map(|node| node.state(&TOPIC));
        let round = topics.map(|topic| topic.gossip_stats().max_last_delivery_hop).max();
        for node in &mut self.nodes {
            node.reset_stats(&TOPIC);
        }
        // The first hop is round 0.
        round.map_or(0, |round| round + 1)
    }

    fn links(&self) -> usize {
        self.neighbors
    }

    fn into_states(self) -> Vec<impl Sized> {
        self.nodes
    }
}
