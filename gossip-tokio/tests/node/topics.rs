//! Backpressure, lag and separation of topics and events.

use futures_util::future::join_all;
use gossip_core::CommandError;
use gossip_driver::direct::CallError;
use gossip_driver::topics::{DecodeError, Message, PublishError};
use gossip_driver::{Event, MemberEvent, Subscription, TopicUpdate, Update};

use crate::net::{Net, probeless_config};
use crate::wait::{TIMEOUT, done, until, update};

#[tokio::test(start_paused = true)]
async fn busy_publisher_waits() {
    let net = Net::new();
    let nodes = net.cluster(2).await;
    let topic = nodes[0].topic("images");
    let mut images = nodes[1].topic("images").subscribe();
    let image = |number: u8| vec![number; 1 << 20];
    topic.try_publish(image(0)).unwrap();
    assert_eq!(
        topic.try_publish(image(9)),
        Err(CommandError::Busy),
        "the first fills the send buffer"
    );
    let waiting = [1, 2].map(|number| topic.publish(image(number)));
    drop(topic.publish(image(9)));
    let last = topic.publish("last");
    // Another topic does not wait.
    nodes[0].topic("notes").try_publish("meanwhile").unwrap();
    for published in waiting {
        done(published).await.unwrap();
    }
    done(last).await.unwrap();
    for expected in [image(0), image(1), image(2), b"last".to_vec()] {
        match done(images.next()).await {
            Some(TopicUpdate::Message(message)) => assert_eq!(*message.payload, *expected),
            other => panic!("{other:?}"),
        }
    }
    topic.try_publish(image(3)).unwrap();
    // More than leaves before the node does.
    let waiting: Vec<_> = (0..50).map(|_| topic.publish(image(4))).collect();
    done(nodes[0].shutdown()).await;
    assert_eq!(done(join_all(waiting)).await.pop(), Some(Err(CommandError::Stopped)));
}

#[tokio::test(start_paused = true)]
async fn slow_subscriber_gets_a_lag_update() {
    let net = Net::new();
    let nodes = net.cluster_with(2, probeless_config()).await;
    let mut slow = nodes[0].events_with_capacity(3);
    for number in 0..9_u8 {
        nodes[1].set_meta(&[number]).unwrap();
        until(&nodes[0], move |node| node.members().any(|member| member.meta() == [number])).await;
    }
    // A late subscriber finds everything in its snapshot.
    let mut quick = nodes[0].events();
    let Some(Update::Snapshot(members)) = quick.try_next() else { panic!("no snapshot") };
    assert!(members.iter().any(|member| member.meta() == [8]));
    assert_eq!(quick.try_next(), None);

    assert!(matches!(update(&mut slow).await, Update::Snapshot(_)));
    for number in 0..2 {
        let Update::Event(Event::Member(MemberEvent::Updated { member, .. })) =
            update(&mut slow).await
        else {
            panic!("no update")
        };
        assert_eq!(member.meta(), [number]);
    }
    assert_eq!(update(&mut slow).await, Update::Lagged { lost: 7 });
    let Update::Snapshot(now) = update(&mut slow).await else { panic!("no snapshot") };
    assert_eq!(now, members);

    done(nodes[0].shutdown()).await;
    assert_eq!(done(slow.next()).await, None);
    assert_eq!(quick.iter().count(), 0);
}

const MISSED: u64 = 50;

async fn next(subscription: &mut Subscription) -> TopicUpdate {
    done(subscription.next()).await.expect("there is one")
}

/// Waits for this number of messages.
async fn skip(subscription: &mut Subscription, count: u64) {
    for _ in 0..count {
        assert!(matches!(next(subscription).await, TopicUpdate::Message(_)));
    }
}

