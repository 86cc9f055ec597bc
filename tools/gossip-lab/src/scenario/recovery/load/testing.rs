//! Runs a generator on a small cluster.

use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Sim, SimConfig};

use super::{Generator, Process, Symptom, TICK};

/// Returns a converged cluster of four members.
pub(super) fn cluster() -> Sim {
    let mut sim = Sim::with_apps(4, SimConfig::new(1), &Config::lan(), Process::new);
    sim.join_all(Duration::ZERO);
    sim.run_for(Duration::from_secs(10));
    sim
}

/// Generates traffic for a while, and then takes a sample.
pub(super) fn run(generator: &mut dyn Generator, sim: &mut Sim, seconds: u64) -> Option<Symptom> {
    let mut elapsed = Duration::ZERO;
    while elapsed.as_secs() < seconds {
        generator.tick(sim, elapsed);
        sim.run_for(TICK);
        elapsed += TICK;
    }
    generator.sample(sim)
}
