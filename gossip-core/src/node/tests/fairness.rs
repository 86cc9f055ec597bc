//! Floods of requests: what they bring, and a joiner that must still learn the member list.

use alloc::collections::BTreeMap;

use serde::Serialize;

use super::*;
use crate::journal::message::{Ask, CopyAck, OriginName};
use crate::member::message::MemberMessage;
use crate::membership::rumor::encode::write_want;
use crate::membership::testing::in_order;
use crate::node::decode::{Message, messages};
use crate::replica::{Entry, Set};
use crate::wire::Bytes;
use crate::wire::keys::ValuePosition;
use crate::wire::kind::{ASK, PIECE_WANT, RECEIVED};
use crate::{Config, Order, Scope, Topic, wire};

/// The number of members besides the node.
const COUNT: u32 = 3_000;

/// Sends one request for a hundred records.
fn want(node: &mut Node<u32>, from: u32, now: Instant) {
    let mut items =
        in_order(&node.membership.state.table.records).map(|slot| slot.short).take(100).collect();
    let mut datagram = forge(node, from, |writer| {
        assert!(!write_want(writer, Set::Members, &mut items, &mut Vec::new()));
    });
    node.handle_datagram(now, &from, &mut datagram).unwrap();
}

/// Lists the records that the joiner knows, all of them in one message.
fn sync(node: &mut Node<u32>, from: u32, known: &BTreeMap<ShortId, u32>, now: Instant) {
    let item = |(short, version): (&ShortId, &u32)| {
        [short.0.to_le_bytes(), version.to_le_bytes()].concat()
    };
    let items: Vec<u8> = known.iter().flat_map(item).collect();
    let sync = Sync { first: ShortId(0), last: ShortId(u32::MAX), items: Items(&items) };
    let mut datagram = forge(node, from, |writer| assert!(writer.put(SYNC, &sync)));
    node.handle_datagram(now, &from, &mut datagram).unwrap();
}

/// Delivers what the node sends to the joiner.
fn deliver(node: &mut Node<u32>, joiner: u32, known: &mut BTreeMap<ShortId, u32>, now: Instant) {
    let mut buf = [0; 65_000];
    while let Some(transmit) = node.poll_transmit(now, &mut buf) {
        let to = transmit.to;
        let len = transmit.bytes.len();
        if to != joiner {
            continue;
        }
        let (_, bytes) = wire::open(&buf[..len], node.membership.state.transport.mark).unwrap();
        for (_, _, message) in messages(bytes, 0) {
            if let Message::<u32>::Member(MemberMessage::Record(record)) = message {
                let slot = node.membership.state.table.get(&record.id).unwrap();
                known.insert(slot.short, slot.version());
            }
        }
    }
}

/// Returns the milliseconds in which member 2 learns the member list, while member 1 floods the node.
fn millis_to_join(is_flooded: bool) -> u64 {
    let config = datagrams_only().with(|config| config.repair.bytes_per_second = 1 << 18);
    let mut node = taught(COUNT, config);
    for index in [1, 2] {
        assert!(node.membership.state.table.verify(at(1), &id(index), &index));
    }
    let mut known = BTreeMap::new();
    for millis in 0..60_000 {
        let now = at(1_000 + millis);
        node.handle_timeout(now);
        if is_flooded {
            want(&mut node, 1, now);
        }
        if millis >= 1_000 && millis % 200 == 0 {
            sync(&mut node, 2, &known, now);
        }
        deliver(&mut node, 2, &mut known, now);
        if known.len() > COUNT as usize {
            return millis - 1_000;
        }
    }
    panic!("{} of {COUNT} records after a minute", known.len());
}

#[test]
fn flood_of_requests_starves_no_joiner() {
    let [quiet, flooded] = [false, true].map(millis_to_join);
    // Its share holds 512 records, so it synchronises six times at intervals of 200 ms.
    assert!(flooded <= quiet + 1_000, "{flooded} ms instead of {quiet} ms");
}

