//! One member sends bytes to another.

use std::time::Duration;

use gossip_core::{CommandError, Config, Delivery, Event, MessageEvent, NodeId};
use gossip_sim::{Network, Sim, SimConfig};

fn wanted(event: &Event<u32>) -> bool {
    matches!(
        event,
        Event::Message(MessageEvent::Received { .. })
            | Event::Message(MessageEvent::Delivered { .. })
            | Event::Message(MessageEvent::Failed { .. })
    )
}

#[test]
fn reliable_send_arrives_under_loss_and_is_acknowledged() {
    let setup = SimConfig::new(30).network(Network::lan().loss(0.2));
    let mut sim = Sim::formed_cluster(5, setup, &Config::lan());
    sim.record(|logged| wanted(&logged.event));
    let to = sim.id(3);
    let from = sim.id(1);
    let payload = vec![7; 100_000];
    let sent = sim.command(1, |node, now| node.send(now, to, &payload, Delivery::Request)).unwrap();
    sim.run_for(Duration::from_secs(10));

    let log = sim.take_log();
    assert_eq!(log.len(), 2, "{:?}", log.iter().map(|logged| logged.node).collect::<Vec<_>>());
    assert_eq!(
        (log[0].node, &log[0].event),
        (3, &Event::Message(MessageEvent::Received { from, payload }))
    );
    assert_eq!(
        (log[1].node, &log[1].event),
        (1, &Event::Message(MessageEvent::Delivered { id: sent }))
    );
}

#[test]
fn datagram_arrives_without_a_delivery_event() {
    let mut sim = Sim::formed_cluster(5, SimConfig::new(31), &Config::lan());
    sim.record(|logged| wanted(&logged.event));
    let to = sim.id(3);
    let from = sim.id(1);
    sim.command(1, |node, now| node.send(now, to, b"hello", Delivery::Datagram)).unwrap();
    sim.run_for(Duration::from_secs(1));
    assert_eq!(sim.log().len(), 1);
    assert_eq!(
        sim.log()[0].event,
        Event::Message(MessageEvent::Received { from, payload: b"hello".to_vec() })
    );
}

#[test]
fn duplicated_datagram_is_reported_once() {
    let doubling = Network { duplicate: 1.0, ..Network::lan() };
    let mut sim = Sim::formed_cluster(5, SimConfig::new(33).network(doubling), &Config::lan());
    sim.record(|logged| wanted(&logged.event));
    let to = sim.id(3);
    for _ in 0..20 {
        sim.command(1, |node, now| node.send(now, to, b"hello", Delivery::Datagram)).unwrap();
    }
    sim.run_for(Duration::from_secs(1));
    assert_eq!(sim.log().len(), 20);
}

#[test]
fn undeliverable_send_fails_immediately_or_at_its_deadline() {
    let mut sim = Sim::formed_cluster(5, SimConfig::new(32), &Config::lan());
    sim.record(|logged| wanted(&logged.event));
    let to = sim.id(3);
    let stranger = NodeId::from_u128(99);
    let refused = sim.command(1, |node, now| node.send(now, stranger, b"", Delivery::Request));
    assert_eq!(refused, Err(CommandError::UnknownMember));
    let large = vec![0; 2_000];
    let refused = sim.command(1, |node, now| node.send(now, to, &large, Delivery::Datagram));
    assert!(matches!(refused, Err(CommandError::TooLarge { limit }) if limit < 1_200));

    sim.crash(3);
    let sent = sim.command(1, |node, now| node.send(now, to, b"hello", Delivery::Request)).unwrap();
    let limit = Config::lan().requests.timeout + Duration::from_secs(1);
    sim.run_until(limit, |sim| !sim.log().is_empty()).expect("an answer by the deadline");
    assert_eq!(sim.log()[0].event, Event::Message(MessageEvent::Failed { id: sent }));
}
