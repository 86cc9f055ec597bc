//! Turns the untrusted answers to one search into seeds.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;

use gossip_core::NodeId;
use mdns_sd::ResolvedService;

use super::lan::Lan;
use crate::sockets::address::advertisable;

/// Maximum number of seeds in a sample.
const MAX_SEEDS: usize = 16;

/// Maximum number of answers that a search keeps. The daemon's cache holds fewer at a time.
const MAX_ANSWERS: usize = 4_096;

/// The answers to one search.
///
/// Their order is random, so that forged answers cannot displace the same members each time, and a large cluster
/// shares the joins.
pub(crate) struct Answers<'a> {
    own_name: &'a str,
    lan: &'a Lan,
    order: RandomState,
    /// The answer of each other instance, by the hash of its name.
    others: BTreeMap<u64, Answer>,
    has_own: bool,
}

struct Answer {
    /// The id with which the instance's name begins.
    id: Option<NodeId>,
    address: SocketAddr,
    is_usable: bool,
}

impl<'a> Answers<'a> {
    pub(super) fn new(own_name: &'a str, lan: &'a Lan) -> Self {
        Self { own_name, lan, order: RandomState::new(), others: BTreeMap::new(), has_own: false }
    }

    pub(super) fn insert(&mut self, service: &ResolvedService) {
        if service.fullname.starts_with(self.own_name) {
            self.has_own = true;
            return;
        }
        let id = service.fullname.split(['-', '.']).next().and_then(|id| id.parse().ok());
        let answers = service.addresses.iter().map(|ip| {
            let address = SocketAddr::new(ip.to_ip_addr(), service.port);
            // A forged answer must not direct traffic beyond the LAN, or to all of it.
            let is_usable = advertisable(address).is_ok() && self.lan.has_neighbour(address.ip());
            Answer { id, address, is_usable }
        });
        // IPv4 sorts first.
        if let Some(answer) = answers.min_by_key(|it| (!it.is_usable, it.address)) {
            self.others.insert(self.order.hash_one(&service.fullname), answer);
        }
        if self.others.len() > MAX_ANSWERS {
            self.others.pop_last();
        }
    }

    /// Returns whether any node has answered, including this one.
    pub(super) fn has_any(&self) -> bool {
        self.has_own || !self.others.is_empty()
    }

    /// Returns up to [`MAX_SEEDS`] usable addresses of the nodes that are not known yet.
    pub(crate) fn sample(
        &self,
        is_known: impl Fn(Option<NodeId>, SocketAddr) -> bool,
    ) -> Vec<SocketAddr> {
        let new = self.others.values().filter(|it| it.is_usable && !is_known(it.id, it.address));
        let mut seeds = Vec::from_iter(new.map(|it| it.address).take(MAX_SEEDS));
        seeds.sort();
        seeds.dedup();
        seeds
    }

    /// Returns the lowest address, if other nodes have answered but none with a usable address.
    pub(crate) fn only_unusable(&self) -> Option<SocketAddr> {
        let lowest = self.others.values().map(|it| it.address).min();
        lowest.filter(|_| self.others.values().all(|it| !it.is_usable))
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::collections::BTreeSet;

    use if_addrs::{IfAddr, IfOperStatus, Ifv4Addr, Ifv6Addr, Interface};
    use ipnet::{Ipv4Net, Ipv6Net};
    use mdns_sd::ServiceInfo;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::subsequence;

    use super::*;

    const OWN_NAME: &str = "0123456789abcdef";
    /// Addresses of neighbours, the preferred one first.
    const NEAR: &[&str] = &["192.0.2.2", "192.0.2.3", "fd00::2"];
    const UNUSABLE: &[&str] = &[
        "0.0.0.0",
        "127.0.0.1",
        "192.0.2.0",
        "192.0.2.255",
        "198.51.100.2",
        "224.0.0.251",
        "255.255.255.255",
        "::ffff:192.0.2.2",
        "fd00:1::2",
        "fe80::2",
    ];

    fn lan() -> Lan {
        let four: Ipv4Net = "192.0.2.1/24".parse().unwrap();
        let six: Ipv6Net = "fd00::1/128".parse().unwrap();
        let four =
            Ifv4Addr { ip: four.addr(), netmask: four.netmask(), prefixlen: 24, broadcast: None };
        let six =
            Ifv6Addr { ip: six.addr(), netmask: six.netmask(), prefixlen: 128, broadcast: None };
        let host = [IfAddr::V4(four), IfAddr::V6(six)].map(|addr| Interface {
            name: "eth0".into(),
            addr,
            index: Some(2),
            oper_status: IfOperStatus::Up,
            is_p2p: false,
        });
        Lan::select(&host, "[::]:7946".parse().unwrap())
    }

    fn service(name: &str, ips: &[&str], port: u16) -> ResolvedService {
        let service = ServiceInfo::new("_gossip._udp.local.", name, "host.local.", ips, port, None);
        service.unwrap().as_resolved_service()
    }

    #[test]
    fn members_do_not_displace_a_stranger_from_the_sample() {
        let lan = lan();
        let mut answers = Answers::new(OWN_NAME, &lan);
        for port in 1..=1_000 {
            let id = NodeId::from_name(&port.to_string());
            // The names of 0.1.4 have no suffix.
            let suffix = if port % 2 == 0 { "" } else { "-00c0ffee" };
            answers.insert(&service(&format!("{id}{suffix}"), &NEAR[..1], port));
        }
        let stranger = NodeId::from_name("7");
        let seeds = answers.sample(|id, _| id.is_some_and(|id| id != stranger));
        assert_eq!(seeds, ["192.0.2.2:7".parse().unwrap()]);
    }

    proptest! {
        #[test]
        fn any_answers_yield_a_bounded_sample_of_peers_on_the_lan(
            services in vec((
                prop_oneof![1 => OWN_NAME, 1 => "[ab]", 4 => "(?s).{0,8}"],
                subsequence(NEAR, 0..3),
                subsequence(UNUSABLE, 1..3),
                prop_oneof![1 => Just(0), 3 => Just(7946), 3 => any::<u16>()],
            ), 0..4 * MAX_SEEDS),
        ) {
            let lan = lan();
            let mut answers = Answers::new(OWN_NAME, &lan);
            let mut peers = BTreeMap::new();
            for (name, near, unusable, port) in services {
                answers.insert(&service(&name, &[&near[..], &unusable[..]].concat(), port));
                peers.remove(&name);
                if name != OWN_NAME && !near.is_empty() && port != 0 {
                    peers.insert(name, SocketAddr::new(near[0].parse()?, port));
                }
            }

            let seeds = answers.sample(|_, _| false);
            let valid = BTreeSet::from_iter(peers.values().copied());
            prop_assert!(seeds.len() <= MAX_SEEDS);
            prop_assert!(seeds.iter().all(|seed| valid.contains(seed)));
            if peers.len() <= MAX_SEEDS {
                prop_assert_eq!(seeds, Vec::from_iter(valid));
            }
        }
    }
}
