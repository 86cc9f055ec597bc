//! Convergence after a partition.

use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::{Conditions, Error, Outcome, known_share, nodes, run_and_sample, seconds_or_timeout};
use gossip_sim::Sim;

/// Partitions the cluster into two halves, then reconnects them.
#[derive(Clone, Copy, Debug, Args)]
pub struct Partition {
    /// Number of nodes.
    #[arg(long, default_value_t = 100, value_parser = nodes)]
    pub nodes: usize,
    /// Duration of the partition in minutes.
    #[arg(long, default_value_t = 10)]
    pub minutes: u64,
    /// The network after the cluster has converged.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// Seconds after the partition within which the fingerprints must be equal.
const CONVERGENCE_TIMEOUT_S: f64 = 1_200.0;

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    /// Seconds from the end of the partition until every node lists every other as live.
    all_know_s: f64,
    /// Seconds from the end of the partition until all fingerprints are equal.
    equal_s: f64,
    /// Packets and bytes that a node sent in that time.
    packets_per_node: f64,
    bytes_per_node: f64,
}

impl Partition {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, minutes, conditions } = *self;
        let mut sim = conditions.settled_cluster(seed, nodes, &conditions.config())?;
        sim.cut(move |from, to| (from < nodes / 2) != (to < nodes / 2));
        sim.run_for(Duration::from_secs(60 * minutes));
        sim.heal();
        let begin = super::seconds(&sim);
        let before = sim.total_traffic();
        let limit = Duration::from_mins(10);
        let label = "pairs that know each other, %";
        let (took, curve) = run_and_sample(&mut sim, limit, label, known_share, Sim::all_know_all);
        let all_know_s = seconds_or_timeout(took, "all know all")?;
        while sim.converged().is_err() && super::seconds(&sim) < begin + CONVERGENCE_TIMEOUT_S {
            sim.run_for(Duration::from_millis(100));
        }
        sim.converged()?;
        let sent = sim.total_traffic() - before;
        let figures = Figures {
            nodes,
            all_know_s,
            equal_s: super::seconds(&sim) - begin,
            packets_per_node: (sent.datagrams + sent.frames) as f64 / nodes as f64,
            bytes_per_node: sent.bytes() as f64 / nodes as f64,
        };
        Outcome::new(figures, curve)
    }
}
