//! Random faults of a small cluster, in any order.

use std::ops::Range;
use std::time::Duration;

use gossip_core::{Config, Order, Scope, Targets, Topic};

use super::mix::{Mix, Skipped, formed_cluster};
use crate::random::Random;
use crate::{Access, Fault, Link, Network, SharedLink, Sim, SimConfig};

const NODES: usize = 12;
const FAULTS: usize = 60;

/// Random streams that no node uses: for faults, for writes of keys, and for links.
const STREAM: u64 = u64::MAX;
const WRITES: u64 = u64::MAX - 1;
const LINKS: u64 = u64::MAX - 31;

/// The first address that nodes move to, or that a NAT gives them.
const FIRST_FREE_ADDRESS: u32 = 1_000;

/// Number of different keys, each owned by all nodes and shared as well.
const KEYS: u64 = 6;

/// Runs a randomised test of convergence after node, clock and network faults.
///
/// A cluster of twelve nodes sets and removes keys through 60 random faults, in about four minutes of virtual time. The
/// test then ends all faults and checks that the cluster converges. In some runs, nodes have random subsets of the
/// protocols, which change on restart.
///
/// # Panics
///
/// Panics with the seed if the nodes do not all know each other two minutes after the last fault, if fingerprints
/// differ a minute after that, if a node then receives a message for a protocol that it does not have, or if any other
/// invariant is violated.
pub fn random_faults(seed: u64) {
    let mut scenario = Scenario::new(seed);
    for _ in 0..FAULTS {
        scenario.inject_fault();
        scenario.write();
        scenario.change_link();
        let pause = scenario.draw(1..8_000) as u64;
        scenario.sim.run_for(Duration::from_millis(pause));
    }
    scenario.sim.end_faults();
    scenario.sim.run_until_all_know_all(Duration::from_mins(2));
    scenario.sim.run_until_converged(Duration::from_secs(60));
    if scenario.mix.is_mixed() {
        scenario.check_no_unsupported_messages();
    }
}

/// A cluster and its randomness.
struct Scenario {
    sim: Sim,
    random: Random,
    writes: Random,
    links: Random,
    mix: Mix,
    free_address: u32,
}

