use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use gossip_core::{CommandError, Delivery, OnConflict, Status};
use gossip_driver::{Event, Gossip, Member, MemberEvent, Node};

use crate::Adapter;
use crate::adapter::{tolerant_config, epoch, id, own_address, probeless_config, fast_detection_config};
use crate::wait::{TIMEOUT, done, ended, event, joins, message, sees, until};

pub(super) fn crash_is_noticed(adapter: Adapter) {
    let nodes = adapter.cluster_with(3, fast_detection_config());
    let mut events = nodes[0].events();
    done(nodes[1].shutdown());

    // On a busy machine other nodes may be suspected as well.
    event(&mut events, |event| match event {
        Event::Member(MemberEvent::Suspected { member }) => (member.id() == id(2)).then_some(()),
        _ => None,
    });
    event(&mut events, |event| match event {
        Event::Member(MemberEvent::Failed { member, .. }) => (member.id() == id(2)).then_some(()),
        _ => None,
    });
    sees(&nodes[2], id(2), Status::Dead);

    assert_eq!(nodes[0].forget(id(1)), Err(CommandError::Live));
    nodes[0].forget(id(2)).unwrap();
    event(&mut events, |event| match event {
        Event::Member(MemberEvent::Forgotten { id: forgotten }) => {
            (forgotten == id(2)).then_some(())
        }
        _ => None,
    });
    assert!(nodes[0].member(&id(2)).is_none());
}

pub(super) fn last_handle_dropped_stops_node(adapter: Adapter) {
    let stays = adapter.node(1).config(fast_detection_config()).start().unwrap();
    let address = own_address();
    let node = adapter.bind(address).id(id(2)).config(fast_detection_config()).start().unwrap();
    joins(&node, &stays);
    sees(&stays, id(2), Status::Up);

    let (clone, mut events) = (node.clone(), node.events());
    drop(node);
    assert!(adapter.bind(address).start().is_err(), "a clone keeps it running");
    drop(clone);
    // A subscription does not keep the node running, and ends.
    ended(&mut events);
    // The next node at that port is of another cluster, so that it is not taken for a third member.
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
    let moves = adapter.bind("0.0.0.0:0").id(id(2)).advertise("127.0.0.1:0").start().unwrap();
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

pub(super) fn nodes_agree_on_tags_and_owners(adapter: Adapter) {
    let nodes = adapter.cluster(3);
    let tagged = adapter.node(4).tags([("zone", "a"), ("port", "1")]).start().unwrap();
    joins(&tagged, &nodes[1]);
    tagged.set_tag("port", "2").unwrap();
    tagged.remove_tag("zone").unwrap();
    let id = tagged.id();
    let is_known = move |node: &Node| {
        node.live_peer_count() == 3
            && node.member(&id).is_some_and(|member| member.tags().eq([("port", "2")]))
    };
    for node in &nodes {
        until(node, is_known);
        assert_eq!(node.live_members().len(), 4);
        assert_eq!(node.member(&id).unwrap().tag("zone"), None);
    }
    until(&tagged, |node| node.live_peer_count() == 3);

    for key in 0..64u8 {
        let owners = tagged.owners_of([key], 3);
        assert_eq!(owners.len(), 3);
        for node in &nodes {
            assert_eq!(node.owner_of([key]).as_ref(), owners.first());
            assert_eq!(node.owners_of([key], 3), owners);
            let with_port = node.owners([key]).among(|member| member.tag("port").is_some());
            assert_eq!(with_port.take(3), [tagged.local()]);
            let apart = node.owners([key]).weighted("none").apart("port").take(2);
            assert!(apart[0] == owners[0] && apart.contains(&tagged.local()));
        }
    }

    tagged.set_meta(b"zone=a").unwrap();
    assert_eq!(tagged.set_tag("zone", "a"), Err(CommandError::NotTags));
    assert_eq!(tagged.remove_tag("zone"), Err(CommandError::NotTags));
    let error = tagged.send(id, b"hello", Delivery::Datagram);
    assert_eq!(error, Err(CommandError::Ourselves));
}

pub(super) fn stopped_node_owns_nothing(adapter: Adapter) {
    let owns = |node: &Gossip| {
        let is_own = |owner: &Member| owner.id() == node.id();
        [
            (0..64u8).any(|key| node.owner_of([key]).as_ref().is_some_and(is_own)),
            node.owners_of("job", 9).iter().any(is_own),
            node.owners("job").weighted("size").take(9).iter().any(is_own),
            node.read(|node| node.owners_of("job", 9).into_iter().any(is_own)),
        ]
    };
    for stop in [Gossip::shutdown, Gossip::leave] {
        let nodes = adapter.cluster(2);
        assert_eq!(owns(&nodes[0]), [true; 4]);
        done(stop(&nodes[0]));
        assert_eq!(owns(&nodes[0]), [false; 4]);
    }

    let config = tolerant_config().with(|config| config.on_conflict = OnConflict::Stop);
    let start = |number| adapter.node(1).epoch(epoch(number)).config(config.clone()).start();
    let (older, newer) = (start(1).unwrap(), start(2).unwrap());
    drop(newer.join([older.local_addr()]));
    done(older.stopped());
    assert_eq!((owns(&older), owns(&newer)), ([false; 4], [true; 4]));
}

pub(super) fn restart_begins_new_life(adapter: Adapter) {
    let nodes = adapter.cluster(3);
    done(nodes[1].shutdown());
    let reborn = adapter.node(2).epoch(epoch(2)).start().unwrap();
    joins(&reborn, &nodes[0]);

    let address = reborn.local_addr();
    for node in [&nodes[0], &nodes[2], &reborn] {
        until(node, move |node| {
            node.members().count() == 3
                && node.members().all(|member| member.status() == Status::Up)
                && node.member(&id(2)).is_some_and(|member| {
                    member.epoch() == epoch(2) && *member.address() == address
                })
        });
    }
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

pub(super) fn name_is_a_tag_beside_the_others(adapter: Adapter) {
    let node = adapter.node(1).name("web-1").tags([("zone", "a")]).start().unwrap().local();
    assert_eq!((node.name(), node.tag("zone")), (Some("web-1"), Some("a")));
    let started = adapter.node(1).name("web-1").meta("other bytes").start();
    assert!(matches!(started, Err(gossip_driver::Error::NameWithMeta)));
}
