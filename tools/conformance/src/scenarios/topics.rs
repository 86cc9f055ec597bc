use std::thread;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use gossip_core::{CommandError, NodeId, Order};
use gossip_driver::{DecodeError, Event, Gossip, MemberEvent, Message, PublishError, Subscription, TopicUpdate, Update};

use crate::Adapter;
use crate::adapter::probeless_config;
use crate::wait::{TIMEOUT, done, until, update};

pub(super) fn busy_publisher_waits(adapter: Adapter) {
    let nodes = adapter.cluster(2);
    let topic = nodes[0].topic("images");
    let mut images = nodes[1].topic("images").subscribe();
    let image = |number: u8| vec![number; 1 << 20];
    topic.try_publish(image(0)).unwrap();
    assert_eq!(topic.try_publish(image(9)), Err(CommandError::Busy), "the first fills the send buffer");
    let waiting = [1, 2].map(|number| topic.publish(image(number)));
    drop(topic.publish(image(9)));
    let last = topic.publish("last");
    // Another topic does not wait.
    nodes[0].topic("notes").try_publish("meanwhile").unwrap();
    for published in waiting {
        done(published).unwrap();
    }
    done(last).unwrap();
    for expected in [image(0), image(1), image(2), b"last".to_vec()] {
        match images.wait_timeout(TIMEOUT) {
            Some(TopicUpdate::Message(message)) => assert_eq!(*message.payload, *expected),
            other => panic!("{other:?}"),
        }
    }
    topic.try_publish(image(3)).unwrap();
    // More than leaves before the node does.
    let waiting: Vec<_> = (0..50).map(|_| topic.publish(image(4))).collect();
    done(nodes[0].shutdown());
    assert_eq!(waiting.into_iter().map(done).last(), Some(Err(CommandError::Stopped)));
}

pub(super) fn slow_subscriber_learns_its_lag(adapter: Adapter) {
    let nodes = adapter.cluster_with(2, probeless_config());
    let mut slow = nodes[0].events_with_capacity(3);
    for number in 0..9_u8 {
        nodes[1].set_meta(&[number]).unwrap();
        until(&nodes[0], move |node| node.members().any(|member| member.meta() == [number]));
    }
    // A late subscriber finds everything in its snapshot.
    let mut quick = nodes[0].events();
    let Some(Update::Snapshot(members)) = quick.try_next() else { panic!("no snapshot") };
    assert!(members.iter().any(|member| member.meta() == [8]));
    assert_eq!(quick.try_next(), None);

    assert!(matches!(update(&mut slow), Update::Snapshot(_)));
    for number in 0..2 {
        let Update::Event(Event::Member(MemberEvent::Updated { member, .. })) = update(&mut slow)
        else {
            panic!("no update")
        };
        assert_eq!(member.meta(), [number]);
    }
    assert_eq!(update(&mut slow), Update::Lagged { lost: 7 });
    let Update::Snapshot(now) = update(&mut slow) else { panic!("no snapshot") };
    assert_eq!(now, members);

    done(nodes[0].shutdown());
    assert_eq!(slow.wait_timeout(TIMEOUT), None);
    assert_eq!(quick.iter().count(), 0);
}

const MISSED: u64 = 50;

fn next(subscription: &mut Subscription) -> TopicUpdate {
    subscription.wait_timeout(TIMEOUT).expect("there is one")
}

/// Waits for this number of messages.
fn skip(subscription: &mut Subscription, count: u64) {
    for _ in 0..count {
        assert!(matches!(next(subscription), TopicUpdate::Message(_)));
    }
}

pub(super) fn slow_topic_subscriber_learns_gaps(adapter: Adapter) {
    let nodes = adapter.cluster(3);
    let (topic, payload) = (nodes[2].topic("deploy"), [7; 1_000]);
    let mut slow = topic.subscribe_with_capacity(3_500);
    let mut quick = topic.subscribe();
    for node in &nodes[..2] {
        for _ in 0..MISSED {
            done(node.topic("deploy").publish(payload)).unwrap();
        }
        skip(&mut quick, MISSED);
    }
    skip(&mut slow, 3);
    let mut gaps = [next(&mut slow), next(&mut slow)];
    gaps.sort_by_key(|gap| matches!(gap, TopicUpdate::Gap { first: 1, .. }));
    let (one, other) = (nodes[0].id(), nodes[1].id());
    let expected = [(one, 4), (other, 1)];
    assert_eq!(
        gaps,
        expected.map(|(origin, first)| TopicUpdate::Gap { origin, first, last: MISSED })
    );

    // It continues after that, and a dropped subscription disturbs no other.
    drop(quick);
    done(nodes[0].topic("deploy").publish(payload)).unwrap();
    let TopicUpdate::Message(message) = next(&mut slow) else { panic!("no message") };
    assert_eq!((message.origin, message.sequence), (one, MISSED + 1));
    assert_eq!(slow.try_next(), None);
}

