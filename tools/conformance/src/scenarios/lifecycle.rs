use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use gossip_core::{CommandError, Delivery, Status};
use gossip_driver::{Event, MemberEvent};

use crate::Adapter;
use crate::adapter::{fast_detection_config, id, own_address, probeless_config};
use crate::ports::with_own_port;
use crate::wait::{TIMEOUT, done, ended, event, joins, message, sees, until};

pub(super) fn last_handle_dropped_stops_node(adapter: Adapter) {
    let stays = adapter.node(1).config(fast_detection_config()).start().unwrap();
    let address = own_address();
    let node = adapter.bind(address).id(id(2)).config(fast_detection_config()).start().unwrap();
    joins(&node, &stays);
    sees(&stays, id(2), Status::Up);

    let clone = node.clone();
    let mut events = node.events();
    drop(node);
    assert!(adapter.bind(address).start().is_err(), "a clone keeps it running");
    drop(clone);
    // A subscription does not keep the node running, and ends.
    ended(&mut events);
    // The next node at that port belongs to another cluster, so that it is not taken for a third member.
    let next = adapter.bind(address).cluster("another").start();
    drop(next.expect("the port is free again"));
    sees(&stays, id(2), Status::Dead);
}

/// Another address of this host.
const ELSEWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));

pub(super) fn members_follow_address_change(adapter: Adapter) {
    if UdpSocket::bind((ELSEWHERE, 0)).is_err() {
        return eprintln!("skipped: this host has no address {ELSEWHERE}");
    }
    let stays = adapter.node(1).start().unwrap();
    let moves =
        adapter.bind(with_own_port("0.0.0.0")).insecure().id(id(2)).advertise("127.0.0.1:0").start().unwrap();
    joins(&moves, &stays);

    let there = SocketAddr::new(ELSEWHERE, moves.local_addr().port());
    moves.set_address(there).unwrap();
    until(&stays, move |node| node.member(&id(2)).is_some_and(|member| *member.address() == there));
    let mut events = moves.events();
    for delivery in [Delivery::Datagram, Delivery::Request] {
        stays.send(id(2), b"there?", delivery).unwrap();
        assert_eq!(message(&mut events), (id(1), b"there?".to_vec()));
    }
}

pub(super) fn members_see_leaver_leave(adapter: Adapter) {
    let nodes = adapter.cluster(3);
    let mut events = nodes[0].events();
    done(nodes[1].leave());

    let end = event(&mut events, |event| match event {
        Event::Member(MemberEvent::Left { member })
        | Event::Member(MemberEvent::Failed { member, .. }) => Some((member.id(), member.status())),
        _ => None,
    });
    assert_eq!(end, (id(2), Status::Left));
    sees(&nodes[2], id(2), Status::Left);

    assert_eq!(nodes[1].set_meta(b"too late"), Err(CommandError::Stopped));
    done(nodes[1].leave());
    done(nodes[1].shutdown());
}

pub(super) fn watch_yields_when_value_differs(adapter: Adapter) {
    let node = adapter.node(1).config(probeless_config()).start().unwrap();
    let other = adapter.node(2).config(probeless_config()).start().unwrap();
    let mut peers = node.watch(|node| node.live_peer_count());
    let mut meta = node.watch(|node| node.member(&id(2)).map(|member| member.meta().to_vec()));
    assert_eq!((*peers.get(), meta.get()), (0, &None));
    let mut cx = Context::from_waker(Waker::noop());
    assert_eq!(pin!(peers.changed()).poll(&mut cx), Poll::Pending);

    joins(&other, &node);
    assert!(peers.wait_timeout(TIMEOUT));
    assert_eq!(*peers.get(), 1);
    assert!(meta.wait());
    assert_eq!(meta.get(), &Some(Vec::new()));

    other.set_meta(b"new").unwrap();
    until(&node, |node| node.members().any(|member| member.meta() == b"new"));
    assert!(!peers.wait_timeout(Duration::from_millis(1)), "the number of members is the same");
    assert_eq!(pin!(meta.changed()).poll(&mut cx), Poll::Ready(true));
    assert_eq!(meta.get(), &Some(b"new".to_vec()));

    done(node.shutdown());
    assert!(!peers.wait());
    assert_eq!(pin!(peers.changed()).poll(&mut cx), Poll::Ready(false));
    assert_eq!(*peers.get(), 1);
}
