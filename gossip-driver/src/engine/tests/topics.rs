//! Messages to all members.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use gossip_core::{CommandError, Config, Order, Topic};

use super::{Nodes, cluster, gossip, run};
use crate::topics::Message;
use crate::{Subscription, TopicHandle, TopicUpdate};

/// Takes the updates that wait: the number of the origin among the nodes, and the payload.
fn drain(nodes: &Nodes, subscription: &mut Subscription) -> Vec<(usize, String)> {
    let number = |id| nodes.iter().position(|(_, node)| node.handle.id() == id).unwrap();
    let text = |update: TopicUpdate| match update {
        TopicUpdate::Message(Message { origin, payload, .. }) => {
            (number(origin), payload.escape_ascii().to_string())
        }
        TopicUpdate::Gap { origin, first, last } => (number(origin), format!("no {first}-{last}")),
        TopicUpdate::Lagged => (usize::MAX, "lagged".to_owned()),
    };
    std::iter::from_fn(|| subscription.try_next()).map(text).collect()
}

/// Publishes until too much is not acknowledged. Returns the number of messages.
fn fill(topic: &TopicHandle) -> u64 {
    let published = std::iter::from_fn(|| match topic.try_publish([7; 1_000]) {
        Err(CommandError::Busy) => None,
        published => Some(published.unwrap()),
    });
    published.last().unwrap()
}

#[test]
fn messages_reach_all_subscribers_in_order() {
    let nodes = cluster(4, &Config::lan());
    let mut subscriptions: Vec<_> =
        nodes.iter().map(|(_, node)| node.handle.topic("deploy").subscribe()).collect();
    let mut other = gossip(&nodes, 3).topic("cache").subscribe();
    let mut events = gossip(&nodes, 3).events();
    assert!(events.try_next().is_some(), "the snapshot");
    let publishers = [0, 1].map(|index| gossip(&nodes, index).topic("deploy"));
    for number in 0..50 {
        for publisher in &publishers {
            publisher.try_publish(number.to_string()).unwrap();
        }
    }
    run(&nodes, Duration::from_secs(1));
    let expected: Vec<_> = (0..50).map(|number| number.to_string()).collect();
    for subscription in &mut subscriptions {
        let received = drain(&nodes, subscription);
        for origin in [0, 1] {
            let of = received.iter().filter(|(from, _)| *from == origin);
            assert_eq!(of.map(|(_, payload)| payload.clone()).collect::<Vec<_>>(), expected);
        }
        assert_eq!(received.len(), 100);
    }
    assert_eq!(other.try_next(), None);
    assert_eq!(events.try_next(), None, "messages are no events");
}

#[test]
fn publisher_waits_until_there_is_room() {
    let nodes = cluster(2, &Config::lan());
    let deploy = gossip(&nodes, 0).topic("deploy");
    let last = fill(&deploy);
    let mut messages = gossip(&nodes, 1).topic("deploy").subscribe();
    let (one, other) = (deploy.publish("one"), deploy.publish("other"));
    assert_eq!(deploy.try_publish("three"), Err(CommandError::Busy));
    let withdrawn = deploy.publish("withdrawn");
    let cache = gossip(&nodes, 0).topic("cache").order(Order::None).publish("");
    drop(withdrawn);
    let woken = &nodes[0].1.guard.engine().link.woken;
    woken.store(false, Ordering::Relaxed);
    run(&nodes, Duration::from_secs(1));
    assert!(woken.load(Ordering::Relaxed), "the driver has to send them");
    let sequence = one.wait_timeout(Duration::ZERO).unwrap().unwrap();
    assert!(sequence > last && sequence <= last + 2, "topics take turns");
    let [other, cache] = [other, cache].map(|it| it.wait_timeout(Duration::ZERO).unwrap().unwrap());
    assert_eq!(sequence.max(other).max(cache), last + 3);
    assert!(sequence < other);
    deploy.try_publish("three").unwrap();
    run(&nodes, Duration::from_secs(1));
    let received = drain(&nodes, &mut messages);
    let payloads: Vec<_> = received.iter().map(|(_, payload)| payload.as_str()).collect();
    assert_eq!(&payloads[last as usize..], ["one", "other", "three"]);
}

