//! Failure detection time when most nodes crash together.

use std::time::Duration;

use clap::Args;
use gossip_core::Config;
use serde::Serialize;

use super::{Conditions, Error, Outcome, nodes, run_and_sample};
use gossip_sim::Sim;

/// Crashes all but a few nodes simultaneously.
#[derive(Clone, Copy, Debug, Args)]
pub struct MassCrash {
    /// Number of nodes.
    #[arg(long, default_value_t = 100, value_parser = nodes)]
    pub nodes: usize,
    /// Number of nodes that survive.
    #[arg(long, default_value_t = 3)]
    pub left: usize,
}

/// Time after which the survivors should list exactly each other.
const LIMIT: Duration = Duration::from_hours(1);

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    left: usize,
    /// Seconds until all survivors list exactly each other; `None` if that takes too long.
    clean_s: Option<f64>,
}

impl MassCrash {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, left } = *self;
        if !(1..nodes).contains(&left) {
            return Err(format!("{left} of {nodes} nodes cannot survive a crash"));
        }
        let network = Conditions::lan(0.0).sim(seed, nodes);
        let mut sim = Sim::formed_cluster(nodes, network, &Config::lan());
        sim.run_for(Duration::from_secs(10));
        for victim in left..nodes {
            sim.crash(victim);
        }
        let label = "dead members that a survivor lists as live";
        let listed = |sim: &Sim| sim.ghosts() as f64 / left as f64;
        let (took, curve) = run_and_sample(&mut sim, LIMIT, label, listed, Sim::all_know_all);
        let clean_s = took.map(|took| took.as_secs_f64());
        Outcome::new(Figures { nodes, left, clean_s }, curve)
    }
}
