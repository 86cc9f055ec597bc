//! Flapping and slow members never cause a healthy member to be marked as dead.

use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

/// Number of members with a fault. They have the first numbers.
const FAULTY: usize = 3;

/// Returns a cluster that logs when one healthy member marks another as dead.
fn cluster(seed: u64) -> Sim {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(seed), &Config::lan());
    let faulty: Vec<_> = (0..FAULTY).map(|node| sim.id(node)).collect();
    sim.record(move |logged| {
        let is_faulty = |id| faulty.contains(&id);
        logged.node >= FAULTY && logged.failed().is_some_and(|member| !is_faulty(member.id()))
    });
    sim
}

#[test]
fn flapping_members_cause_no_deaths_of_healthy_ones() {
    let mut sim = cluster(81);
    for second in 0..200 {
        for node in 0..FAULTY {
            // Each is away for 20 of 40 seconds.
            let loss = if (second + 13 * node) % 40 < 20 { 1.0 } else { 0.0 };
            sim.set_node_loss(node, loss, loss);
        }
        sim.run_for(SECOND);
    }
    assert_eq!(sim.log(), []);
}

#[test]
fn stalling_members_cause_no_deaths_of_healthy_ones() {
    let mut sim = cluster(82);
    for _ in 0..10 {
        (0..FAULTY).for_each(|node| sim.stall(node));
        sim.run_for(16 * SECOND);
        (0..FAULTY).for_each(|node| sim.resume(node));
        sim.run_for(SECOND / 16);
    }
    assert_eq!(sim.log(), []);
}

#[test]
fn repeated_partitions_of_two_members_heal_without_a_hold_down() {
    // The number of partitions that end with no, one and two verdicts.
    let mut partitions = [0; 3];
    for seed in 80..100 {
        partition_two_members_repeatedly(seed, &mut partitions);
    }
    assert!(partitions.iter().all(|&count| count >= 40), "{partitions:?}");
}

fn partition_two_members_repeatedly(seed: u64, partitions: &mut [usize; 3]) {
    let mut sim = Sim::formed_cluster(2, SimConfig::new(seed), &Config::lan());
    let listed = |sim: &Sim| sim.listed_by(0) + sim.listed_by(1);
    for millis in (3_000..7_000).step_by(50) {
        sim.cut(|_, _| true);
        sim.run_for(Duration::from_millis(millis));
        partitions[2 - listed(&sim)] += 1;
        sim.heal();
        // The shortest hold-down is 20 s.
        sim.run_for(15 * SECOND);
        assert_eq!(listed(&sim), 2, "seed {seed}, after a partition of {millis} ms");
    }
}

/// An address that no node has.
const NOWHERE: u32 = 999;

#[test]
fn unreachable_member_stays_dead_until_its_address_works() {
    for (seed, nodes) in [(83, 2), (84, 3), (85, 5), (86, 20)] {
        let mut sim = Sim::formed_cluster(nodes, SimConfig::new(seed), &Config::lan());
        sim.run_for(10 * SECOND);
        let address = *sim.node(1).local().address();
        sim.command(1, |node, now| node.set_address(now, NOWHERE)).unwrap();
        let mut live = 0;
        for _ in 0..600 {
            sim.run_for(SECOND);
            live += u32::from(sim.knows(0, 1));
        }
        assert!(live < 60, "{nodes} nodes: live for {live} of 600 s");

        sim.command(1, |node, now| node.set_address(now, address)).unwrap();
        sim.run_until_all_know_all(2 * SECOND);
        for _ in 0..60 {
            sim.run_for(SECOND);
            assert_eq!(sim.listed_by(1), nodes - 1);
        }
    }
}

#[test]
fn unreachable_member_returns_when_a_ping_reaches_it() {
    let mut sim = Sim::formed_cluster(5, SimConfig::new(87), &Config::lan());
    sim.command(1, |node, now| node.set_address(now, NOWHERE)).unwrap();
    // By then it stays away for five minutes.
    sim.run_for(400 * SECOND);
    assert_eq!(sim.listed_by(1), 0);
    sim.relocate(1, NOWHERE);
    sim.run_until_all_know_all(15 * SECOND);
}
