//! The TCP socket of a datagram stream.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream};

use socket2::{Domain, Socket, Type};

/// Opens a socket for a stream to `to`, without connecting it.
///
/// The receiver compares the source with the hello, so the socket is bound to the first of the `sources` that this host
/// has. Without one the system chooses.
pub(super) fn open(sources: [IpAddr; 2], to: SocketAddr) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    socket.set_tcp_nodelay(true)?;
    limit_delay(&socket);
    for source in sources.into_iter().filter(|ip| ip.is_ipv4() == to.is_ipv4()) {
        if socket.bind(&SocketAddr::new(source, 0).into()).is_ok() {
            break;
        }
    }
    Ok(socket.into())
}

/// Keeps datagrams in the node's queue, where they can expire, and ends a connection whose bytes are not acknowledged.
/// The limit on unsent bytes leaves the congestion window alone. A sandbox may lack either option.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn limit_delay(socket: &Socket) {
    let _ = socket.set_tcp_notsent_lowat(16 << 10);
    let _ = socket.set_tcp_user_timeout(Some(super::STALL_TIMEOUT));
}

/// Keeps datagrams in the node's queue, where they can expire. The send buffer also bounds the bytes in flight.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn limit_delay(socket: &Socket) {
    let _ = socket.set_send_buffer_size(128 << 10);
}
