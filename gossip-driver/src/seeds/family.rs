//! Seeds that a UDP socket cannot reach because of their IP version.

use std::cmp::Ordering;
use std::net::SocketAddr;

use gossip_core::Address;

use crate::error::SeedError;

/// Checks that a socket can send to one of a seed's addresses. Only a socket on `[::]` has both IP versions.
pub(crate) fn check_family(bound: SocketAddr, addresses: &[SocketAddr]) -> Result<(), SeedError> {
    let bound = bound.canonical();
    let is_dual_stack = bound.is_ipv6() && bound.ip().is_unspecified();
    let fits = |address: &SocketAddr| address.canonical().is_ipv4() == bound.is_ipv4();
    if is_dual_stack || addresses.iter().any(fits) {
        return Ok(());
    }
    Err(SeedError::AddressFamily { bound })
}

/// Returns whether all addresses of one IP family are a node's own. A name such as `localhost` lists the same host in
/// both families, and the node may listen in only one.
pub(crate) fn is_one_node(seed: &[SocketAddr], is_own: impl Fn(&SocketAddr) -> bool) -> bool {
    seed.iter().find(|address| is_own(address)).is_some_and(|own| {
        seed.iter().filter(|address| address.is_ipv4() == own.is_ipv4()).all(&is_own)
    })
}

/// Returns a seed's addresses in the IP family of which fewer have responded. They lead to the same hosts, or to none.
pub(crate) fn unused_family(seed: &[SocketAddr], silent: &[SocketAddr]) -> Vec<SocketAddr> {
    let (v4, v6): (Vec<_>, Vec<_>) = seed.iter().copied().partition(SocketAddr::is_ipv4);
    let responses = |family: &[SocketAddr]| family.iter().filter(|it| !silent.contains(it)).count();
    match responses(&v4).cmp(&responses(&v6)) {
        Ordering::Less => v4,
        Ordering::Greater => v6,
        Ordering::Equal => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn family_with_fewer_responses_is_unused() {
        let seed = ["[fd00::1]:1", "[fd00::2]:1", "10.0.0.1:1", "10.0.0.2:1"];
        let seed @ [_, b6, a4, b4] = seed.map(|text| text.parse().unwrap());
        assert_eq!(unused_family(&seed, &[b6]), seed[..2]);
        assert_eq!(unused_family(&seed, &[b6, a4, b4]), seed[2..]);
        assert_eq!(unused_family(&seed, &[b6, b4]), [], "the silent host may listen in either");
        assert_eq!(unused_family(&seed, &seed), []);
    }

    #[test]
    fn one_address_of_the_sockets_family_is_enough() {
        let (v4, v6, mapped) = ("10.0.0.1:1", "[fd00::1]:1", "[::ffff:10.0.0.1]:1");
        let check = |bound: &str, seed: &[&str]| {
            let seed = Vec::from_iter(seed.iter().map(|text| text.parse().unwrap()));
            check_family(bound.parse().unwrap(), &seed).map_err(|error| error.to_string())
        };
        for (bound, seed) in
            [("0.0.0.0:1", &[v6, v4][..]), (v4, &[mapped]), (mapped, &[v4]), ("[::]:1", &[v4])]
        {
            assert_eq!(check(bound, seed), Ok(()), "{bound}");
        }
        assert!(check("0.0.0.0:1", &[v6]).unwrap_err().starts_with("it has no IPv4 address"));
        assert!(check(v6, &[v4, mapped]).unwrap_err().starts_with("it has no IPv6 address"));
    }
}