#[test]
fn stop_fails_waiting_publishers() {
    let nodes = cluster(2, &Config::lan());
    let deploy = gossip(&nodes, 0).topic("deploy");
    fill(&deploy);
    let waiting = deploy.publish("late");
    let mut messages = deploy.subscribe();
    let stopping = gossip(&nodes, 0).shutdown();
    assert_eq!(waiting.wait_timeout(Duration::ZERO), Some(Err(CommandError::Stopped)));
    drop(nodes);
    stopping.wait();
    assert_eq!(deploy.publish("later").wait(), Err(CommandError::Stopped));
    assert_eq!(messages.wait(), None);
    assert_eq!(messages.iter().count(), 0);
}

#[test]
fn large_payload_delays_no_other_topic() {
    let nodes = cluster(2, &Config::lan());
    let mut messages = gossip(&nodes, 1).topic("deploy").subscribe();
    let deploy = gossip(&nodes, 0).topic("deploy");
    let large = vec![b'x'; 50_000];
    assert_eq!(deploy.publish(&large).wait(), Ok(1));
    let second = deploy.publish(&large);
    let third = deploy.publish("third");
    gossip(&nodes, 0).topic("cache").publish("at once").wait().unwrap();
    run(&nodes, Duration::from_secs(20));
    let sequences = [second, third].map(|it| it.wait_timeout(Duration::ZERO).unwrap().unwrap());
    assert!(sequences[0] < sequences[1]);
    let lens: Vec<_> =
        drain(&nodes, &mut messages).into_iter().map(|(_, payload)| payload.len()).collect();
    assert_eq!(lens, [50_000, 50_000, 5]);
    let too_large = deploy.publish(vec![0; (1 << 20) + 1]).wait();
    assert_eq!(too_large, Err(CommandError::TooLarge { limit: 1 << 20 }));
}

#[test]
fn cancelled_publish_unblocks_the_next_message_at_once() {
    let nodes = cluster(2, &Config::lan());
    let deploy = gossip(&nodes, 0).topic("deploy");
    let large = vec![b'x'; 1 << 20];
    assert_eq!(gossip(&nodes, 0).topic("cache").publish(&large).wait(), Ok(1));
    let (withdrawn, small) = (deploy.publish(&large), deploy.publish("small"));
    assert_eq!(deploy.try_publish("early"), Err(CommandError::Busy));
    drop(withdrawn);
    assert!(matches!(small.wait_timeout(Duration::ZERO), Some(Ok(_))));
}

#[test]
fn slow_subscriber_gets_a_gap_per_publisher() {
    let nodes = cluster(3, &Config::lan());
    let mut slow = gossip(&nodes, 2).topic("deploy").subscribe_with_capacity(2 * (128 + 1));
    let mut quick = gossip(&nodes, 2).topic("deploy").subscribe();
    for payload in ["a", "b", "c", "d"] {
        for index in [0, 1] {
            gossip(&nodes, index).topic("deploy").try_publish(payload).unwrap();
            run(&nodes, Duration::from_millis(100));
        }
    }
    assert_eq!(drain(&nodes, &mut quick).len(), 8);
    let mut received = drain(&nodes, &mut slow);
    received.sort();
    let expected = [(0, "a"), (0, "no 2-4"), (1, "a"), (1, "no 2-4")];
    assert_eq!(received, expected.map(|(index, text)| (index, text.to_owned())));
    gossip(&nodes, 0).topic("deploy").try_publish("e").unwrap();
    run(&nodes, Duration::from_millis(100));
    assert_eq!(drain(&nodes, &mut slow), [(0, "e".to_owned())]);
}

#[test]
fn subscriber_lags_when_the_node_loses_events() {
    let nodes = cluster(1, &super::with_short_queue());
    let [mut deploy, mut cache] =
        ["deploy", "cache"].map(|name| gossip(&nodes, 0).topic(name).subscribe());
    nodes[0].1.guard.engine().shared.command(|state, now| {
        for _ in 0..100 {
            state.node.publish(now, Topic::new("deploy"), b"x", Order::Fifo).unwrap();
        }
    });
    let received = drain(&nodes, &mut deploy);
    assert_eq!(received.len(), 8_192 / 112 + 1, "a full queue, and a word");
    let lagged = (usize::MAX, "lagged".to_owned());
    assert_eq!(received.last(), Some(&lagged));
    assert_eq!(drain(&nodes, &mut cache), [lagged]);
}

