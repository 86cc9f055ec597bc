//! A network that loses, duplicates and delays packets.

use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Fault, Network, Sim, SimConfig};

#[test]
fn cluster_converges_after_ten_minutes_of_loss() {
    let mut config = Config::lan();
    config.requests.enabled = false;
    let setup = SimConfig::new(4).network(Network::lan().loss(0.1));
    let mut sim = Sim::formed_cluster(50, setup, &config);
    sim.run_for(Duration::from_mins(10));
    // Any member that was falsely declared dead has refuted by now.
    sim.set_network(Network::lan());
    sim.run_until_all_know_all(Duration::from_secs(30));
    sim.run_until_converged(Duration::from_secs(20));
}

#[test]
fn a_member_that_has_refuted_is_given_more_time() {
    const NODES: usize = 10;
    const MINUTES: u64 = 10;
    let config = Config::lan().with(|config| config.requests.enabled = false);
    let mut sim = Sim::formed_cluster(NODES, SimConfig::new(5), &config);
    sim.set_network(Network::lan().loss(0.5));
    sim.run_for(Duration::from_secs(60 * MINUTES));
    let suspicions: u64 =
        (0..NODES).map(|index| sim.node(index).stats().detector.suspicions_raised).sum();
    // The run has 160. Without the memory of refutations it would have 1,134.
    assert!((1..250).contains(&suspicions), "{suspicions} suspicions");
    let deaths: u64 =
        (0..NODES).map(|index| sim.node(index).stats().detector.deaths_declared).sum();
    assert_eq!(deaths, 0);
}

#[test]
fn cluster_tolerates_duplication_and_reordering() {
    let network = Network {
        duplicate: 0.3,
        reorder: 0.3,
        reorder_delay: Duration::from_millis(150),
        ..Network::lan()
    };
    for requests in [true, false] {
        let mut config = Config::lan();
        config.requests.enabled = requests;
        let setup = SimConfig::new(10).network(network);
        let mut sim = Sim::formed_cluster(50, setup, &config);
        sim.command(0, |node, now| node.set_meta(now, b"new")).unwrap();
        sim.run_for(Duration::from_mins(2));
        sim.assert_converged();
        assert_eq!(sim.false_deaths(), 0);

        let detection = sim.crash_and_watch(9, Duration::from_secs(40));
        assert!(detection.last.is_some());
        sim.run_until_converged(Duration::from_secs(20));
    }
}

/// Changes the metadata of a node during a fault. All nodes must learn it.
fn all_learn_metadata(fault: &Fault, meta: &[u8]) {
    for seed in 0..50 {
        let mut sim = Sim::formed_cluster(8, SimConfig::new(seed), &Config::lan());
        sim.apply(fault);
        sim.run_for(Duration::from_secs(2));
        sim.command(5, |node, now| node.set_meta(now, meta)).unwrap();
        sim.run_for(Duration::from_secs(60));
        assert_eq!(sim.converged(), Ok(()), "seed {seed}");
    }
}

#[test]
fn node_behind_a_nat_learns_large_metadata() {
    all_learn_metadata(&Fault::Translate { node: 2, source: 500 }, &[7; 102]);
}

#[test]
fn large_record_crosses_an_mtu_black_hole() {
    all_learn_metadata(&Fault::CutLarger(400), &[7; 500]);
}
