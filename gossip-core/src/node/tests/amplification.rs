//! The traffic that a member can draw to an address which it has not shown to be its own.

use super::*;
use crate::journal::author::AuthorRef;
use crate::journal::message::Have;
use crate::journal::message::heads::{AgedSequence, Head, HeadsMessage};
use crate::member::Claim;
use crate::membership::detector::message::Ack;
use crate::topics::broadcast::name_of;
use crate::topics::query::message::Question;
use crate::transport::draft::DetectorDraft;
use crate::wire::AMPLIFICATION;
use crate::wire::kind::{ACK, HAVE, HEADS, QUESTION};
use crate::{QueryEvent, Topic};

/// Returns the datagrams in which member 1 announces messages: a sum, a head, a next and a have.
fn announcements(node: &Node<u32>) -> [Vec<u8>; 4] {
    let Incarnation { epoch, nonce, .. } = claim(1, 0).incarnation;
    let author = AuthorRef { id: id(1), epoch: epoch.get(), nonce, credentials: &[] };
    let origin = name_of(&node.membership.state.table, author).unwrap();
    let [last, old] =
        [9, 0].map(|sequence| AgedSequence { sequence, continuation_count: 0, age: 1_000 });
    let head = Head { author, last, old, is_dropped: false, proof: &[] };
    let have = Have { origin, high: 20, count: 20, age: 10_000 }.to_bytes();
    let heads = |message| forge(node, 1, |writer| assert!(writer.put(HEADS, &message)));
    [
        heads(HeadsMessage::Sum { sum: [1; 8], horizon: 0 }),
        heads(HeadsMessage::Head(head)),
        heads(HeadsMessage::Next { origin, sequence: 5 }),
        forge(node, 1, |writer| assert!(writer.put(HAVE, &Items::<{ Have::SIZE }>(&have)))),
    ]
}