impl Scenario {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed, STREAM);
        let mut config = Config::lan();
        config.requests.enabled = random.below(2) == 0;
        config.members.retention = Duration::from_mins(5);
        let mut mix = Mix::new(seed);
        let mut sim = formed_cluster((0..NODES).map(|_| mix.draw()), SimConfig::new(seed), &config);
        for index in 0..NODES {
            sim.set_seeds(index, [0, 1, (index + 5) % NODES]);
        }
        sim.forbid_false_deaths();
        sim.set_network(Network { duplicate: 0.05, reorder: 0.05, ..Network::lan() });
        let writes = Random::new(seed, WRITES);
        Self {
            sim,
            random,
            writes,
            links: Random::new(seed, LINKS),
            mix,
            free_address: FIRST_FREE_ADDRESS,
        }
    }

    fn draw(&mut self, range: Range<usize>) -> usize {
        range.start + self.random.below(range.len() as u64) as usize
    }

    fn inject_fault(&mut self) {
        let node = self.draw(0..NODES);
        if self.draw(0..20) == 0 {
            if self.sim.is_running(node) {
                let meta = vec![7; self.draw(0..400)];
                // This fails if the node has just left.
                _ = self.sim.command(node, |node, now| node.set_meta(now, &meta));
            }
        } else {
            let fault = self.fault(node);
            self.sim.set_protocols(node, self.mix.draw());
            self.sim.apply(&fault);
        }
    }

    /// Tries all protocols on all nodes, and checks that no node receives a message for a protocol that it lacks.
    fn check_no_unsupported_messages(&mut self) {
        // Wait for the packets in flight.
        self.sim.run_for(Duration::from_secs(10));
        let skipped = Skipped::count(&self.sim);
        let topic = Topic::new("news");
        for node in 0..NODES {
            // A node refuses the commands of the protocols that it lacks.
            self.sim.command(node, |node, now| {
                _ = node.set_key(now, Scope::Shared, b"last", b"", None);
                _ = node.publish(now, topic, b"", Order::Fifo);
                _ = node.query(now, topic, b"", &Targets::All, Duration::from_secs(5));
            });
        }
        self.sim.run_for(Duration::from_secs(10));
        skipped.assert_unchanged(&self.sim);
        self.sim.run_until_converged(Duration::from_secs(60));
    }

    /// Occasionally changes a node's access link, or adds a shared link.
    fn change_link(&mut self) {
        if self.links.below(6) == 0 {
            let node = self.links.below(NODES as u64) as usize;
            self.sim.apply(&Fault::Access { node, access: Access::random(&mut self.links) });
        } else if self.links.below(30) == 0 {
            let edge = 2 + self.links.below(NODES as u64 - 2) as usize;
            let place = match self.links.below(2) {
                0 => SharedLink::bus(0..edge),
                _ => SharedLink::between(0..edge, edge..NODES),
            };
            self.sim.apply(&Fault::SharedLink {
                place,
                link: Some(Link::random_shared(&mut self.links)),
            });
        }
    }

    /// Sets or removes keys on up to three nodes.
    fn write(&mut self) {
        for _ in 0..self.writes.below(4) {
            let node = self.writes.below(NODES as u64) as usize;
            let scope = if self.writes.below(2) == 0 { Scope::Own } else { Scope::Shared };
            let key = [b'k', self.writes.below(KEYS) as u8];
            // The largest value needs a stream.
            let len = [0, 8, 300, 900, 3_000][self.writes.below(5) as usize];
            let value = vec![self.writes.below(256) as u8; len];
            let removes = self.writes.below(3) == 0;
            if !self.sim.is_running(node) {
                continue;
            }
            // The write fails if the node has just left, or if the value is large and streams are disabled.
            self.sim.command(node, |node, now| {
                if removes {
                    _ = node.remove_key(now, scope, &key);
                } else {
                    _ = node.set_key(now, scope, &key, &value, None);
                }
            });
        }
    }

    /// Draws a fault, targeting this node if the fault has a target.
    fn fault(&mut self, node: usize) -> Fault {
        let address = self.free_address;
        self.free_address += 1;
        match self.draw(0..24) {
            0 => Fault::Crash(node),
            1 => Fault::Exit(node),
            2..=4 => Fault::Restart(node),
            5 => Fault::Leave(node),
            6 => Fault::Pause(node),
            7 => Fault::Stall(node),
            8 => Fault::Resume(node),
            9 => Fault::Partition((0..self.draw(1..NODES)).collect()),
            10 => {
                let edge = self.draw(1..NODES);
                Fault::OneWay { from: (0..edge).collect(), to: (edge..NODES).collect() }
            }
            11 => Fault::CutRequests(vec![node]),
            12 => Fault::CutLarger(self.draw(400..1_300)),
            13 | 14 => Fault::Heal,
            15 => Fault::Loss(self.draw(0..40) as f64 / 100.0),
            16 => Fault::Move { node, address },
            17 => Fault::Translate { node, source: address },
            18 => Fault::ClockRate { node, rate: self.draw(900_000..1_100_000) as u32 },
            19 => {
                let by = Duration::from_millis(self.draw(0..20_000) as u64);
                Fault::ClockJump { node, by }
            }
            20 => Fault::Sleep(node),
            21 => Fault::WallClock { node, ahead: 0 },
            22 => {
                // Up to four years in either direction.
                let ahead = self.draw(0..1 << 28) as i64 - (1 << 27);
                Fault::WallClock { node, ahead }
            }
            _ => {
                let by = Duration::from_millis(self.draw(0..300) as u64);
                Fault::Slow { from: node, to: self.draw(0..NODES), by }
            }
        }
    }
}
