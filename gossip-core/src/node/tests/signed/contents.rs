//! Keys and messages of a liar in the name of another member.

use super::*;
use crate::journal::message::heads::{AgedSequence, Head, HeadsMessage};
use crate::journal::message::{MessageCopy, OriginName};
use crate::keys::message::{ExtraTtl, KeyRecord, Value as KeyValue};
use crate::keys::store::sequence::KeyWriter;
use crate::wire::kind::{COPY, HEADS, KEY};
use crate::{Event, Order, Scope, Topic, TopicEvent, wire};

#[test]
fn keys_of_another_member_are_refused() {
    let mut cluster = Cluster::new();
    let now = cluster.now;
    cluster.nodes[VICTIM].set_key(now, Scope::Own, b"role", b"primary", None).unwrap();
    cluster.run_for(2_000);
    let victim = cluster.id(VICTIM);
    let generation_tag = cluster.nodes[VICTIM].membership.state.table.local_tag();
    let short = cluster.nodes[VICTIM].own_id();
    let record = KeyRecord {
        round: 0,
        age: 0,
        writer: KeyWriter::Owner { short, generation_tag },
        stamp: 1 << 62,
        deleted: false,
        ttl: None,
        extra_ttl: ExtraTtl(0),
        key: b"role",
        value: KeyValue::Whole(b"standby"),
    };
    let proofs = cluster.nodes[LIAR].membership.state.table.proofs.as_ref().unwrap();
    let signature = proofs.sign(Statement::Key, &record.signed(), b"standby");
    let absent = KeyRecord { value: KeyValue::Absent(7), ..record };
    for to in [VICTIM, WITNESS] {
        cluster.lie(to, KEY, &record);
        cluster.lie(to, KEY, &(record, Rest(&signature)));
    }
    cluster.lie(VICTIM, KEY, &absent);
    cluster.run_for(2_000);
    for node in &cluster.nodes {
        let value = node.keys().get(&victim, b"role").unwrap();
        assert_eq!((value.value, value.version), (&b"primary"[..], 1));
    }
    let stats = cluster.nodes[WITNESS].stats().proofs;
    assert_eq!((stats.missing, stats.forged), (1, 1));
}

#[test]
fn messages_of_another_member_are_refused() {
    let topic = Topic::new("news");
    let mut cluster = Cluster::new();
    let now = cluster.now;
    cluster.nodes[WITNESS].subscribe(topic);
    let large = [7; 5_000];
    for payload in [&b"true"[..], &large] {
        cluster.nodes[VICTIM].publish(now, topic, payload, Order::Fifo).unwrap();
    }
    cluster.run_for(1_000);
    // The liar publishes in its own name, and changes the origin of its copies.
    let now = cluster.now;
    cluster.nodes[LIAR].publish(now, topic, b"false", Order::Fifo).unwrap();
    let victim = &cluster.nodes[VICTIM];
    let liar = &cluster.nodes[LIAR];
    let mut buf = [0; 1_200];
    let origin = OriginName {
        short: victim.own_id(),
        generation_tag: victim.membership.state.table.local_tag(),
    };
    let proofs = liar.membership.state.table.proofs.clone().unwrap();
    let sent = cluster.nodes[LIAR].poll_transmit(now, &mut buf).unwrap();
    let (_, messages) =
        wire::open(sent.bytes, cluster.nodes[LIAR].membership.state.transport.mark).unwrap();
    let (_, body) = wire::frames(messages).next().unwrap().unwrap();
    let copy = MessageCopy { origin, sequence: 100, ..MessageCopy::read(body).unwrap() };
    let signature = proofs.sign(Statement::Copy, &copy.signed(), copy.payload);
    for to in [VICTIM, WITNESS] {
        cluster.lie(to, COPY, &(copy, Rest(&signature)));
    }
    cluster.run_for(5_000);
    let told = cluster.events().into_iter().filter_map(|event| match event {
        Event::Topic(TopicEvent::Published { payload, origin, .. }) => Some((origin, payload)),
        Event::Topic(event) => panic!("{event:?}"),
        _ => None,
    });
    let victim = cluster.id(VICTIM);
    let told: Vec<_> = told.filter(|(origin, _)| *origin == victim).map(|told| told.1).collect();
    assert_eq!(told, [b"true".to_vec(), large.to_vec()]);
    assert_eq!(cluster.nodes[VICTIM].stats().broadcast.forged, 0, "it does not skip numbers");
    assert_eq!(cluster.nodes[WITNESS].stats().proofs.forged, 1);
}

#[test]
fn head_requires_the_signature_of_its_origin() {
    let topic = Topic::new("news");
    let mut cluster = Cluster::new();
    cluster.nodes[WITNESS].subscribe(topic);
    for index in [VICTIM, LIAR] {
        cluster.nodes[index].publish(cluster.now, topic, b"first", Order::Fifo).unwrap();
    }
    cluster.run_for(1_000);
    let own = |index: usize| {
        cluster.nodes[index]
            .attached
            .topics
            .get()
            .unwrap()
            .broadcast
            .journal
            .window
            .own()
            .unwrap()
            .clone()
    };
    let victim = own(VICTIM);
    let mut forged = own(LIAR).get(1).unwrap().clone();
    forged.sequence = 100;
    let last = AgedSequence { sequence: 100, continuation_count: 0, age: 0 };
    for proof in [&[][..], &victim.head_proof(), &forged.proof(victim.name)] {
        let head = Head {
            author: victim.author.to_ref(),
            last,
            old: AgedSequence::default(),
            is_dropped: true,
            proof,
        };
        for to in [VICTIM, WITNESS] {
            cluster.lie(to, HEADS, &HeadsMessage::Head(head));
        }
    }
    cluster.run_for(40_000);
    cluster.events();
    assert_eq!(cluster.nodes[VICTIM].publish(cluster.now, topic, b"next", Order::Fifo), Ok(2));
    cluster.run_for(1_000);
    let events = cluster.events();
    assert!(matches!(&events[..], [Event::Topic(TopicEvent::Published { sequence: 2, .. })]));
    let stats = cluster.nodes[WITNESS].stats();
    assert_eq!((stats.proofs.missing, stats.proofs.forged, stats.broadcast.lost), (2, 1, 0));
}
