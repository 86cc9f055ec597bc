//! Under random faults, each subscriber reports each message once and in order, or a gap.
//!
//! `DELIVERY_SEEDS` sets the number of runs, or their seeds as in `100..200`.

use std::ops::Range;
use std::panic::catch_unwind;

use gossip_core::Identity;
use gossip_sim::{DeliveryCounts, local, random_deliveries, swarm};

/// Members sign in the runs of one seed in this many, as in the lab's soak.
const SIGNED: u64 = 8;

fn identity(index: usize) -> Identity {
    Identity::new([index as u8; 32])
}

fn seeds() -> Range<u64> {
    let Ok(seeds) = std::env::var("DELIVERY_SEEDS") else { return 0..8 };
    let (first, end) = seeds.split_once("..").unwrap_or(("0", &seeds));
    first.parse().unwrap()..end.parse().unwrap()
}

/// Runs all seeds, also after one has failed, and bounds the false gaps of all runs together.
fn check(run: fn(u64) -> DeliveryCounts) {
    let mut runs = Vec::new();
    let mut failed = Vec::new();
    for seed in seeds() {
        match catch_unwind(|| run(seed)) {
            Ok(counts) => runs.push(counts),
            Err(_) => failed.push(seed),
        }
    }
    assert!(failed.is_empty(), "{} seeds failed: {failed:?}", failed.len());
    let sum = |count: fn(&DeliveryCounts) -> usize| runs.iter().map(count).sum::<usize>();
    let gaps = sum(|run| run.gaps);
    let false_gaps = sum(|run| run.false_gaps);
    assert!(sum(|run| run.delivered) > 0);
    assert!(false_gaps <= gaps / 50, "{false_gaps} of {gaps} gaps are false");
}

#[test]
fn nodes_report_each_message_or_a_gap() {
    check(|seed| {
        let signed = |index| local(index).signed(identity(index));
        random_deliveries(seed, if seed.is_multiple_of(SIGNED) { signed } else { local })
    });
}

#[test]
fn swarms_report_each_message_or_a_gap() {
    check(|seed| {
        let signed = |index| swarm::local(index).signed(identity(index));
        let describe = if seed.is_multiple_of(SIGNED) { signed } else { swarm::local };
        swarm::random_deliveries(seed, describe)
    });
}

/// In these runs a leaf returns after its hubs have restarted, and no member that it can reach has what it missed.
/// They test the delivery check, which must accept the gap because a leaf catches up only from its hubs.
#[test]
fn leaf_with_restarted_hubs_reports_a_gap() {
    for seed in [137, 962] {
        assert!(swarm::random_deliveries(seed, swarm::local).in_gaps > 0, "seed {seed}");
    }
}