#[test]
fn many_waiting_messages_lose_no_event() {
    let mut config = Config::lan();
    config.queues.max_events = 16;
    let nodes = cluster(2, &config);
    let deploy = gossip(&nodes, 0).topic("deploy");
    let mut own = deploy.subscribe();
    let filled = fill(&deploy) as usize;
    let waiting: Vec<_> = (0..100).map(|number: u32| deploy.publish(number.to_string())).collect();
    run(&nodes, Duration::from_secs(1));
    assert!(waiting.into_iter().all(|it| it.wait_timeout(Duration::ZERO).unwrap().is_ok()));
    let expected: Vec<_> = (0..100).map(|number| (0, number.to_string())).collect();
    assert_eq!(drain(&nodes, &mut own)[filled..], expected);
}

/// A waker that counts.
#[derive(Default)]
struct Wakes(AtomicU32);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn message_wakes_the_subscribers_of_its_topic_and_the_end_wakes_all() {
    let nodes = cluster(1, &Config::lan());
    let topics = ["deploy", "deploy", "cache"].map(|name| gossip(&nodes, 0).topic(name));
    let mut subscriptions = topics.each_ref().map(TopicHandle::subscribe);
    let wakes = [(); 3].map(|()| Arc::new(Wakes::default()));
    let mut reads = subscriptions.each_mut().map(|messages| Box::pin(messages.next()));
    for (read, wakes) in reads.iter_mut().zip(&wakes) {
        let waker = Waker::from(Arc::clone(wakes));
        assert!(read.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
    }
    let counts = || wakes.each_ref().map(|wakes| wakes.0.load(Ordering::Relaxed));
    topics[0].try_publish("now").unwrap();
    assert_eq!(counts(), [1, 1, 0]);
    drop(nodes);
    assert_eq!(counts(), [1, 1, 1]);
}

#[test]
fn dropping_the_last_subscription_unsubscribes_the_node() {
    let nodes = cluster(1, &Config::lan());
    let engine = Arc::clone(nodes[0].1.guard.engine());
    let deploy = gossip(&nodes, 0).topic("deploy");
    let is_reported = || {
        let (node, topic) = (&mut engine.shared.lock().node, gossip_core::Topic::new("deploy"));
        node.publish(engine.now(), topic, b"now", gossip_core::Order::Fifo).unwrap();
        node.poll_message().is_some()
    };
    let subscriptions = [deploy.subscribe(), deploy.subscribe()];
    assert!(is_reported());
    let [one, other] = subscriptions;
    drop(one);
    assert!(is_reported());
    drop(other);
    assert!(!is_reported());
}

#[test]
fn subscriber_lags_when_the_cluster_forgets_publishers() {
    let nodes = cluster(3, &Config::lan().with(|config| config.broadcast.max_origins = 2));
    let mut subscription = gossip(&nodes, 0).topic("deploy").subscribe();
    for index in 0..3 {
        gossip(&nodes, index).topic("deploy").try_publish("v1").unwrap();
        run(&nodes, Duration::from_secs(40));
    }
    let heard = drain(&nodes, &mut subscription).into_iter().map(|(_, text)| text);
    assert_eq!(heard.collect::<Vec<_>>(), ["v1", "v1", "lagged", "v1"]);
}

#[cfg(feature = "typed")]
#[test]
fn typed_topic_carries_values_and_reports_errors() {
    let nodes = cluster(2, &Config::lan());
    let deploy = |index| gossip(&nodes, index).topic("deploy");
    let mut values = deploy(1).typed::<(u32, String)>().subscribe();
    let value = (2, "blue".to_owned());
    let typed = deploy(0).typed();
    typed.publish(&value).wait().unwrap();
    deploy(0).publish([2, 200]).wait().unwrap();
    typed.clone().try_publish(&value).unwrap();
    run(&nodes, Duration::from_secs(1));
    let received = std::iter::from_fn(|| values.try_next()).map(|update| match update {
        TopicUpdate::Message(Message { origin, sequence, payload, .. }) => {
            assert_eq!(origin, gossip(&nodes, 0).id());
            (sequence, payload.map_err(|error| error.to_string()))
        }
        other => panic!("{other:?}"),
    });
    let fault = "cannot decode a payload of 2 bytes as this topic's type".to_owned();
    let expected = [(1, Ok(value.clone())), (2, Err(fault)), (3, Ok(value.clone()))];
    assert_eq!(received.collect::<Vec<_>>(), expected);
    drop(gossip(&nodes, 0).shutdown());
    let refused = typed.publish(&value).wait();
    assert_eq!(refused, Err(crate::topics::PublishError::Command(CommandError::Stopped)));
}
