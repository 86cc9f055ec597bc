//! What the system's routing table says about a destination.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// Returns the source address that the system chooses for a destination, if it has a route. Connecting a UDP socket
/// sends nothing.
pub(crate) fn default_source(to: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr = match to {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(to).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Returns the source address for a destination that the system reaches without a router.
#[cfg(all(feature = "mdns", target_os = "linux"))]
pub(crate) fn on_link_source(to: Ipv4Addr) -> Option<IpAddr> {
    use nix::sys::socket::{setsockopt, sockopt};

    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    setsockopt(&socket, sockopt::DontRoute, &true).ok()?;
    socket.connect((to, mdns_sd::MDNS_PORT)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Only Linux is known to apply `SO_DONTROUTE` when a socket connects.
#[cfg(all(feature = "mdns", not(target_os = "linux")))]
pub(crate) fn on_link_source(_: Ipv4Addr) -> Option<IpAddr> {
    None
}

/// Returns whether this host has an address.
pub(crate) fn is_local(ip: IpAddr) -> bool {
    UdpSocket::bind((ip, 0)).is_ok()
}

/// Returns whether packets for `to` leave this host. Only those can meet a NAT or a source filter.
pub(crate) fn leaves_host(to: SocketAddr) -> bool {
    !to.ip().is_loopback() && default_source(to) != Some(to.ip())
}

/// Returns whether a node on a wildcard address must replace the default source for `to` with its `advertised` address.
///
/// It must if the host has that address, unless the route leads into another of the host's networks. A peer there may
/// have no route back to the advertised address, and reverse path filters drop packets from it.
#[cfg(target_os = "linux")]
pub(crate) fn prefers_advertised(advertised: IpAddr, to: SocketAddr) -> bool {
    if advertised.is_ipv4() != to.is_ipv4() {
        return false;
    }
    let Some(default) = default_source(to) else { return false };
    default != advertised && super::interfaces::can_replace(advertised, default, to.ip())
}

/// Other systems always choose the source for a wildcard address.
#[cfg(not(target_os = "linux"))]
pub(crate) fn prefers_advertised(_: IpAddr, _: SocketAddr) -> bool {
    false
}
