//! Links and buses that several nodes share.

use std::time::Duration;

use gossip_core::{Config, Delivery, Event, MessageEvent, QueryEvent, Topic};
use gossip_sim::{Fault, Link, SharedLink, Sim, SimConfig};

/// Returns four nodes with a link of 100 kB/s.
fn cluster(place: &SharedLink, queue_ms: u64) -> Sim {
    let mut sim = Sim::formed_cluster(4, SimConfig::new(1), &Config::lan());
    sim.run_for(Duration::from_secs(10));
    let link = Link::mbit(0.8).queue(Duration::from_millis(queue_ms));
    sim.apply(&Fault::SharedLink { place: place.clone(), link: Some(link) });
    sim.record(|it| matches!(it.event, Event::Message(MessageEvent::Received { .. })));
    sim
}

/// Sends 10 kB between each pair of nodes. Returns the tenths of a second until the last payload arrived.
fn send(sim: &mut Sim, flows: [(usize, usize, Delivery); 2]) -> u128 {
    let start = sim.now();
    for (from, to, delivery) in flows.repeat(10) {
        let to = sim.id(to);
        sim.command(from, |node, now| node.send(now, to, &[0; 1_000], delivery)).unwrap();
    }
    sim.run_for(Duration::from_secs(2));
    sim.log().last().unwrap().at.saturating_duration_since(start).as_millis() / 100
}

#[test]
fn datagrams_and_streams_share_the_rate() {
    let wan = SharedLink::between([0, 1], [2, 3]);
    let bus = SharedLink::bus(0..4);
    for delivery in [Delivery::Datagram, Delivery::Request] {
        for (place, from, to, tenths) in [(&wan, 1, 3, 2), (&wan, 1, 0, 1), (&bus, 3, 1, 2)] {
            let mut sim = cluster(place, 1_000);
            let took = send(&mut sim, [(0, 2, Delivery::Datagram), (from, to, delivery)]);
            assert_eq!((took, sim.log().len()), (tenths, 20), "{place:?}, {from} to {to}");
        }
    }
}

#[test]
fn each_direction_has_a_bounded_queue() {
    let wan = SharedLink::between([0, 1], [2, 3]);
    let mut sim = cluster(&wan, 45);
    let flows = [(0, 2, Delivery::Datagram), (3, 1, Delivery::Datagram)];
    send(&mut sim, flows);
    let stats = sim.shared_link_stats(&wan);
    assert_eq!((stats.forward.dropped, stats.reverse.dropped, sim.take_log().len()), (5, 5, 10));

    sim.end_faults();
    assert_eq!((send(&mut sim, flows), sim.log().len()), (0, 20));
}

#[test]
fn streams_that_time_out_together_waste_the_link() {
    let wan = SharedLink::between([0, 1], [2, 3]);
    let mut sim = cluster(&wan, 100);
    // One payload alone needs half of the timeout.
    let payload = vec![0; 500_000];
    for (from, to) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
        let to = sim.id(to);
        // Such different timeouts do not wait for each other, and both requests last `requests.timeout`.
        for timeout in [5, 10].map(Duration::from_secs) {
            sim.command(from, |node, now| node.send_reliable(now, to, &payload, timeout)).unwrap();
        }
    }
    sim.run_for(Duration::from_secs(30));
    let carried = sim.shared_link_stats(&wan).forward.bytes;
    assert!((950_000..1_100_000).contains(&carried), "{carried}");
    assert_eq!(sim.log().len(), 0);
}

#[test]
fn large_call_arrives_after_its_timeout() {
    let mut sim = cluster(&SharedLink::between([0, 1], [2, 3]), 100);
    sim.record(|it| matches!(it.event, Event::Query(QueryEvent::Asked { .. })));
    let topic = Topic::new("put");
    let to = sim.id(2);
    sim.command(2, |node, _| node.accept_queries(topic));
    let timeout = Duration::from_millis(1);
    sim.command(0, |node, now| node.call(now, to, topic, &[0; 10_000], timeout)).unwrap();
    sim.run_for(Duration::from_secs(1));
    assert_eq!(sim.log().len(), 1);
}

#[test]
fn link_carries_nothing_during_an_outage() {
    let wan = SharedLink::between([0, 1], [2, 3]);
    let mut sim = cluster(&wan, 100);
    sim.apply(&Fault::Partition(vec![0, 1]));
    sim.run_for(Duration::from_millis(10));
    let before = sim.shared_link_stats(&wan);
    sim.run_for(Duration::from_secs(10));
    assert_eq!(sim.shared_link_stats(&wan), before);
}

#[test]
#[should_panic(expected = "node 2 is at both ends")]
fn overlapping_groups_are_refused() {
    _ = SharedLink::between(0..3, 2..4);
}
