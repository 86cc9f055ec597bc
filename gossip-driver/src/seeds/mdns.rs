//! Announces a node and finds others with mDNS (RFC 6762) and DNS-SD (RFC 6763).

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use gossip_core::NodeId;
use if_addrs::{IfAddr, Interface};
use ipnet::IpNet;
use mdns_sd::{
    Error, IfKind, IfPredicate, RecvTimeoutError, ResolvedService, Result, ServiceDaemon,
    ServiceEvent, ServiceInfo,
};

/// The duration of a search. It covers two queries, because a responder multicasts a record at most once per second
/// (RFC 6762, section 6), and so may ignore the first.
const SEARCH_TIME: Duration = Duration::from_millis(1_250);

/// Time between two checks whether a search is cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long to wait for the daemon to stop.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of seeds from one search.
const MAX_SEEDS: usize = 16;

/// A running mDNS daemon for one node.
pub(crate) struct Mdns {
    daemon: ServiceDaemon,
    /// The cluster's subtype of the service (RFC 6763, section 7.1), so that other clusters do not respond.
    subtype: String,
    /// The name of the instance and its host.
    name: String,
    bound: SocketAddr,
}

impl Mdns {
    /// Starts the daemon on the interfaces at which the node listens.
    pub(crate) fn start(cluster: &str, id: NodeId, bound: SocketAddr) -> Result<Self> {
        // A hash fits in a DNS label, whatever the name is.
        let subtype = format!("_{:.16}._sub._gossip._udp.local.", NodeId::from_name(cluster));
        let mdns = Self { daemon: ServiceDaemon::new()?, subtype, name: id.to_string(), bound };
        let unused = IfPredicate::new(move |interface| !is_used(interface, bound));
        mdns.daemon.disable_interface(IfKind::Predicate(unused))?;
        Ok(mdns)
    }

    /// Announces the node, and responds to queries from now on.
    pub(crate) fn announce(&self) -> Result<()> {
        let host = format!("{}.local.", self.name);
        let mut service =
            ServiceInfo::new(&self.subtype, &self.name, &host, (), self.bound.port(), None)?;
        // Ids are unique, so probing for a name conflict would only delay the announcement (RFC 6762, section 8.1).
        service.set_requires_probe(false);
        self.daemon.register(service.enable_addr_auto())
    }

    /// Searches for [`SEARCH_TIME`], unless it is cancelled. Returns a sample of the nodes that responded.
    pub(crate) fn search(&self, is_cancelled: impl Fn() -> bool) -> Result<Vec<SocketAddr>> {
        let mut sample = Sample::new(&self.name, self.subnets()?);
        let events = self.daemon.browse(&self.subtype)?;
        let start = Instant::now();
        while start.elapsed() < SEARCH_TIME && !is_cancelled() {
            match events.recv_timeout(POLL_INTERVAL) {
                Ok(ServiceEvent::ServiceResolved(service)) => sample.insert(&service),
                // The daemon drops a subscriber that lags behind a flood.
                Err(RecvTimeoutError::Disconnected) => break,
                _ => {}
            }
        }
        // This also evicts the answers from the cache, so that the next search sees no stale ones.
        self.daemon.stop_browse(&self.subtype)?;
        Ok(sample.into_seeds())
    }

    /// Returns the subnets of the interfaces in use, or fails if there are none.
    fn subnets(&self) -> Result<Vec<IpNet>> {
        let mut subnets = Vec::new();
        for interface in if_addrs::get_if_addrs().unwrap_or_default() {
            let prefix = match &interface.addr {
                IfAddr::V4(address) => address.prefixlen,
                IfAddr::V6(address) => address.prefixlen,
            };
            if is_used(&interface, self.bound) {
                subnets.extend(IpNet::new(interface.ip(), prefix));
            }
        }
        if subnets.is_empty() {
            return Err(Error::Msg(format!("no LAN interface is up for {}", self.bound)));
        }
        Ok(subnets)
    }
}