#[tokio::test(start_paused = true)]
async fn slow_topic_subscriber_gets_gaps() {
    let net = Net::new();
    let nodes = net.cluster(3).await;
    let topic = nodes[2].topic("deploy");
    let payload = [7; 1_000];
    let mut slow = topic.subscribe_with_capacity(3_500);
    let mut quick = topic.subscribe();
    for node in &nodes[..2] {
        for _ in 0..MISSED {
            done(node.topic("deploy").publish(payload)).await.unwrap();
        }
        skip(&mut quick, MISSED).await;
    }
    skip(&mut slow, 3).await;
    let mut gaps = [next(&mut slow).await, next(&mut slow).await];
    gaps.sort_by_key(|gap| matches!(gap, TopicUpdate::Gap { first: 1, .. }));
    let one = nodes[0].id();
    let other = nodes[1].id();
    let expected = [(one, 4), (other, 1)];
    assert_eq!(
        gaps,
        expected.map(|(origin, first)| TopicUpdate::Gap { origin, first, last: MISSED })
    );

    // It continues after that, and a dropped subscription disturbs no other.
    drop(quick);
    done(nodes[0].topic("deploy").publish(payload)).await.unwrap();
    let TopicUpdate::Message(message) = next(&mut slow).await else { panic!("no message") };
    assert_eq!((message.origin, message.sequence), (one, MISSED + 1));
    assert_eq!(slow.try_next(), None);
}

/// A version, and the zones that get it.
type Deploy = (u32, Vec<String>);

async fn message(
    subscription: &mut Subscription<Result<Deploy, DecodeError>>,
) -> Message<Result<Deploy, DecodeError>> {
    match done(subscription.next()).await {
        Some(TopicUpdate::Message(message)) => message,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn typed_topic_carries_values() {
    let net = Net::new();
    let nodes = net.cluster(2).await;
    let mut deploys = nodes[1].topic("deploy").typed::<Deploy>().subscribe();
    let topic = nodes[0].topic("deploy").typed::<Deploy>();
    let deploy = (2, vec!["a".to_owned(), "b".to_owned()]);
    done(topic.publish(&deploy)).await.unwrap();
    assert_eq!(message(&mut deploys).await.payload, Ok(deploy.clone()));

    // Undecodable bytes are reported with their publisher, and the next value arrives.
    done(nodes[0].topic("deploy").publish("no deploy")).await.unwrap();
    topic.try_publish(&deploy).unwrap();
    let fault = message(&mut deploys).await;
    assert_eq!(fault.origin, nodes[0].id());
    let error = fault.payload.unwrap_err().to_string();
    assert_eq!(error, "cannot decode a payload of 9 bytes as this topic's type");
    assert_eq!(message(&mut deploys).await.payload, Ok(deploy.clone()));

    done(nodes[0].shutdown()).await;
    let stopped = PublishError::Command(CommandError::Stopped);
    assert_eq!(done(topic.publish(&deploy)).await, Err(stopped));
}

#[tokio::test(start_paused = true)]
async fn topics_with_the_same_short_hash_stay_apart() {
    const NAMES: [&str; 2] = ["tenant-15336", "tenant-32048"];
    let net = Net::new();
    let nodes = net.cluster(2).await;
    let mut subscriptions = NAMES.map(|name| nodes[1].topic(name).subscribe());
    for name in NAMES {
        done(nodes[0].topic(name).publish(name)).await.unwrap();
    }
    for (subscription, name) in subscriptions.iter_mut().zip(NAMES) {
        match done(subscription.next()).await {
            Some(TopicUpdate::Message(message)) => assert_eq!(&*message.payload, name.as_bytes()),
            other => panic!("{other:?}"),
        }
    }
    assert!(subscriptions.iter_mut().all(|subscription| subscription.try_next().is_none()));

    let [own, other] = NAMES;
    let mut questions = nodes[1].questions(own);
    tokio::spawn(async move {
        while let Some(question) = questions.next().await {
            question.answer(own).unwrap();
        }
    });
    // The larger call needs a stream.
    for len in [1, 1 << 20] {
        let call = |name| nodes[0].call(nodes[1].id(), name, vec![7; len], TIMEOUT);
        assert_eq!(done(call(other)).await, Err(CallError::Declined));
        assert_eq!(done(call(own)).await.unwrap(), own.as_bytes());
    }
}
