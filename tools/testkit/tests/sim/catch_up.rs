//! Nodes that miss messages get them, or a gap.

use std::time::Duration;

use gossip_core::{Config, Event, Order, Topic, TopicEvent};
use gossip_sim::{Fault, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

fn topic() -> Topic {
    Topic::new("news")
}

fn cluster(nodes: usize) -> Sim {
    let mut sim = Sim::formed_cluster(nodes, SimConfig::new(1), &Config::lan());
    sim.run_for(12 * SECOND);
    (0..nodes).for_each(|node| sim.subscribe(node, topic()));
    sim.record(|logged| matches!(logged.event, Event::Topic(_)));
    sim
}

fn publish(sim: &mut Sim, node: usize, payload: &[u8]) -> bool {
    sim.command(node, |node, now| node.publish(now, topic(), payload, Order::Fifo)).is_ok()
}

/// Returns the numbers of messages that a node has reported, and of those in its gaps.
fn reported(sim: &Sim, node: usize) -> (u64, u64) {
    let events = sim.log().iter().filter(|logged| logged.node == node);
    events.fold((0, 0), |(messages, missing), logged| match logged.event {
        Event::Topic(TopicEvent::Published { .. }) => (messages + 1, missing),
        Event::Topic(TopicEvent::Gap { first, last, .. }) => (messages, missing + last - first + 1),
        _ => (messages, missing),
    })
}

#[test]
fn short_outage_among_many_publishers_loses_nothing() {
    let mut sim = cluster(100);
    sim.apply(&Fault::Partition(vec![0]));
    (1..100).for_each(|node| assert!(publish(&mut sim, node, b"news")));
    sim.run_for(SECOND);
    sim.heal();
    sim.run_for(10 * SECOND);
    assert_eq!(reported(&sim, 0), (99, 0));
}

#[test]
fn messages_of_a_restarted_publisher_are_delivered_or_reported_as_gaps() {
    for (outage, expected) in [(SECOND / 2, (5, 0)), (40 * SECOND, (0, 5))] {
        let mut sim = cluster(5);
        sim.apply(&Fault::Partition(vec![4]));
        (0..5).for_each(|_| assert!(publish(&mut sim, 0, b"news")));
        sim.run_for(outage);
        sim.restart(0);
        sim.join(0, [1]);
        sim.heal();
        sim.run_for(20 * SECOND);
        assert_eq!(reported(&sim, 4), expected);
    }
}

#[test]
fn restarted_publisher_does_not_report_its_earlier_messages_as_lost() {
    let mut sim = cluster(3);
    assert!(publish(&mut sim, 0, b"all have this"));
    sim.run_for(SECOND);
    sim.apply(&Fault::Partition(vec![2]));
    assert!(publish(&mut sim, 0, b"only node 1 keeps this"));
    sim.run_for(SECOND / 5);
    sim.pause(1);
    sim.heal();
    assert!(publish(&mut sim, 0, b"this shows the hole"));
    sim.run_for(SECOND / 400);
    sim.crash(0);
    sim.run_for(SECOND / 5);
    sim.restart(0);
    sim.join(0, [2]);
    sim.run_for(2 * SECOND);
    sim.resume(1);
    sim.run_for(10 * SECOND);
    assert_eq!(reported(&sim, 2), (3, 0));
}

#[test]
fn short_sleep_after_the_start_hides_no_message() {
    let mut sim = cluster(3);
    sim.restart(2);
    sim.subscribe(2, topic());
    sim.sleep(2);
    sim.run_for(SECOND / 10);
    assert!(publish(&mut sim, 0, b"news"));
    sim.run_for(SECOND / 2);
    sim.resume(2);
    sim.join(2, [0]);
    sim.run_for(10 * SECOND);
    assert_eq!(reported(&sim, 2), (1, 0));
}

#[test]
fn late_response_to_a_newcomer_causes_no_gap_for_a_retained_message() {
    let mut sim = cluster(2);
    assert!(publish(&mut sim, 0, b"before the newcomer"));
    sim.run_for(SECOND);
    sim.restart(1);
    sim.subscribe(1, topic());
    sim.join(1, [0]);
    sim.run_for(2 * SECOND);
    sim.apply(&Fault::CutLarger(900));
    assert!(publish(&mut sim, 0, &[0; 1_000]));
    assert!(publish(&mut sim, 0, b"this shows the hole"));
    // The requests wait in the socket, until the message is older than their maximum age.
    sim.pause(0);
    sim.heal();
    sim.run_for(5 * SECOND);
    sim.resume(0);
    sim.run_for(5 * SECOND);
    assert_eq!(reported(&sim, 1), (3, 0), "one before its restart, and two after");
}

#[test]
fn false_death_of_a_publisher_loses_no_large_message() {
    let mut sim = cluster(8);
    assert!(publish(&mut sim, 0, &vec![7; 200_000]));
    sim.pause(0);
    sim.run_for(6 * SECOND);
    sim.resume(0);
    sim.run_for(10 * SECOND);
    assert!((0..8).all(|node| reported(&sim, node) == (1, 0)));
}

#[test]
fn event_queue_holds_all_messages_unblocked_by_a_late_one() {
    let mut sim = cluster(2);
    // Only the first message is too long for the path.
    sim.apply(&Fault::CutLarger(900));
    assert!(publish(&mut sim, 0, &[0; 1_000]));
    let mut published = 1;
    while published < 40_000 {
        (0..20).for_each(|_| published += u64::from(publish(&mut sim, 0, b"12345678")));
        sim.run_for(SECOND / 1_000);
    }
    sim.heal();
    sim.run_for(5 * SECOND);
    assert_eq!(reported(&sim, 1), (published, 0));
}