/// Sends each announcement. Returns the bytes received and sent back for each.
fn announce(is_verified: bool) -> [(usize, usize); 4] {
    let mut node = taught(1, Config::lan());
    if is_verified {
        node.membership.state.table.verify(at(1), &id(1), &1);
    }
    let mut now = at(1);
    announcements(&node).map(|mut datagram| {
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
fn unverified_member_with_differing_heads_gets_a_ping_with_its_ack() {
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

#[cfg(feature = "signed")]
#[test]
fn ping_for_differing_heads_fits_with_encryption() {
    let key = crate::SealKey::new(crate::Suite::default(), [7; 32]);
    let config = datagrams_only();
    let mut cluster = cluster::Cluster::with(&config, 2, |_, local| local.key_ring(key.clone()));
    let now = cluster.now;
    let to = cluster.id(1);
    let mut buf = [0; 1_200];
    let [sender, node] = &mut cluster.nodes[..] else { unreachable!() };
    let table = &node.membership.state.table;
    let target_tag = table.target_tag(&to, node.local().incarnation());
    let digest = table.records.digest();
    let keys = node.store().records.digest();
    let channel = crate::wire::Channel::Datagram;
    let envelope = sender.envelope(Some(to), None, channel);
    let mut writer = Writer::datagram(&mut buf, 1_200, envelope, sender.own_id());
    assert!(writer.put(PING, &Ping { nonce: 7, target_tag, digest, ring: Ping::NO_RING, keys }));
    assert!(writer.put(HEADS, &HeadsMessage::Sum { sum: [1; 8], horizon: 0 }));
    let (len, _) = writer.finish();
    sender.close(&mut buf[..len], channel);

    let before = node.stats().sent.detector.ping;
    node.handle_datagram(now, &99, &mut buf[..len]).unwrap();
    assert!(bytes_to(&drain(node, now), 99) <= AMPLIFICATION * len);
    assert_eq!(node.stats().sent.detector.ping - before, 1);
}

#[test]
fn validated_address_triggers_no_request_to_another_address() {
    let mut node = taught(1, Config::lan());
    let state = &mut node.membership.state;
    state.transport.outbox.unverified.validate(state.table.address_hash(&99));
    let [_, mut head, _, mut have] = announcements(&node);
    node.handle_datagram(at(4_000), &99, &mut head).unwrap();
    node.handle_datagram(at(4_000), &99, &mut have).unwrap();
    let sent = drain(&mut node, at(4_000));
    assert!(bytes_to(&sent, 99) > AMPLIFICATION * have.len(), "{sent:?}");
    assert_eq!(bytes_to(&sent, 1), 0);
}

/// Sends 2,000 datagrams in the name of member 1 and from its address, runs the timers, and answers each query at
/// length. Returns how many datagrams larger than a ping or ack the address gets. It answers pings if it `is_genuine`.
fn large_datagrams(is_genuine: bool, datagram: impl Fn(&Node<u32>, u32) -> Vec<u8>) -> usize {
    let mut node = taught(1, datagrams_only());
    node.accept_queries(Topic::new("large"));
    let mut count = 0;
    for round in 1..=2_000 {
        let now = at(u64::from(round) * 100);
        let pings = node.stats().sent.detector.ping;
        let mut datagram = datagram(&node, round);
        node.handle_datagram(now, &1, &mut datagram).unwrap();
        for event in events(&mut node) {
            if let Event::Query(QueryEvent::Asked { question, .. }) = event {
                node.answer(now, question, &[0; 1_000]).unwrap();
            }
        }
        node.handle_timeout(now);
        count += drain(&mut node, now).iter().filter(|(_, len)| *len > 300).count();
        if is_genuine && node.stats().sent.detector.ping > pings {
            node.membership.state.table.verify(now, &id(1), &1);
        }
    }
    count
}

#[test]
fn spoofed_packets_trigger_a_bounded_number_of_datagrams() {
    for repeats in [1, 10] {
        let question = |node: &Node<u32>, round| {
            let id = round / repeats;
            let topic = Topic::new("large");
            let question =
                Question { id, topic, spread: 0, timeout: 2_000, payload: &[], call: None };
            forge(node, 1, |writer| assert!(writer.put(QUESTION, &question)))
        };
        assert_eq!(large_datagrams(true, question), 2_000);
        let answers = large_datagrams(false, question);
        assert!((1..=128).contains(&answers), "{answers}");
    }
    let requests = large_datagrams(false, |node, _| announcements(node)[3].clone());
    assert!((1..=128).contains(&requests), "{requests}");
}

#[test]
fn query_from_behind_a_nat_triggers_a_ping_once_the_quota_is_spent() {
    let mut node = taught(1, datagrams_only());
    let mut ask = |id| {
        let topic = Topic::new("declined");
        let before = node.stats().sent.detector.ping;
        let question = Question { id, topic, spread: 0, timeout: 2_000, payload: &[], call: None };
        let mut datagram = forge(&node, 1, |writer| assert!(writer.put(QUESTION, &question)));
        let now = at(u64::from(id) * 100);
        node.handle_datagram(now, &99, &mut datagram).unwrap();
        (drain(&mut node, now).len(), node.stats().sent.detector.ping - before)
    };
    let sent: Vec<_> = (1..=200).map(&mut ask).collect();
    assert_eq!(sent[128..], [(1, 1); 72]);
}

#[test]
fn probe_of_the_previous_address_verifies_no_new_one() {
    let mut node = taught(1, datagrams_only());
    let (now, nonce) = loop {
        let now = node.poll_timeout().unwrap();
        node.handle_timeout(now);
        let mut queued = node.membership.state.transport.outbox.control.iter();
        let nonce = queued.find_map(|out| match out.draft {
            Draft::Detector(DetectorDraft::Ping { nonce, ring: Some(0..8), .. }) => Some(nonce),
            _ => None,
        });
        drain(&mut node, now);
        if let Some(nonce) = nonce {
            break (now, nonce);
        }
    };
    let moved = (255u8, 0u32, id(1), Claim { address: 99, ..claim(1, 1) }, None::<&Accusation>);
    let mut record = forge(&node, 1, |writer| assert!(writer.put(RECORD, &moved)));
    node.handle_datagram(now, &1, &mut record).unwrap();

    let cookie = node.membership.state.table.cookie(&id(1), 0);
    let digest = node.membership.state.table.records.digest();
    for (nonce, is_verified) in [(nonce, false), (cookie, true)] {
        let ack =
            Ack { nonce, digest, acquainted: true, appointment: Ack::NO_APPOINTMENT, keys: 0 };
        let mut datagram = forge(&node, 1, |writer| assert!(writer.put(ACK, &ack)));
        node.handle_datagram(now, &99, &mut datagram).unwrap();
        assert_eq!(node.membership.state.table.is_verified(&id(1)), is_verified);
    }
}
