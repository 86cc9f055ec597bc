//! Queries and zones in a cluster where some members have no topics or keys.

use std::time::Duration;

use gossip_core::{Event, Order, QueryEvent, Targets};
use gossip_sim::{Latency, Network, Sim, SimConfig, local};

use super::{
    FULL, KEYS, LIGHT, MILLI, SECOND, TOPICS, assert_nobody_was_suspected, cluster, formed, leave,
    mix, query, received, spread_message, topic,
};

#[test]
fn members_without_topics_decline_each_query_unasked() {
    let mut sim = cluster(1, &mix(6, 4));
    let named = |nodes: &[usize]| Targets::Members(nodes.iter().map(|&it| sim.id(it)).collect());
    let light = named(&[0, 1, 1]);
    let both = named(&[0, 7]);
    assert_eq!(query(&mut sim, 9, &light), (Duration::ZERO, 2));
    for (targets, members) in [(both, 2), (Targets::All, 10)] {
        let (took, declined) = query(&mut sim, 9, &targets);
        assert!(took < 10 * MILLI && declined == members, "{took:?}, {declined}");
    }
    assert!((0..6).all(|node| received(&sim, node)[1] == 0));
}

#[test]
fn random_targets_all_have_topics() {
    let mut sim = cluster(1, &mix(26, 4));
    (26..30).for_each(|node| sim.command(node, |node, _| node.accept_queries(topic())));
    sim.record(|logged| matches!(logged.event, Event::Query(QueryEvent::Asked { .. })));
    for (count, asked) in [(1, 1), (2, 2), (3, 3), (10, 3)] {
        let targets = Targets::Random(count);
        sim.command(29, |node, now| node.query(now, topic(), b"?", &targets, SECOND)).unwrap();
        sim.run_for(2 * SECOND);
        assert_eq!(sim.take_log().len(), asked);
    }
}

#[test]
fn query_stops_waiting_for_a_member_that_restarts_without_topics() {
    let mut sim = cluster(1, &mix(2, 3));
    sim.crash(3);
    let ask = Targets::All;
    sim.command(4, |node, now| node.query(now, topic(), b"?", &ask, 30 * SECOND)).unwrap();
    sim.set_protocols(3, LIGHT);
    sim.restart(3);
    sim.join(3, [0]);
    let has_ended = |sim: &Sim| sim.log().iter().any(|it| matches!(it.event, Event::Query(_)));
    assert!(sim.run_until(SECOND, has_ended).is_some());
}

/// Nodes are assigned to these zones round-robin.
const ZONES: [&str; 5] = ["eu/a", "eu/b", "us/a", "us/b", "asia"];

/// Returns the latency from one node to another, besides the 1 ms of the network.
fn distance(from: usize, to: usize) -> Duration {
    let [from, to] = [from, to].map(|node| node % ZONES.len());
    MILLI * if from / 2 == to / 2 { from.abs_diff(to) as u32 } else { 39 }
}

/// Returns 40 nodes in zones. All of `eu/a` and of `us/b` have membership only, and each other zone has all kinds.
fn in_zones(seed: u64) -> Sim {
    let network = Network { latency: Latency::Constant(MILLI), ..Network::lan() };
    let mut sim = Sim::new(SimConfig::new(seed).network(network));
    sim.set_distances(distance);
    let kind = |node: usize| match node % ZONES.len() {
        0 | 3 => LIGHT,
        _ => [LIGHT, TOPICS, KEYS, FULL][(node + seed as usize) % 4],
    };
    let protocols: Vec<_> = (0..40).map(kind).collect();
    let mut sim = formed(sim, &protocols, |node| local(node).tags([("zone", ZONES[node % 5])]));
    sim.run_for(20 * SECOND);
    sim
}

#[test]
fn members_with_keys_know_the_rtts_between_all_zones() {
    for seed in 0..4 {
        let sim = in_zones(seed);
        for asked in super::with_keys(&sim) {
            for (one, other) in (0..5).flat_map(|one| (5..10).map(move |other| (one, other))) {
                let rtt = sim.node(asked).rtt(&sim.id(one), &sim.id(other));
                assert_eq!(rtt, Some(2 * (MILLI + distance(one, other))), "{one} to {other}");
            }
        }
    }
}

#[test]
fn messages_reach_all_zones_without_a_retransmission() {
    for seed in 0..4 {
        let mut sim = in_zones(seed);
        let has_topics = |node: &usize| sim.node(*node).local().has_topics();
        let (publishers, others): (Vec<_>, Vec<_>) = sim.present().partition(has_topics);
        for &node in &publishers {
            let took = spread_message(&mut sim, node);
            assert!(took < 50 * MILLI, "from node {node}: {took:?}");
            assert!(query(&mut sim, node, &Targets::All).0 < 100 * MILLI);
        }
        sim.publish(publishers[0], topic(), b"bye", Order::Fifo).unwrap();
        assert!(leave(&mut sim, publishers[0]) < SECOND);
        sim.check_deliveries().unwrap();
        assert!(others.iter().all(|&node| received(&sim, node)[1] == 0));
        assert_nobody_was_suspected(&sim);
    }
}
