//! Random runs with a member that changes what it passes on, wherever no signature covers it.

use alloc::string::String;
use std::{env, format};

use super::certificates::certified;
use super::*;
use crate::journal::message::heads::{AgedSequence, Head, HeadsMessage};
use crate::journal::message::{MessageCopy, Part, Range, Span};
use crate::util::hash::ClusterMark;
use crate::util::rng::Rng;
use crate::wire::Reader;
use crate::wire::kind::{COPY, HEADS};
use crate::{Epoch, Event, Order, Topic, TopicEvent, wire};

/// The environment variable with the seeds, as in `0..10000`. Without it there are few runs.
const SEEDS: &str = "GOSSIP_RELAY_SEEDS";

/// Number of members. One more joins.
const COUNT: usize = 10;

/// Number of messages in a run, four in a second. Meanwhile the relay changes half of its datagrams.
const MESSAGES: u8 = 32;

fn seeds() -> core::ops::Range<u64> {
    let Ok(text) = env::var(SEEDS) else { return 0..20 };
    let (first, end) = text.split_once("..").expect("seeds are a range");
    first.parse().unwrap()..end.parse().unwrap()
}

/// Returns an age in milliseconds: none, a short one, ten minutes, or the longest.
fn age(rng: &mut Rng) -> u32 {
    [0, rng.next_u32() % 3_000, 600_000, u32::MAX][rng.below(4)]
}

/// Changes a random byte, or the last 64: a certificate, or the signature of an accuser.
fn spoil(body: &[u8], rng: &mut Rng) -> Vec<u8> {
    let mut body = body.to_vec();
    let index = rng.below(body.len());
    let byte = rng.next_u32() as u8;
    match body.last_chunk_mut::<64>().filter(|_| rng.below(4) == 0) {
        Some(last) => last.fill(byte),
        None => body.iter_mut().skip(index).take(1).for_each(|changed| *changed = byte),
    }
    body
}

/// Returns a message with other fields, mostly with those that nobody has signed. Some messages stay.
fn changed(kind: u8, body: &[u8], rng: &mut Rng) -> Option<Vec<u8>> {
    let mut rest = Reader(body);
    match kind {
        _ if rng.below(3) == 0 => Some(spoil(body, rng)),
        RECORD => {
            // The round and the age stand first.
            rest.byte()?;
            rest.varint32()?;
            let record = (rng.next_u32() as u8, age(rng), Rest(rest.0));
            postcard::to_vec(&record).ok()
        }
        COPY => {
            let copy = MessageCopy::take(&mut rest)?;
            let range = Range { first: ShortId(rng.next_u32()), last: ShortId(rng.next_u32()) };
            let part =
                [copy.part, copy.part, Part::Leaf, Part::Span(Span::All(range))][rng.below(4)];
            let copy = MessageCopy { age: age(rng), hops: rng.next_u32() as u8, part, ..copy };
            postcard::to_vec(&(copy, Rest(rest.0))).ok()
        }
        HEADS => {
            let Ok(HeadsMessage::Head(head)) = HeadsMessage::read(body) else { return None };
            let last = AgedSequence { age: age(rng).into(), ..head.last };
            let sequence = rng.next_u64() % (last.sequence + 1);
            let old = AgedSequence { sequence, continuation_count: 0, age: age(rng).into() };
            let head = Head { last, old, is_dropped: true, ..head };
            postcard::to_vec(&HeadsMessage::Head(head)).ok()
        }
        _ => None,
    }
}

/// Changes a datagram, and writes a right check.
fn change(bytes: &mut Vec<u8>, stamp: ClusterMark, rng: &mut Rng) {
    let (sender, messages) = wire::open(bytes, stamp).unwrap();
    let mut buf = [0; 1_400];
    let mut writer = Writer::datagram(&mut buf, 1_400, stamp, sender);
    for (kind, body) in wire::frames(messages).map(Result::unwrap) {
        let changed = changed(kind, body, rng);
        assert!(writer.put(kind, &Rest(changed.as_deref().unwrap_or(body))));
    }
    let (len, _) = writer.finish();
    *bytes = buf[..len].to_vec();
}

