//! Nodes join: one after the other, concurrently, and through seeds that are absent or late.

use std::time::Duration;

use gossip_core::events::{JoinError, JoinEvent};
use gossip_core::{Config, Event, NodeId};
use gossip_sim::{Network, Sim, SimConfig, local};

#[test]
fn join_fails_for_absent_and_foreign_seeds_and_succeeds_for_the_own_address() {
    let mut sim = Sim::cluster(1, SimConfig::new(3), &Config::lan());
    let stranger = sim.add(local(1).cluster("another"), Config::lan());
    sim.record(|logged| matches!(logged.event, Event::Join(JoinEvent::Finished { .. })));
    let own = sim.address(0);
    let strange = sim.address(stranger);
    let id = sim.command(0, |node, now| node.join(now, [99, own, strange]));
    sim.run_for(Config::lan().join.timeout + Duration::from_secs(1));

    let expected = vec![
        (99, Err(JoinError::NoAnswer)),
        (own, Ok(NodeId::from_u128(1))),
        (strange, Err(JoinError::NoAnswer)),
    ];
    assert_eq!(sim.log().len(), 1);
    assert_eq!(sim.log()[0].event, Event::Join(JoinEvent::Finished { id, outcomes: expected }));
    assert_eq!((sim.node(0).live_peer_count(), sim.node(stranger).live_peer_count()), (0, 0));
}

#[test]
fn seed_that_starts_late_is_found() {
    let mut sim = Sim::cluster(1, SimConfig::new(41), &Config::lan());
    sim.command(0, |node, now| node.join(now, [1]));
    sim.run_for(Duration::from_mins(5));
    sim.add(local(1), Config::lan());
    sim.run_until_all_know_all(Config::lan().detector.probe_interval * 2);
}

#[test]
fn members_of_a_cluster_find_late_seed_too() {
    let mut sim = Sim::formed_cluster(5, SimConfig::new(42), &Config::lan());
    sim.command(3, |node, now| node.join(now, [9]));
    sim.run_for(Duration::from_secs(60));
    for index in 5..10 {
        sim.add(local(index), Config::lan());
    }
    (5..9).for_each(|index| _ = sim.join(index, [9]));
    sim.run_until_all_know_all(Config::lan().join.reconnect_interval * 2);
}

#[test]
fn staggered_joins_converge() {
    let mut sim = Sim::cluster(50, SimConfig::new(2), &Config::lan());
    sim.record(|logged| matches!(logged.event, Event::Join(JoinEvent::Finished { .. })));
    sim.join_all(Duration::from_secs(20));
    let took = sim.run_until_all_know_all(Duration::from_secs(5));
    assert!(took <= Duration::from_secs(2), "{took:?}");

    let seed = sim.id(0);
    let joins = sim.take_log();
    assert_eq!(joins.len(), 49);
    for join in joins {
        let Event::Join(JoinEvent::Finished { outcomes, .. }) = join.event else { unreachable!() };
        assert_eq!(outcomes, [(sim.address(0), Ok(seed))]);
    }
    sim.run_until(Duration::from_secs(30), Sim::all_settled).expect("the cluster converges");
    sim.assert_converged();
}

fn join(nodes: usize, loss: f64, requests: bool) -> Duration {
    let mut config = Config::lan();
    config.requests.enabled = requests;
    let mut sim =
        Sim::cluster(nodes, SimConfig::new(1).network(Network::lan().loss(loss)), &config);
    sim.join_all(Duration::ZERO);
    let took = sim.run_until_all_know_all(Duration::from_secs(20));
    assert_eq!(sim.false_deaths(), 0);
    sim.run_until_converged(Duration::from_secs(20));
    took
}

#[test]
fn thousand_nodes_join_within_five_seconds() {
    let took = join(1_000, 0.0, true);
    assert!(took <= Duration::from_secs(5), "{took:?}");
}

#[test]
fn mass_join_works_without_streams() {
    let took = join(250, 0.0, false);
    assert!(took <= Duration::from_secs(5), "{took:?}");
}

#[test]
fn mass_join_works_with_loss() {
    for requests in [true, false] {
        let took = join(250, 0.1, requests);
        assert!(took <= Duration::from_secs(10), "requests {requests}: {took:?}");
    }
}

/// Lets nodes with large metadata join at one moment through the first one.
fn join_at_once(nodes: usize, max_transmits: usize) {
    let config = Config::lan().with(|config| config.queues.max_transmits = max_transmits);
    let mut sim = Sim::new(SimConfig::new(81));
    for index in 0..nodes {
        sim.add(local(index).meta([7; 500]), config.clone());
    }
    sim.join_all(Duration::ZERO);
    sim.run_until_all_know_all(Duration::from_secs(60));
}

#[test]
fn smallest_queue_suffices_for_large_records() {
    join_at_once(20, 16);
    join_at_once(60, 64);
}

#[test]
fn seeds_alone_form_a_cluster_at_once() {
    for seed in 1..=10 {
        let mut sim = Sim::cluster(2, SimConfig::new(seed), &Config::lan());
        sim.set_seeds(1, [0]);
        let took = sim.run_until_all_know_all(Duration::from_secs(60));
        assert!(took < Duration::from_millis(100), "seed {seed}: {took:?}");
    }
}
