//! The interfaces on which a node uses mDNS, and the addresses on their links.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use if_addrs::{IfAddr, Interface};
use ipnet::IpNet;

use crate::sockets::route::on_link_source;

/// Maximum number of interfaces for one socket. Linux allows it 20 IPv4 group memberships by default.
const MAX_MEMBERSHIPS: usize = 16;

/// The prefixes of the default names of the bridges of Docker, Podman, CNI, LXC, LXD, Incus and libvirt.
const BRIDGES: [&str; 7] = ["docker", "podman", "cni", "lxcbr", "lxdbr", "incusbr", "virbr"];

/// The addresses of this host that a node uses for mDNS.
#[derive(PartialEq)]
pub(super) struct Lan {
    used: Vec<Interface>,
    /// All addresses of the interfaces on which the node uses IPv4. A route may prefer any of them.
    sources: Vec<IpAddr>,
}

impl Lan {
    /// Reads the present addresses for a node that is bound to `bound`.
    pub(super) fn of(bound: SocketAddr) -> Self {
        Self::select(&if_addrs::get_if_addrs().unwrap_or_default(), bound)
    }

    pub(super) fn select(host: &[Interface], bound: SocketAddr) -> Self {
        let used = Vec::from_iter(host.iter().filter(|it| is_used(it, bound)).cloned());
        let uses_ipv4 = |index| used.iter().any(|it| it.index == index && it.ip().is_ipv4());
        let sources = host.iter().filter(|it| it.ip().is_ipv4() && uses_ipv4(it.index));
        let sources = sources.map(Interface::ip).collect();
        Self { used, sources }
    }

    /// Splits the addresses into groups that one socket can serve.
    pub(super) fn groups(&self) -> Vec<Vec<Interface>> {
        let mut by_interface = BTreeMap::<_, Vec<_>>::new();
        for address in &self.used {
            by_interface.entry(address.index).or_default().push(address.clone());
        }
        let interfaces = Vec::from_iter(by_interface.into_values());
        interfaces.chunks(MAX_MEMBERSHIPS).map(<[_]>::concat).collect()
    }

    /// Returns the name of an interface, if all of them lead only to this host's containers and VMs.
    pub(super) fn only_bridge(&self) -> Option<&str> {
        let first = self.used.first()?;
        self.used.iter().all(|it| is_local_bridge(&it.name)).then_some(&first.name)
    }

    /// Returns whether an address can belong to a host on one of the links.
    pub(super) fn has_neighbour(&self, ip: IpAddr) -> bool {
        let subnet = self.used.iter().filter_map(subnet).find(|subnet| subnet.contains(&ip));
        match (subnet, ip) {
            // Only a /31 or /32 has no network and broadcast address (RFC 3021).
            (Some(IpNet::V4(subnet)), IpAddr::V4(ip)) if subnet.prefix_len() < 31 => {
                ip != subnet.network() && ip != subnet.broadcast()
            }
            (Some(_), _) => true,
            // Beside a /32, only a route says what is on the link.
            (None, IpAddr::V4(ip)) => {
                on_link_source(ip).is_some_and(|it| self.sources.contains(&it))
            }
            (None, IpAddr::V6(_)) => false,
        }
    }
}

/// Goes by the name, because a bridge as such can also be the LAN, like `br0` or `br-lan`.
fn is_local_bridge(name: &str) -> bool {
    // Docker names the bridge of a user-defined network after the first 12 digits of that network's id.
    let is_network_id = |id: &str| id.len() == 12 && id.bytes().all(|it| it.is_ascii_hexdigit());
    name.strip_prefix("br-").is_some_and(is_network_id)
        || BRIDGES.iter().any(|prefix| name.starts_with(prefix))
}

fn subnet(interface: &Interface) -> Option<IpNet> {
    let prefix = match &interface.addr {
        IfAddr::V4(address) => address.prefixlen,
        // DHCPv6 assigns a /128 (RFC 5942), and a socket cannot ask whether an IPv6 route has a router.
        IfAddr::V6(address) if address.prefixlen == 128 && !address.is_loopback() => 64,
        IfAddr::V6(address) => address.prefixlen,
    };
    IpNet::new(interface.ip(), prefix).ok()
}

/// Returns whether a node that is bound to `bound` uses an interface's address for mDNS.
fn is_used(interface: &Interface, bound: SocketAddr) -> bool {
    let ip = interface.ip();
    let is_bound = if bound.ip().is_unspecified() {
        // Only `[::]` has both IP versions. A node cannot advertise a link-local IPv6 address.
        !ip.is_loopback() && (ip.is_ipv4() || (bound.is_ipv6() && !interface.is_link_local()))
    } else {
        ip == bound.ip()
    };
    // The daemon skips tunnels.
    is_bound && interface.is_oper_up() && !interface.is_p2p()
}
