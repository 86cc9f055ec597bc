//! The socket of an outgoing TCP connection.

use std::io;
use std::net::{IpAddr, SocketAddr};

use socket2::{Domain, Socket, Type};

use super::route::is_local;

/// Opens a non-blocking socket for `to`, without connecting it.
///
/// It is bound to the first of the `sources` that this host has. Without one, or with a wildcard, the system chooses.
pub(crate) fn open(sources: &[IpAddr], to: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    socket.set_tcp_nodelay(true)?;
    for &source in sources.iter().filter(|source| can_reach(**source, to.ip())) {
        // `connect` can share a port among destinations, whereas `bind` would reserve it. A sandbox may lack this.
        #[cfg(all(target_os = "linux", not(target_env = "uclibc")))]
        {
            use nix::sys::socket::{setsockopt, sockopt};
            let _ = setsockopt(&socket, sockopt::IpBindAddressNoPort, &true);
        }
        if socket.bind(&SocketAddr::new(source, 0).into()).is_ok() {
            break;
        }
    }
    Ok(socket)
}

fn can_reach(source: IpAddr, to: IpAddr) -> bool {
    // An IPv6 source cannot reach an IPv4-mapped address.
    let is_same_family = source.is_ipv4() == to.is_ipv4() && to == to.to_canonical();
    is_same_family
        && !source.is_unspecified()
        && (!source.is_loopback() || to.is_loopback() || is_local(to))
}
