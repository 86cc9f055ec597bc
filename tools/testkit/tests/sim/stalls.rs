//! A probe's TCP connection, or a datagram from the suspect, distinguishes a stalled process from a dead one.

use std::time::Duration;

use gossip_core::events::ConnectionOutcome::{Accepted, Refused, Unanswered};
use gossip_core::{Config, Identity, Order, Topic};
use gossip_sim::{Fault, Sim, SimConfig, local};

const SECOND: Duration = Duration::from_secs(1);

/// Returns a cluster that logs deaths. Its members sign if the seed is odd.
fn cluster(nodes: usize, seed: u64, connection_evidence: bool) -> Sim {
    let mut config = Config::lan();
    config.detector.connection_evidence = connection_evidence;
    config.broadcast.max_payload = 1 << 14;
    config.broadcast.window_bytes = 1 << 16;
    let mut sim = Sim::new(SimConfig::new(seed));
    for node in 0..nodes {
        let identity = Identity::new([node as u8; 32]);
        sim.add(
            if seed % 2 == 1 { local(node).signed(identity) } else { local(node) },
            config.clone(),
        );
    }
    sim.join_all(Duration::ZERO);
    sim.run_for(20 * SECOND);
    sim.record(|logged| logged.failed().is_some());
    sim
}

#[test]
fn five_second_pause_is_survived_only_with_connection_evidence() {
    for (seed, nodes) in (0..12).zip([2, 3, 12].into_iter().cycle()) {
        assert!(survives_pause(cluster(nodes, seed, true)), "{nodes} nodes");
    }
    for nodes in [3, 12] {
        assert!((0..4).any(|seed| !survives_pause(cluster(nodes, seed, false))), "{nodes} nodes");
    }
}

fn survives_pause(mut sim: Sim) -> bool {
    sim.pause(1);
    sim.run_for(5 * SECOND);
    sim.resume(1);
    sim.run_for(10 * SECOND);
    sim.log().is_empty()
}

/// Returns the fault after which member 1 can only send.
fn blocked_downlink(nodes: usize) -> Fault {
    Fault::OneWay { from: (0..nodes).collect(), to: vec![1] }
}

#[test]
fn member_that_still_sends_survives_four_seconds_without_a_downlink() {
    for (seed, nodes) in (0..8).zip([3, 5].into_iter().cycle()) {
        let mut sim = cluster(nodes, seed, seed < 4);
        sim.apply(&blocked_downlink(nodes));
        sim.run_for(4 * SECOND);
        sim.end_faults();
        sim.run_for(10 * SECOND);
        assert_eq!(sim.log(), [], "{nodes} nodes");
    }
}

#[test]
fn failure_evidence_includes_the_connection_outcome() {
    let cases = [
        (Fault::Pause(1), Accepted, 6..9),
        (Fault::Exit(1), Refused, 2..5),
        (Fault::Crash(1), Unanswered, 2..5),
    ];
    for (fault, outcome, seconds) in cases {
        for seed in 0..4 {
            let mut sim = cluster(12, seed, true);
            sim.apply(&fault);
            let took = sim.run_until(10 * SECOND, |sim| sim.listed_by(1) == 0).unwrap();
            assert!(seconds.contains(&took.as_secs()), "{fault:?}: {took:?}");
            let why = sim.node(sim.log()[0].node).why(&sim.id(1)).unwrap();
            assert!(why.to_string().ends_with(&format!("connection {outcome}")), "{why}");
        }
    }
}

#[test]
fn another_process_at_the_address_is_no_stall() {
    let mut sim = cluster(12, 0, true);
    sim.crash(1);
    sim.relocate(1, 100);
    let mut stranger = local(50).cluster("other");
    stranger.address = 1;
    sim.add(stranger, Config::lan());
    assert!(sim.run_until(4 * SECOND, |sim| sim.listed_by(1) == 0).is_some());
}

/// Returns how long a publisher needs for several retransmit buffers of messages while a subscriber has a fault.
fn publishing_time(mut sim: Sim, fault: &Fault) -> Duration {
    let topic = Topic::new("news");
    (0..sim.len()).for_each(|node| sim.subscribe(node, topic));
    let start = sim.now();
    sim.apply(fault);
    for _ in 0..300 {
        while sim.publish(0, topic, &[0; 1_000], Order::Fifo).is_err() {
            sim.run_for(SECOND / 100);
        }
    }
    sim.now().saturating_duration_since(start)
}

#[test]
fn stalled_subscriber_holds_up_a_publisher_no_longer_than_a_dead_one() {
    for nodes in [2, 5, 20] {
        let mean_time = |fault: &Fault, evidence| {
            let time = |seed| publishing_time(cluster(nodes, seed, evidence), fault);
            [0, 2, 4, 6].map(time).iter().sum::<Duration>() / 4
        };
        let dead = mean_time(&Fault::Pause(1), false);
        assert!(dead > SECOND, "{nodes} nodes: {dead:?}");
        for (fault, evidence) in [(Fault::Pause(1), true), (blocked_downlink(nodes), false)] {
            let stalled = mean_time(&fault, evidence);
            assert!(stalled < dead * 11 / 10, "{fault:?}, {nodes} nodes: {stalled:?}, {dead:?}");
        }
    }
}
