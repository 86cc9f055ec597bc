//! Source addresses on real sockets. Linux has all of 127.0.0.0/8.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::*;
use crate::sockets::batch::tests::batch_from;
use crate::sockets::sources::Source;
use crate::sockets::sources::tests::source;

/// An address that this host does not have (RFC 5737).
const GONE: Source = source([192, 0, 2, 1]);

/// Returns an IPv4 socket on all addresses, and a dual-stack one if this host has IPv6.
fn wildcards() -> impl Iterator<Item = UdpSocket> {
    let bind = |any: &str| crate::sockets::bind(any.parse().unwrap(), false).ok();
    ["0.0.0.0:0", "[::]:0"].into_iter().filter_map(bind).map(|(socket, _)| socket)
}

/// Returns the form of an IPv4 address in which a socket reaches it.
fn reachable(socket: &UdpSocket, to: SocketAddr) -> SocketAddr {
    match (socket.local_addr().unwrap(), to) {
        (SocketAddr::V6(_), SocketAddr::V4(to)) => (to.ip().to_ipv6_mapped(), to.port()).into(),
        _ => to,
    }
}

/// Returns the source and the size of the next datagram.
fn next_from(socket: &UdpSocket) -> (IpAddr, usize) {
    let (len, from) = socket.recv_from(&mut [0; 2_000]).unwrap();
    (from.ip(), len)
}

/// Returns the local address that a socket reports for a datagram from `caller` to `ip`.
fn called(socket: &UdpSocket, caller: &UdpSocket, ip: impl Into<IpAddr>) -> Option<Source> {
    let (port, socket) = (socket.local_addr().unwrap().port(), SockRef::from(socket));
    let offload = Offload::enable(&socket);
    socket.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    caller.send_to(b"call", (ip.into(), port)).unwrap();
    offload.receive(&socket, &mut [0; 9])?.unwrap().to
}

#[test]
fn only_unicast_at_a_wildcard_socket_gives_a_source() {
    let (caller, _) = bind();
    caller.set_broadcast(true).unwrap();
    for socket in wildcards() {
        assert_eq!(called(&socket, &caller, [127, 0, 0, 2]), Some(source([127, 0, 0, 2])));
        assert_eq!(called(&socket, &caller, [127, 255, 255, 255]), None);
    }
    assert_eq!(called(&bind().0, &caller, Ipv4Addr::LOCALHOST), None);
}

#[test]
fn each_datagram_of_a_batch_has_its_source() {
    for socket in wildcards() {
        let receivers = [bind(), bind(), bind()];
        let addresses = receivers.each_ref().map(|(_, to)| reachable(&socket, *to));
        let sources = [Some(source([127, 0, 0, 2])), None, Some(source([127, 0, 0, 3]))];
        let source = |to| sources[addresses.iter().position(|address| *address == to).unwrap()];
        let datagrams = [(0, 900), (0, 900), (2, 900), (2, 900), (1, 7), (0, 8), (2, 9)];
        let batch = batch_from(&datagrams.map(|(to, len)| (addresses[to], len)), source);
        assert_eq!(send_batch(&socket, batch), 5, "the segments stay together");
        for (to, len) in datagrams {
            let from = sources[to].map_or(Ipv4Addr::LOCALHOST.into(), |source| source.ip);
            assert_eq!(next_from(&receivers[to].0), (from, len));
        }
    }
}

#[test]
fn source_address_is_kept_after_a_refused_batch() {
    for socket in wildcards() {
        let ((receiver, to), from) = (bind(), source([127, 0, 0, 2]));
        let to = reachable(&socket, to);
        // Port 0 is refused.
        let datagrams = [(SocketAddr::new(to.ip(), 0), 9), (to, 9)];
        send_batch(&socket, batch_from(&datagrams, |_| Some(from)));
        assert_eq!(next_from(&receiver), (from.ip, 9));
    }
}

#[test]
fn ipv6_segments_leave_from_the_address_that_the_peer_used() {
    let Ok(caller) = UdpSocket::bind("[::1]:0") else { return };
    let socket = wildcards().last().unwrap();
    let from = called(&socket, &caller, Ipv6Addr::LOCALHOST);
    assert_eq!(
        from,
        Some(Source { ip: Ipv6Addr::LOCALHOST.into(), interface: 0, is_guess: false })
    );
    let batch = batch_from(&[(caller.local_addr().unwrap(), 9); 3], |_| from);
    assert_eq!(send_batch(&socket, batch), 1);
    assert_eq!(next_from(&caller), (Ipv6Addr::LOCALHOST.into(), 9));
}

#[test]
fn lost_source_address_is_forgotten_without_dropping_a_datagram() {
    let ((node, mut datagrams), (receiver, to)) = (joining(), bind());
    datagrams.send_by(|batch| Ok(Sent::Datagrams(batch.len())));
    datagrams.sources.arrived(to, GONE);
    (0..3).for_each(|_| drop(node.handle.join([to])));
    datagrams.send(&wildcards().next().unwrap());
    (0..3).for_each(|_| assert_eq!(next_from(&receiver).0, Ipv4Addr::LOCALHOST));
    assert_eq!(datagrams.sources.choose(to), None);
    assert_eq!(node.guard.engine().link().sockets.errors.load(Ordering::Relaxed), 0);
}
