//! The notations of this machine's addresses.

use std::net::{IpAddr, Ipv4Addr, UdpSocket};

/// Returns the hosts to bind that other machines can reach: the wildcards, and this machine's own address.
pub(crate) fn exposed_hosts() -> Vec<String> {
    let own = own_ip().into_iter().flat_map(notations);
    bindable(["0.0.0.0", "[::]"].map(String::from).into_iter().chain(own))
}

/// Returns the hosts to bind that only this machine can reach.
pub(crate) fn loopback_hosts() -> Vec<String> {
    let others = ["[::1]", "localhost"].map(String::from);
    bindable(notations(Ipv4Addr::LOCALHOST).into_iter().chain(others))
}

/// Returns an address as it is, mapped to IPv6, and as a name that only the system's resolver understands.
fn notations(ip: Ipv4Addr) -> [String; 3] {
    [ip.to_string(), format!("[{}]", ip.to_ipv6_mapped()), format!("{:#x}", ip.to_bits())]
}

/// Leaves out what this system cannot bind, such as IPv6.
fn bindable(hosts: impl Iterator<Item = String>) -> Vec<String> {
    hosts.filter(|host| UdpSocket::bind(format!("{host}:0")).is_ok()).collect()
}

/// Returns the source address of the default route, if there is one.
fn own_ip() -> Option<Ipv4Addr> {
    let socket = UdpSocket::bind("0.0.0.0:0").ok()?;
    // This only looks up the route to a documentation address, and sends nothing.
    socket.connect("198.51.100.1:9").ok()?;
    let IpAddr::V4(ip) = socket.local_addr().ok()?.ip() else { return None };
    Some(ip).filter(|ip| !ip.is_loopback())
}
