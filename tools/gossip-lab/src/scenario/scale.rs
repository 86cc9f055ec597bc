//! Simulation speed and memory use of an idle cluster.

use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;

use super::{Conditions, Error, Outcome, nodes, traffic_curve};
use gossip_sim::{Sim, SimConfig};

/// Runs an idle, converged cluster, and measures the simulation's speed (including the core) and memory use.
#[derive(Clone, Copy, Debug, Args)]
pub struct Scale {
    /// Number of nodes.
    #[arg(long, default_value_t = 1_000, value_parser = nodes)]
    pub nodes: usize,
    /// The network after the cluster has converged.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// Approximate number of packets to measure.
const PACKETS: u64 = 4_000_000;

/// The figures. Memory is the growth of the process's resident set until the measurement ends, so it includes the
/// simulator. It comes from `/proc/self/statm` on Linux. Times are wall-clock times.
#[derive(Serialize)]
struct Figures {
    nodes: usize,
    packets_per_second: f64,
    ns_per_packet: f64,
    bytes_per_node: Option<f64>,
    bytes_per_known_member: Option<f64>,
    /// Virtual seconds per second of wall time.
    realtime_factor: f64,
    /// Datagrams, and their payload bytes, that an idle node sends per second.
    idle_datagrams: f64,
    idle_bytes: f64,
}

impl Scale {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, conditions } = *self;
        let memory = resident();
        let sim_config = SimConfig { checks: false, ..conditions.sim(seed, nodes) };
        let mut sim = Sim::cluster(nodes, sim_config, &conditions.config());
        sim.join_all(Duration::from_secs(1));
        sim.run_until(Duration::from_mins(5), Sim::all_know_all)
            .ok_or("all know all: timed out")?;
        sim.run_for(Duration::from_secs(15));

        // Two packets per node and second.
        let span = Duration::from_secs((PACKETS / (2 * nodes as u64)).clamp(2, 3_600));
        let first = super::seconds(&sim);
        let sent = sim.total_traffic();
        let delivered = sim.delivered();
        let begin = Instant::now();
        sim.run_for(span);
        let took = begin.elapsed().as_secs_f64();
        let sent = sim.total_traffic() - sent;
        let packets = (sim.delivered() - delivered) as f64;
        let growth =
            resident().zip(memory).map(|(after, before)| after.saturating_sub(before) as f64);
        let node_seconds = nodes as f64 * span.as_secs_f64();
        let figures = Figures {
            nodes,
            packets_per_second: packets / took,
            ns_per_packet: took * 1e9 / packets,
            bytes_per_node: growth.map(|bytes| bytes / nodes as f64),
            bytes_per_known_member: growth.map(|bytes| bytes / (nodes * (nodes - 1)) as f64),
            realtime_factor: span.as_secs_f64() / took,
            idle_datagrams: sent.datagrams as f64 / node_seconds,
            idle_bytes: sent.bytes() as f64 / node_seconds,
        };
        Outcome::new(figures, traffic_curve(&sim, first, nodes))
    }
}

/// Returns this process's resident memory in bytes, or `None` on systems without `/proc/self/statm`.
pub(super) fn resident() -> Option<u64> {
    /// Size of the pages that statm counts, on common systems.
    const PAGE: u64 = 4_096;
    let statm = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = statm.split_whitespace().nth(1)?.parse().ok()?;
    Some(pages * PAGE)
}
