//! A seed that is still joining does not count as the cluster.

use std::time::Duration;

use gossip_core::{Config, Scope};
use gossip_sim::{Fault, Latency, Network, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

/// Returns four nodes that have not joined. The first has a key.
fn nodes(config: SimConfig) -> Sim {
    let mut sim = Sim::cluster(4, config, &Config::lan());
    sim.command(0, |node, now| node.set_key(now, Scope::Shared, b"limit", b"100", None)).unwrap();
    sim
}

fn is_ready(sim: &Sim, node: usize) -> bool {
    sim.node(node).live_peer_count() > 0 && sim.node(node).keys().is_caught_up()
}

#[track_caller]
fn assert_ready_with_the_key(sim: &mut Sim) {
    let ready = sim.run_until(20 * SECOND, |sim| {
        let ready = (1..4).filter(|&node| is_ready(sim, node));
        ready
            .inspect(|&node| {
                assert!(sim.node(node).keys().get_shared(b"limit").is_some(), "{node}");
            })
            .count()
            == 3
    });
    ready.unwrap();
}

#[test]
fn chain_of_seeds_waits_for_the_cluster() {
    for seed in 0..24 {
        let latency = Latency::Constant(Duration::from_millis(1 + seed % 4 * 50));
        let mut sim = nodes(SimConfig::new(seed).network(Network { latency, ..Network::lan() }));
        sim.apply(&Fault::Partition(vec![0]));
        sim.schedule(3 * SECOND * (seed % 3) as u32, Fault::Heal);
        (1..4).for_each(|node| sim.set_seeds(node, [node - 1]));
        assert_ready_with_the_key(&mut sim);
    }
}

#[test]
fn unresolved_seed_counts_as_unresponsive() {
    let mut sim = nodes(SimConfig::new(1));
    sim.command(1, |node, _| node.expect_seeds(true));
    (2..4).for_each(|node| sim.set_seeds(node, [1]));
    sim.run_for(5 * SECOND);
    sim.join(1, [0]);
    assert_ready_with_the_key(&mut sim);
}

#[test]
fn ring_of_seeds_bootstraps_without_waiting() {
    for seed in 0..10 {
        let mut sim = nodes(SimConfig::new(seed));
        (0..4).for_each(|node| sim.set_seeds(node, [(node + 1) % 4]));
        assert_ready_with_the_key(&mut sim);
        assert!(sim.now().as_micros() < 4_000_000, "{:?}", sim.now());
    }
}

#[test]
fn seed_that_is_gone_delays_only_the_first_members() {
    let mut sim = nodes(SimConfig::new(1));
    sim.crash(0);
    sim.set_seeds(1, [0]);
    sim.run_for(60 * SECOND);
    sim.set_seeds(2, [1]);
    let timeout = Config::lan().join.timeout;
    assert!(sim.run_until(timeout + 2 * SECOND, |sim| is_ready(sim, 2)).unwrap() >= timeout);
    sim.run_for(2 * SECOND);
    sim.set_seeds(3, [1]);
    sim.run_until(2 * SECOND, |sim| is_ready(sim, 3)).unwrap();
}

#[test]
fn seed_that_leaves_while_joining_still_delays_its_joiners() {
    let mut sim = nodes(SimConfig::new(1));
    sim.crash(0);
    sim.set_seeds(1, [0]);
    (2..4).for_each(|node| sim.set_seeds(node, [1]));
    sim.run_for(SECOND);
    sim.leave(1);
    let took = sim.run_until(11 * SECOND, |sim| is_ready(sim, 2) || is_ready(sim, 3));
    assert!(took >= Some(8 * SECOND), "{took:?}");
}

/// Returns the mean time until 30 nodes are ready that start together. The first `with_keys` of them have a key.
fn bootstrap_time(with_keys: usize, seeds: fn(usize) -> Vec<usize>) -> Duration {
    let time = |seed| {
        let mut sim = Sim::cluster(30, SimConfig::new(seed), &Config::lan());
        for node in 0..with_keys {
            sim.command(node, |node, now| node.set_key(now, Scope::Shared, b"limit", b"1", None))
                .unwrap();
        }
        (0..30).for_each(|node| _ = sim.join(node, seeds(node)));
        let is_done = |sim: &Sim, node| is_ready(sim, node) && sim.node(node).is_settled();
        sim.run_until(20 * SECOND, |sim| (0..30).all(|node| is_done(sim, node))).unwrap()
    };
    (0..10).map(time).sum::<Duration>() / 10
}

#[test]
fn search_does_not_delay_the_round_of_mutual_seeds() {
    let time = bootstrap_time(1, |_| (0..30).collect());
    assert!(time < SECOND * 6 / 10, "{time:?}");
}

#[test]
fn referral_that_outruns_its_record_does_not_delay_a_ring_of_seeds() {
    let time = bootstrap_time(0, |node| vec![(node + 1) % 30]);
    assert!(time < SECOND * 8 / 10, "{time:?}");
}
