//! Two topics with the same short hash.

use super::cluster::{Cluster, LIAR, VICTIM, WITNESS};
use super::*;
use crate::journal::message::MessageCopy;
use crate::wire::kind::{COPY, QUESTION};
use crate::wire::{self, Reader, Rest};
use crate::{Identity, Order, QueryEvent, Targets, Topic, TopicEvent};

const TIMEOUT: Duration = Duration::from_secs(5);

/// The length of a payload with three fragments.
const LARGE: usize = 3_000;

/// An event on a topic.
#[derive(Debug, PartialEq)]
enum Report {
    /// A message, with its number.
    Message(Topic, u64),
    Gap(Topic, u64, u64),
    Asked(Topic),
}

use Report::{Asked, Gap, Message};

fn topics() -> [Topic; 2] {
    ["tenant-15336", "tenant-32048"].map(Topic::new)
}

fn unsigned(count: usize) -> Cluster {
    Cluster::of(count, |_, local| local)
}

fn signed(count: usize) -> Cluster {
    Cluster::of(count, |index, local| local.signed(Identity::new([index; 32])))
}

/// Returns a signed cluster in which the liar claims the wire version of 0.1.4.
fn signed_with_old_member() -> Cluster {
    let mut cluster = Cluster::new();
    let old = &mut cluster.nodes[LIAR];
    old.membership.state.table.claim(cluster.now, |claim| claim.versions[1] = 4);
    old.set_meta(cluster.now, b"old").unwrap();
    cluster.run_for(5_000);
    cluster
}

fn publish(cluster: &mut Cluster, topic: Topic, len: usize, order: Order) {
    cluster.nodes[VICTIM].publish(cluster.now, topic, &vec![7; len], order).unwrap();
}

fn reports(cluster: &mut Cluster, node: usize) -> Vec<Report> {
    let report = |event| match event {
        Event::Topic(TopicEvent::Published { topic, sequence, .. }) => {
            Some(Message(topic, sequence))
        }
        Event::Topic(TopicEvent::Gap { topic, first, last, .. }) => Some(Gap(topic, first, last)),
        Event::Query(QueryEvent::Asked { topic, .. }) => Some(Asked(topic)),
        _ => None,
    };
    events(&mut cluster.nodes[node]).into_iter().filter_map(report).collect()
}

/// Runs for a minute, while `edit` replaces the body of each message of one kind, or drops it by returning `None`.
fn run_editing(cluster: &mut Cluster, kind: u8, mut edit: impl FnMut(&[u8]) -> Option<Vec<u8>>) {
    let mark = cluster.nodes[VICTIM].membership.state.transport.mark;
    cluster.run_along(60_000, &mut |_, _, bytes| {
        let (sender, messages) = wire::open(bytes, mark).unwrap();
        let mut buf = [0; 1_200];
        let mut writer = Writer::datagram(&mut buf, 1_200, mark, sender);
        for (found, body) in wire::frames(messages).map(Result::unwrap) {
            let body = if found == kind { edit(body) } else { Some(body.to_vec()) };
            assert!(body.is_none_or(|body| writer.put(found, &Rest(&body))));
        }
        let has_messages = !writer.is_empty();
        let (len, _) = writer.finish();
        *bytes = buf[..len].to_vec();
        has_messages
    });
}

/// Returns a copy as a relay of 0.1.4 forwards it: with the signature and any surplus, but nothing after them.
fn without_check(body: &[u8]) -> Vec<u8> {
    let mut rest = Reader(body);
    let copy = MessageCopy::take(&mut rest).unwrap();
    let signature = rest.slice(64).unwrap_or_default();
    let total = rest.varint().unwrap_or(0);
    let recent = rest.varint().unwrap_or(0);
    let surplus = if total == 0 { vec![] } else { postcard::to_vec(&(total, recent)).unwrap() };
    postcard::to_vec(&(copy, Rest(signature), Rest(&surplus))).unwrap()
}

/// Returns the body of the copy that the publisher is about to send.
fn next_copy(cluster: &Cluster) -> Vec<u8> {
    let mark = cluster.nodes[VICTIM].membership.state.transport.mark;
    let mut buf = [0; 1_200];
    let sent = cluster.nodes[VICTIM].clone().poll_transmit(cluster.now, &mut buf).unwrap();
    let (_, messages) = wire::open(sent.bytes, mark).unwrap();
    let (_, body) = wire::frames(messages).map(Result::unwrap).find(|it| it.0 == COPY).unwrap();
    body.to_vec()
}

