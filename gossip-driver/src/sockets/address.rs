//! Validates and detects the address that a node advertises.

use std::cell::LazyCell;
use std::collections::HashSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use gossip_core::{Address, Instant};

use crate::error::{AddressError, PlaintextCause};
use crate::sockets::route::{default_source, is_local};

/// The constructor of an error.
type MakeError = fn(SocketAddr) -> AddressError;

/// Returns the canonical form of an address that a node may advertise.
pub(crate) fn advertisable(address: SocketAddr) -> Result<SocketAddr, AddressError> {
    let canonical = address.canonical();
    let refuse: MakeError = match canonical.ip() {
        ip if ip.is_unspecified() => AddressError::Unspecified,
        ip if ip.is_multicast() => AddressError::Multicast,
        IpAddr::V4(ip) if ip.is_broadcast() => AddressError::Broadcast,
        IpAddr::V6(ip) if ip.is_unicast_link_local() => AddressError::LinkLocal,
        _ if canonical.port() == 0 => AddressError::NoPort,
        _ => return Ok(canonical),
    };
    Err(refuse(address))
}

/// Documentation addresses (RFC 5737 and RFC 3849), which only the default route matches.
const DEFAULT_ROUTE_TARGETS: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 9),
    SocketAddr::new(IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)), 9),
];

/// Number of route lookups in one check.
const MAX_ROUTE_LOOKUPS: usize = 16;

/// Time between two checks of a node that has an address.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The bound address, and whether the node detects its advertised address automatically.
pub(crate) struct LocalAddress {
    pub(crate) bound: SocketAddr,
    /// Whether the node sends from its UDP socket. A transport dials from sockets of any IP version.
    pub(crate) sends_udp: bool,
    /// Whether the application has chosen the address, which turns off address detection.
    pub(crate) is_explicit: bool,
    /// Set if the node may advertise only loopback, and dial only its own machine.
    pub(crate) plaintext: Option<PlaintextCause>,
    next_check: Instant,
}

impl LocalAddress {
    pub(crate) fn new(bound: SocketAddr, is_explicit: bool) -> Self {
        Self { bound, sends_udp: true, is_explicit, plaintext: None, next_check: Instant::ORIGIN }
    }

    /// Returns the address to begin with. It is loopback as long as there is no route to another machine.
    pub(crate) fn initial_address(&self, seeds: &[SocketAddr]) -> SocketAddr {
        let remote = seeds.iter().filter(|seed| !seed.ip().is_loopback());
        let mut targets = remote.chain(&DEFAULT_ROUTE_TARGETS).chain(seeds);
        targets.find_map(|to| self.source(*to)).unwrap_or_else(|| {
            let ip = match self.bound {
                SocketAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
                SocketAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
            };
            SocketAddr::new(ip, self.bound.port())
        })
    }

    /// Returns whether it is time to check again. A node on loopback checks before each send, because that address must
    /// not reach another machine.
    pub(crate) fn is_due(&mut self, now: Instant, current: SocketAddr) -> bool {
        let is_due = self.next_check <= now || current.ip().is_loopback();
        if is_due {
            self.next_check = now + CHECK_INTERVAL;
        }
        is_due
    }

    /// Returns the address to advertise instead of the `current` one, if this host reaches more of the
    /// `others` from there. Unless `recheck` is set, the current one stays if it reaches the first of them.
    pub(crate) fn better_address(
        &self,
        current: SocketAddr,
        recheck: bool,
        others: impl Iterator<Item = SocketAddr>,
    ) -> Option<SocketAddr> {
        if self.is_explicit {
            return None;
        }
        let is_stranded = LazyCell::new(|| current.ip().is_loopback() || !is_local(current.ip()));
        let remote = others.filter(|other| *other != current && !other.ip().is_loopback());
        // Each host counts once, so that the nodes on this one do not use up the lookups.
        let mut seen = HashSet::new();
        let hosts = remote.filter(|other| seen.insert(other.ip())).take(MAX_ROUTE_LOOKUPS);
        // A target on this host says nothing about the address that other hosts need: it may be on a container bridge.
        // It only helps a node that has no usable address at all.
        let mut sources = hosts.filter_map(|other| {
            self.source(other).filter(|source| source.ip() != other.ip() || *is_stranded)
        });
        let first = sources.next().filter(|first| recheck || *first != current)?;
        most_common_source(current, &Vec::from_iter(std::iter::once(first).chain(sources)))
    }

