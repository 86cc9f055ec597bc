//! A property holds at every step, or the run ends with a report.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Fault, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

fn cluster(seed: u64) -> Sim {
    Sim::formed_cluster(5, SimConfig::new(seed), &Config::lan())
}

fn all_know_all(sim: &Sim) -> Result<(), String> {
    let pairs = sim.known_pairs();
    if sim.all_know_all() { Ok(()) } else { Err(format!("only {pairs} pairs know each other")) }
}

/// Returns the report of a run that must break a property.
fn report(sim: &mut Sim, limit: Duration) -> String {
    let broken = catch_unwind(AssertUnwindSafe(|| sim.run_for(limit)));
    *broken.expect_err("a broken property").downcast().expect("a message")
}

#[test]
fn a_property_that_recovers_in_time_passes() {
    let mut sim = cluster(60);
    sim.always(all_know_all, 10 * SECOND);
    sim.schedule(SECOND, Fault::Crash(2));
    sim.run_for(60 * SECOND);
    assert!(sim.all_know_all());
}

#[test]
fn report_contains_the_seed_and_the_history() {
    let mut sim = cluster(61);
    sim.always(all_know_all, Duration::from_millis(500));
    sim.schedule(10 * SECOND, Fault::Crash(2));
    let report = report(&mut sim, 60 * SECOND);
    let expect = |text: &str| assert!(report.contains(text), "no `{text}` in: {report}");
    expect("seed 61, ");
    expect(" s: only 12 pairs know each other, since ");
    expect(" s  fault: Crash(2)\n");
}

#[test]
fn observers_of_one_change_share_a_line() {
    let mut sim = cluster(62);
    sim.always(|sim| if sim.listed_by(2) > 0 { Ok(()) } else { Err("gone".into()) }, SECOND);
    sim.apply(&Fault::Crash(2));
    let report = report(&mut sim, 60 * SECOND);
    let failed: Vec<_> = report.lines().filter(|line| line.contains("2 has failed")).collect();
    assert_eq!(failed.len(), 1, "{report}");
    assert!((0..5).filter(|&node| node != 2).all(|node| failed[0].contains(&node.to_string())));
}

#[test]
fn property_with_zero_tolerance_fails_immediately() {
    let mut sim = cluster(63);
    sim.always(all_know_all, Duration::ZERO);
    sim.schedule(SECOND, Fault::Exit(4));
    let at = sim.now() + SECOND;
    let report = report(&mut sim, 10 * SECOND);
    assert_eq!(sim.now(), at, "{report}");
}
