//! A node that is built without a protocol refuses its commands, finds nothing in it, and skips its messages.

use std::time::Duration;

use gossip_core::events::QuestionId;
use gossip_core::security::{SealError, SealMode};
use gossip_core::{
    CommandError, Config, ConfigError, Epoch, Event, Instant, KeyRing, Local, Node, NodeBuilder,
    NodeId, Order, QueryEvent, Scope, SealKey, Stats, Suite, Targets, Topic,
};

const NOW: Instant = Instant::ORIGIN;
const SECOND: Duration = Duration::from_secs(1);

fn local(address: u32) -> Local<u32> {
    Local::new(NodeId::from_u128(address.into()), Epoch::default(), address)
}

fn builder(address: u32) -> NodeBuilder<u32> {
    Node::builder(local(address), Config::lan())
}

fn full(address: u32) -> Node<u32> {
    Node::new(NOW, local(address), Config::lan(), [address as u8; 32]).unwrap()
}

fn key() -> SealKey {
    SealKey::new(Suite::default(), [1; 32])
}

fn topic() -> Topic {
    Topic::new("news")
}

/// Passes all datagrams of one node to another, which must accept them.
fn pass(from: &mut Node<u32>, to: &mut Node<u32>, now: Instant) {
    let mut buf = [0; 1_500];
    let source = *from.local().address();
    while let Some(transmit) = from.poll_transmit(now, &mut buf) {
        to.handle_datagram(now, &source, &mut transmit.bytes.to_vec()).unwrap();
    }
}

/// Runs two nodes for a second. Returns the time after it.
fn run(one: &mut Node<u32>, other: &mut Node<u32>, begin: Instant) -> Instant {
    for now in (0..1_000).map(|millis| begin + Duration::from_millis(millis)) {
        one.handle_timeout(now);
        other.handle_timeout(now);
        pass(one, other, now);
        pass(other, one, now);
    }
    begin + SECOND
}

/// Returns the id of a query that a full node has sent to itself.
fn question() -> QuestionId {
    let mut node = full(1);
    node.accept_queries(topic());
    node.query(NOW, topic(), b"", &Targets::All, SECOND).unwrap();
    let asked = |event| match event {
        Event::Query(QueryEvent::Asked { question, .. }) => Some(question),
        _ => None,
    };
    std::iter::from_fn(|| node.poll_event()).find_map(asked).unwrap()
}

#[test]
fn node_without_keys_refuses_writes_and_finds_nothing() {
    let mut other = full(2);
    let mut exported = Vec::new();
    other.set_key(NOW, Scope::Shared, b"key", b"", None).unwrap();
    other.export_shared_keys(NOW, &mut exported);

    let mut node = builder(1).topics().seal().build(NOW, [1; 32]).unwrap();
    for scope in [Scope::Own, Scope::Shared] {
        assert_eq!(node.set_key(NOW, scope, b"key", b"", None), Err(CommandError::NotAttached));
        assert_eq!(node.remove_key(NOW, scope, b"key"), Err(CommandError::NotAttached));
    }
    assert_eq!(node.restore_shared_keys(NOW, &exported, SECOND), Err(CommandError::NotAttached));
    node.set_wall_clock(NOW, 1_700_000_000_000);
    let barrier = node.keys_barrier(NOW);

    let keys = node.keys();
    let own = node.local().id();
    assert!(keys.get(&own, b"key").is_none() && keys.get_shared(b"key").is_none());
    assert_eq!([keys.of(&own).count(), keys.iter().count(), keys.records(), keys.bytes()], [0; 4]);
    assert_eq!([keys.fingerprint(), keys.shared_fingerprint()], [0; 2]);
    assert!(keys.is_settled() && keys.is_caught_up() && keys.has_passed(barrier));
    assert!(!keys.restore_lacks_history());
    assert_eq!(node.clock_differences().count(), 0);
    let mut bytes = Vec::new();
    node.export_shared_keys(NOW, &mut bytes);
    assert_eq!((node.export_shared_page(NOW, 0, &mut bytes), bytes.len()), (None, 0));
    assert!(!node.local().has_keys() && node.local().has_topics());
}

#[test]
fn node_without_topics_refuses_messages_and_queries() {
    let mut node = builder(1).keys().seal().build(NOW, [1; 32]).unwrap();
    node.subscribe(topic());
    node.accept_queries(topic());
    let results = [
        node.publish(NOW, topic(), b"", Order::Fifo).map(drop),
        node.query(NOW, topic(), b"", &Targets::All, SECOND).map(drop),
        node.answer(NOW, question(), b""),
        node.decline(NOW, question()),
    ];
    assert!(results.iter().all(|it| *it == Err(CommandError::NotAttached)), "{results:?}");
    node.cancel_query(full(2).query(NOW, topic(), b"", &Targets::All, SECOND).unwrap());
    node.refuse_queries(topic());
    node.unsubscribe(topic());
    assert!(!node.is_question_open(NOW, &question()));
    assert!(node.poll_message().is_none() && node.poll_event().is_none());
    assert!(node.local().has_keys() && !node.local().has_topics());
}