const MESSAGES: usize = 200;

/// Waits for this many messages. Returns the payloads of each publisher.
fn received(subscription: &mut Subscription, count: usize) -> BTreeMap<NodeId, Vec<Arc<[u8]>>> {
    let mut payloads = BTreeMap::<_, Vec<_>>::new();
    for _ in 0..count {
        match subscription.wait_timeout(TIMEOUT).expect("there is one") {
            TopicUpdate::Message(message) => {
                payloads.entry(message.origin).or_default().push(message.payload);
            }
            other => panic!("{other:?}"),
        }
    }
    payloads
}

pub(super) fn topic_messages_arrive_in_order(adapter: Adapter) {
    let nodes = adapter.cluster(4);
    let mut subscriptions: Vec<_> =
        nodes.iter().map(|node| node.topic("deploy").subscribe()).collect();
    let mut second = nodes[0].topic("deploy").subscribe();
    let mut other = nodes[0].topic("cache").subscribe();
    let publish = |node: &Gossip| {
        let topic = node.topic("deploy");
        for number in 0..MESSAGES {
            done(topic.publish(number.to_string())).unwrap();
        }
    };
    thread::scope(|scope| {
        for node in &nodes {
            scope.spawn(|| publish(node));
        }
    });
    let expected: Vec<Arc<[u8]>> =
        (0..MESSAGES).map(|number| number.to_string().into_bytes().into()).collect();
    for subscription in subscriptions.iter_mut().chain([&mut second]) {
        let received = received(subscription, nodes.len() * MESSAGES);
        assert_eq!(received.len(), nodes.len());
        assert!(received.values().all(|payloads| *payloads == expected));
        assert_eq!(subscription.try_next(), None);
    }

    let large: Arc<[u8]> = vec![5; 100_000].into();
    done(nodes[1].topic("cache").order(Order::None).publish(&large)).unwrap();
    let expected = BTreeMap::from([(nodes[1].id(), vec![large])]);
    assert_eq!(received(&mut other, 1), expected);
    assert_eq!(other.try_next(), None);

    // A subscription ends with its node.
    let mut cx = Context::from_waker(Waker::noop());
    assert_eq!(pin!(second.next()).poll(&mut cx), Poll::Pending);
    done(nodes[0].shutdown());
    assert_eq!(pin!(second.next()).poll(&mut cx), Poll::Ready(None));
    assert_eq!(other.wait(), None);
    let late = nodes[0].topic("deploy");
    assert_eq!(done(late.publish("late")), Err(CommandError::Stopped));
    assert_eq!(late.subscribe().iter().count(), 0);
}

/// A version, and the zones that get it.
type Deploy = (u32, Vec<String>);

fn message(
    subscription: &mut Subscription<Result<Deploy, DecodeError>>,
) -> Message<Result<Deploy, DecodeError>> {
    match subscription.wait_timeout(TIMEOUT) {
        Some(TopicUpdate::Message(message)) => message,
        other => panic!("{other:?}"),
    }
}

pub(super) fn typed_topic_carries_values(adapter: Adapter) {
    let nodes = adapter.cluster(2);
    let mut deploys = nodes[1].topic("deploy").typed::<Deploy>().subscribe();
    let topic = nodes[0].topic("deploy").typed::<Deploy>();
    let deploy = (2, vec!["a".to_owned(), "b".to_owned()]);
    done(topic.publish(&deploy)).unwrap();
    assert_eq!(message(&mut deploys).payload, Ok(deploy.clone()));

    // Undecodable bytes are reported with their publisher, and the next value arrives.
    done(nodes[0].topic("deploy").publish("no deploy")).unwrap();
    topic.try_publish(&deploy).unwrap();
    let fault = message(&mut deploys);
    assert_eq!(fault.origin, nodes[0].id());
    let error = fault.payload.unwrap_err().to_string();
    assert_eq!(error, "cannot decode a payload of 9 bytes as this topic's type");
    assert_eq!(message(&mut deploys).payload, Ok(deploy.clone()));

    done(nodes[0].shutdown());
    let stopped = PublishError::Command(CommandError::Stopped);
    assert_eq!(done(topic.publish(&deploy)), Err(stopped));
}
