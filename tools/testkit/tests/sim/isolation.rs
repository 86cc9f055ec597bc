//! A node that reaches no member reports it, and no other node does.

use std::time::Duration;

use gossip_core::events::DetectorEvent;
use gossip_core::{Config, Event, Status};
use gossip_sim::{Fault, Sim, SimConfig};

/// Returns a cluster whose members have known each other for `age` milliseconds. It logs isolation events.
fn cluster(nodes: usize, age: u64, seed: u64) -> Sim {
    let mut sim = Sim::cluster(nodes, SimConfig::new(seed), &Config::lan());
    sim.record(|logged| {
        use DetectorEvent::{Isolated, Reconnected};
        matches!(logged.event, Event::Detector(Isolated | Reconnected))
    });
    sim.join_all(Duration::ZERO);
    sim.run_until_all_know_all(Duration::from_secs(10));
    sim.run_for(Duration::from_millis(age));
    sim
}

fn reports(sim: &Sim) -> Vec<(usize, Event<u32>)> {
    sim.log().iter().map(|logged| (logged.node, logged.event.clone())).collect()
}

#[test]
fn partitioned_node_is_isolated_at_any_age_and_size() {
    for nodes in [3, 4, 5, 10] {
        for (seed, age) in (0..30).zip([0, 300, 30_000].into_iter().cycle()) {
            let case = format!("{nodes} nodes, {age} ms old, seed {seed}");
            let mut sim = cluster(nodes, age, seed);
            let victim = seed as usize / 3 % nodes;
            sim.apply(&Fault::Partition(vec![victim]));
            let took = sim.run_until(Duration::from_secs(20), |sim| sim.node(victim).is_isolated());
            assert!(took.is_some(), "{case}");
            sim.run_for(Duration::from_secs(30));
            assert_eq!(sim.node(victim).live_peer_count(), nodes - 1, "{case}");

            sim.heal();
            sim.run_until_all_know_all(Duration::from_secs(30));
            sim.run_for(Duration::from_secs(5));
            let expected = [DetectorEvent::Isolated, DetectorEvent::Reconnected];
            let expected = expected.map(|event| (victim, Event::Detector(event)));
            assert_eq!(reports(&sim), expected, "{case}");
        }
    }
}

#[test]
fn majority_is_never_isolated() {
    for nodes in [3, 4, 5, 9, 21] {
        for (seed, age) in (0..30).zip([0, 300, 30_000].into_iter().cycle()) {
            let mut sim = cluster(nodes, age, seed);
            if seed % 2 == 1 {
                (0..nodes).for_each(|index| sim.set_node_loss(index, 0.0, 0.2));
            }
            // The seed of the joins is among the crashed nodes, and may be the only member that has answered.
            (0..(nodes - 1) / 2).for_each(|index| sim.crash(index));
            sim.run_for(Duration::from_secs(40));
            assert_eq!(reports(&sim), [], "{nodes} nodes, {age} ms old, seed {seed}");
        }
    }
}

#[test]
fn each_of_two_nodes_marks_the_other_as_dead() {
    let mut sim = cluster(2, 5_000, 1);
    sim.apply(&Fault::Partition(vec![0]));
    sim.run_for(Duration::from_secs(60));
    for (node, other) in [(0, 1), (1, 0)] {
        assert_eq!(sim.node(node).member(&sim.id(other)).unwrap().status(), Status::Dead);
    }
    assert_eq!(reports(&sim), []);
}