#[test]
fn node_without_encryption_refuses_encryption_keys() {
    let mut node = builder(1).keys().topics().build(NOW, [1; 32]).unwrap();
    let results = [
        node.add_seal_key(NOW, key()),
        node.promote_seal_key(NOW, key().id(), true),
        node.remove_seal_key(NOW, key().id(), true),
        node.set_seal_mode(NOW, SealMode::Require, true),
    ];
    assert!(results.iter().all(|it| *it == Err(SealError::NotAttached)), "{results:?}");
    node.reseed(&[2; 32]);
    assert_eq!((node.seal_keys(), node.seal_mode()), (vec![], SealMode::Plain));
}

#[test]
fn keyring_needs_encryption() {
    let with = |ring: KeyRing| Node::builder(local(1).key_ring(ring), Config::lan());
    let refused = with(key().into()).keys().topics().build(NOW, [1; 32]);
    assert_eq!(refused.err(), Some(ConfigError::SealNotAttached));
    assert!(with(KeyRing::default()).build(NOW, [1; 32]).is_ok());
    let encrypted = with(key().into()).seal().build(NOW, [1; 32]).unwrap();
    assert_eq!(encrypted.seal_mode(), SealMode::Require);
}

#[test]
fn node_with_membership_only_skips_and_counts_the_messages_of_other_protocols() {
    let mut sender = full(1);
    let mut earlier = full(2);
    earlier.join(NOW, [1]);
    let now = run(&mut sender, &mut earlier, NOW);

    // The member restarts without the sender noticing.
    let mut node = builder(2).build(now, [3; 32]).unwrap();
    sender.set_key(now, Scope::Shared, b"key", b"", None).unwrap();
    sender.publish(now, topic(), b"", Order::Fifo).unwrap();
    let member = Targets::Members(vec![node.local().id()]);
    sender.query(now, topic(), b"", &member, SECOND).unwrap();
    for now in (0..100).map(|millis| now + Duration::from_millis(millis)) {
        sender.handle_timeout(now);
        pass(&mut sender, &mut node, now);
    }
    let mut buf = [0; 1_500];
    while node.poll_transmit(now + SECOND, &mut buf).is_some() {}

    let Stats { received, sent, .. } = *node.stats();
    let counts = [received.store.key, received.broadcast.copy, received.query.question];
    assert!(counts.iter().all(|&count| count > 0) && received.unknown == 0, "{received:?}");
    assert_eq!((sent.store, sent.broadcast, sent.query), Default::default());
    assert!(std::iter::from_fn(|| node.poll_event()).all(|it| matches!(it, Event::Member(_))));
}

#[test]
fn minimum_mtu_follows_the_attached_protocols() {
    type Attach = fn(NodeBuilder<u32>) -> NodeBuilder<u32>;
    let minimums: [(Attach, usize); 5] = [
        (|builder| builder, 116),
        (NodeBuilder::seal, 156),
        (NodeBuilder::keys, 244),
        (NodeBuilder::topics, 244),
        (|builder| builder.keys().topics().seal(), 244),
    ];
    for (attach, minimum) in minimums {
        let build =
            |mtu| attach(Node::builder(local(1), Config::embedded(mtu))).build(NOW, [1; 32]);
        assert!(build(minimum).is_ok());
        for mtu in [0, minimum - 1] {
            let error = build(mtu).unwrap_err().to_string();
            assert!(error.contains(&minimum.to_string()), "{error}");
        }
    }
}

#[test]
fn address_and_metadata_share_a_small_frame() {
    let build = |meta: &[u8]| {
        let local = Local::new(NodeId::from_u128(1), Epoch::default(), 1u32).meta(meta);
        Node::builder(local, Config::embedded(116)).build(NOW, [1; 32])
    };
    assert_eq!(build(&[7; 21]).unwrap_err(), ConfigError::Meta { limit: 20 });
    let mut node = build(&[7; 19]).unwrap();
    assert_eq!(node.set_address(NOW, u32::MAX), Err(CommandError::TooLarge { limit: 2 }));
    assert_eq!(node.set_address(NOW, 1_000), Ok(()));
    assert_eq!(node.set_meta(NOW, &[7; 20]), Err(CommandError::TooLarge { limit: 19 }));
}
