use std::net::TcpListener;
use std::time::Duration;

use gossip_core::{CommandError, Delivery};
use gossip_driver::{Event, MessageEvent, SeedError, SendError};

use crate::Adapter;
use crate::adapter::{id, probeless_config};
use crate::wait::{TIMEOUT, done, event, message, until};

pub(super) fn burst_of_requests_is_served(adapter: Adapter) {
    let config = probeless_config();
    let burst = config.requests.max_in_flight;
    let nodes = adapter.cluster_with(3, config);
    let (_inbox, senders) = (nodes[0].events(), &nodes[1..]);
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
            });
            assert!(delivered, "{:?}", nodes[0].connection_stats());
        }
    }
    assert_eq!(nodes[0].connection_stats(), Default::default());
}

pub(super) fn failing_send_keeps_node_running(adapter: Adapter) {
    let (one, other) = (adapter.node(1).start().unwrap(), adapter.node(2).start().unwrap());
    // The socket refuses to send to a broadcast address and to another family.
    let seeds = ["255.255.255.255:1", "[::1]:1"].map(str::to_owned);
    let outcomes = done(one.join(seeds.into_iter().chain([other.local_addr().to_string()])));
    let (last, refused) = outcomes.split_last().unwrap();
    assert!(
        refused.iter().all(|seed| matches!(seed.result, Err(SeedError::Join(_) | SeedError::AddressFamily { .. }))),
        "{refused:?}"
    );
    assert!(matches!(last.result, Ok(id) if id == other.id()), "{last:?}");
    assert!(done(one.settled()));
}

pub(super) fn payloads_arrive_both_ways(adapter: Adapter) {
    let nodes = adapter.cluster(2);
    let mut events = [nodes[0].events(), nodes[1].events()];
    let large = vec![5; 100_000];
    for (from, to) in [(0, 1), (1, 0)] {
        let (sender, receiver) = (&nodes[from], nodes[to].id());
        sender.send(receiver, b"small", Delivery::Datagram).unwrap();
        assert_eq!(message(&mut events[to]), (sender.id(), b"small".to_vec()));

        let sent = sender.send(receiver, &large, Delivery::Request).unwrap();
        assert_eq!(message(&mut events[to]), (sender.id(), large.clone()));
        let outcome = event(&mut events[from], |event| match event {
            Event::Message(MessageEvent::Delivered { id }) => Some((id, true)),
            Event::Message(MessageEvent::Failed { id }) => Some((id, false)),
            _ => None,
        });
        assert_eq!(outcome, (sent, true));
    }

    let too_large = nodes[0].send(id(2), &large, Delivery::Datagram);
    assert!(matches!(too_large, Err(CommandError::TooLarge { .. })));
    assert_eq!(nodes[0].send(id(9), b"who?", Delivery::Datagram), Err(CommandError::UnknownMember));
    done(nodes[0].shutdown());
    assert_eq!(nodes[0].send(id(2), b"late", Delivery::Datagram), Err(CommandError::Stopped));
}

pub(super) fn refused_request_is_reported(adapter: Adapter) {
    let nodes = adapter.cluster(2);
    done(nodes[1].shutdown());
    // No socket listens there any more, which the node does not know yet.
    let mut events = nodes[0].events();
    let sent = nodes[0].send(id(2), b"anybody?", Delivery::Request).unwrap();
    let failed = event(&mut events, |event| match event {
        Event::Message(MessageEvent::Failed { id }) => Some(id),
        _ => None,
    });
    assert_eq!(failed, sent);
}

pub(super) fn delivered_payload_is_in_the_readers_queue(adapter: Adapter) {
    let nodes = adapter.cluster_with(2, probeless_config());
    let mut outcomes = nodes[0].events();
    let mut is_delivered = || {
        nodes[0].send(id(2), b"entry", Delivery::Request).unwrap();
        event(&mut outcomes, |event| match event {
            Event::Message(MessageEvent::Delivered { .. }) => Some(true),
            Event::Message(MessageEvent::Failed { .. }) => Some(false),
            _ => None,
        })
    };
    assert!(!is_delivered(), "nobody reads");
    // The snapshot takes one place.
    let (mut slow, _quick) = (nodes[1].events_with_capacity(3), nodes[1].events());
    assert_eq!([(); 3].map(|()| is_delivered()), [true, true, false]);
    assert_eq!([(); 2].map(|()| message(&mut slow).1), [b"entry"; 2]);
    assert!(is_delivered());
}

