//! Nodes in a test whose clock stands still: its hours take moments, and pass for the nodes as well.

use std::time::Duration;

use gossip_tokio::{Event, MemberEvent, NotReady, Update};
use tokio::time::{Instant, sleep};

#[tokio::test(start_paused = true)]
async fn an_hour_passes_without_a_suspicion() {
    let start = || gossip_tokio::bind("127.0.0.1:0").cluster("paused");
    let first = start().start().await.unwrap();
    let second = start().seeds([first.local_addr()]).start().await.unwrap();
    let third = start().seeds([first.local_addr()]).start().await.unwrap();
    let nodes = [first, second, third];
    for node in &nodes {
        assert!(node.until(|node| node.live_peer_count() == 2).await);
    }
    let mut events = nodes[0].events();
    let before = nodes[0].now();

    sleep(Duration::from_secs(3_600)).await;

    assert!(nodes[0].now() >= before + Duration::from_secs(3_600));
    let suspected = |update| {
        matches!(
            update,
            Update::Event(Event::Member(
                MemberEvent::Suspected { .. } | MemberEvent::Failed { .. }
            ))
        )
    };
    assert!(!std::iter::from_fn(|| events.try_next()).any(suspected));
    let topic = nodes[0].topic("deploy");
    let mut heard = nodes[2].topic("deploy").subscribe();
    topic.publish("now").await.unwrap();
    assert!(heard.next().await.is_some());

    nodes[1].shutdown().await;
    assert!(
        nodes[0].until(|node| node.live_peer_count() == 1).await,
        "a crash is found in the test's time"
    );
}

#[tokio::test(start_paused = true)]
async fn timeout_of_ready_follows_the_paused_clock() {
    let start = || gossip_tokio::bind("127.0.0.1:0").cluster("paused");
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let node = start().seeds([silent.local_addr().unwrap()]).start().await.unwrap();
    let (begin, timeout) = (Instant::now(), Duration::from_millis(600_123));
    assert_eq!(node.ready(timeout).await, Err(NotReady::NoMember));
    let late = begin.elapsed().checked_sub(timeout).expect("it does not end early");
    assert!(late <= Duration::from_millis(2), "{late:?}");

    let seed = start().start().await.unwrap();
    node.set_seeds([seed.local_addr()]).unwrap();
    assert_eq!(node.ready(timeout).await, Ok(()));
}
