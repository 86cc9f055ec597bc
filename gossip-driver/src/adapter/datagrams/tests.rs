#[cfg(target_os = "linux")]
mod sources;

use std::cell::{Cell, RefCell};
use std::net::UdpSocket;

use super::*;
use crate::Prepared;
use crate::sockets::batch::tests::batch;
use crate::testing::paused;

const SEEDS: [&str; 3] = ["127.0.0.1:1", "127.0.0.2:1", "127.0.0.3:1"];

/// Starts a node that has a datagram for each seed.
fn joining() -> (Prepared, Datagrams) {
    let options = paused::builder().start();
    let prepared = options.prepare().wait().unwrap();
    drop(prepared.handle.join(SEEDS));
    let datagrams = Datagrams::new(prepared.guard.engine(), &prepared.udp);
    (prepared, datagrams)
}

fn full(_: &Batch) -> io::Result<Sent> {
    Err(ErrorKind::WouldBlock.into())
}

/// Returns a reader of `count` datagrams of one byte, which calls `before` each.
fn flood(count: usize, before: impl Fn()) -> impl FnMut(&mut [u8]) -> io::Result<RecvMeta> {
    let mut left = 0..count;
    move |_| {
        left.next().ok_or(ErrorKind::WouldBlock)?;
        before();
        Ok(RecvMeta { from: SEEDS[0].parse().unwrap(), to: None, len: 1, size: 1 })
    }
}

#[test]
fn full_socket_is_read_and_loses_nothing() {
    let (node, mut datagrams) = joining();
    assert!(!datagrams.send_by(full));
    assert!(!datagrams.receive_by(Engine::BATCH, flood(10, || ()), || full));
    assert_eq!(node.handle.stats().rejected.too_short, 10);
    assert!(datagrams.deadline().is_some() && datagrams.is_waiting());
    let metrics = node.handle.metrics();
    let full = metrics.iter().find(|metric| metric.name == "gossip_sockets_full").unwrap();
    assert_eq!(full.samples[0].value, 1.0, "a datagram that waits counts once");

    node.guard.engine().clock().advance(RETRY_DELAY);
    let mut sent = Vec::new();
    while datagrams.send_by(|batch| {
        sent.extend(batch.segments(1).map(|group| group.to.to_string()));
        Ok(Sent::Datagrams(batch.len()))
    }) {}
    sent.sort_unstable();
    assert_eq!(datagrams.deadline(), None);
    assert_eq!(sent, SEEDS);
}

#[test]
fn batches_begin_small_after_a_full_socket() {
    let (node, mut datagrams) = joining();
    datagrams.send_by(full);
    (0..5).for_each(|_| drop(node.handle.join(SEEDS)));
    node.guard.engine().clock().advance(RETRY_DELAY);
    let mut sizes = Vec::new();
    while datagrams.send_by(|batch| {
        sizes.push(batch.len());
        Ok(Sent::Datagrams(batch.len()))
    }) {}
    assert_eq!(sizes, [3, 2, 4, 8, 1]);
}

#[test]
fn stopping_node_waits_briefly_for_the_send_buffer() {
    let (node, mut datagrams) = joining();
    datagrams.send_by(full);
    node.guard.engine().clock().advance(DRAIN_TIMEOUT);
    datagrams.send_by(full);
    assert!(!datagrams.is_waiting());
}

#[test]
fn endless_sender_does_not_starve_the_driver() {
    let (node, mut datagrams) = joining();
    (0..Engine::BATCH).for_each(|_| drop(node.handle.join(SEEDS)));
    let mut sent = 0;
    assert!(datagrams.send_by(|_| {
        sent += 1;
        drop(node.handle.join(SEEDS));
        Ok(Sent::Datagrams(1))
    }));
    assert_eq!(sent, Engine::BATCH);
}

#[test]
fn replies_do_not_wait_for_the_end_of_a_slow_flood() {
    let (node, mut datagrams) = joining();
    let (read, sent_after) = (Cell::new(0), RefCell::new(Vec::new()));
    let slow = || {
        read.set(read.get() + 1);
        node.guard.engine().clock().advance(COALESCE_WINDOW);
    };
    let send = |batch: &Batch| {
        sent_after.borrow_mut().push(read.get());
        Ok(Sent::Datagrams(batch.len()))
    };
    datagrams.receive_by(Engine::BATCH, flood(10, slow), || send);
    assert_eq!(sent_after.into_inner(), [1]);
}

/// Sends a batch to the address. Returns the number of times that it took.
fn send_all(socket: &UdpSocket, datagrams: &[(SocketAddr, usize)]) -> usize {
    send_batch(socket, batch(datagrams))
}

fn send_batch(socket: &UdpSocket, mut batch: Batch) -> usize {
    let (socket, mut arrivals) = (SockRef::from(socket), 0);
    let mut send = sender(Offload::enable(&socket), &socket);
    while batch.len() > 0 {
        let count = if let Ok(Sent::Datagrams(count)) = send(&batch) { count } else { 1 };
        batch.advance(count);
        arrivals += 1;
    }
    arrivals
}

fn bind() -> (UdpSocket, SocketAddr) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let address = socket.local_addr().unwrap();
    (socket, address)
}

fn next(socket: &UdpSocket) -> Vec<u8> {
    let mut buf = vec![0; Engine::MAX_DATAGRAM];
    let len = socket.recv(&mut buf).unwrap();
    buf[..len].to_vec()
}

#[test]
fn ordinary_sockets_get_a_batch_as_single_datagrams() {
    let ((sender, _), (one, first), (other, second)) = (bind(), bind(), bind());
    let segments = [(first, 900), (first, 900), (first, 20), (second, 900), (second, 900)];
    let datagrams = [&segments[..], &[(first, 30), (second, 1_200), (first, 5)]].concat();
    let arrivals = send_all(&sender, &datagrams);
    for (number, (to, len)) in (0..).zip(&datagrams) {
        assert_eq!(next(if *to == first { &one } else { &other }), vec![number; *len]);
    }
    assert_eq!(arrivals, if cfg!(target_os = "linux") { 2 } else { datagrams.len() });
}

#[test]
fn refused_datagram_does_not_drop_the_rest_of_its_batch() {
    let ((sender, _), (receiver, address)) = (bind(), bind());
    // The socket has the other family.
    let refused = "[::1]:9".parse().unwrap();
    send_all(&sender, &[refused, refused, address, refused, address].map(|to| (to, 9)));
    assert_eq!([next(&receiver), next(&receiver)], [[2; 9], [4; 9]]);
}

#[test]
fn node_gets_each_gro_segment() {
    let options = paused::builder().start();
    let node = options.prepare().wait().unwrap();
    let (to, (sender, _)) = (node.handle.local_addr(), bind());
    let mut datagrams = Datagrams::new(node.guard.engine(), &node.udp);
    send_all(&sender, &[(to, 3), (to, 3), (to, 3), (to, 1)]);
    sender.send_to(&[], to).unwrap();
    node.udp.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    assert!(datagrams.receive(5, &node.udp, |buf| node.udp.recv_from(buf)));
    assert_eq!(node.handle.stats().rejected.too_short, 5);
}