pub(super) fn reliable_send_waits_for_a_slow_reader(adapter: Adapter) {
    let nodes = adapter.cluster_with(2, probeless_config());
    let send = |payload: &[u8], timeout| nodes[0].send_reliable(id(2), payload, timeout);
    let unread = done(send(b"unread", Duration::from_millis(200)));
    assert!(matches!(unread, Err(SendError::Refused | SendError::Unconfirmed)), "{unread:?}");

    let sends: Vec<_> = (0..200).map(|number| send(&[number], TIMEOUT)).collect();
    let too_large = done(send(&vec![0; 1 << 20], TIMEOUT));
    assert_eq!(too_large, Err(SendError::Command(CommandError::TooLarge { limit: 1_048_494 })));
    let mut events = nodes[1].events_with_capacity(4);
    let payloads = std::iter::repeat_with(|| message(&mut events).1);
    let mut read: Vec<_> = payloads.filter(|it| it != b"unread").take(200).flatten().collect();
    read.sort_unstable();
    assert_eq!(read, Vec::from_iter(0..200));
    assert!(sends.into_iter().all(|send| done(send).is_ok()));

    done(nodes[1].shutdown());
    assert_eq!(done(send(b"anybody?", TIMEOUT)), Err(SendError::Unconfirmed));
}

pub(super) fn leave_waits_for_reliable_sends(adapter: Adapter) {
    let nodes = adapter.cluster(3);
    let (mut events, part) = (nodes[0].events(), vec![7; 100_000]);
    for _ in 0..40 {
        nodes[1].send(id(1), &part, Delivery::Request).unwrap();
    }
    done(nodes[1].leave());
    let sends: Vec<_> = (0..100).map(|_| nodes[2].send_reliable(id(1), &part, TIMEOUT)).collect();
    done(nodes[2].leave());
    assert!(sends.into_iter().all(|send| done(send).is_ok()));
    assert!((0..140).all(|_| message(&mut events).1 == part));
}

pub(super) fn stalled_member_takes_few_requests(adapter: Adapter) {
    let nodes = adapter.cluster_with(3, probeless_config());
    let (_inbox, mut events) = (nodes[2].events(), nodes[0].events());
    // The system accepts connections at the member's new address, and nobody reads them.
    let stalled = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = stalled.local_addr().unwrap();
    nodes[1].set_address(address).unwrap();
    until(&nodes[0], move |node| node.member(&id(2)).is_some_and(|it| *it.address() == address));
    for _ in 0..10 {
        let send = |_| nodes[0].send_reliable(id(2), "entry", Duration::from_millis(5));
        let sends: Vec<_> = (0..8).map(send).collect();
        assert!(sends.into_iter().all(|send| done(send).is_err()));
    }
    assert!(nodes[0].send(id(3), b"entry", Delivery::Request).is_ok());
    drop(stalled);
    let is_delivered = |event| match event {
        Event::Message(event) => Some(matches!(event, MessageEvent::Delivered { .. })),
        _ => None,
    };
    assert!(event(&mut events, is_delivered), "only the caller hears of a reliable send");
}

pub(super) fn withdrawn_send_is_not_retried(adapter: Adapter) {
    let nodes = adapter.cluster_with(2, probeless_config());
    drop(nodes[0].send_reliable(id(2), "withdrawn", TIMEOUT));
    until(&nodes[1], |node| node.stats().direct.payloads_refused > 0);
    let mut events = nodes[1].events();
    done(nodes[0].send_reliable(id(2), "next", TIMEOUT)).unwrap();
    assert_eq!(message(&mut events).1, b"next");
}