/// Returns the number of datagrams that a node sends to a verified member for one datagram full of equal messages.
fn answers_to(node: &mut Node<u32>, kind: u8, body: &impl Serialize) -> usize {
    let mut datagram = forge(node, 1, |writer| while writer.put(kind, body) {});
    assert!(datagram.len() > 64_000);
    node.handle_datagram(at(3), &1, &mut datagram).unwrap();
    drain(node, at(3)).into_iter().filter(|(to, _)| *to == 1).count()
}

/// Somebody may write the address of the member into datagrams, to direct the answers there.
#[test]
fn responses_per_datagram_are_limited() {
    let mut node = taught(30, Config::lan());
    assert!(node.membership.state.table.verify(at(1), &id(1), &1));
    node.set_key(at(2), Scope::Shared, b"large", &[7; 50_000], None).unwrap();
    drain(&mut node, at(2));
    assert_eq!(answers_to(&mut node, JOIN, &Join { nonce: 1 }), 1);
    let target_tag = node.membership.state.table.local_tag();
    let ping = Ping { nonce: 1, target_tag, digest: 0, ring: Ping::NO_RING, keys: 0 };
    assert_eq!(answers_to(&mut node, PING, &ping), 4);
    let of_another_life = Ping { target_tag: target_tag + 1, ..ping };
    assert_eq!(answers_to(&mut node, PING, &of_another_life), 1);
    let of = in_order(&node.store().records).next().unwrap().short();
    let want = (ValuePosition { of, first: 0 }, 50_000_u32);
    let pieces = answers_to(&mut node, PIECE_WANT, &want);
    assert_eq!(pieces, 4 * 16);
    assert!(node.stats().traffic.replies_limited > 10_000);
}

#[test]
fn datagram_full_of_requests_gets_64_kb() {
    let mut node = taught(1, datagrams_only());
    assert!(node.membership.state.table.verify(at(1), &id(1), &1));
    let origin = OriginName {
        short: node.own_id(),
        generation_tag: node.membership.state.table.local_tag(),
    };
    for sequence in 1..=300 {
        node.publish(at(2), Topic::new("news"), &[7; 488], Order::Fifo).unwrap();
        drain(&mut node, at(2));
        let copy_ack = CopyAck { origin: node.own_id(), sequence }.to_bytes();
        let mut datagram =
            forge(&node, 1, |writer| assert!(writer.put(RECEIVED, &Bytes(&copy_ack))));
        node.handle_datagram(at(2), &1, &mut datagram).unwrap();
    }
    let before = node.stats().sent.broadcast.copy;
    let asks = [Ask { origin, first: 1, count: 300 }.to_bytes(); 3].concat();
    let mut datagram =
        forge(&node, 1, |writer| assert!(writer.put(ASK, &(Bytes(&asks), u32::MAX))));
    node.handle_datagram(at(3), &1, &mut datagram).unwrap();
    drain(&mut node, at(3));
    assert!(node.stats().sent.broadcast.copy - before < 32, "more than the initial window");
    for sequence in 1..=300 {
        let copy_ack = CopyAck { origin: node.own_id(), sequence }.to_bytes();
        let mut datagram =
            forge(&node, 1, |writer| assert!(writer.put(RECEIVED, &Bytes(&copy_ack))));
        node.handle_datagram(at(3), &1, &mut datagram).unwrap();
        drain(&mut node, at(3));
    }
    assert_eq!(node.stats().sent.broadcast.copy - before, 128);
}

/// A joiner knows nobody, and pads its datagram so that three times its length hold the answer.
#[test]
fn join_gets_three_times_its_bytes_at_a_verified_address() {
    let mut node = taught(30, datagrams_only());
    assert!(node.membership.state.table.verify(at(1), &id(1), &1));
    let mut datagram = forge(&node, 1, |writer| assert!(writer.put(JOIN, &Join { nonce: 1 })));
    node.handle_datagram(at(2), &1, &mut datagram).unwrap();
    assert!(bytes_to(&drain(&mut node, at(2)), 1) <= 3 * datagram.len());
}