    /// Returns the address of this host from which the node sends to another one, if there is a route.
    fn source(&self, to: SocketAddr) -> Option<SocketAddr> {
        if to.is_ipv6() && self.bound.is_ipv4() {
            return None;
        }
        advertisable(SocketAddr::new(default_source(to)?, self.bound.port())).ok()
    }
}

/// Returns the most frequent source, unless `current` is just as frequent.
fn most_common_source(current: SocketAddr, sources: &[SocketAddr]) -> Option<SocketAddr> {
    let count = |address| sources.iter().filter(|source| **source == address).count();
    let most = sources.iter().copied().rev().max_by_key(|source| count(*source))?;
    (count(most) > count(current)).then_some(most)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unicast_address_is_advertisable() {
        for (text, canonical) in [
            ("10.0.0.1:1", "10.0.0.1:1"),
            ("127.0.0.1:65535", "127.0.0.1:65535"),
            ("169.254.0.1:1", "169.254.0.1:1"),
            ("[2001:db8::1]:1", "[2001:db8::1]:1"),
            ("[fd00::1]:1", "[fd00::1]:1"),
            ("[::ffff:10.0.0.1]:1", "10.0.0.1:1"),
        ] {
            assert_eq!(advertisable(text.parse().unwrap()), Ok(canonical.parse().unwrap()));
        }
    }

    #[test]
    fn address_that_names_no_single_host_is_refused() {
        let refused: [(&str, MakeError); 10] = [
            ("0.0.0.0:1", AddressError::Unspecified),
            ("[::]:1", AddressError::Unspecified),
            ("[::ffff:0.0.0.0]:1", AddressError::Unspecified),
            ("127.0.0.1:0", AddressError::NoPort),
            ("[2001:db8::1]:0", AddressError::NoPort),
            ("255.255.255.255:1", AddressError::Broadcast),
            ("224.0.0.1:1", AddressError::Multicast),
            ("[ff02::1]:1", AddressError::Multicast),
            ("[fe80::1]:1", AddressError::LinkLocal),
            ("[fe80::1%1]:1", AddressError::LinkLocal),
        ];
        for (text, error) in refused {
            let address = text.parse().unwrap();
            assert_eq!(advertisable(address), Err(error(address)));
            let message = error(address).to_string();
            assert!(message.starts_with(&format!("cannot advertise {text}: ")), "{message}");
        }
    }

    fn address(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn address_that_reaches_most_peers_is_chosen() {
        let [docker, lan, wan] = ["172.17.0.1:1", "10.1.0.1:1", "10.2.0.1:1"].map(address);
        assert_eq!(most_common_source(docker, &[]), None);
        assert_eq!(most_common_source(docker, &[docker, lan]), None);
        assert_eq!(most_common_source(docker, &[lan, docker]), None);
        assert_eq!(most_common_source(docker, &[docker, lan, lan]), Some(lan));
        assert_eq!(most_common_source(docker, &[lan, wan]), Some(lan));
    }

    #[test]
    fn source_matches_the_socket_family() {
        let [four, six] =
            ["0.0.0.0:7", "[::]:7"].map(|bound| LocalAddress::new(address(bound), false));
        assert_eq!(four.source(address("127.0.0.1:9")), Some(address("127.0.0.1:7")));
        assert_eq!(six.source(address("127.0.0.1:9")), Some(address("127.0.0.1:7")));
        assert_eq!(four.source(address("[::1]:9")), None);
    }

    #[test]
    fn node_on_loopback_always_checks() {
        let mut own = LocalAddress::new(address("0.0.0.0:7"), false);
        let at = |millis| Instant::ORIGIN + Duration::from_millis(millis);
        let mut due = |millis, current| own.is_due(at(millis), address(current));
        assert!(due(0, "10.0.0.1:7"));
        assert!(!due(999, "10.0.0.1:7"));
        assert!(due(999, "127.0.0.1:7"));
        assert!(due(1_999, "10.0.0.1:7"));
    }

    #[test]
    fn loopback_peers_do_not_change_the_advertised_address() {
        let own = LocalAddress::new(address("0.0.0.0:7"), false);
        let local = || [address("127.0.0.2:9")].into_iter();
        assert_eq!(own.better_address(address("10.0.0.1:7"), true, local()), None);
    }
}
