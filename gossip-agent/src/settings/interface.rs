//! The `interface` setting, which selects the address to bind and advertise.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use if_addrs::{IfAddr, Interface};
use ipnet::IpNet;

use super::Settings;
use super::error::SettingsError;
use crate::util::net::{NODE_PORT, with_node_port};

/// Documentation addresses (RFC 5737 and RFC 3849), which only the default route matches.
const DEFAULT_ROUTE_TARGETS: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

impl Settings {
    /// Keeps the address of a running agent, unless these settings have another `interface` or port.
    pub(crate) fn keep_address(&mut self, running: &Self) {
        let port = |settings: &Self| settings.selected().map(|(_, address)| address.port());
        if self.interface.is_some()
            && self.interface == running.interface
            && port(self) == port(running)
        {
            self.bind.clone_from(&running.bind);
        }
    }

    /// Returns whether `interface` has lost the selected address, and has another of the same IP version.
    ///
    /// Without such a replacement, the address may return, as after a DHCP outage.
    pub(crate) fn has_interface_moved(&self) -> bool {
        let Some((interface, address)) = self.selected() else { return false };
        let found = matching(interface, &host_addresses());
        // An IPv6 address cannot be bound until duplicate address detection has finished.
        let can_replace =
            |ip: IpAddr| ip.is_ipv4() == address.is_ipv4() && UdpSocket::bind((ip, 0)).is_ok();
        found.iter().all(|it| it.ip() != address.ip())
            && found.iter().any(|it| can_replace(it.ip()))
    }

    /// Returns `interface`, and the address that it has selected.
    fn selected(&self) -> Option<(&str, SocketAddr)> {
        Some((self.interface.as_deref()?, self.bind.parse().ok()?))
    }
}

/// Replaces the wildcard in `bind` with an address that an interface name or a subnet matches.
///
/// Among several, it takes the one from which the kernel sends to a seed, over the default route or into the subnet.
/// That passes over floating and secondary addresses.
pub(super) fn bind_address(
    interface: &str,
    bind: &str,
    seeds: &[String],
) -> Result<SocketAddr, SettingsError> {
    let port = wildcard_port(bind).ok_or(SettingsError::InterfaceConflict)?;
    let host = host_addresses();
    let mut found = matching(interface, &host);
    // A name selects IPv4 if it can, like the default `bind`.
    if found.iter().any(|it| it.ip().is_ipv4()) {
        found.retain(|it| it.ip().is_ipv4());
    }
    let first =
        found.first().ok_or_else(|| SettingsError::NoInterface(interface.into(), list(&host)))?;
    // A seed on this host may be the floating address, which is its own source.
    let is_remote = |ip: &IpAddr| host.iter().all(|it| it.ip() != *ip);
    let seeds = seeds.iter().filter_map(|seed| with_node_port(seed).parse::<SocketAddr>().ok());
    let neighbours = found.iter().filter_map(|it| subnet(it)?.hosts().find(is_remote));
    let targets = seeds.map(|seed| seed.ip()).filter(is_remote);
    let mut sources = targets.chain(DEFAULT_ROUTE_TARGETS).chain(neighbours).filter_map(source);
    let preferred = sources.find(|source| found.iter().any(|it| it.ip() == *source));
    Ok(SocketAddr::new(preferred.unwrap_or(first.ip()), port))
}

fn host_addresses() -> Vec<Interface> {
    let mut host = if_addrs::get_if_addrs().unwrap_or_default();
    // A link-local IPv6 address cannot be advertised.
    host.retain(|it| it.ip().is_ipv4() || !it.is_link_local());
    host
}

fn matching(interface: &str, host: &[Interface]) -> Vec<Interface> {
    let subnet = interface.parse::<IpNet>();
    let matches = |it: &&Interface| {
        it.name == interface || subnet.as_ref().is_ok_and(|net| net.contains(&it.ip()))
    };
    host.iter().filter(matches).cloned().collect()
}

fn subnet(interface: &Interface) -> Option<IpNet> {
    let prefix = match &interface.addr {
        IfAddr::V4(address) => address.prefixlen,
        IfAddr::V6(address) => address.prefixlen,
    };
    IpNet::new(interface.ip(), prefix).ok()
}

/// Returns the kernel's source address for a destination, if it has a route. Connecting a UDP socket sends nothing.
fn source(to: IpAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect((to, NODE_PORT)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Returns the port of an address such as `0.0.0.0:7000` or `[::]`.
fn wildcard_port(bind: &str) -> Option<u16> {
    if ["0.0.0.0", "::", "[::]"].contains(&bind) {
        return Some(NODE_PORT);
    }
    let bind: SocketAddr = bind.parse().ok()?;
    bind.ip().is_unspecified().then_some(bind.port())
}

fn list(interfaces: &[Interface]) -> String {
    Vec::from_iter(interfaces.iter().map(|it| format!("{} ({})", it.ip(), it.name))).join(", ")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_setting_is_refused_or_selects_a_matching_address(
            interface in prop_oneof!["lo0?", "127\\.0\\.0\\.[0-2]/[0-9]{1,2}", "::1?/[0-9]{1,3}", ".{0,8}"],
            bind in prop_oneof![4 => "(0\\.0\\.0\\.[01]|\\[::1?\\])(:[0-9]{0,5})?", 1 => ".{0,8}"],
        ) {
            let result = bind_address(&interface, &bind, &[]);
            let (is_wildcard, port) = match bind.parse::<SocketAddr>() {
                Ok(bind) => (bind.ip().is_unspecified(), bind.port()),
                Err(_) => (matches!(&*bind, "0.0.0.0" | "::" | "[::]"), NODE_PORT),
            };
            prop_assert_eq!(matches!(result, Err(SettingsError::InterfaceConflict)), !is_wildcard);

            let mut matching = if_addrs::get_if_addrs()?;
            matching.retain(|it| match interface.parse::<IpNet>() {
                Ok(subnet) => subnet.contains(&it.ip()),
                Err(_) => it.name == interface,
            });
            if let Ok(address) = result {
                prop_assert_eq!(address.port(), port);
                prop_assert!(matching.iter().any(|it| it.ip() == address.ip()));
            } else if is_wildcard {
                prop_assert!(matching.iter().all(|it| it.ip().is_ipv6()), "an IPv4 address was refused");
            }
        }
    }
}