/// Returns the member that is gone according to an event.
fn gone(event: &Event<u32>) -> Option<NodeId> {
    match event {
        Event::Member(MemberEvent::Failed { member, .. } | MemberEvent::Left { member }) => {
            Some(member.id())
        }
        Event::Member(MemberEvent::Forgotten { id }) => Some(*id),
        _ => None,
    }
}

/// Returns what is wrong after a run, if anything is.
fn run(mut cluster: Cluster, newcomer: Node<u32>, seed: u64) -> Result<(), String> {
    let mut entropy = [0; 32];
    entropy[..8].copy_from_slice(&seed.to_le_bytes());
    let [mut load, mut lies] = ["load", "lies"].map(|name| Rng::new(&entropy, name));
    let topic = Topic::new("news");
    let stamp = cluster.nodes[LIAR].membership.state.transport.mark;
    let loss = [0, 0, 1, 5][load.below(4)];
    let mut way = |from: usize, _to: usize, bytes: &mut Vec<u8>| {
        if lies.below(100) < loss {
            bytes.clear();
            return false;
        }
        let is_true = from != LIAR || lies.below(2) == 0;
        if !is_true {
            change(bytes, stamp, &mut lies);
        }
        is_true
    };
    let honest = |load: &mut Rng| (LIAR + 1 + load.below(COUNT - 1)) % COUNT;
    cluster.nodes.iter_mut().for_each(|node| node.subscribe(topic));
    cluster.nodes.push(newcomer);
    let mut published = Vec::new();
    for number in 0..MESSAGES {
        let origin = honest(&mut load);
        let now = cluster.now;
        // Some payloads take several datagrams.
        let payload = vec![number; [1, 1, 1, 3_000][load.below(4)]];
        cluster.nodes[origin].publish(now, topic, &payload, Order::Fifo).unwrap();
        published.push((cluster.id(origin), number));
        if load.below(4) == 0 {
            cluster.nodes[honest(&mut load)].set_meta(now, &[number]).unwrap();
        }
        if number == MESSAGES / 2 {
            cluster.nodes[COUNT].join(now, [WITNESS as u32]);
        }
        cluster.run_along(250, &mut way);
    }
    cluster.run_for(30_000);
    let liar = cluster.id(LIAR);
    for index in (0..=COUNT).filter(|index| *index != LIAR) {
        let node = &mut cluster.nodes[index];
        let mut heard = Vec::new();
        let mut gaps = Vec::new();
        for event in events(node) {
            if gone(&event).is_some_and(|id| id != liar) {
                return Err(format!("node {index}: {event}"));
            }
            match event {
                Event::Topic(TopicEvent::Published { payload, .. }) => heard.push(payload[0]),
                Event::Topic(TopicEvent::Gap { origin, .. }) => gaps.push(origin),
                _ => {}
            }
        }
        if node.live_peer_count() != COUNT {
            return Err(format!("node {index} knows {} members", node.live_peer_count()));
        }
        let is_missing = |(origin, number): &&(NodeId, u8)| {
            index < COUNT && !heard.contains(number) && !gaps.contains(origin)
        };
        if let Some((origin, number)) = published.iter().find(is_missing) {
            return Err(format!("node {index} misses message {number} of {origin} without a gap"));
        }
    }
    Ok(())
}

#[test]
fn relay_hides_no_member_and_no_message() {
    let authority = Identity::new([99; 32]);
    let formed = Cluster::of(COUNT, |index, local| local.signed(certified(&authority, index)));
    let local = Local::new(id(0), Epoch::new(1).unwrap(), COUNT as u32).cluster("test");
    let local = local.signed(certified(&authority, COUNT as u8));
    let newcomer = Node::new(formed.now, local, datagrams_only(), [98; 32]).unwrap();
    let failure = |seed| {
        let result = run(formed.clone(), newcomer.clone(), seed);
        result.err().map(|what| format!("seed {seed}: {what}"))
    };
    let failures: Vec<_> = seeds().filter_map(failure).collect();
    assert!(
        failures.is_empty(),
        "{} runs failed: {:#?}",
        failures.len(),
        &failures[..failures.len().min(9)]
    );
}
