//! The paths between addresses: their cuts, latency, loss and rate limits.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use gossip_sim::Link;
use gossip_sim::raw::{Chance, LinkState, Random};

const DEFAULT_LATENCY: Duration = Duration::from_millis(1);

/// The sender and the receiver of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route {
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
}

impl Route {
    pub(super) fn reverse(self) -> Self {
        Self { from: self.to, to: self.from }
    }

    /// Returns the same value for both directions.
    fn undirected(self) -> Self {
        self.min(self.reverse())
    }

    fn crosses(self, partition: &BTreeSet<SocketAddr>) -> bool {
        partition.contains(&self.from) != partition.contains(&self.to)
    }
}

/// One stage of a route. A rate limit is given by its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hop {
    Uplink(usize),
    /// The unlimited middle of the network, which has the latency and the loss.
    Backbone,
    Downlink(usize),
}

/// The link between a group of addresses and all others.
#[derive(Debug)]
struct RateLimit {
    group: BTreeSet<SocketAddr>,
    is_set: bool,
    uplink: LinkState,
    downlink: LinkState,
}

/// Times are in microseconds.
#[derive(Debug)]
pub(super) struct Links {
    pub(super) latency: Duration,
    pub(super) jitter: Duration,
    pub(super) loss: Chance,
    pub(super) powered_off: BTreeSet<SocketAddr>,
    latencies: BTreeMap<Route, Duration>,
    partitions: Vec<BTreeSet<SocketAddr>>,
    /// Whether single links are cut, regardless of the partitions.
    overrides: BTreeMap<Route, bool>,
    limits: Vec<RateLimit>,
    /// The limits whose groups contain an address, from the smallest group on.
    limits_of: BTreeMap<SocketAddr, Vec<usize>>,
    random: Random,
}

impl Links {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            latency: DEFAULT_LATENCY,
            jitter: Duration::ZERO,
            loss: Chance::default(),
            powered_off: BTreeSet::new(),
            latencies: BTreeMap::new(),
            partitions: Vec::new(),
            overrides: BTreeMap::new(),
            limits: Vec::new(),
            limits_of: BTreeMap::new(),
            random: Random::new(seed, 0),
        }
    }

    pub(super) fn latency_of(&self, route: Route) -> Duration {
        self.latencies.get(&route.undirected()).copied().unwrap_or(self.latency)
    }

    pub(super) fn set_latency_of(&mut self, route: Route, latency: Duration) {
        self.latencies.insert(route.undirected(), latency);
    }

    pub(super) fn set_cut(&mut self, route: Route, is_cut: bool) {
        self.overrides.insert(route.undirected(), is_cut);
    }

    pub(super) fn partition(&mut self, partition: BTreeSet<SocketAddr>) {
        self.overrides.retain(|route, _| !route.crosses(&partition));
        self.partitions.push(partition);
    }

    pub(super) fn heal(&mut self) {
        self.overrides.clear();
        self.partitions.clear();
    }

    pub(super) fn is_cut(&self, route: Route) -> bool {
        if self.powered_off.contains(&route.from) || self.powered_off.contains(&route.to) {
            return true;
        }
        let is_partitioned = || self.partitions.iter().any(|partition| route.crosses(partition));
        self.overrides.get(&route.undirected()).copied().unwrap_or_else(is_partitioned)
    }

    pub(super) fn set_rate_limit(
        &mut self,
        now: u64,
        group: BTreeSet<SocketAddr>,
        link: Option<Link>,
    ) {
        let known = self.limits.iter().position(|limit| limit.group == group);
        let index = known.unwrap_or_else(|| self.add_group(group));
        let limit = &mut self.limits[index];
        limit.is_set = link.is_some();
        limit.uplink.set(now, link);
        limit.downlink.set(now, link);
    }

    fn add_group(&mut self, group: BTreeSet<SocketAddr>) -> usize {
        let index = self.limits.len();
        for address in &group {
            let limits = self.limits_of.entry(*address).or_default();
            let place = limits.partition_point(|&it| self.limits[it].group.len() <= group.len());
            limits.insert(place, index);
        }
        let unlimited = LinkState::default;
        self.limits.push(RateLimit {
            group,
            is_set: false,
            uplink: unlimited(),
            downlink: unlimited(),
        });
        index
    }

    /// Iterates over the rate limits between the sender and the backbone.
    fn uplinks(&self, route: Route) -> impl DoubleEndedIterator<Item = usize> {
        let limits = self.limits_of.get(&route.from).into_iter().flatten().copied();
        limits.filter(move |&index| !self.limits[index].group.contains(&route.to))
    }

    /// Returns the hop after the `last` one that a packet has crossed. Limits may have been added since.
    pub(super) fn next_hop(&self, route: Route, last: Option<Hop>) -> Option<Hop> {
        let uplinks = self.uplinks(route).map(Hop::Uplink);
        let downlinks = self.uplinks(route.reverse()).rev().map(Hop::Downlink);
        let mut hops = uplinks.chain([Hop::Backbone]).chain(downlinks);
        match last {
            None => hops.next(),
            Some(last) => hops.skip_while(|hop| *hop != last).nth(1),
        }
    }

    pub(super) fn is_limited(&self, route: Route) -> bool {
        let mut limits = self.uplinks(route).chain(self.uplinks(route.reverse()));
        limits.any(|index| self.limits[index].is_set)
    }

    /// Offers a packet of `size` bytes to a hop. Returns when it has crossed, unless it is lost.
    pub(super) fn cross(&mut self, now: u64, route: Route, hop: Hop, size: usize) -> Option<u64> {
        match hop {
            Hop::Uplink(index) => self.limits[index].uplink.transmit(now, size),
            Hop::Downlink(index) => self.limits[index].downlink.transmit(now, size),
            Hop::Backbone => {
                if self.random.happens(self.loss) {
                    return None;
                }
                let jitter = self.random.below(micros(self.jitter).saturating_add(1));
                Some(now.saturating_add(micros(self.latency_of(route))).saturating_add(jitter))
            }
        }
    }
}

pub(super) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
