use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{io, thread};

use gossip_driver::Gossip;

use super::calls::{echo, payload};
use crate::Adapter;
use crate::adapter::{epoch, id, own_address, probeless_config};
use crate::connect::{NON_MEMBER, connect_from};
use crate::ports::with_own_port;
use crate::wait::{TIMEOUT, done, joins, message, until};

/// Makes the `observers` dial `address` to reach `node`.
pub(super) fn redirect(node: &Gossip, address: SocketAddr, observers: &[Gossip]) {
    node.set_address(address).unwrap();
    let id = node.id();
    for observer in observers {
        // A join carries the new address, whether or not its reply arrives.
        let _join = node.join([observer.local_addr()]);
        until(observer, move |node| node.member(&id).is_some_and(|it| *it.address() == address));
    }
}

/// Relays the connections to the first node, dialing it from `source`. Returns their count.
fn relay(nodes: &[Gossip], source: Ipv4Addr) -> Arc<AtomicUsize> {
    let listener = TcpListener::bind(with_own_port("127.0.0.1")).unwrap();
    let address = listener.local_addr().unwrap();
    let count = Arc::new(AtomicUsize::new(0));
    let weak_count = Arc::downgrade(&count);
    let to = nodes[0].local_addr();
    thread::spawn(move || {
        while let Ok((client, _)) = listener.accept()
            && let Some(count) = weak_count.upgrade()
        {
            count.fetch_add(1, Ordering::Relaxed);
            let server = connect_from(source, to);
            pipe(client.try_clone().unwrap(), server.try_clone().unwrap());
            pipe(server, client);
        }
    });
    redirect(&nodes[0], address, &nodes[1..]);
    count
}

fn pipe(mut from: TcpStream, mut to: TcpStream) {
    thread::spawn(move || {
        let copied = to.set_nodelay(true).and_then(|()| io::copy(&mut from, &mut to));
        to.shutdown(Shutdown::Write).and(copied)
    });
}

/// Has all other nodes send to the first one at once.
fn fan_in(nodes: &[Gossip], each: usize, len: usize) {
    let (receiver, senders) = nodes.split_first().unwrap();
    let mut events = receiver.events();
    let send = |number| {
        Gossip::send_reliable(&senders[number / each], receiver.id(), payload(number, len), TIMEOUT)
    };
    let sends: Vec<_> = (0..each * senders.len()).map(send).collect();
    let count = sends.len();
    let reader =
        thread::spawn(move || (0..count).map(|_| message(&mut events).1).collect::<BTreeSet<_>>());
    for send in sends {
        assert_eq!(done(send), Ok(()), "{:?}", receiver.connection_stats());
    }
    assert!(reader.join().unwrap() == (0..count).map(|number| payload(number, len)).collect());
}

pub(super) fn fan_in_loses_nothing(adapter: Adapter) {
    fan_in(&adapter.cluster(9), 20, 60_000);
}

pub(super) fn fan_in_through_a_sidecar_loses_nothing(adapter: Adapter) {
    let nodes = adapter.cluster_with(3, probeless_config());
    let _relay = relay(&nodes, NON_MEMBER);
    fan_in(&nodes, 50, 4_000);
}

pub(super) fn sequential_calls_reuse_connections(adapter: Adapter) {
    let nodes = adapter.cluster_with(2, probeless_config());
    echo(&nodes[0]);
    let connections = relay(&nodes, Ipv4Addr::LOCALHOST);
    for number in 0..200 {
        let request = payload(number, 4 << 10);
        assert!(done(nodes[1].call(id(1), "echo", &request, TIMEOUT)).unwrap() == request);
    }
    assert!((1..=16).contains(&connections.load(Ordering::Relaxed)), "{connections:?}");
}

pub(super) fn dead_hosts_delay_no_healthy_member(adapter: Adapter) {
    let config = probeless_config();
    let nodes = adapter.cluster_with(2, config.clone());
    // Like a host without power, this address neither replies nor refuses.
    let black_hole = TcpListener::bind(with_own_port("127.0.0.1")).unwrap();
    let mut stuck = Vec::new();
    for number in 3..18 {
        let dead = adapter.node(number).config(config.clone()).start().unwrap();
        joins(&dead, &nodes[0]);
        redirect(&dead, black_hole.local_addr().unwrap(), &nodes[..1]);
        done(dead.shutdown());
        stuck.extend((0..20).map(|_| nodes[0].send_reliable(id(number), "entry", 2 * TIMEOUT)));
    }
    echo(&nodes[1]);
    let _inbox = nodes[1].events();
    done(nodes[0].call(id(2), "echo", [7; 2_000], TIMEOUT / 4)).unwrap();
    done(nodes[0].send_reliable(id(2), "entry", TIMEOUT / 4)).unwrap();
    assert!(stuck.into_iter().all(|send| send.wait_timeout(Duration::ZERO).is_none()));
}

pub(super) fn restarted_member_is_dialed_again(adapter: Adapter) {
    let sender = adapter.node(1).start().unwrap();
    let address = own_address();
    for generation in 1..=3 {
        let receiver = adapter.bind(address).id(id(2)).epoch(epoch(generation)).start().unwrap();
        let mut events = receiver.events();
        joins(&receiver, &sender);
        until(&sender, move |node| {
            node.member(&id(2)).is_some_and(|it| it.epoch() >= epoch(generation))
        });
        done(sender.send_reliable(id(2), generation.to_string(), TIMEOUT)).unwrap();
        assert_eq!(message(&mut events).1, generation.to_string().as_bytes());
        done(receiver.shutdown());
    }
}