/// Lets the liar get the next copy to the witness first, with other bytes after its signature.
fn relay_first(cluster: &mut Cluster, trailer: &[u8]) {
    let altered = [&without_check(&next_copy(cluster))[..], trailer].concat();
    cluster.lie(WITNESS, COPY, &Rest(&altered));
}

#[test]
fn message_reaches_only_its_own_topic() {
    let [own, other] = topics();
    // Enough members that some copies pass a relay.
    for (mut cluster, order) in
        [(unsigned(20), Order::Fifo), (unsigned(20), Order::None), (signed(20), Order::Fifo)]
    {
        cluster.nodes.iter_mut().for_each(|node| node.subscribe(own));
        cluster.nodes[WITNESS].subscribe(other);
        for (topic, len) in [(other, 1), (own, 1), (other, LARGE), (own, LARGE), (other, 0)] {
            publish(&mut cluster, topic, len, order);
            cluster.run_for(1_000);
        }
        cluster.run_for(60_000);
        assert_eq!(
            reports(&mut cluster, WITNESS),
            [
                Message(other, 1),
                Message(own, 2),
                Message(other, 3),
                Message(own, 4),
                Message(other, 5)
            ]
        );
        for node in (0..20).filter(|node| *node != WITNESS) {
            assert_eq!(reports(&mut cluster, node), [Message(own, 2), Message(own, 4)], "{node}");
        }
    }
}

#[test]
fn retransmissions_keep_their_topic_and_order() {
    let [own, other] = topics();
    let mut cluster = unsigned(2);
    cluster.nodes[WITNESS].subscribe(own);
    for (topic, len) in [(own, LARGE), (other, 1), (own, 1), (other, LARGE), (own, 1)] {
        publish(&mut cluster, topic, len, Order::Fifo);
    }
    // The first copy of each odd sequence number is lost, which includes the first fragment of a payload.
    let mut lost = vec![];
    run_editing(&mut cluster, COPY, |body| {
        let sequence = MessageCopy::read(body).unwrap().sequence;
        let is_lost = sequence % 2 == 1 && !lost.contains(&sequence);
        lost.push(sequence);
        (!is_lost).then(|| body.to_vec())
    });
    assert_eq!(reports(&mut cluster, WITNESS), [1, 3, 5].map(|number| Message(own, number)));
}

#[test]
fn incomplete_payload_is_a_gap_only_on_its_own_topic() {
    let [own, other] = topics();
    let mut cluster = unsigned(2);
    cluster.nodes[WITNESS].subscribe(own);
    cluster.nodes[WITNESS].subscribe(other);
    publish(&mut cluster, other, LARGE, Order::Fifo);
    publish(&mut cluster, own, 1, Order::Fifo);
    run_editing(&mut cluster, COPY, |body| {
        (MessageCopy::read(body).unwrap().sequence != 2).then(|| body.to_vec())
    });
    assert_eq!(reports(&mut cluster, WITNESS), [Gap(other, 1, 1), Message(own, 2)]);
}

/// A later message on the other topic must not rule out the loss.
#[test]
fn lost_message_is_a_gap_on_its_own_topic() {
    let [own, other] = topics();
    let mut cluster = unsigned(2);
    cluster.nodes[WITNESS].subscribe(own);
    for topic in [other, own, other] {
        publish(&mut cluster, topic, 1, Order::Fifo);
    }
    run_editing(&mut cluster, COPY, |body| {
        (MessageCopy::read(body).unwrap().sequence != 2).then(|| body.to_vec())
    });
    assert_eq!(reports(&mut cluster, WITNESS), [Gap(own, 2, 2)]);
}

#[test]
fn copy_without_a_check_reaches_both_topics() {
    let mut topics = topics();
    topics.sort();
    let [first, second] = topics;
    for mut cluster in [unsigned(2), signed_with_old_member()] {
        cluster.nodes[WITNESS].subscribe(first);
        cluster.nodes[WITNESS].subscribe(second);
        publish(&mut cluster, second, 1, Order::Fifo);
        publish(&mut cluster, second, LARGE, Order::Fifo);
        run_editing(&mut cluster, COPY, |body| Some(without_check(body)));
        assert_eq!(
            reports(&mut cluster, WITNESS),
            [Message(first, 1), Message(second, 1), Message(first, 2), Message(second, 2)]
        );
    }
}

#[test]
fn relay_cannot_alter_or_strip_a_signed_check() {
    let [own, other] = topics();
    let other_check = [&[0][..], &other.check.to_le_bytes()].concat();
    let own_check = [&[0][..], &own.check.to_le_bytes()].concat();
    for trailer in [vec![], own_check, other_check.clone(), [other_check, vec![1]].concat()] {
        let mut cluster = Cluster::new();
        cluster.nodes[WITNESS].subscribe(own);
        cluster.nodes[WITNESS].subscribe(other);
        publish(&mut cluster, own, 1, Order::Fifo);
        relay_first(&mut cluster, &trailer);
        assert_eq!(cluster.nodes[WITNESS].stats().proofs.forged, 1);
        cluster.run_for(60_000);
        assert_eq!(reports(&mut cluster, WITNESS), [Message(own, 1)]);
    }
}

