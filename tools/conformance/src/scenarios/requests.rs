use gossip_core::{CommandError, Delivery};
use gossip_driver::{Event, MessageEvent, SeedError};

use crate::Adapter;
use crate::adapter::{id, probeless_config};
use crate::wait::{done, event, message};

pub(super) fn burst_of_requests_is_served(adapter: Adapter) {
    let config = probeless_config();
    let burst = config.requests.max_in_flight;
    let nodes = adapter.cluster_with(3, config);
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
            });
            assert!(delivered);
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
        refused.iter().all(|seed| matches!(seed.result, Err(SeedError::Join(_)))),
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
