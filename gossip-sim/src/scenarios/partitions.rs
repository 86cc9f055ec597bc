//! Random faults that leave some members undisturbed.

use std::time::Duration;

use gossip_core::{Config, Local};

use crate::random::Random;
use crate::{Fault, Link, SharedLink, Sim, SimConfig};

/// A random stream that no node uses.
const STREAM: u64 = u64::MAX - 9;

const EPISODES: usize = 3;

/// Runs a randomised test that faults [harm no bystander](Sim::forbid_false_deaths).
///
/// A cluster of 6 to 20 nodes at two sites goes through three episodes of up to 40 s. In each, the link between the
/// sites fails in one or both directions, and a node may pause, exit or crash. The link may be limited, a firewall may
/// reject connections, and the nodes may have an isolation timeout.
///
/// `describe` returns the [`Local`] for a node index, as for [`random_churn`](crate::random_churn).
///
/// # Panics
///
/// Panics with the seed if two undisturbed members of a site mark each other as dead, if the cluster has not converged
/// two minutes after the last episode, or if any other invariant is violated.
pub fn random_partitions(seed: u64, describe: fn(usize) -> Local<u32>) {
    let random = &mut Random::new(seed, STREAM);
    let nodes = 6 + random.below(15) as usize;
    let edge = 1 + random.below(nodes as u64 - 1) as usize;
    let mut config = Config::lan();
    config.detector.isolation_timeout = (random.below(2) == 0).then_some(Duration::from_secs(5));
    let mut sim = Sim::new(SimConfig::new(seed));
    sim.forbid_false_deaths();
    for node in 0..nodes {
        _ = sim.add(describe(node), config.clone());
    }
    for node in 0..nodes {
        sim.set_seeds(node, [0, edge]);
    }
    sim.run_until_converged(Duration::from_secs(60));
    if random.below(2) == 0 {
        sim.set_shared_link(
            &SharedLink::between(0..edge, edge..nodes),
            Some(Link::random_shared(random)),
        );
    }
    for _ in 0..EPISODES {
        sim.run_for(Duration::from_millis(random.below(30_000)));
        episode(&mut sim, random, edge);
    }
    sim.run_until_converged(Duration::from_mins(2));
}

/// Applies faults to the sites on either side of `edge`, and ends them.
fn episode(sim: &mut Sim, random: &mut Random, edge: usize) {
    let near: Vec<_> = (0..edge).collect();
    if random.below(4) == 0 {
        sim.apply(&Fault::RejectRequests(near.clone()));
    }
    match random.below(4) {
        0 => sim.apply(&Fault::OneWay { from: near, to: (edge..sim.len()).collect() }),
        _ => sim.apply(&Fault::Partition(near)),
    }
    let node = random.below(sim.len() as u64) as usize;
    match random.below(5) {
        0 => sim.apply(&Fault::Pause(node)),
        1 => sim.apply(&Fault::Exit(node)),
        2 => sim.apply(&Fault::Crash(node)),
        _ => {}
    }
    sim.run_for(Duration::from_millis(random.below(40_000)));
    sim.heal();
    if sim.has_process(node) { sim.resume(node) } else { sim.restart(node) }
}
