//! A member that passes on lies about messages, and records in another form.

use super::*;
use crate::journal::message::MessageCopy;
use crate::wire::kind::{COPY, WIDE_RECORD};
use crate::wire::{Bytes, Reader};
use crate::{Epoch, Event, Order, Topic, TopicEvent, wire};

/// The liar sends the copy of a message with a greater age, before the true one comes. The witness owes its application
/// nothing from before its own start.
fn receives_message_in_spite_of_false_age(cluster: &mut Cluster) {
    let topic = Topic::new("news");
    cluster.nodes[WITNESS].subscribe(topic);
    let now = cluster.now;
    let stamp = cluster.nodes[VICTIM].membership.state.transport.mark;
    let mut buf = [0; 1_200];
    cluster.nodes[VICTIM].publish(now, topic, b"news", Order::Fifo).unwrap();
    let sent = cluster.nodes[VICTIM].clone().poll_transmit(now, &mut buf).unwrap();
    let (_, messages) = wire::open(sent.bytes, stamp).unwrap();
    let (_, body) = wire::frames(messages).map(Result::unwrap).find(|it| it.0 == COPY).unwrap();
    let mut signature = Reader(body);
    let copy = MessageCopy::take(&mut signature).unwrap();
    cluster.lie(WITNESS, COPY, &(MessageCopy { age: 600_000, ..copy }, Rest(signature.0)));
    cluster.run_for(30_000);
    let reports: Vec<_> =
        cluster.events().into_iter().filter(|event| matches!(event, Event::Topic(_))).collect();
    assert!(
        matches!(&reports[..], [Event::Topic(TopicEvent::Published { .. })]),
        "one message and no gap: {reports:?}"
    );
}

#[test]
fn false_age_hides_no_message() {
    let mut cluster = Cluster::new();
    receives_message_in_spite_of_false_age(&mut cluster);

    restart_witness(&mut cluster);
    receives_message_in_spite_of_false_age(&mut cluster);
}

fn restart_witness(cluster: &mut Cluster) {
    let identity = Identity::new([WITNESS as u8; 32]);
    let local = Local::new(id(0), Epoch::new(2).unwrap(), WITNESS as u32);
    let local = local.cluster("test").signed(identity);
    let mut restarted = Node::new(cluster.now, local, datagrams_only(), [99; 32]).unwrap();
    restarted.join(cluster.now, [0]);
    cluster.nodes[WITNESS] = restarted;
    cluster.run_for(1_000);
}

/// The origin sends from the address that it claims, and then from another one. No other member can confirm the ages.
#[test]
fn newcomer_reports_no_gap_for_messages_before_its_start() {
    for is_translated in [false, true] {
        let identify = |index, local: Local<u32>| local.signed(Identity::new([index; 32]));
        let mut cluster = Cluster::of(3, identify);
        if is_translated {
            cluster.translate_victim();
        }
        let topic = Topic::new("news");
        let publish = |cluster: &mut Cluster| {
            cluster.nodes[VICTIM].publish(cluster.now, topic, b"news", Order::Fifo).unwrap();
            cluster.run_for(1_000);
        };
        (0..10).for_each(|_| publish(&mut cluster));
        restart_witness(&mut cluster);
        cluster.nodes[WITNESS].subscribe(topic);
        cluster.events();
        publish(&mut cluster);
        let is_last = |event: &Event<u32>| {
            matches!(event, Event::Topic(TopicEvent::Published { sequence: 11, .. }))
        };
        let reports = cluster.events();
        assert!(
            matches!(&reports[..], [report] if is_last(report)),
            "{is_translated}: {reports:?}"
        );
        cluster.run_for(60_000);
        assert_eq!(cluster.events(), []);
    }
}

#[test]
fn signature_and_hashes_do_not_depend_on_the_form_of_a_record() {
    let mut cluster = Cluster::new();
    cluster.nodes[VICTIM].set_meta(cluster.now, b"new").unwrap();
    let victim = cluster.id(VICTIM);
    let claim = cluster.claim(VICTIM);
    let proof = cluster.nodes[VICTIM]
        .membership
        .state
        .table
        .proofs
        .as_ref()
        .unwrap()
        .proof_bytes(&victim, &[]);
    let head = (0u8, 0u32, victim, claim.incarnation, claim.phase, claim.versions);
    // The address of the victim is 0, and the rest has an unknown form.
    let addresses = Bytes(&[0, 0xe1, 0xe2]);
    let meta = Bytes(&claim.meta);
    let record = (head, addresses, meta, None::<Accusation>, Rest(&proof));
    cluster.lie(WITNESS, WIDE_RECORD, &record);
    assert_eq!(cluster.nodes[WITNESS].member(&victim).unwrap().claim, claim);
    assert_eq!(cluster.nodes[WITNESS].fingerprint(), cluster.nodes[VICTIM].fingerprint());
}
