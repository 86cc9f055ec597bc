//! Payloads that arrive by datagram and by request.

use super::*;
use crate::membership::detector::message::Ack;
use crate::membership::direct::message::{Payload, Sender};
use crate::wire::kind::{ACK, PAYLOAD};
use crate::{Config, Delivery, Event, MemberEvent, NodeId, wire};

/// Forges bytes with an envelope that names `sender` and a payload that names `from`.
fn payload(node: &Node<u32>, sender: u32, from: u32) -> Vec<u8> {
    numbered(node, sender, from, 0)
}

fn numbered(node: &Node<u32>, sender: u32, from: u32, number: u16) -> Vec<u8> {
    let target_tag = node.membership.state.table.target_tag(&id(0), node.local().incarnation());
    let payload = Payload { from: Sender::Id(id(from)), target_tag, bytes: b"for 0", number };
    forge(node, sender, |writer| assert!(writer.put(PAYLOAD, &payload)))
}

/// Returns the members whose payloads the application has received.
fn received(node: &mut Node<u32>) -> Vec<NodeId> {
    let from = |event| match event {
        Event::Message(MessageEvent::Received { from, .. }) => Some(from),
        _ => None,
    };
    events(node).into_iter().filter_map(from).collect()
}

#[test]
fn slot_must_belong_to_the_sender() {
    let mut node = taught(2, Config::lan());
    for (owner, expected) in [(2, vec![]), (1, vec![id(1)])] {
        let table = &node.membership.state.table;
        let slot = table.cluster.hash_id(&id(owner));
        let from = Sender::Sequence(wire::SendSequence { slot, number: 1 });
        let payload = Payload { from, target_tag: table.local_tag(), bytes: b"for 0", number: 0 };
        let mut frame = forge(&node, 1, |writer| assert!(writer.put(from.kind(), &payload)));
        node.handle_request(at(2), &1, &mut frame, &mut Vec::new()).unwrap();
        assert_eq!(received(&mut node), expected);
    }
}

#[test]
fn payload_for_another_generation_is_refused() {
    let mut node = taught(1, Config::lan());
    let target_tag = node.membership.state.table.target_tag(&id(0), node.local().incarnation());
    for (target_tag, expected) in [(target_tag + 1, vec![]), (target_tag, vec![id(1)])] {
        let payload = Payload { from: Sender::Id(id(1)), target_tag, bytes: b"for 0", number: 0 };
        let mut datagram = forge(&node, 1, |writer| assert!(writer.put(PAYLOAD, &payload)));
        node.handle_datagram(at(2), &1, &mut datagram).unwrap();
        assert_eq!(received(&mut node), expected);
    }
    assert_eq!(node.stats().direct.payloads_refused, 1);
}

#[test]
fn payload_is_accepted_only_from_its_sender() {
    let mut node = taught(2, Config::lan());
    // The address, the sender in the envelope, and the member that the payload names.
    let lies = [(2, 1, 1), (1, 2, 1), (1, 1, 2), (2, 2, 1), (1, 0, 0), (0, 0, 0), (9, 9, 9)];
    for (address, sender, from) in lies {
        let mut datagram = payload(&node, sender, from);
        node.handle_datagram(at(2), &address, &mut datagram).unwrap();
        assert_eq!(received(&mut node), [], "{address} {sender} {from}");
    }
    assert_eq!(node.stats().direct.payloads_misattributed, lies.len() as u64);
    let mut datagram = payload(&node, 1, 1);
    node.handle_datagram(at(2), &1, &mut datagram).unwrap();
    assert_eq!(received(&mut node), [id(1)]);
}

#[test]
fn stream_payload_must_match_the_sender_in_the_envelope() {
    let mut node = taught(2, Config::lan());
    for (sender, from, taken) in [(2, 1, false), (9, 9, false), (1, 1, true)] {
        let mut frame = payload(&node, sender, from);
        let mut reply = Vec::new();
        // A connection comes from any port.
        node.handle_request(at(2), &777, &mut frame, &mut reply).unwrap();
        assert_eq!(received(&mut node), if taken { vec![id(from)] } else { vec![] });
        let (_, messages) = wire::open(&reply, node.membership.state.transport.mark).unwrap();
        assert_eq!(wire::frames(messages).count(), usize::from(taken), "an ack, if it was taken");
    }
}

#[test]
fn unverified_source_is_limited_until_it_answers() {
    let mut node = taught(3, Config::lan());
    let flood = |node: &mut Node<u32>, from: u32| {
        for _ in 0..200 {
            let mut datagram = payload(node, from, from);
            node.handle_datagram(at(2), &from, &mut datagram).unwrap();
        }
        received(node).len()
    };
    events(&mut node);
    assert_eq!([flood(&mut node, 1), flood(&mut node, 2)], [64, 64]);
    assert_eq!(node.stats().direct.payloads_limited, 2 * (200 - 64));
    // Each accepted payload earned a ping. Its ack lifts the limit.
    let pings = drain(&mut node, at(2)).iter().filter(|(to, _)| *to == 1).count();
    assert_eq!(pings, 64);
    let nonce = node.membership.state.table.cookie(&id(1), 0);
    let digest = node.membership.state.table.records.digest();
    let ack = Ack { nonce, digest, acquainted: true, appointment: Ack::NO_APPOINTMENT, keys: 0 };
    let mut datagram = forge(&node, 1, |writer| assert!(writer.put(ACK, &ack)));
    node.handle_datagram(at(3), &1, &mut datagram).unwrap();
    assert_eq!([flood(&mut node, 1), flood(&mut node, 2)], [200, 0]);
}

#[test]
fn rate_limited_payload_is_accepted_on_retry() {
    let mut node = taught(1, Config::lan());
    for (millis, first, expected) in [(2, 1, 64), (12, 65, 1), (22, 65, 0)] {
        for number in first..=65 {
            let mut datagram = numbered(&node, 1, 1, number);
            node.handle_datagram(at(millis), &1, &mut datagram).unwrap();
        }
        assert_eq!(received(&mut node).len(), expected, "at {millis} ms");
    }
}

#[test]
fn payloads_hide_no_membership_event() {
    let mut node = taught(1, Config::lan().with(|config| config.queues.max_events = 16));
    events(&mut node);
    node.membership.state.table.verify(at(1), &id(1), &1);
    for _ in 0..100 {
        let mut datagram = payload(&node, 1, 1);
        node.handle_datagram(at(2), &1, &mut datagram).unwrap();
    }
    let mut datagram = forge(&node, 1, |writer| put_record(writer, 7, None));
    node.handle_datagram(at(2), &1, &mut datagram).unwrap();
    let told = events(&mut node);
    assert_eq!(told.len(), 8 + 1 + 1);
    assert!(matches!(&told[8], Event::Member(MemberEvent::Up { member }) if member.id() == id(7)));
    assert_eq!(told[9], Event::Lagged { lost: 92 });
}

#[test]
fn request_is_repeated_when_its_driver_reports_a_failure() {
    let mut node = taught(1, Config::lan());
    let sent = node.send(at(2), id(1), b"hello", Delivery::Request).unwrap();
    let request = node.poll_request(at(2), &mut Vec::new()).unwrap();
    events(&mut node);
    node.handle_request_failed(at(3), request.id);
    node.handle_timeout(at(13));
    assert!(node.poll_request(at(13), &mut Vec::new()).is_some());
    assert_eq!(events(&mut node), []);
    node.shutdown();
    assert_eq!(events(&mut node), [Event::Message(MessageEvent::Failed { id: sent })]);
}
