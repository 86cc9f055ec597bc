//! Nodes back off under congestion, and only then.

use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Fault, Link, SharedLink, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

fn highest_level(sim: &Sim) -> u8 {
    sim.present().map(|node| sim.node(node).backoff_level()).max().unwrap()
}

/// Returns 40 nodes at two sites, right after an outage of their 512 kbit/s link.
fn after_outage(config: &Config) -> Sim {
    let mut sim = Sim::formed_cluster(40, SimConfig::new(1), config);
    sim.run_for(20 * SECOND);
    sim.set_shared_link(
        &SharedLink::between(0..20, 20..40),
        Some(Link::mbit(0.512).queue(SECOND / 2)),
    );
    sim.apply(&Fault::Partition((0..20).collect()));
    sim.run_for(30 * SECOND);
    sim.heal();
    sim
}

#[test]
fn backoff_follows_an_outage_and_ends() {
    let mut sim = after_outage(&Config::lan());
    assert_eq!(highest_level(&sim), 0);
    sim.forbid_false_deaths();
    sim.run_until_all_know_all(15 * SECOND);
    assert!(highest_level(&sim) > 0);
    assert_eq!(*sim.node(0).config(), Config::lan());
    sim.run_for(75 * SECOND);
    assert_eq!(highest_level(&sim), 0);
    assert!(sim.crash_and_watch(7, 5 * SECOND).last.is_some());
}

#[test]
fn crash_during_a_backoff_is_detected() {
    let mut sim = after_outage(&Config::lan());
    sim.run_until_all_know_all(15 * SECOND);
    assert!(sim.crash_and_watch(7, 60 * SECOND).last.is_some());
}

#[test]
fn published_detectors_never_back_off() {
    let mut sim = after_outage(&Config::lan().lifeguard());
    assert_eq!(sim.run_until(15 * SECOND, |sim| highest_level(sim) > 0), None);
}

#[test]
fn restarts_are_no_congestion() {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(2), &Config::lan());
    (0..20).for_each(|node| sim.set_seeds(node, [0]));
    for (batch, downtime) in [(1..5, 1), (5..9, 2), (9..13, 8)] {
        for node in batch {
            sim.schedule(10 * SECOND, Fault::Crash(node));
            sim.schedule((10 + downtime) * SECOND, Fault::Restart(node));
        }
        assert_eq!(sim.run_until(25 * SECOND, |sim| highest_level(sim) > 0), None);
    }
}
