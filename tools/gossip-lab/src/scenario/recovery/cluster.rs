//! Starts the members of a plan.

use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Sim, SimConfig, local};

use super::load::Process;
use super::plan::Plan;

/// Starts a cluster with the first `members` of the plan.
pub(super) fn start(plan: &Plan, seed: u64, members: usize) -> Sim {
    let mut sim = Sim::with_apps(0, SimConfig::new(seed), &Config::lan(), Process::new);
    sim.forbid_false_deaths();
    let map = plan.clone();
    sim.set_distances(move |from, to| {
        if map.site_of(from) == map.site_of(to) { Duration::ZERO } else { map.distance }
    });
    grow(&mut sim, plan, members);
    sim
}

/// Starts members until there are this many, all with the same three seeds.
pub(super) fn grow(sim: &mut Sim, plan: &Plan, members: usize) {
    let added = sim.len()..members;
    for member in added.clone() {
        let zone = plan.has_zones.then(|| ("zone", format!("site-{}/a", plan.site_of(member))));
        sim.add(local(member).tags(zone), Config::lan());
    }
    let seeds = [0, members / 2, members - 1];
    for member in added {
        sim.join(member, seeds);
        sim.set_seeds(member, seeds);
    }
}
