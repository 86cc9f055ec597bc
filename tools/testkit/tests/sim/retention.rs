//! Nodes that record different times for a departure converge within seconds.

use std::time::Duration;

use gossip_core::{Config, Event, MemberEvent, Scope};
use gossip_sim::{Sim, SimConfig};

const RETENTION: Duration = Duration::from_mins(6);

/// The member that departs.
const GONE: usize = 7;

fn cluster(seed: u64) -> Sim {
    let config = Config::lan().with(|config| config.members.retention = RETENTION);
    let mut sim = Sim::formed_cluster(8, SimConfig::new(seed), &config);
    (0..8).for_each(|index| sim.set_seeds(index, [0, 4]));
    let set = sim.command(GONE, |node, now| node.set_key(now, Scope::Own, b"port", b"80", None));
    set.unwrap();
    sim.run_for(Duration::from_secs(30));
    let gone = sim.id(GONE);
    sim.record(move |logged| match &logged.event {
        Event::Member(MemberEvent::Forgotten { id }) => *id == gone,
        _ => false,
    });
    sim
}

/// Returns whether all nodes have converged, have the same keys, and agree on whether to list the departed member.
fn has_converged(sim: &Sim) -> bool {
    let view = |index| {
        let node = sim.node(index);
        (node.fingerprint(), node.keys().fingerprint(), node.member(&sim.id(GONE)).is_some())
    };
    (0..GONE).all(|index| sim.node(index).is_settled() && view(index) == view(0))
}

/// Runs a cluster that has just healed until all retentions have ended.
fn assert_converges(sim: &mut Sim, case: &str) {
    let healed = sim.run_until(Duration::from_secs(30), has_converged);
    assert!(healed.is_some(), "{case}: not converged after healing");
    let mut diverged = 0;
    for _ in 0..RETENTION.as_secs() + 60 {
        sim.run_for(Duration::from_secs(1));
        diverged += usize::from(!has_converged(sim));
    }
    // Each of two expiries takes a few pings to confirm.
    assert!(diverged <= 10, "{case}: diverged for {diverged} s");
    assert!((0..GONE).all(|index| sim.node(index).member(&sim.id(GONE)).is_none()), "{case}");
}

fn assert_each_forgot_once(sim: &Sim, case: &str) {
    let mut forgot: Vec<_> = sim.log().iter().map(|logged| logged.node).collect();
    forgot.sort_unstable();
    assert_eq!(forgot, Vec::from_iter(0..GONE), "{case}");
}

fn depart(sim: &mut Sim, leaves: bool) {
    if leaves { sim.leave(GONE) } else { sim.crash(GONE) }
}

#[test]
fn sides_of_a_partition_converge_on_a_departure() {
    // The other side marks the member as dead immediately. Its retention expires before the heal, or after it.
    for (seed, departs, heals) in [(1, 390, 400), (2, 180, 240)] {
        for leaves in [false, true] {
            let mut sim = cluster(seed);
            sim.cut(|from, to| (from < 4) != (to < 4));
            sim.run_for(Duration::from_secs(departs));
            depart(&mut sim, leaves);
            sim.run_for(Duration::from_secs(heals - departs));
            sim.heal();
            let case = format!("departure after {departs} s of {heals} s, leaves: {leaves}");
            assert_converges(&mut sim, &case);
            // A leave is a newer claim, with which the other side lists the member again.
            if !leaves {
                assert_each_forgot_once(&sim, &case);
            }
        }
    }
}

#[test]
fn node_that_slept_through_a_departure_converges() {
    for (seed, sleeps) in [(3, 420), (4, 120)] {
        for leaves in [false, true] {
            let mut sim = cluster(seed);
            sim.sleep(2);
            depart(&mut sim, leaves);
            sim.run_for(Duration::from_secs(sleeps));
            sim.resume(2);
            let case = format!("sleep of {sleeps} s, leaves: {leaves}");
            assert_converges(&mut sim, &case);
            assert_each_forgot_once(&sim, &case);
        }
    }
}
