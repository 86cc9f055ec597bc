//! Cluster formation time.

use std::time::Duration;

use clap::Args;
use gossip_core::{KeyRing, SealKey, Suite};
use serde::Serialize;

use super::{Conditions, Error, Outcome, known_share, nodes, run_and_sample, seconds_or_timeout};
use gossip_sim::{Sim, local};

/// Starts all nodes together and joins them through one seed.
#[derive(Clone, Copy, Debug, Args)]
pub struct Join {
    /// Number of nodes, including the seed.
    #[arg(long, default_value_t = 1_000, value_parser = nodes)]
    pub nodes: usize,
    /// Encrypt all traffic with one shared encryption key.
    #[arg(long)]
    pub sealed: bool,
    /// The network.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// The figures. Byte counts are payload bytes, including requests and replies.
#[derive(Serialize)]
struct Figures {
    nodes: usize,
    /// Seconds until every node lists every other as live.
    all_know_s: f64,
    /// Mean number of datagrams and frames that a node sent until then.
    packets_per_node: f64,
    bytes_per_node: f64,
    /// Bytes that the seed sent.
    seed_bytes: u64,
}

impl Join {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, sealed, conditions } = *self;
        let key = sealed.then(|| SealKey::new(Suite::default(), [7; 32]));
        let keyring = key.map(KeyRing::from).unwrap_or_default();
        let mut sim = Sim::new(conditions.sim(seed, nodes));
        for node in 0..nodes {
            sim.add(local(node).key_ring(keyring.clone()), conditions.config());
        }
        sim.join_all(Duration::ZERO);
        let limit = Duration::from_mins(5);
        let label = "pairs that know each other, %";
        let (took, curve) = run_and_sample(&mut sim, limit, label, known_share, Sim::all_know_all);
        let all = sim.total_traffic();
        let figures = Figures {
            nodes,
            all_know_s: seconds_or_timeout(took, "all know all")?,
            packets_per_node: (all.datagrams + all.frames) as f64 / nodes as f64,
            bytes_per_node: all.bytes() as f64 / nodes as f64,
            seed_bytes: sim.traffic(0).bytes(),
        };
        Outcome::new(figures, curve)
    }
}
