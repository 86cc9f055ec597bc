//! System sockets: binding, dialing, batched sends, and the choice of local addresses.

pub(crate) mod address;
pub(crate) mod batch;
pub(crate) mod dial;
pub(crate) mod exposure;
#[cfg(target_os = "linux")]
mod interfaces;
pub(crate) mod offload;
pub(crate) mod route;
pub(crate) mod sources;

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::atomic::AtomicU64;

use socket2::{Domain, Socket, Type};

use crate::Error;

/// Counters of the sockets, since the node's start. All of them are [metrics](crate::metrics).
#[derive(Debug, Default)]
pub(crate) struct SocketStats {
    /// Datagrams that waited, because the buffer of the socket was full.
    pub(crate) full: AtomicU64,
    /// Errors of the sockets, those of single connections included.
    pub(crate) errors: AtomicU64,
}

/// The listen backlog. The system may cap it.
const BACKLOG: i32 = 4_096;

/// The receive buffer size, which holds one congestion window. Linux doubles it for bookkeeping, up to a system limit.
/// A much larger buffer would delay pings.
const RECEIVE_BUFFER: usize = 256 << 10;

/// Binds UDP and TCP to one port of the first address that is available.
///
/// # Errors
///
/// [`Error::Bind`] with the last address.
pub(crate) fn bind_any(
    addresses: &[SocketAddr],
    requests: bool,
) -> Result<(UdpSocket, Option<TcpListener>), Error> {
    first_available(addresses, |address| bind(address, requests))
}

/// Like [`bind_any`], but only for TCP.
pub(crate) fn listen_any(addresses: &[SocketAddr]) -> Result<TcpListener, Error> {
    first_available(addresses, |address| listen(address).map_err(|error| ("TCP", error)))
}

fn first_available<T>(
    addresses: &[SocketAddr],
    bind: impl Fn(SocketAddr) -> Result<T, (&'static str, io::Error)>,
) -> Result<T, Error> {
    let (&last, others) = addresses.split_last().expect("a name resolves to at least one address");
    if let Some(bound) = others.iter().find_map(|&address| bind(address).ok()) {
        return Ok(bound);
    }
    bind(last).map_err(|(transport, source)| Error::Bind { address: last, transport, source })
}

/// Binds UDP and TCP to one port. With port 0, UDP may get a port that is taken in TCP; then it tries
/// another.
pub(crate) fn bind(
    address: SocketAddr,
    requests: bool,
) -> Result<(UdpSocket, Option<TcpListener>), (&'static str, io::Error)> {
    const TRIES: u32 = 16;
    let mut tries = if address.port() == 0 { TRIES } else { 1 };
    loop {
        let refused = |error| ("UDP", error);
        let udp = UdpSocket::from(open(address, Type::DGRAM).map_err(refused)?);
        if !requests {
            return Ok((udp, None));
        }
        tries -= 1;
        match listen(udp.local_addr().map_err(refused)?) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && tries > 0 => {}
            tcp => return Ok((udp, Some(tcp.map_err(|error| ("TCP", error))?))),
        }
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = open(address, Type::STREAM)?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Opens a socket that is bound to an address. On `[::]` it is dual-stack.
fn open(address: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    if address.is_ipv6() && address.ip().is_unspecified() {
        // OpenBSD rejects this, so the node is IPv6-only there.
        let _ = socket.set_only_v6(false);
    }
    // Connections of the previous run would hold the port. On Windows the option would share it with other processes.
    #[cfg(unix)]
    if kind == Type::STREAM {
        socket.set_reuse_address(true)?;
    }
    if kind == Type::DGRAM && socket.recv_buffer_size().is_ok_and(|size| size < RECEIVE_BUFFER) {
        // A smaller buffer only causes more retransmissions.
        let _ = socket.set_recv_buffer_size(RECEIVE_BUFFER);
    }
    socket.bind(&address.into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::error::Error as _;

    use super::*;

    fn bind_one(address: &str) -> Result<(UdpSocket, Option<TcpListener>), Error> {
        bind_any(&[address.parse().unwrap()], true)
    }

    #[test]
    fn port_zero_binds_udp_and_tcp_to_the_same_port() {
        let (udp, tcp) = bind_one("127.0.0.1:0").unwrap();
        assert_eq!(udp.local_addr().unwrap(), tcp.unwrap().local_addr().unwrap());
        let (_, none) = bind_any(&["127.0.0.1:0".parse().unwrap()], false).unwrap();
        assert!(none.is_none());
    }

    #[test]
    fn receive_buffer_holds_a_congestion_window() {
        let (udp, _) = bind_one("127.0.0.1:0").unwrap();
        assert!(socket2::SockRef::from(&udp).recv_buffer_size().unwrap() >= RECEIVE_BUFFER);
    }

    #[test]
    fn taken_port_is_named_in_error() {
        let (udp, _tcp) = bind_one("127.0.0.1:0").unwrap();
        let taken = udp.local_addr().unwrap();
        let error = bind_one(&taken.to_string()).unwrap_err();
        assert_eq!(error.to_string(), format!("cannot bind {taken} (UDP)"));
        assert!(error.source().is_some());

        let names_tcp = |_| {
            let (_, tcp) = bind_one("127.0.0.1:0").unwrap();
            let taken = tcp.as_ref().unwrap().local_addr().unwrap();
            let error = bind_one(&taken.to_string()).unwrap_err();
            error.to_string() == format!("cannot bind {taken} (TCP)")
        };
        // Another test may take the UDP port in between.
        assert!((0..10).any(names_tcp));
    }
}
