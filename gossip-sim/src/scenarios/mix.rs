//! The protocols of the nodes of a random run.

use std::time::Duration;

use gossip_core::Config;

use crate::random::Random;
use crate::{Protocols, Sim, SimConfig, local};

/// A random stream that no node uses.
const STREAM: u64 = u64::MAX - 6;

/// A run is mixed if its seed has one of these remainders. The seeds that tests keep as regressions have others, and
/// the modulus shares no factor with the period of signed runs.
const MODULUS: u64 = 11;
const MIXED: [u64; 4] = [1, 7, 8, 9];

/// Draws the protocols of nodes: at random in a mixed run, and otherwise all.
pub(super) struct Mix {
    random: Random,
    /// The chance that a node lacks a protocol, in quarters.
    lacking: u64,
}

impl Mix {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = Random::new(seed, STREAM);
        let lacking = if MIXED.contains(&(seed % MODULUS)) { 1 + random.below(3) } else { 0 };
        Self { random, lacking }
    }

    pub(super) fn is_mixed(&self) -> bool {
        self.lacking > 0
    }

    pub(super) fn draw(&mut self) -> Protocols {
        let mut draw_is_attached = || self.random.below(4) >= self.lacking;
        let keys = draw_is_attached();
        let topics = draw_is_attached();
        let seal = draw_is_attached();
        Protocols::NONE.keys(keys).topics(topics).seal(seal)
    }
}

/// Like [`Sim::formed_cluster`], but with a node for each choice of protocols.
pub(super) fn formed_cluster(
    protocols: impl IntoIterator<Item = Protocols>,
    sim: SimConfig,
    config: &Config,
) -> Sim {
    let mut sim = Sim::new(sim);
    for protocols in protocols {
        sim.add_with(local(sim.len()), config.clone(), protocols);
    }
    sim.join_all(Duration::ZERO);
    sim.run_until_all_know_all(Duration::from_secs(60));
    sim
}

/// For each node, the number of messages that it has received for protocols that it lacks.
pub(super) struct Skipped(Vec<u64>);

impl Skipped {
    pub(super) fn count(sim: &Sim) -> Self {
        Self((0..sim.len()).map(|node| skipped_by(sim, node)).collect())
    }

    /// Asserts that no count has grown, which holds while every node knows the protocols of every other.
    pub(super) fn assert_unchanged(&self, sim: &Sim) {
        if let Some(node) = sim.present().find(|&node| skipped_by(sim, node) > self.0[node]) {
            let received = sim.node(node).stats().received;
            sim.fail(node, &format!("received messages for an unattached protocol: {received:?}"));
        }
    }
}

fn skipped_by(sim: &Sim, node: usize) -> u64 {
    let mut skipped = 0;
    if sim.is_present(node) {
        let node = sim.node(node);
        let own = node.local();
        node.stats().received.each(|group, name, count| match group {
            "store" if !own.has_keys() => skipped += count,
            "rumor" | "repair" if !own.has_keys() && name.starts_with("key") => skipped += count,
            "broadcast" | "query" if !own.has_topics() => skipped += count,
            _ => {}
        });
    }
    skipped
}
