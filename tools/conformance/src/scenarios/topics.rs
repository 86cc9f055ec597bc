use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::thread;

use gossip_core::{CommandError, NodeId, Order};
use gossip_driver::{Gossip, Subscription, TopicUpdate};

use crate::Adapter;
use crate::wait::{TIMEOUT, done};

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
