//! What an observer of an encrypted cluster learns from recorded datagrams, and what replaying them achieves.

use std::sync::mpsc::channel;
use std::time::Duration;

use gossip_core::{
    Config, Delivery, Event, KeyRing, MessageEvent, Order, QueryEvent, Scope, SealKey, Suite,
    Targets, TopicEvent,
};
use gossip_sim::{Place, Sim, SimConfig, local};

use super::{SECOND, topic};

const SECRET: &[u8] = b"the launch is on Friday";

fn keyring() -> KeyRing {
    SealKey::new(Suite::default(), [7; 32]).into()
}

/// Returns a cluster that logs the sends, messages and queries that reach the applications of all nodes but node 0.
fn cluster(nodes: usize, keyring: &KeyRing, config: &Config) -> Sim {
    let mut sim = Sim::new(SimConfig::new(1));
    for node in 0..nodes {
        sim.add(local(node).key_ring(keyring.clone()), config.clone());
        sim.command(node, |node, _| {
            node.subscribe(topic());
            node.accept_queries(topic());
        });
    }
    sim.join_all(Duration::ZERO);
    sim.run_for(10 * SECOND);
    sim.record(|logged| {
        logged.node != 0
            && matches!(
                logged.event,
                Event::Message(MessageEvent::Received { .. })
                    | Event::Topic(TopicEvent::Published { .. })
                    | Event::Query(QueryEvent::Asked { .. })
            )
    });
    sim
}

/// Returns the datagrams that reach node 1 during `action` and shortly after.
fn record(sim: &mut Sim, action: impl FnOnce(&mut Sim)) -> Vec<Vec<u8>> {
    let (sender, recorded) = channel();
    sim.tap(move |packet| {
        if (packet.node, packet.place) == (1, Place::Arrival) {
            sender.send(packet.bytes.to_vec()).unwrap();
        }
    });
    action(sim);
    sim.run_for(SECOND / 5);
    sim.untap();
    recorded.try_iter().collect()
}

fn send(sim: &mut Sim) {
    let to = sim.id(1);
    sim.command(0, |node, now| node.send(now, to, SECRET, Delivery::Datagram)).unwrap();
}

fn query(sim: &mut Sim) {
    let targets = Targets::Members([sim.id(1)].into());
    sim.command(0, |node, now| node.query(now, topic(), SECRET, &targets, 60 * SECOND)).unwrap();
}

fn publish(sim: &mut Sim) {
    sim.command(0, |node, now| node.publish(now, topic(), SECRET, Order::Fifo)).unwrap();
}

fn set_key(sim: &mut Sim) {
    sim.command(0, |node, now| node.set_key(now, Scope::Shared, b"a", SECRET, None)).unwrap();
}

fn set_meta(sim: &mut Sim) {
    sim.command(0, |node, now| node.set_meta(now, SECRET)).unwrap();
}

#[test]
fn application_data_is_visible_on_the_wire_only_without_encryption() {
    for (keyring, is_visible) in [(KeyRing::default(), true), (keyring(), false)] {
        let mut sim = cluster(2, &keyring, &Config::lan());
        for action in [send, query, publish, set_key, set_meta] {
            let wire = record(&mut sim, action).concat();
            assert!(!wire.is_empty());
            assert_eq!(wire.windows(SECRET.len()).any(|bytes| bytes == SECRET), is_visible);
        }
    }
}

#[test]
fn redirected_datagram_never_reaches_the_application() {
    for action in [send, query, publish] {
        let mut sim = cluster(3, &keyring(), &Config::lan());
        // Node 2 gets nothing but the datagrams that were sent to node 1.
        sim.cut(|_, to| to == 2);
        let recorded = record(&mut sim, action);
        assert_eq!(sim.take_log().len(), 1);
        let received = sim.node(2).stats().traffic.datagrams_received;
        for datagram in &recorded {
            sim.inject(sim.address(0), 2, datagram);
        }
        sim.run_for(SECOND);
        assert!(sim.node(2).stats().traffic.datagrams_received >= received + recorded.len() as u64);
        assert_eq!(sim.log(), []);
    }
}

#[test]
fn replay_is_rejected_within_the_documented_number_of_sessions() {
    const MAX_MEMBERS: u32 = 8;
    let config = Config::lan().with(|config| config.members.max = MAX_MEMBERS);
    let mut sim = cluster(2, &keyring(), &config);
    let recorded = record(&mut sim, send);
    for _ in 1..2 * MAX_MEMBERS + 256 {
        sim.command(0, |node, _| node.reseed(&[5; 32]));
        send(&mut sim);
        sim.run_for(SECOND / 50);
    }
    sim.take_log();
    for datagram in &recorded {
        sim.inject(sim.address(0), 1, datagram);
    }
    sim.run_for(SECOND);
    assert_eq!(sim.node(1).stats().rejected.replayed, recorded.len() as u64);
    assert_eq!(sim.log(), []);
}
