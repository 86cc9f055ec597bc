//! Reliable sends and large calls across broken connections and outages, in virtual time.

use std::iter::from_fn;
use std::time::Duration;

use futures_util::future::join_all;
use gossip_tokio::direct::SendError;
use gossip_tokio::testing::{Link, Network};
use gossip_tokio::{CommandError, Delivery, Event, Events, Gossip, MessageEvent, Update};
use tokio::time::{Instant, sleep};

use crate::nodes::{address, udp_cluster};

const SECOND: Duration = Duration::from_secs(1);

/// Starts three nodes, and lets the connections of their joins close.
async fn quiet_cluster(network: &Network) -> Vec<Gossip> {
    network.set_latency(Duration::from_millis(5));
    let nodes = udp_cluster(network, 3).await;
    sleep(20 * SECOND).await;
    nodes
}

/// Starts sends from the first node to the second, and returns a future for their results.
fn send(
    nodes: &[Gossip],
    count: u8,
    timeout: Duration,
) -> impl Future<Output = Vec<Result<(), SendError>>> + use<> {
    join_all(
        (0..count).map(|number| nodes[0].send_reliable(nodes[1].id(), [number; 2_000], timeout)),
    )
}

#[track_caller]
fn assert_arrived_once(results: &[Result<(), SendError>], events: &mut Events) {
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    let received = from_fn(|| events.try_next()).filter_map(|update| match update {
        Update::Event(Event::Message(MessageEvent::Received { payload, .. })) => Some(payload[0]),
        _ => None,
    });
    let mut received = Vec::from_iter(received);
    received.sort_unstable();
    assert_eq!(received, Vec::from_iter(0..results.len() as u8));
}

