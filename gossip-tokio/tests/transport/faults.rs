//! Clusters over an application's transport that fails, under a paused clock.

use std::sync::Arc;
use std::time::Duration;

use gossip_tokio::topics::TopicUpdate;
use gossip_tokio::{Config, Gossip};
use tokio::time::{Instant, sleep};

use crate::memory::{Network, address};
use crate::{TIMEOUT, converge, done, metric, suspects};

#[tokio::test(start_paused = true)]
async fn streams_are_renewed_each_hour_without_loss() {
    let nodes = Arc::new(Network::default()).cluster(3).await;
    let mut events: Vec<_> = nodes.iter().map(Gossip::events).collect();
    sleep(Duration::from_secs(3_700)).await;
    for (node, events) in nodes.iter().zip(&mut events) {
        assert_eq!(suspects(events), []);
        let metrics = ["dialed", "failed", "datagrams_dropped", "outgoing", "incoming"];
        assert_eq!(metrics.map(|name| metric(node, name)), [4, 0, 0, 2, 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn proxy_that_cuts_connections_causes_no_suspicion_and_no_gap() {
    let network = Arc::new(Network::behind_proxy());
    // More nodes than one source has slots.
    let nodes = network.cluster(8).await;
    let mut events: Vec<_> = nodes.iter().map(Gossip::events).collect();
    let mut subscription = nodes[7].topic("orders").subscribe();
    for number in 0..200_u8 {
        nodes[0].topic("orders").publish([number]).await.unwrap();
        if number % 20 == 0 {
            network.reset();
        }
        let received = done(subscription.next()).await;
        assert!(
            matches!(&received, Some(TopicUpdate::Message(it)) if *it.payload == [number]),
            "{received:?}"
        );
        sleep(Duration::from_millis(100)).await;
    }
    assert!(metric(&nodes[0], "failed") >= 10);
    assert!(events.iter_mut().all(|events| suspects(events).is_empty()));
}

#[tokio::test(start_paused = true)]
async fn stalled_member_has_a_bounded_queue_and_delays_no_other() {
    let network = Arc::new(Network::default());
    let nodes = network.cluster(4).await;
    let (mut events, mut subscription) = (nodes[0].events(), nodes[1].topic("bulk").subscribe());
    network.isolate(Some(address(4)));
    let mut longest_queue = 0;
    for _ in 0..2_000 {
        let _ = nodes[0].send(nodes[3].id(), &[0; 1_000], gossip_tokio::Delivery::Datagram);
        done(nodes[0].topic("bulk").publish([0; 1_000])).await.unwrap();
        assert!(matches!(done(subscription.next()).await, Some(TopicUpdate::Message(_))));
        longest_queue = longest_queue.max(metric(&nodes[0], "queued_bytes"));
    }
    assert!((200 << 10..260 << 10).contains(&longest_queue), "{longest_queue}");
    assert!(metric(&nodes[0], "datagrams_dropped") > 1_000);
    converge(&nodes[..3]).await;
    assert!(suspects(&mut events).iter().all(|suspect| *suspect == address(4)));
}

#[tokio::test(start_paused = true)]
async fn cluster_heals_after_a_partition() {
    let network = Arc::new(Network::default());
    let nodes = network.cluster(5).await;
    network.isolate(Some(address(5)));
    sleep(Duration::from_secs(300)).await;
    assert!(nodes[0].live_peer_count() == 3 && nodes[4].read(|node| node.is_isolated()));
    network.isolate(None);
    let healed = Instant::now();
    converge(&nodes).await;
    assert!(healed.elapsed() <= Duration::from_secs(15), "{:?}", healed.elapsed());
}

#[tokio::test(start_paused = true)]
async fn node_without_requests_has_streams_and_serves_no_request() {
    let network = Arc::new(Network::default());
    let config = Config::lan().with(|config| config.requests.enabled = false);
    let nodes = [network.node(1).config(config), network.node(2)].map(|builder| builder.start());
    let nodes = futures_util::future::try_join_all(nodes).await.unwrap();
    converge(&nodes).await;
    let _events = nodes[0].events();
    assert!(nodes[1].send_reliable(nodes[0].id(), "bulk", TIMEOUT).await.is_err());
    assert_eq!(nodes[0].stats().traffic.requests_received, 0);
}

#[tokio::test(start_paused = true)]
async fn stopped_node_has_dropped_its_transport() {
    let network = Arc::new(Network::default());
    let nodes = network.cluster(2).await;
    network.isolate(Some(address(2)));
    sleep(Duration::from_secs(5)).await;
    let begin = Instant::now();
    nodes[0].shutdown().await;
    assert!(begin.elapsed() <= Duration::from_millis(1_010), "a stalled dial delays it briefly");
    assert_eq!(Arc::strong_count(&network), 2, "this test and the other node");
}
