//! Members with a clear path between them never mark each other as dead.

use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Fault, Sim, SimConfig};

/// Cuts off some of 20 members for a while.
fn partition(config: &Config, cut_off: usize, seconds: u64, seed: u64) {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(seed), config);
    sim.forbid_false_deaths();
    sim.run_for(Duration::from_secs(20));
    sim.apply(&Fault::Partition((0..cut_off).collect()));
    sim.run_for(Duration::from_secs(seconds));
    assert!(sim.false_deaths() > 0, "the sides did not mark each other as dead");
    sim.heal();
    sim.run_until_converged(Duration::from_secs(30));
}

#[test]
#[should_panic(expected = "as dead despite a clear path")]
fn check_catches_swim_after_a_partition() {
    partition(&Config::lan().swim(), 10, 60, 1);
}

#[test]
fn healed_partition_spreads_no_false_deaths() {
    for cut_off in [2, 5, 10] {
        for (seed, seconds) in (0..12).zip([8, 12, 30].into_iter().cycle()) {
            partition(&Config::lan(), cut_off, seconds, seed);
        }
    }
}
