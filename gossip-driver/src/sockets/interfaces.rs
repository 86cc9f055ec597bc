//! Which addresses of this host belong to the same network.

use std::net::{IpAddr, SocketAddr};

use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::SockaddrStorage;

/// Returns whether `source` is valid on the route to `to`, for which the system chooses `default`.
pub(super) fn can_replace(source: IpAddr, default: IpAddr, to: IpAddr) -> bool {
    let host = Vec::from_iter(getifaddrs().into_iter().flatten().filter_map(Assigned::new));
    let find = |ip| host.iter().find(|assigned| assigned.ip == ip);
    let is_local = |ip: IpAddr| ip.is_loopback() || find(ip).is_some();
    if is_local(to) {
        return is_local(source);
    }
    find(source).zip(find(default)).is_some_and(|(source, default)| source.can_replace(default))
}

/// An address of an interface.
struct Assigned {
    ip: IpAddr,
    netmask: IpAddr,
    interface: String,
    flags: InterfaceFlags,
}

impl Assigned {
    fn new(entry: InterfaceAddress) -> Option<Self> {
        Some(Self {
            ip: socket_address(&entry.address?)?.ip(),
            netmask: socket_address(&entry.netmask?)?.ip(),
            // An alias may have a label, such as `eth0:1`.
            interface: entry.interface_name.split(':').next()?.to_owned(),
            flags: entry.flags,
        })
    }

    fn can_replace(&self, default: &Self) -> bool {
        if self.interface != default.interface {
            return self.is_service_address();
        }
        self.has_no_subnet() || self.contains(default.ip) || default.contains(self.ip)
    }

    /// Returns whether the address is on a loopback or dummy interface, so that peers reach it through the others.
    fn is_service_address(&self) -> bool {
        let dummy = InterfaceFlags::IFF_BROADCAST | InterfaceFlags::IFF_NOARP;
        let is_dummy = self.flags & (dummy | InterfaceFlags::IFF_MULTICAST) == dummy;
        !self.ip.is_loopback() && (is_dummy || self.flags.contains(InterfaceFlags::IFF_LOOPBACK))
    }

    /// Returns whether the prefix is /32 or /128, as for a floating address.
    fn has_no_subnet(&self) -> bool {
        bits(self.netmask) & 1 == 1
    }

    fn contains(&self, ip: IpAddr) -> bool {
        (bits(self.ip) ^ bits(ip)) & bits(self.netmask) == 0
    }
}

/// Converts a system address. Returns `None` unless it is IPv4 or IPv6.
pub(super) fn socket_address(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address.as_sockaddr_in().map(|address| (*address).into());
    v4.or_else(|| address.as_sockaddr_in6().map(|address| (*address).into()))
}

fn bits(ip: IpAddr) -> u128 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(ip) => ip.to_bits(),
    }
}
