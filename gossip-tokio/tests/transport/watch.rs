//! When a watch recomputes, in virtual time.

use std::time::Duration;

use futures_util::FutureExt;
use gossip_tokio::testing::Network;
use gossip_tokio::{Delivery, Scope};
use tokio::time::{Instant, sleep, timeout};

use crate::nodes::{address, cluster};
use crate::{TIMEOUT, done};

const MILLISECOND: Duration = Duration::from_millis(1);

#[tokio::test(start_paused = true)]
async fn traffic_causes_ten_evaluations_per_second() {
    let nodes = cluster(&Network::new(1), 2).await;
    let mut calls = nodes[0].questions("get");
    sleep(TIMEOUT).await;
    let mut numbers = 0_u128..;
    let mut evaluations = nodes[0].watch(move |_| numbers.next().unwrap());
    let begin = Instant::now();
    for _ in 0..500 {
        nodes[1].topic("news").publish("").await.unwrap();
        nodes[1].send(nodes[0].id(), b"", Delivery::Datagram).unwrap();
        let call = nodes[1].call(nodes[0].id(), "get", "key", TIMEOUT);
        done(calls.next()).await.unwrap().answer("value").unwrap();
        call.await.unwrap();
        evaluations.changed().now_or_never();
    }
    assert!(evaluations.get().abs_diff(begin.elapsed().as_millis() / 100) <= 1, "{evaluations:?}");
}

#[tokio::test(start_paused = true)]
async fn counter_is_seen_after_the_last_input() {
    let nodes = cluster(&Network::new(1), 2).await;
    let _inbox = nodes[0].events();
    sleep(TIMEOUT).await;
    let mut requests = nodes[0].watch(|node| node.stats().traffic.requests_received);
    for _ in 0..20 {
        nodes[1].send_reliable(nodes[0].id(), "entry", TIMEOUT).await.unwrap();
        assert_eq!(timeout(101 * MILLISECOND, requests.changed()).await, Ok(true));
    }
}

#[tokio::test(start_paused = true)]
async fn changes_are_seen_at_once() {
    let nodes = cluster(&Network::new(1), 2).await;
    let mut watch = nodes[0]
        .watch(|node| (Vec::from_iter(node.members().cloned()), node.keys().iter().count()));
    let mut changed = || watch.changed().now_or_never();
    nodes[0].set_tag("role", "a").unwrap();
    assert_eq!(changed(), Some(true));
    nodes[0].remove_tag("role").unwrap();
    assert_eq!(changed(), Some(true));
    nodes[0].keys().set(Scope::Own, "local", "").unwrap();
    assert_eq!(changed(), Some(true));

    nodes[1].keys().set(Scope::Shared, "remote", "").unwrap();
    done(nodes[0].until(|node| node.keys().get_shared(b"remote").is_some())).await;
    assert_eq!(changed(), Some(true));
    drop(nodes[1].leave());
    done(nodes[0].until(|node| node.live_peer_count() == 0)).await;
    assert_eq!(changed(), Some(true));
    nodes[0].forget(nodes[1].id()).unwrap();
    assert_eq!(changed(), Some(true));
    nodes[0].set_address(address(9)).unwrap();
    assert_eq!(changed(), Some(true));
    assert_eq!(changed(), None);
}

#[tokio::test(start_paused = true)]
async fn stop_ends_the_wait_right_after_a_change() {
    let nodes = cluster(&Network::new(1), 1).await;
    let mut watch = nodes[0].watch(|_| ());
    let waiting = tokio::spawn(async move { watch.changed().await });
    nodes[0].set_tag("role", "a").unwrap();
    sleep(MILLISECOND).await;
    nodes[0].shutdown().await;
    assert!(!done(waiting).await.unwrap());
}
