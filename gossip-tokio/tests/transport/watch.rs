//! When a watch recomputes, in virtual time.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::{FutureExt, StreamExt, stream};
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
    let (evaluated, evaluations) = std::sync::mpsc::channel();
    let mut watch = nodes[0].watch(move |_| evaluated.send(()).unwrap());
    let mut changed = pin!(watch.changed());
    assert_eq!(changed.as_mut().now_or_never(), None);
    assert_eq!(evaluations.try_iter().count(), 2, "one for the watch and one for the wait");
    let begin = Instant::now();
    for _ in 0..500 {
        nodes[1].topic("news").publish("").await.unwrap();
        nodes[1].send(nodes[0].id(), b"", Delivery::Datagram).unwrap();
        let call = nodes[1].call(nodes[0].id(), "get", "key", TIMEOUT);
        done(calls.next()).await.unwrap().answer("value").unwrap();
        call.await.unwrap();
        assert_eq!(changed.as_mut().now_or_never(), None);
    }
    let count = evaluations.try_iter().count() as u128;
    assert!(count.abs_diff(begin.elapsed().as_millis() / 100) <= 1, "{count}");
}

#[tokio::test(start_paused = true)]
async fn new_wait_sees_application_state() {
    let nodes = cluster(&Network::new(1), 1).await;
    let state = Arc::new(AtomicU32::new(0));
    let captured = Arc::clone(&state);
    let mut watch = nodes[0].watch(move |_| captured.load(Ordering::Relaxed));
    state.store(1, Ordering::Relaxed);
    assert_eq!(watch.changed().now_or_never(), Some(true));
    state.store(2, Ordering::Relaxed);
    assert!(watch.wait_timeout(Duration::ZERO));
    assert!(!watch.wait_timeout(Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn wait_evaluates_again_before_it_times_out() {
    let nodes = cluster(&Network::new(1), 1).await;
    let mut values = ["old", "old", "new"].into_iter();
    let mut watch = nodes[0].watch(move |_| values.next());
    assert!(watch.wait_timeout(MILLISECOND));
    assert_eq!(*watch.get(), Some("new"));
}

#[tokio::test(start_paused = true)]
async fn counter_is_seen_after_the_last_input() {
    let nodes = cluster(&Network::new(1), 2).await;
    let _inbox = nodes[0].events();
    sleep(TIMEOUT).await;
    let mut requests = nodes[0].watch(|node| node.stats().traffic.requests_received);
    for _ in 0..20 {
        let mut changed = pin!(requests.changed());
        assert_eq!(changed.as_mut().now_or_never(), None);
        nodes[1].send_reliable(nodes[0].id(), "entry", TIMEOUT).await.unwrap();
        assert_eq!(timeout(101 * MILLISECOND, changed).await, Ok(true));
    }
}

#[tokio::test(start_paused = true)]
async fn changes_are_seen_at_once() {
    let nodes = cluster(&Network::new(1), 2).await;
    let watch = nodes[0]
        .watch(|node| (Vec::from_iter(node.members().cloned()), node.keys().iter().count()));
    // A new wait always evaluates, so the stream keeps one pending before each change.
    let mut changes =
        pin!(stream::unfold(watch, async |mut watch| Some((watch.changed().await, watch))));
    let mut changed = || std::iter::from_fn(|| changes.next().now_or_never()?).last();
    assert_eq!(changed(), None);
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