impl Drop for Mdns {
    /// Waits until the daemon has sent its goodbye (RFC 6762, section 10.1), because the process may be about to exit.
    fn drop(&mut self) {
        if let Ok(stopped) = self.daemon.shutdown() {
            let _ = stopped.recv_timeout(SHUTDOWN_TIMEOUT);
        }
    }
}

/// Up to [`MAX_SEEDS`] of the answers to one search.
///
/// The sample is random, so that forged answers cannot displace the same members each time, and a large cluster
/// shares the joins.
struct Sample<'a> {
    own_name: &'a str,
    subnets: Vec<IpNet>,
    order: RandomState,
    /// The address of each instance, by the hash of its name.
    seeds: BTreeMap<u64, SocketAddr>,
}

impl<'a> Sample<'a> {
    fn new(own_name: &'a str, subnets: Vec<IpNet>) -> Self {
        Self { own_name, subnets, order: RandomState::new(), seeds: BTreeMap::new() }
    }

    fn insert(&mut self, service: &ResolvedService) {
        // A forged answer must not direct traffic beyond the LAN. IPv4 sorts first.
        let ips = service.addresses.iter().map(|ip| ip.to_ip_addr());
        let ip = ips.filter(|ip| self.subnets.iter().any(|subnet| subnet.contains(ip))).min();
        // The node hears itself, at an address that it may not advertise.
        if let Some(ip) = ip
            && !service.fullname.starts_with(self.own_name)
        {
            let rank = self.order.hash_one(&service.fullname);
            self.seeds.insert(rank, SocketAddr::new(ip, service.port));
        }
        if self.seeds.len() > MAX_SEEDS {
            self.seeds.pop_last();
        }
    }

    fn into_seeds(self) -> Vec<SocketAddr> {
        let mut seeds = Vec::from_iter(self.seeds.into_values());
        seeds.sort();
        seeds.dedup();
        seeds
    }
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::subsequence;

    use super::*;

    const OWN_NAME: &str = "0123456789abcdef";
    const SUBNETS: [&str; 2] = ["10.0.0.1/24", "fd00::1/64"];
    /// Addresses in the subnets, the preferred one first.
    const NEAR: &[&str] = &["10.0.0.2", "10.0.0.3", "fd00::2"];
    const FAR: &[&str] = &["0.0.0.0", "10.0.1.2", "127.0.0.1", "::ffff:10.0.0.2", "fe80::2"];

    proptest! {
        #[test]
        fn any_answers_yield_a_bounded_sample_of_peers_on_the_lan(
            answers in vec((
                prop_oneof![1 => OWN_NAME, 1 => "[ab]", 4 => "(?s).{0,8}"],
                subsequence(NEAR, 0..3),
                subsequence(FAR, 0..3),
                prop_oneof![Just(7946), any::<u16>()],
            ), 0..4 * MAX_SEEDS),
        ) {
            let mut sample = Sample::new(OWN_NAME, SUBNETS.map(|it| it.parse().unwrap()).into());
            let mut peers = BTreeMap::new();
            for (name, near, far, port) in answers {
                let ips = [&near[..], &far[..]].concat();
                let service = ServiceInfo::new("_gossip._udp.local.", &name, "host.local.", &ips[..], port, None)?;
                sample.insert(&service.as_resolved_service());
                if name != OWN_NAME && !near.is_empty() {
                    peers.insert(name, SocketAddr::new(near[0].parse()?, port));
                }
                prop_assert_eq!(sample.seeds.len(), peers.len().min(MAX_SEEDS));
            }

            let seeds = sample.into_seeds();
            let valid = BTreeSet::from_iter(peers.values().copied());
            prop_assert!(seeds.iter().all(|seed| valid.contains(seed)));
            if peers.len() <= MAX_SEEDS {
                prop_assert_eq!(seeds, Vec::from_iter(valid));
            }
        }
    }
}
