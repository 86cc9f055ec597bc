//! The network breaks, in both directions or in one, and heals.

use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Sim, SimConfig};

#[test]
fn ten_minute_partition_heals_within_a_minute() {
    for requests in [true, false] {
        let mut config = Config::lan();
        config.requests.enabled = requests;
        let mut sim = Sim::formed_cluster(40, SimConfig::new(6), &config);
        sim.run_for(Duration::from_secs(5));
        sim.cut(|from, to| (from < 20) != (to < 20));
        sim.run_for(Duration::from_mins(10));
        for index in 0..40 {
            assert_eq!(sim.node(index).live_peer_count(), 19, "node {index} lists its half");
        }

        sim.heal();
        let took = sim.run_until_all_know_all(Duration::from_mins(2));
        assert!(took <= Duration::from_secs(60), "requests {requests}: {took:?}");
        sim.run_until_converged(Duration::from_secs(20));
    }
}

/// Cuts node 3 off in one direction. It must harm no other, and return.
fn cut_off_for_a_while(seed: u64, is_cut: fn(usize, usize) -> bool) {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(seed), &Config::lan());
    sim.record(|logged| logged.failed().is_some());
    sim.run_for(Duration::from_secs(5));
    sim.cut(is_cut);
    sim.run_for(Duration::from_mins(2));
    assert_eq!(sim.listed_by(3), 0, "all have marked it as dead");
    let id = sim.id(3);
    for logged in sim.take_log() {
        let lost = logged.failed().unwrap().id();
        assert!(lost == id || logged.node == 3, "{} lost {lost}", logged.node);
    }

    sim.heal();
    sim.run_until_all_know_all(Duration::from_secs(60));
    sim.run_until_converged(Duration::from_secs(20));
}

#[test]
fn node_that_cannot_send_harms_no_other_and_rejoins() {
    cut_off_for_a_while(7, |from, _| from == 3);
}

#[test]
fn node_that_cannot_receive_harms_no_other_and_rejoins() {
    cut_off_for_a_while(9, |_, to| to == 3);
}

#[test]
fn one_way_failure_of_a_single_link_causes_no_false_death() {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(8), &Config::lan());
    sim.cut(|from, to| (from, to) == (3, 4));
    sim.run_for(Duration::from_mins(5));
    assert_eq!(sim.false_deaths(), 0);
    assert!(sim.all_know_all());
}

/// Nodes 1 and 2 learn of each other while their link is cut, so each backs off from the other's unverified address.
#[test]
fn ack_over_a_stream_ends_the_backoff_from_an_unverified_address() {
    let mut sim = Sim::cluster(3, SimConfig::new(1), &Config::lan());
    sim.cut(|from, to| from != 0 && to != 0);
    sim.join_all(Duration::ZERO);
    sim.run_for(Duration::from_secs(100));
    assert!(sim.all_know_all());

    sim.heal();
    sim.leave(0);
    sim.run_for(Duration::from_secs(10));
    let rescued = |sim: &Sim| sim.node(1).stats().detector.probes_rescued_by_request;
    let before = rescued(&sim);
    sim.run_for(Duration::from_secs(20));
    assert!(sim.knows(1, 2));
    assert_eq!(rescued(&sim), before, "probes still need streams");
}