#[test]
fn head_proves_a_lost_message_with_a_signed_check() {
    let [own, _] = topics();
    let mut cluster = Cluster::new();
    cluster.nodes[WITNESS].subscribe(own);
    cluster.down.push(WITNESS);
    publish(&mut cluster, own, 1, Order::Fifo);
    assert!(MessageCopy::read(&next_copy(&cluster)).unwrap().is_check_signed);
    cluster.run_for(120_000);
    cluster.down.clear();
    cluster.run_for(120_000);
    assert_eq!(reports(&mut cluster, WITNESS), [Gap(own, 1, 1)]);
    assert_eq!(cluster.nodes[WITNESS].stats().proofs.forged, 0);
}

#[test]
fn relay_that_alters_an_unsigned_check_causes_a_gap() {
    let [own, other] = topics();
    let mut cluster = signed_with_old_member();
    cluster.nodes[WITNESS].subscribe(own);
    cluster.nodes[VICTIM].subscribe(other);
    publish(&mut cluster, own, 1, Order::Fifo);
    relay_first(&mut cluster, &[0, 1, 2, 3, 4]);
    cluster.run_for(60_000);
    assert_eq!(reports(&mut cluster, WITNESS), [Gap(own, 1, 1)]);
    assert_eq!(reports(&mut cluster, VICTIM), [], "the publisher trusts itself");
}

#[test]
fn check_stays_unsigned_until_an_old_member_is_forgotten() {
    let [own, _] = topics();
    let mut cluster = signed_with_old_member();
    let signs_check = |cluster: &mut Cluster| {
        publish(cluster, own, 1, Order::Fifo);
        MessageCopy::read(&next_copy(cluster)).unwrap().is_check_signed
    };
    cluster.down.push(LIAR);
    cluster.run_for(120_000);
    assert_eq!(cluster.nodes[VICTIM].live_peer_count(), 3);
    assert!(!signs_check(&mut cluster));
    let retention = cluster.nodes[VICTIM].config().members.retention;
    cluster.run_for(retention.as_millis() as u64);
    assert!(signs_check(&mut cluster));
}

#[test]
fn query_and_call_reach_only_their_own_topic() {
    let [own, other] = topics();
    // A query to all of 66 members is broadcast.
    for count in [2, 66] {
        let mut cluster = unsigned(count);
        cluster.nodes.iter_mut().for_each(|node| node.accept_queries(own));
        cluster.nodes[WITNESS].accept_queries(other);
        let payload = vec![7; cluster.nodes[VICTIM].max_question()];
        for topic in [other, own] {
            let now = cluster.now;
            cluster.nodes[VICTIM].query(now, topic, &payload, &Targets::All, TIMEOUT).unwrap();
            for to in [VICTIM, WITNESS].map(|node| cluster.id(node)) {
                cluster.nodes[VICTIM].call(now, to, topic, &payload, TIMEOUT).unwrap();
            }
            cluster.run_for(1_000);
        }
        assert_eq!(reports(&mut cluster, WITNESS), [other, other, own, own].map(Asked));
        assert_eq!(reports(&mut cluster, VICTIM), [own, own].map(Asked));
        for node in 2..count {
            assert_eq!(reports(&mut cluster, node), [Asked(own)], "{node}");
        }
    }
}

#[test]
fn query_and_call_without_a_check_are_delivered() {
    let [own, _] = topics();
    let mut cluster = unsigned(2);
    cluster.nodes[WITNESS].accept_queries(own);
    let now = cluster.now;
    let to = cluster.id(WITNESS);
    cluster.nodes[VICTIM].query(now, own, b"query", &Targets::All, TIMEOUT).unwrap();
    cluster.nodes[VICTIM].call(now, to, own, b"call!", TIMEOUT).unwrap();
    // In 0.1.4, a query ends with its payload, and a call six bytes later.
    run_editing(&mut cluster, QUESTION, |body| {
        let end = |payload: &[u8]| Some(body.windows(5).position(|it| it == payload)? + 5);
        let end = end(b"query").or_else(|| Some(end(b"call!")? + 6));
        Some(body[..end.unwrap_or(body.len())].to_vec())
    });
    assert_eq!(reports(&mut cluster, WITNESS), [own, own].map(Asked));
}
