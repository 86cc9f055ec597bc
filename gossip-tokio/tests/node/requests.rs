//! Reliable delivery and its backpressure.

use std::time::Duration;

use gossip_core::{CommandError, Delivery};
use gossip_driver::direct::SendError;
use gossip_driver::{Event, MessageEvent};

use crate::net::{Net, id, probeless_config};
use crate::wait::{TIMEOUT, done, event, message, until};

#[tokio::test(start_paused = true)]
async fn burst_of_requests_is_served() {
    let net = Net::new();
    let config = probeless_config();
    let burst = config.requests.max_in_flight;
    let nodes = net.cluster_with(3, config).await;
    let _inbox = nodes[0].events();
    let senders = &nodes[1..];
    let mut events: Vec<_> = senders.iter().map(|node| node.events()).collect();
    for node in senders {
        for _ in 0..burst {
            node.send(id(1), b"at once", Delivery::Request).unwrap();
        }
    }
    // Together these are twice as many as one node serves at a time.
    for events in &mut events {
        for _ in 0..burst {
            let delivered = event(events, |event| match event {
                Event::Message(MessageEvent::Delivered { .. }) => Some(true),
                Event::Message(MessageEvent::Failed { .. }) => Some(false),
                _ => None,
            })
            .await;
            assert!(delivered, "{:?}", nodes[0].connection_stats());
        }
    }
    assert_eq!(nodes[0].connection_stats(), Default::default());
}

#[tokio::test(start_paused = true)]
async fn delivered_payload_is_in_the_readers_queue() {
    let net = Net::new();
    let nodes = net.cluster_with(2, probeless_config()).await;
    let mut outcomes = nodes[0].events();
    let mut is_delivered = async || {
        nodes[0].send(id(2), b"entry", Delivery::Request).unwrap();
        event(&mut outcomes, |event| match event {
            Event::Message(MessageEvent::Delivered { .. }) => Some(true),
            Event::Message(MessageEvent::Failed { .. }) => Some(false),
            _ => None,
        })
        .await
    };
    assert!(!is_delivered().await, "nobody reads");
    // The snapshot takes one place.
    let mut slow = nodes[1].events_with_capacity(3);
    let _quick = nodes[1].events();
    for expected in [true, true, false] {
        assert_eq!(is_delivered().await, expected);
    }
    for _ in 0..2 {
        assert_eq!(message(&mut slow).await.1, b"entry");
    }
    assert!(is_delivered().await);
}

#[tokio::test(start_paused = true)]
async fn reliable_send_waits_for_a_slow_reader() {
    let net = Net::new();
    let nodes = net.cluster_with(2, probeless_config()).await;
    let send = |payload: &[u8], timeout| nodes[0].send_reliable(id(2), payload, timeout);
    let unread = done(send(b"unread", Duration::from_millis(200))).await;
    assert!(matches!(unread, Err(SendError::Refused | SendError::Unconfirmed)), "{unread:?}");

    let sends: Vec<_> = (0..200).map(|number| send(&[number], TIMEOUT)).collect();
    let too_large = done(send(&vec![0; 1 << 20], TIMEOUT)).await;
    assert_eq!(too_large, Err(SendError::Command(CommandError::TooLarge { limit: 1_048_494 })));
    let mut events = nodes[1].events_with_capacity(4);
    let mut read = Vec::new();
    while read.len() < 200 {
        let (_, payload) = message(&mut events).await;
        if payload != b"unread" {
            read.extend(payload);
        }
    }
    read.sort_unstable();
    assert_eq!(read, Vec::from_iter(0..200));
    for send in sends {
        done(send).await.unwrap();
    }

    done(nodes[1].shutdown()).await;
    assert_eq!(done(send(b"anybody?", TIMEOUT)).await, Err(SendError::Unconfirmed));
}

#[tokio::test(start_paused = true)]
async fn cancelled_send_is_not_retried() {
    let net = Net::new();
    let nodes = net.cluster_with(2, probeless_config()).await;
    drop(nodes[0].send_reliable(id(2), "withdrawn", TIMEOUT));
    until(&nodes[1], |node| node.stats().direct.payloads_refused > 0).await;
    let mut events = nodes[1].events();
    done(nodes[0].send_reliable(id(2), "next", TIMEOUT)).await.unwrap();
    assert_eq!(message(&mut events).await.1, b"next");
}
