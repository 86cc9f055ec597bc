//! The source addresses of datagrams. Only Linux has all of 127.0.0.0/8, and only there do adapters choose a source.

use std::net::{SocketAddr, UdpSocket};

use crate::peer::{Silent, silent};
use crate::wait::TIMEOUT;

/// Returns the hosts to bind at which a socket listens on every IPv4 address, where this scenario can run.
pub(crate) fn wildcards() -> impl Iterator<Item = &'static str> {
    let is_possible =
        |host: &&str| cfg!(target_os = "linux") && UdpSocket::bind(format!("{host}:0")).is_ok();
    ["0.0.0.0", "[::]"].into_iter().filter(is_possible)
}

/// Returns the first datagram that a joiner sends to its seed. `join` starts the joiner.
pub(crate) fn first_datagram<J>(join: impl FnOnce(SocketAddr) -> J) -> Vec<u8> {
    let (Silent { udp: seed, .. }, address) = silent();
    let _joiner = join(address);
    receive(&seed).0
}

/// Checks that the seed on this port replies to a datagram from each address at which it gets it.
pub(crate) fn replies_from_called_address(port: u16, datagram: &[u8]) {
    for host in [1, 2, 3] {
        let caller = silent().0.udp;
        let called = SocketAddr::from(([127, 0, 0, host], port));
        caller.send_to(datagram, called).unwrap();
        assert_eq!(receive(&caller).1, called);
    }
}

/// Waits for a datagram, and returns it with its source.
pub(crate) fn receive(socket: &UdpSocket) -> (Vec<u8>, SocketAddr) {
    let mut buf = vec![0; 1 << 16];
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let (len, from) = socket.recv_from(&mut buf).unwrap();
    buf.truncate(len);
    (buf, from)
}