#[tokio::test(start_paused = true)]
async fn sends_outlast_a_broken_connection_at_any_moment() {
    for fault in [Network::reset_connections, Network::forget_connections] {
        for (is_reused, delay) in
            [false, true].into_iter().flat_map(|it| (0..8).map(move |delay| (it, 3 * delay)))
        {
            let network = Network::new(1);
            let nodes = quiet_cluster(&network).await;
            let mut events = nodes[1].events();
            if is_reused {
                assert_arrived_once(&send(&nodes, 100, SECOND).await, &mut events);
            }
            let sends = send(&nodes, 40, if is_reused { 3 } else { 15 } * SECOND);
            sleep(Duration::from_millis(delay)).await;
            fault(&network);
            assert_arrived_once(&sends.await, &mut events);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn large_calls_outlast_forgotten_connections() {
    let network = Network::new(1);
    let nodes = quiet_cluster(&network).await;
    let mut questions = nodes[1].questions("echo");
    tokio::spawn(async move {
        while let Some(question) = questions.next().await {
            let answer = question.payload.clone();
            question.answer(answer).unwrap();
        }
    });
    for _ in 0..2 {
        let calls = (0..64).map(|_| nodes[0].call(nodes[1].id(), "echo", [7; 4_000], 8 * SECOND));
        assert!(join_all(calls).await.iter().all(Result::is_ok));
        network.forget_connections();
    }
}

#[tokio::test(start_paused = true)]
async fn sends_outlast_an_outage_that_marks_their_member_as_dead() {
    for (seconds, delay) in [(5, 0), (8, 0), (8, 12)] {
        let network = Network::new(1);
        let nodes = quiet_cluster(&network).await;
        let mut events = nodes[1].events();
        let sends = send(&nodes, 100, 30 * SECOND);
        sleep(Duration::from_millis(delay)).await;
        network.partition([address(2)]);
        sleep(seconds * SECOND).await;
        assert_eq!(send(&nodes, 1, SECOND).await, [Err(SendError::Command(CommandError::NotLive))]);
        network.heal();
        assert_arrived_once(&sends.await, &mut events);
    }
}

#[tokio::test(start_paused = true)]
async fn queued_send_outlasts_an_outage_in_which_earlier_sends_time_out() {
    let network = Network::new(1);
    let nodes = quiet_cluster(&network).await;
    let mut events = nodes[1].events();
    network.partition([address(2)]);
    let earlier = send(&nodes, 16, 10 * SECOND);
    let queued = send(&nodes, 1, 60 * SECOND);
    assert_eq!(earlier.await, [Err(SendError::Unconfirmed); 16]);
    assert_eq!(nodes[0].live_peer_count(), 1);
    network.heal();
    assert_arrived_once(&queued.await, &mut events);
}

#[tokio::test(start_paused = true)]
async fn send_ends_at_a_death_only_if_connections_are_refused() {
    for (is_refused, grace) in [(true, Duration::ZERO), (false, 10 * SECOND)] {
        let network = Network::new(1);
        let nodes = quiet_cluster(&network).await;
        if is_refused {
            nodes[1].shutdown().await;
        } else {
            network.power_off(address(2));
        }
        let sends = send(&nodes, 17, 60 * SECOND);
        nodes[0].until(|node| node.live_peer_count() == 1).await;
        let died_at = Instant::now();
        let results = sends.await;
        let unsent = Err(SendError::Command(CommandError::NotLive));
        let started = if is_refused { unsent } else { Err(SendError::Unconfirmed) };
        assert_eq!(results[..16], [started; 16]);
        assert_eq!(results[16], unsent);
        assert!(
            died_at.elapsed().abs_diff(grace) < Duration::from_millis(20),
            "{:?}",
            died_at.elapsed()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn queued_send_ends_at_a_refusal_although_nobody_waits_for_earlier_sends() {
    let network = Network::new(1);
    let nodes = quiet_cluster(&network).await;
    nodes[1].shutdown().await;
    let _earlier = send(&nodes, 16, SECOND / 10);
    assert_eq!(send(&nodes, 1, 9 * SECOND).await, [Err(SendError::Command(CommandError::NotLive))]);
}

#[tokio::test(start_paused = true)]
async fn slow_transfer_is_not_mistaken_for_a_stall() {
    let network = Network::new(1);
    let nodes = quiet_cluster(&network).await;
    let _inbox = nodes[1].events();
    network.set_rate_limit([address(1)], Some(Link::mbit(0.25)));
    // The second payload takes over three quarters of its timeout, on a connection that has seen only a smaller one.
    for len in [263_000, 1_000_000] {
        nodes[0].send_reliable(nodes[1].id(), vec![7; len], 42 * SECOND).await.unwrap();
    }
    assert_eq!(nodes[1].stats().received.direct.payload, 2);
    assert!(nodes[0].stats().traffic.frame_bytes_sent < 1_300_000);
}

#[tokio::test(start_paused = true)]
async fn sends_that_share_a_slow_link_are_not_mistaken_for_stalls() {
    let network = Network::new(1);
    let nodes = udp_cluster(&network, 11).await;
    let _inboxes = Vec::from_iter(nodes.iter().map(Gossip::events));
    sleep(20 * SECOND).await;
    network.set_rate_limit([address(1)], Some(Link::mbit(1.0)));
    let send = |to: &Gossip| nodes[0].send_reliable(to.id(), [7; 50_000], 10 * SECOND);
    for to in &nodes[1..] {
        send(to).await.unwrap();
    }
    assert!(join_all(nodes[1..].iter().map(send)).await.iter().all(Result::is_ok));
    assert!(nodes[0].stats().traffic.frame_bytes_sent < 1_040_000);
}

#[tokio::test(start_paused = true)]
async fn senders_that_share_the_receivers_link_are_not_mistaken_for_stalls() {
    let network = Network::new(1);
    let nodes = udp_cluster(&network, 4).await;
    let _inbox = nodes[0].events();
    sleep(20 * SECOND).await;
    let send = |from: &Gossip| from.send_reliable(nodes[0].id(), vec![7; 60_000], 10 * SECOND);
    for from in &nodes[1..] {
        send(from).await.unwrap();
    }
    // Each connection has been fast, and now falls silent for over 3 s, because its payload fits into the buffers.
    network.set_rate_limit([address(1)], Some(Link::mbit(0.45).queue(SECOND)));
    assert!(join_all(nodes[1..].iter().map(send)).await.iter().all(Result::is_ok));
    assert!(nodes[1..].iter().all(|node| node.stats().sent.direct.payload == 2));
}

#[tokio::test(start_paused = true)]
async fn send_that_waits_behind_plain_sends_ends_at_the_death() {
    let network = Network::new(1);
    let nodes = quiet_cluster(&network).await;
    nodes[1].shutdown().await;
    for _ in 0..16 {
        nodes[0].send(nodes[1].id(), b"job", Delivery::Request).unwrap();
    }
    assert_eq!(send(&nodes, 1, 9 * SECOND).await, [Err(SendError::Command(CommandError::NotLive))]);
}

#[tokio::test(start_paused = true)]
async fn send_that_a_death_has_ended_is_not_written_later() {
    let network = Network::new(1);
    let nodes = quiet_cluster(&network).await;
    let mut events = nodes[1].events();
    network.partition([address(2)]);
    assert_eq!(send(&nodes, 1, 60 * SECOND).await, [Err(SendError::Unconfirmed)]);
    sleep(SECOND).await;
    network.heal();
    sleep(60 * SECOND).await;
    assert_arrived_once(&[], &mut events);
}
