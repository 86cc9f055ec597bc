//! Random load: members publish as fast as they can, while others fail.

use std::time::Duration;

use gossip_core::{CommandError, Config, Order, Topic};

use super::mix::{Mix, Skipped, formed_cluster};
use crate::random::Random;
use crate::{Fault, Latency, Network, Sim, SimConfig};

/// A random stream that no node uses.
const STREAM: u64 = u64::MAX - 4;

const MILLI: Duration = Duration::from_millis(1);

/// The number of datagrams that a socket buffers, and the processing time of each, as measured on Linux.
const SOCKET_BACKLOG: usize = 277;
const DATAGRAM_TIME: Duration = Duration::from_micros(3);

/// A smaller payload counts as this many bytes, because its datagram costs as much as a full one.
const MIN_PAYLOAD_COST: usize = 1_000;

/// The longest time for which all running publishers may report `Busy`.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a randomised test in which members publish as fast as they can while others fail. Returns the number of
/// deliveries checked.
///
/// In a cluster of 3 to 13 nodes, some members publish messages of random sizes that add up to four retransmit buffers.
/// Packets are lost, and up to two members crash, pause, leave or are partitioned. Some runs add as many members again,
/// which may have no topics. In those runs, any member may have no key-value store.
///
/// # Panics
///
/// Panics with the seed if an expected delivery is missing, if no member can publish for a minute, if a member receives
/// a message for a protocol that it does not have, or if any other invariant is violated.
#[must_use]
pub fn random_messages(seed: u64) -> usize {
    let mut load = Load::new(seed);
    let skipped = Skipped::count(&load.sim);
    load.schedule_faults();
    let mut stalled = Duration::ZERO;
    while load.bytes_left > 0 {
        stalled = if load.publish() { Duration::ZERO } else { stalled + MILLI };
        assert!(
            stalled < STALL_TIMEOUT,
            "seed {seed}: no member could publish for {STALL_TIMEOUT:?}"
        );
        load.sim.run_for(MILLI);
    }
    load.sim.run_for(Duration::from_secs(60));
    skipped.assert_unchanged(&load.sim);
    load.sim.check_deliveries().unwrap_or_else(|missing| panic!("seed {seed}: {missing}"))
}

/// A cluster under load.
struct Load {
    sim: Sim,
    random: Random,
    publishers: usize,
    /// The largest payload.
    max_payload: usize,
    /// The bytes that are still to be published.
    bytes_left: usize,
}

impl Load {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed, STREAM);
        let mut one_of = |choices: &[usize]| choices[random.below(choices.len() as u64) as usize];
        let nodes = one_of(&[3, 4, 5, 8, 13]);
        let publishers = one_of(&[1, 2, 5, 13]).min(nodes);
        let max_payload = one_of(&[16, 32, 64]) << 10;
        let window_bytes = 8 * max_payload;
        let loss = one_of(&[0, 1, 5]) as f64 / 100.0;
        let is_wan = one_of(&[0, 0, 1]) == 1;
        let config = if is_wan { Config::wan() } else { Config::lan() };
        let config = config.with(|config| {
            // A leaving node needs time to deliver its messages, however busy the cluster is.
            config.leave_timeout = Duration::from_mins(2);
            config.broadcast.max_payload = max_payload;
            config.broadcast.window_bytes = window_bytes;
        });
        let mut network = Network::lan();
        if is_wan {
            network.latency = Latency::Uniform { min: 30 * MILLI, max: 100 * MILLI };
        }
        let sim_config =
            SimConfig { backlog: SOCKET_BACKLOG, ..SimConfig::new(seed).network(network) };
        let mut mix = Mix::new(seed);
        let mut protocols: Vec<_> = (0..nodes).map(|_| mix.draw().topics(true)).collect();
        if mix.is_mixed() {
            protocols.extend((0..nodes).map(|_| mix.draw()));
        }
        let mut sim = formed_cluster(protocols, sim_config, &config);
        sim.run_for(Duration::from_secs(5));
        sim.set_network(network.loss(loss));
        for node in 0..sim.len() {
            sim.set_datagram_time(node, DATAGRAM_TIME);
            sim.subscribe(node, topic());
        }
        Self { sim, random, publishers, max_payload, bytes_left: 4 * window_bytes }
    }

    fn draw(&mut self, bound: usize) -> usize {
        self.random.below(bound as u64) as usize
    }

    /// Schedules faults of up to two members within the first second.
    fn schedule_faults(&mut self) {
        for _ in 0..self.draw(3) {
            let node = self.draw(self.sim.len());
            let (fault, end) = match self.draw(4) {
                0 => (Fault::Crash(node), None),
                1 => (Fault::Leave(node), None),
                2 => (Fault::Pause(node), Some(Fault::Resume(node))),
                _ => (Fault::Partition(vec![node]), Some(Fault::Heal)),
            };
            let at = MILLI * self.draw(1_000) as u32;
            self.sim.schedule(at, fault);
            if let Some(end) = end {
                let length = [100, 1_000, 10_000][self.draw(3)];
                self.sim.schedule(at + MILLI * length, end);
            }
        }
    }

    /// Publishes on every publisher until it reports `Busy`. Returns whether any message was accepted.
    fn publish(&mut self) -> bool {
        let before = self.bytes_left;
        let publishers = (0..self.publishers).filter(|&node| self.sim.is_running(node));
        let publishers: Vec<usize> = publishers.collect();
        if publishers.iter().all(|&node| !self.sim.is_present(node)) {
            // No publisher is left, so the next node takes over.
            self.publishers = (self.publishers + 1).min(self.sim.len());
        }
        for node in publishers {
            while self.bytes_left > 0 {
                let max_len = [100, 1_000, 10_000, self.max_payload][self.draw(4)];
                let payload = vec![7; 1 + self.draw(max_len)];
                match self.sim.publish(node, topic(), &payload, Order::Fifo) {
                    Ok(_) => {
                        let cost = payload.len().max(MIN_PAYLOAD_COST);
                        self.bytes_left = self.bytes_left.saturating_sub(cost);
                    }
                    Err(CommandError::Busy | CommandError::Stopped) => break,
                    Err(error) => panic!("node {node}: {error}"),
                }
            }
        }
        self.bytes_left < before
    }
}

fn topic() -> Topic {
    Topic::new("load")
}
