//! Messages to all members reach all, in order, and gaps are reported.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_core::{Config, Event, Order, Topic, TopicEvent};
use gossip_sim::{Network, Sim, SimConfig};

const MILLI: Duration = Duration::from_millis(1);

fn topic() -> Topic {
    Topic::new("test")
}

fn network(loss: f64) -> Network {
    Network::lan().loss(loss)
}

/// Returns a cluster of subscribers.
fn cluster(nodes: usize, seed: u64, loss: f64, config: &Config) -> Sim {
    let mut sim = Sim::formed_cluster(nodes, SimConfig::new(seed).network(network(loss)), config);
    for node in 0..nodes {
        sim.command(node, |node, _| node.subscribe(topic()));
    }
    sim.record(|logged| matches!(logged.event, Event::Topic(_)));
    sim
}

/// Returns the payloads that each node reported, in order.
fn reported(sim: &Sim) -> BTreeMap<usize, Vec<Vec<u8>>> {
    let mut all = BTreeMap::<usize, Vec<Vec<u8>>>::new();
    for logged in sim.log() {
        match &logged.event {
            Event::Topic(TopicEvent::Published { payload, .. }) => {
                all.entry(logged.node).or_default().push(payload.clone());
            }
            other => panic!("node {} at {:?}: {other}", logged.node, logged.at),
        }
    }
    all
}

#[test]
fn broadcast_sends_one_copy_per_member() {
    let mut sim = cluster(100, 1, 0.0, &Config::lan());
    let before: u64 = (0..100).map(|node| sim.node(node).stats().sent.broadcast.copy).sum();
    sim.command(7, |node, now| node.publish(now, topic(), b"hello", Order::Fifo)).unwrap();
    let all = |sim: &Sim| sim.log().len() == 100;
    let took = sim.run_until(Duration::from_secs(1), all).expect("all have it");
    assert!(took < 12 * MILLI, "{took:?}");
    sim.run_for(Duration::from_secs(40));
    assert_eq!(
        reported(&sim).values().filter(|payloads| payloads[..] == [b"hello".to_vec()]).count(),
        100
    );
    let copies: u64 = (0..100).map(|node| sim.node(node).stats().sent.broadcast.copy).sum();
    assert_eq!(copies - before, 99);
}

#[test]
fn messages_stay_in_order_under_heavy_loss() {
    for loss in [0.05, 0.2] {
        let mut sim = cluster(60, 2, loss, &Config::lan());
        let mut sent = Vec::new();
        for number in 0..200u32 {
            let payload = number.to_le_bytes();
            sim.command(3, |node, now| node.publish(now, topic(), &payload, Order::Fifo)).unwrap();
            sent.push(payload.to_vec());
            sim.run_for(10 * MILLI);
        }
        sim.run_for(Duration::from_secs(3));
        let reported = reported(&sim);
        assert_eq!(reported.len(), 60);
        assert!(reported.values().all(|payloads| *payloads == sent), "loss {loss}");
    }
}

#[test]
fn large_payload_arrives_whole() {
    let mut sim = cluster(30, 3, 0.02, &Config::lan());
    let payload: Vec<u8> = (0..1 << 20).map(|index| (index / 7) as u8).collect();
    sim.command(3, |node, now| node.publish(now, topic(), &payload, Order::Fifo)).unwrap();
    let all = |sim: &Sim| sim.log().len() == 30;
    let took = sim.run_until(Duration::from_secs(5), all).expect("all have it");
    assert!(took < Duration::from_secs(1), "{took:?}");
    assert!(reported(&sim).values().all(|payloads| payloads[..] == [payload.clone()]));
}
