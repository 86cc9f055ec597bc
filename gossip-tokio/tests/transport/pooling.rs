//! Pooled request connections, in virtual time.

use std::time::Duration;

use gossip_tokio::testing::Network;
use gossip_tokio::{Event, MessageEvent, Update};
use tokio::time::sleep;

use crate::TIMEOUT;
use crate::nodes::cluster;

#[tokio::test(start_paused = true)]
async fn idle_connection_closes() {
    let network = Network::new(1);
    let nodes = cluster(&network, 2).await;
    sleep(Duration::from_secs(20)).await;
    let streams = network.open_connections();
    let _inbox = nodes[1].events();
    for _ in 0..10 {
        nodes[0].send_reliable(nodes[1].id(), "entry", TIMEOUT).await.unwrap();
        sleep(Duration::from_secs(4)).await;
        assert_eq!(network.open_connections(), streams + 1);
    }
    sleep(Duration::from_secs(2)).await;
    assert_eq!(network.open_connections(), streams);
}

#[tokio::test(start_paused = true)]
async fn payloads_arrive_once_across_idle_timeouts_and_resets() {
    let network = Network::new(1);
    let nodes = cluster(&network, 2).await;
    let mut events = nodes[1].events();
    let pauses = [1, 4_998, 4_999, 5_000, 5_001, 9_999, 10_000].into_iter().cycle();
    for (number, pause) in (0..70).zip(pauses) {
        nodes[0].send_reliable(nodes[1].id(), [number], TIMEOUT).await.unwrap();
        if number % 5 == 0 {
            network.reset_connections();
        }
        sleep(Duration::from_millis(pause)).await;
    }
    let received = std::iter::from_fn(|| events.try_next()).filter_map(|update| match update {
        Update::Event(Event::Message(MessageEvent::Received { payload, .. })) => Some(payload[0]),
        _ => None,
    });
    assert!(received.eq(0..70));
}
