//! The padded requests with which a node reacts when a member announces broadcasts that it lacks.

use super::*;
use crate::journal::author::AuthorRef;
use crate::journal::message::Have;
use crate::journal::message::heads::{AgedSequence, Head, HeadsMessage};
use crate::topics::broadcast::name_of;
use crate::wire::AMPLIFICATION;
use crate::wire::kind::{HAVE, HEADS};

/// Lets member 1 announce messages in each possible way. Returns the bytes received and sent back for each.
fn announce(is_verified: bool) -> [(usize, usize); 4] {
    let mut node = taught(1, Config::lan());
    if is_verified {
        node.membership.state.table.verify(at(1), &id(1), &1);
    }
    let Incarnation { epoch, nonce, .. } = claim(1, 0).incarnation;
    let author = AuthorRef { id: id(1), epoch: epoch.get(), nonce, credentials: &[] };
    let origin = name_of(&node.membership.state.table, author).unwrap();
    let [last, old] = [9, 0].map(|sequence| AgedSequence { sequence, surplus: 0, age: 1_000 });
    let head = Head { author, last, old, is_dropped: false, proof: &[] };
    let have = Have { origin, high: 20, count: 20, age: 10_000 }.to_bytes();
    let heads = |message| forge(&node, 1, |writer| assert!(writer.put(HEADS, &message)));
    let datagrams = [
        heads(HeadsMessage::Sum { sum: [1; 8], horizon: 0 }),
        heads(HeadsMessage::Head(head)),
        heads(HeadsMessage::Next { origin, sequence: 5 }),
        forge(&node, 1, |writer| assert!(writer.put(HAVE, &Items::<{ Have::SIZE }>(&have)))),
    ];
    let mut now = at(1);
    datagrams.map(|mut datagram| {
        now = now + Duration::from_secs(2);
        node.handle_datagram(now, &1, &mut datagram).unwrap();
        (datagram.len(), bytes_to(&drain(&mut node, now), 1))
    })
}

#[test]
fn only_a_verified_member_gets_requests_beyond_the_amplification_limit() {
    for is_verified in [false, true] {
        let traffic = announce(is_verified);
        let exceeds = traffic.map(|(received, sent)| sent > AMPLIFICATION * received);
        assert_eq!(exceeds, [is_verified; 4], "{traffic:?}");
    }
}

#[test]
fn unverified_member_with_another_sum_gets_a_ping_with_its_ack() {
    let mut node = taught(1, Config::lan());
    let table = &node.membership.state.table;
    let target_tag = table.target_tag(&id(0), node.local().incarnation());
    let digest = table.records.digest();
    let keys = node.store().records.digest();
    let ping = Ping { nonce: 7, target_tag, digest, ring: Ping::NO_RING, keys };
    for (sum, expected) in [([0; 8], 0), ([1; 8], 1)] {
        let mut datagram = forge(&node, 1, |writer| {
            assert!(writer.put(PING, &ping));
            assert!(writer.put(HEADS, &HeadsMessage::Sum { sum, horizon: 0 }));
        });
        let before = node.stats().sent.detector.ping;
        node.handle_datagram(at(2), &1, &mut datagram).unwrap();
        assert!(bytes_to(&drain(&mut node, at(2)), 1) <= AMPLIFICATION * datagram.len());
        assert_eq!(node.stats().sent.detector.ping - before, expected);
    }
}
