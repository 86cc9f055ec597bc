//! Fairness and survival.

use std::time::Duration;

use gossip_core::{Config, Targets, Topic};
use gossip_sim::{Latency, Network, Sim, SimConfig, random_lease_turns};

use super::{
    Listener, NAME, T, acquire, cluster, cluster_in, contend, holder, release, run_until_held_by,
};

const LAN_RTT: Duration = Duration::from_millis(4);

/// Lets all five members request the lease again the moment they have had it. Returns the turns of each.
fn take_turns(sim: &mut Sim, total: usize) -> [usize; 5] {
    let mut turns = [0; 5];
    (0..5).for_each(|node| acquire(sim, node, NAME));
    for _ in 0..total {
        sim.run_until(3 * T, |sim| holder(sim, NAME).is_some()).expect("a holder");
        let node = holder(sim, NAME).unwrap();
        turns[node] += 1;
        release(sim, node, NAME);
        acquire(sim, node, NAME);
    }
    turns
}

fn checked_cluster(seats: usize) -> Sim {
    let mut sim = cluster(seats);
    sim.check_lease_liveness(LAN_RTT);
    sim.run_for(3 * T);
    sim
}

#[test]
fn undisturbed_members_keep_leases_and_get_turns_through_random_incidents() {
    (0..8).for_each(random_lease_turns);
}

#[test]
fn five_members_share_1000_turns_equally_and_hand_over_within_two_rtts() {
    let mut sim = checked_cluster(3);
    let start = sim.now();
    assert_eq!(take_turns(&mut sim, 1_000), [200; 5]);
    assert!(sim.now() < start + 1_000 * 2 * LAN_RTT);
}

#[test]
fn five_members_share_turns_on_a_lossy_wan() {
    let latency = Latency::Uniform { min: T / 200, max: T / 25 };
    let network = Network { latency, ..Network::lan().loss(0.05) };
    let mut sim = cluster_in(SimConfig::new(1).network(network), &Config::wan(), 3);
    let turns = take_turns(&mut sim, 1_000);
    assert!(turns.iter().all(|&count| count >= 180), "{turns:?}");
}

#[test]
fn crashed_waiter_is_skipped() {
    let mut sim = contend(cluster(3));
    acquire(&mut sim, 0, NAME);
    sim.run_for(T);
    sim.crash(4);
    release(&mut sim, 3, NAME);
    run_until_held_by(&mut sim, 0, Duration::from_millis(1_500));
}

#[test]
fn waiters_without_a_quorum_do_not_ask_in_a_busy_loop() {
    let mut sim = cluster(3);
    sim.leave(1);
    sim.leave(2);
    sim.run_for(T);
    let before = sim.traffic(0);
    acquire(&mut sim, 3, NAME);
    acquire(&mut sim, 4, NAME);
    sim.run_for(Duration::from_secs(10));
    assert!((sim.traffic(0) - before).datagrams < 200);
}

#[test]
fn lease_survives_full_query_limits_at_the_holder_and_the_voters() {
    let slow = Topic::new("slow");
    let mut sim = Sim::with_apps(20, SimConfig::new(1), &Config::lan(), move |cx| {
        cx.accept_queries(slow);
        Listener::default()
    });
    (0..20).for_each(|node| sim.set_seeds(node, 0..3));
    sim.set_seats(0..3);
    sim.run_for(2 * T);
    let mut sim = contend(sim);
    let tenure = sim.lease_holder(NAME);
    let voters = Targets::Members((0..3).map(|voter| sim.id(voter)).collect());
    for node in (0..20).flat_map(|node| [node; 64]) {
        sim.call(node, |_: &mut Listener, cx| cx.query(slow, b"", &voters, 4 * T)).unwrap();
    }
    sim.run_for(3 * T);
    assert!(sim.node(0).stats().query.refused > 0);
    assert_eq!(sim.lease_holder(NAME), tenure);
}

#[test]
#[should_panic(expected = "lost the lease \"janitor\", although it reaches a quorum")]
fn simulator_reports_a_lost_lease() {
    let mut sim = contend(checked_cluster(1));
    sim.command(0, |node, _| node.refuse_queries(Topic::new("gossip/lease")));
    sim.run_for(T);
}

#[test]
#[should_panic(expected = "three times while node 4 waited")]
fn simulator_reports_an_overtaken_waiter() {
    let mut sim = checked_cluster(3);
    // The voters decline such a duration.
    sim.set_lease_duration(4, 2 * T);
    sim.restart(4);
    sim.run_for(5 * T);
    take_turns(&mut sim, 20);
}
