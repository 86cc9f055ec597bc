//! Messages of nodes on links with limited bandwidth.

use std::time::Duration;

use gossip_core::events::DetectorEvent;
use gossip_core::{Config, Event, Order, Topic, TopicEvent};
use gossip_sim::{Access, Fault, Link, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(10);
const LARGE: usize = 128 << 10;

fn cluster() -> Sim {
    cluster_of(5, 1)
}

/// Returns subscribers with an RTT of 48 ms.
fn cluster_of(nodes: usize, seed: u64) -> Sim {
    let config = SimConfig { checks: false, ..SimConfig::new(seed) };
    let mut sim = Sim::formed_cluster(nodes, config, &Config::lan());
    sim.set_distances(|_, _| Duration::from_millis(24));
    sim.run_for(12 * SECOND);
    (0..nodes).for_each(|node| sim.command(node, |node, _| node.subscribe(Topic::new("news"))));
    sim.record(|logged| matches!(logged.event, Event::Topic(_) | Event::Detector(_)));
    sim
}

fn link(mbit: f64) -> Link {
    Link::mbit(mbit).queue(Duration::from_millis(300))
}

/// Lets node 0 publish payloads as fast as it takes them. Returns the time that this took.
fn publish(sim: &mut Sim, count: usize, len: usize) -> Duration {
    let payload = vec![7; len];
    let mut waited = Duration::ZERO;
    for _ in 0..count {
        let topic = Topic::new("news");
        while sim.command(0, |node, now| node.publish(now, topic, &payload, Order::Fifo)).is_err() {
            sim.run_for(STEP);
            waited += STEP;
        }
    }
    waited
}

/// Returns the number of messages that each of the other nodes has reported.
fn received(sim: &Sim) -> [usize; 4] {
    [1, 2, 3, 4].map(|node| received_by(sim, node))
}

fn received_by(sim: &Sim, node: usize) -> usize {
    let own = sim.log().iter().filter(|logged| logged.node == node);
    own.filter(|it| matches!(it.event, Event::Topic(TopicEvent::Published { .. }))).count()
}

#[test]
fn publisher_saturates_its_uplink_without_overflowing_the_queue() {
    let mut sim = cluster();
    sim.set_access(0, Access::default().uplink(link(1.0)));
    // The link needs 10.5 s for the payloads alone.
    let waited = publish(&mut sim, 10, LARGE);
    sim.run_for((13 * SECOND).saturating_sub(waited));
    assert_eq!((received(&sim), sim.access_stats(0).uplink.dropped), ([10; 4], 0));
}

/// The queues hold two datagrams, so an ack that left behind a relay's copies would be dropped.
#[test]
fn acks_of_relays_pass_shallow_queues() {
    let mut sim = cluster_of(12, 1);
    let uplink = Link::mbit(0.57).queue(Duration::from_millis(34));
    (0..12).for_each(|node| sim.set_access(node, Access::default().uplink(uplink)));
    // The link needs 9.2 s for the payloads alone.
    let mut took = publish(&mut sim, 5, LARGE);
    while took < 60 * SECOND && (0..12).any(|node| received_by(&sim, node) < 5) {
        sim.run_for(SECOND);
        took += SECOND;
    }
    assert!(took < 23 * SECOND, "{took:?}");
    assert!((0..12).all(|node| received_by(&sim, node) == 5));
}

#[test]
fn payload_may_take_longer_than_the_window() {
    let mut sim = cluster();
    sim.set_access(0, Access::default().uplink(link(0.2)));
    publish(&mut sim, 1, 1 << 20);
    sim.run_for(40 * SECOND);
    assert_eq!(received(&sim), [0; 4]);
    sim.run_for(30 * SECOND);
    assert_eq!(received(&sim), [1; 4]);
}

/// The relays are overloaded for longer than the window. A publisher that paused for half of it would lose its payload.
#[test]
fn no_publisher_starves_when_all_publish_at_once() {
    const NODES: usize = 20;
    for seed in 1..=4 {
        let mut sim = cluster_of(NODES, seed);
        for node in 0..NODES {
            sim.set_access(node, Access::default().uplink(link(0.5)));
            let topic = Topic::new("news");
            let payload = vec![7; LARGE];
            sim.command(node, |node, now| node.publish(now, topic, &payload, Order::Fifo)).unwrap();
        }
        sim.run_for(70 * SECOND);
        let received = (0..NODES).map(|node| received_by(&sim, node));
        assert_eq!(received.sum::<usize>(), NODES * NODES, "seed {seed}");
    }
}

#[test]
fn crashed_neighbours_do_not_fill_the_send_buffer() {
    let mut sim = cluster();
    (0..3).for_each(|node| sim.set_access(node, Access::default().send_buffer(106_000)));
    (3..5).for_each(|node| sim.crash(node));
    publish(&mut sim, 10, LARGE);
    sim.run_for(10 * SECOND);
    assert_eq!(received(&sim), [10, 10, 0, 0]);
    assert!((0..3).all(|node| sim.access_stats(node).blocked == 0));
}

#[test]
fn copies_from_behind_a_nat_are_acknowledged() {
    let mut sim = cluster();
    sim.apply(&Fault::Translate { node: 0, source: 101 });
    sim.run_for(10 * SECOND);
    assert!(publish(&mut sim, 10, LARGE) < 2 * SECOND);
    sim.run_for(SECOND);
    assert_eq!(received(&sim), [10; 4]);
}

#[test]
fn small_path_mtu_is_reported_and_heavy_loss_is_not() {
    let reported = |prepare: fn(&mut Sim)| {
        let mut sim = cluster();
        prepare(&mut sim);
        publish(&mut sim, 1, 5_000);
        sim.run_for(40 * SECOND);
        let id = sim.command(4, |node, _| node.local().id());
        let warning = Event::Detector(DetectorEvent::LargeDatagramsLost { id });
        sim.log().iter().any(|logged| logged.event == warning)
    };
    assert!(reported(|sim| sim.set_access(4, Access::default().mtu(1_100))));
    assert!(!reported(|sim| sim.apply(&Fault::Loss(0.3))));
}
