//! The local address of a datagram on Linux: `IP_PKTINFO` of `ip(7)`, and `IPV6_PKTINFO` of `ipv6(7)` and RFC 3542.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::sys::socket::sockopt::{Ipv4PacketInfo, Ipv6RecvPacketInfo};
use nix::sys::socket::{ControlMessage, ControlMessageOwned, setsockopt};
use socket2::Socket;

use crate::sockets::sources::Source;

/// Asks for the local address of each datagram, if the socket has more than one. Returns whether they will come.
pub(super) fn enable(socket: &Socket) -> bool {
    let bound = socket.local_addr().ok().and_then(|address| address.as_socket());
    let Some(bound) = bound.filter(|bound| bound.ip().is_unspecified()) else { return false };
    // A dual-stack socket needs both, because only the IPv4 option reveals a broadcast.
    let has_v4 = setsockopt(socket, Ipv4PacketInfo, &true).is_ok();
    let has_v6 = bound.is_ipv6() && setsockopt(socket, Ipv6RecvPacketInfo, &true).is_ok();
    has_v4 || has_v6
}

/// Returns the address at which a datagram has arrived, if this message names it and it can be a source.
pub(super) fn destination(message: &ControlMessageOwned) -> Option<Source> {
    match message {
        ControlMessageOwned::Ipv4PacketInfo(info) => {
            // The destination in the header differs from the local address for broadcast and multicast.
            let is_unicast = info.ipi_addr.s_addr == info.ipi_spec_dst.s_addr;
            let ip = Ipv4Addr::from(info.ipi_addr.s_addr.to_ne_bytes());
            is_unicast.then_some(Source { ip: ip.into(), interface: 0, is_guess: false })
        }
        ControlMessageOwned::Ipv6PacketInfo(info) => {
            let ip = Ipv6Addr::from(info.ipi6_addr.s6_addr);
            let is_unicast = !ip.is_multicast() && ip.to_ipv4_mapped().is_none();
            let interface = if ip.is_unicast_link_local() { info.ipi6_ifindex } else { 0 };
            is_unicast.then_some(Source { ip: ip.into(), interface, is_guess: false })
        }
        _ => None,
    }
}

/// The content of the control message that sets the source of a datagram.
pub(super) enum PacketInfo {
    V4(in_pktinfo),
    V6(in6_pktinfo),
}

impl PacketInfo {
    pub(super) fn new(source: Source) -> Self {
        match source.ip {
            IpAddr::V4(ip) => Self::V4(in_pktinfo {
                ipi_ifindex: 0,
                ipi_spec_dst: in_addr { s_addr: u32::from_ne_bytes(ip.octets()) },
                ipi_addr: in_addr { s_addr: 0 },
            }),
            IpAddr::V6(ip) => Self::V6(in6_pktinfo {
                ipi6_addr: in6_addr { s6_addr: ip.octets() },
                ipi6_ifindex: source.interface,
            }),
        }
    }

    pub(super) fn message(&self) -> ControlMessage<'_> {
        match self {
            Self::V4(info) => ControlMessage::Ipv4PacketInfo(info),
            Self::V6(info) => ControlMessage::Ipv6PacketInfo(info),
        }
    }
}
