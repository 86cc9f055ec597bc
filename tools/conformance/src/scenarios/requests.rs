use std::net::TcpListener;
use std::time::Duration;

use gossip_core::{CommandError, Delivery};
use gossip_driver::{Event, MessageEvent};
use gossip_driver::error::{SeedError};

use crate::Adapter;
use crate::adapter::{id, probeless_config, short_join_config};
use crate::ports::with_own_port;
use crate::wait::{TIMEOUT, answered_join, done, event, message, until};

pub(super) fn failing_send_keeps_node_running(adapter: Adapter) {
    let one = adapter.node(1).config(short_join_config()).start().unwrap();
    let other = adapter.node(2).start().unwrap();
    // The socket refuses to send to a broadcast address and to another family.
    let seeds =
        ["255.255.255.255:1", "[::1]:1", &other.local_addr().to_string()].map(str::to_owned);
    let outcomes = answered_join(&one, &seeds);
    let (last, refused) = outcomes.split_last().unwrap();
    assert!(
        refused.iter().all(|seed| matches!(
            seed.result,
            Err(SeedError::Join(_) | SeedError::AddressFamily { .. })
        )),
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
        let sender = &nodes[from];
        let receiver = nodes[to].id();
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

pub(super) fn leave_waits_for_reliable_sends(adapter: Adapter) {
    let nodes = adapter.cluster(3);
    let mut events = nodes[0].events();
    let part = vec![7; 100_000];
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
    let _inbox = nodes[2].events();
    let mut events = nodes[0].events();
    // The system accepts connections at the member's new address, and nobody reads them.
    let stalled = TcpListener::bind(with_own_port("127.0.0.1")).unwrap();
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
