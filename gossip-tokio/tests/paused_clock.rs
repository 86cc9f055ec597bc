//! Nodes in a test whose clock stands still: its hours take moments, and pass for the nodes as well.

use std::time::Duration;

use gossip_tokio::error::NotReady;
use gossip_tokio::testing::Network;
use gossip_tokio::{Event, MemberEvent, Scope, Update};
use tokio::time::{Instant, sleep, timeout};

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

    sleep(Duration::from_hours(1)).await;

    assert!(nodes[0].now() >= before + Duration::from_hours(1));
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
    let begin = Instant::now();
    let timeout = Duration::from_millis(600_123);
    assert_eq!(node.ready(timeout).await, Err(NotReady::NoMember));
    let late = begin.elapsed().checked_sub(timeout).expect("it does not end early");
    assert!(late <= Duration::from_millis(2), "{late:?}");

    let seed = start().start().await.unwrap();
    node.set_seeds([seed.local_addr()]).unwrap();
    assert_eq!(node.ready(timeout).await, Ok(()));
}

/// Fails if the clock advances while `step` runs.
async fn instantly<T>(step: impl Future<Output = T>) -> T {
    timeout(Duration::from_millis(1), step).await.expect("the clock waits")
}

#[tokio::test(start_paused = true)]
async fn files_take_no_time() {
    let folder = tempfile::tempdir().unwrap();
    let start = || {
        let builder = gossip_tokio::bind("127.0.0.1:0").cluster("paused files");
        builder
            .snapshot(folder.path().join("snapshot"))
            .keys_file(folder.path().join("keys"))
            .start()
    };
    let node = instantly(start()).await.unwrap();
    node.keys().set(Scope::Shared, "limit", "100").unwrap();
    instantly(node.shutdown()).await;
    let node = instantly(start()).await.unwrap();
    assert!(node.keys().get_shared("limit").is_some());
}

#[tokio::test(start_paused = true)]
async fn lookups_take_no_time() {
    let _node = instantly(gossip_tokio::bind("localhost:0").start()).await.unwrap();
    let _member = instantly(gossip_tokio::swarm("localhost:0").start()).await.unwrap();

    let network = Network::new(1);
    let seed = network.bind("127.0.0.1:1").start().await.unwrap();
    let _configured = network.bind("127.0.0.1:2").seeds(["localhost:1"]).start().await.unwrap();
    let joining = network.bind("127.0.0.1:3").start().await.unwrap();
    let _join = joining.join(["localhost:1"]);
    sleep(Duration::from_millis(50)).await;
    assert_eq!(seed.live_peer_count(), 2);
}

#[cfg(unix)]
#[test]
fn stuck_start_blocks_neither_a_real_clock_runtime_nor_its_shutdown() {
    let folder = tempfile::tempdir().unwrap();
    let fifo = folder.path().join("snapshot");
    assert!(std::process::Command::new("mkfifo").arg(&fifo).status().unwrap().success());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut starting = gossip_tokio::bind("127.0.0.1:0").snapshot(&fifo).start();
    assert!(runtime.block_on(futures_util::future::poll_immediate(&mut starting)).is_none());
    // This returns once the node has opened the FIFO, whose read then blocks.
    let writer = std::fs::File::create(&fifo).unwrap();
    drop(runtime);
    drop(folder);
    drop(writer);
}
