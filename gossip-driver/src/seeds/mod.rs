//! Seeds: the addresses through which a node joins its cluster.
//!
//! See [`Builder::seeds`](crate::Builder::seeds) and [`Gossip::join`](crate::Gossip::join). The members in a snapshot
//! also act as seeds after a restart, but [only for a while](gossip_core::Readiness).

mod discovery;
pub(crate) mod family;
pub(crate) mod joins;
#[cfg(feature = "mdns")]
pub(crate) mod mdns;
pub(crate) mod probes;
#[cfg(test)]
mod tests;

use std::cell::LazyCell;
use std::collections::HashSet;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use gossip_core::{Address, Config, Instant, NodeId, Readiness};

use self::family::unused_family;
use crate::Node;
use crate::resolver::parse_literal;

pub use gossip_core::events::JoinId;

pub use self::joins::SeedOutcome;

/// Number of intervals after which a name with live members is resolved again.
///
/// A name may resolve to new nodes even while its old addresses are live: it may list the whole cluster, a subset that
/// changes with each lookup, or the other side of a partition.
const REFRESH_INTERVALS: u32 = 8;

/// Number of waiting members that resolve their names at the full rate. A larger group shares that rate.
const RESOLVERS: usize = 8;

/// The seeds, with the addresses of their last resolution.
#[derive(Default)]
pub(crate) struct Seeds {
    seeds: Vec<Seed>,
    /// Members from the snapshot, which serve as seeds until `restored_until`.
    restored: Vec<SocketAddr>,
    restored_until: Option<Instant>,
    retention: Duration,
    /// Time for the first resolution of a name.
    timeout: Duration,
    /// When to look for names without a member; `None` without names.
    deadline: Option<Instant>,
    pub(crate) discovery: discovery::Discovery,
    /// The seeds that the core has got last.
    given: Vec<SocketAddr>,
    /// The addresses of each name through which the application has joined, until the node is ready.
    joined: Vec<Vec<SocketAddr>>,
    /// The addresses that readiness must not wait for, because their seed has responded in the other IP family.
    unused: Vec<SocketAddr>,
    /// The addresses without a member that a ready node does not call, because their seed is healthy in the other IP
    /// family.
    pub(crate) spare: Vec<SocketAddr>,
    /// The core's count of [calls](gossip_core::Node::seed_calls) when the names were last made due.
    calls: u32,
}

struct Seed {
    name: String,
    addresses: Vec<SocketAddr>,
    /// When to resolve the name again at the latest; `None` for an address, or while a thread
    /// resolves the name.
    next: Option<Instant>,
    /// When the first resolution of the name no longer counts as a join in progress; `None` once it
    /// does not.
    joining_until: Option<Instant>,
}

impl Seed {
    fn new(now: Instant, name: String, timeout: Duration) -> Self {
        let address = parse_literal(&name).map(Address::canonical);
        let next = address.is_none().then_some(now);
        let joining_until = next.map(|now| now + timeout);
        Self { name, addresses: Vec::from_iter(address), next, joining_until }
    }
}

impl Seeds {
    /// Collects the seeds. Names are resolved at the first opportunity.
    ///
    /// The `restored` members from the snapshot serve as seeds for the `retention` of departed members, and longer if
    /// the node finds no member in that time.
    pub(crate) fn new(
        now: Instant,
        names: Vec<String>,
        restored: Vec<SocketAddr>,
        config: &Config,
    ) -> Self {
        let retention = config.members.retention;
        let restored_until = (!restored.is_empty()).then(|| now + retention);
        let mut seeds = Self {
            restored,
            restored_until,
            retention,
            timeout: config.join.timeout,
            ..Self::default()
        };
        seeds.replace(now, names);
        seeds
    }

    /// Replaces the seeds. Returns the new seeds that are literal addresses.
    pub(crate) fn replace(&mut self, now: Instant, names: Vec<String>) -> Vec<SocketAddr> {
        let mut before = std::mem::take(&mut self.seeds);
        let mut fresh = Vec::new();
        for name in names {
            if self.seeds.iter().any(|seed| seed.name == name) {
                continue;
            }
            if let Some(index) = before.iter().position(|seed| seed.name == name) {
                self.seeds.push(before.swap_remove(index));
            } else {
                let seed = Seed::new(now, name, self.timeout);
                fresh.extend(&seed.addresses);
                self.seeds.push(seed);
            }
        }
        // A name that is being resolved has no `next`, so keep the existing deadline too.
        let has_names = self.seeds.iter().any(|seed| parse_literal(&seed.name).is_none());
        let times = self.seeds.iter().filter_map(|seed| seed.next).chain(self.deadline);
        self.deadline = if has_names { times.min() } else { None };
        fresh
    }

    /// Iterates over all known addresses, except the discovered ones.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.seeds.iter().flat_map(|seed| &seed.addresses).chain(&self.restored).copied()
    }

    /// Iterates over the seeds that are given as addresses, each with its text.
    pub(crate) fn literals(&self) -> impl Iterator<Item = (&str, SocketAddr)> {
        self.seeds.iter().filter_map(|seed| Some((&*seed.name, parse_literal(&seed.name)?)))
    }

    /// Iterates over the addresses of each seed. A name has none until it resolves.
    pub(crate) fn address_lists(&self) -> impl Iterator<Item = &[SocketAddr]> {
        self.seeds.iter().map(|seed| seed.addresses.as_slice())
    }

    /// Returns the members from the snapshot, as long as they serve as seeds.
    pub(crate) fn restored(&self) -> &[SocketAddr] {
        &self.restored
    }

    /// Iterates over the addresses of each name that has any.
    pub(crate) fn resolved_names(&self) -> impl Iterator<Item = &[SocketAddr]> {
        let names = self.seeds.iter().filter(|seed| parse_literal(&seed.name).is_none());
        names.map(|seed| seed.addresses.as_slice()).filter(|addresses| !addresses.is_empty())
    }

    /// Iterates over the members from the snapshot that are neither configured nor discovered seeds.
    pub(crate) fn hints(&self) -> impl Iterator<Item = SocketAddr> {
        let seeds = || self.address_lists().flatten().chain(&self.discovery.found);
        self.restored.iter().copied().filter(move |address| !seeds().any(|seed| seed == address))
    }

    /// Tells the core which of its seeds are only hints. A ready node does not call those, so they then include
    /// discovered nodes, and the [`spare`](Self::spare) addresses.
    pub(crate) fn apply_hints(&mut self, node: &mut Node) {
        let mut hints = Vec::from_iter(self.hints());
        if node.readiness() == Readiness::Ready {
            let is_configured = |address| self.address_lists().any(|seed| seed.contains(address));
            hints.extend(self.discovery.found.iter().filter(|address| !is_configured(address)));
        }
        node.set_hints(hints.iter().copied());
        let lost = node.lost_seeds();
        let is_listed = |address: &SocketAddr| node.members().any(|it| it.address() == address);
        let unused = self.address_lists().flat_map(|name| unused_family(name, &lost));
        self.spare =
            unused.filter(|address| lost.contains(address) && !is_listed(address)).collect();
        node.set_hints(hints.iter().chain(&self.spare).copied());
    }

    /// Returns whether the node discovers all its seeds. It is then one of them, as others discover it.
    fn only_discovers(&self) -> bool {
        self.discovery.thread.is_some() && self.seeds.is_empty()
    }

    /// Returns whether the core has an address of this node as a seed, which has changed since.
    pub(crate) fn has_old_address(&self, own: &SocketAddr) -> bool {
        self.only_discovers() && !self.given.contains(own)
    }

    /// Returns the seeds for the core, and those that it must forget.
    pub(crate) fn take_for_core(&mut self, own: SocketAddr) -> (Vec<SocketAddr>, Vec<SocketAddr>) {
        let own = self.only_discovers().then_some(own);
        let all = self.addresses().chain(self.discovery.found.iter().copied()).chain(own);
        let mut known: HashSet<_> = self.unused.iter().copied().collect();
        let seeds = Vec::from_iter(all.filter(|seed| known.insert(*seed)));
        let mut dropped = std::mem::replace(&mut self.given, seeds.clone());
        dropped.retain(|seed| !known.contains(seed));
        dropped.extend(&self.unused);
        (seeds, dropped)
    }

    /// Records the addresses of a seed through which the application joins.
    pub(crate) fn add_joined(&mut self, addresses: Vec<SocketAddr>) {
        if !self.joined.contains(&addresses) {
            self.joined.push(addresses);
        }
    }

    /// Stops waiting for the other IP family of each name that has responded. Returns whether there is a new one.
    pub(crate) fn drop_unused_families(&mut self, node: &Node) -> bool {
        let silent = LazyCell::new(|| node.awaited_seeds());
        let names = self.address_lists().chain(self.joined.iter().map(Vec::as_slice));
        let is_open = |name: &&[SocketAddr]| {
            name.iter().any(SocketAddr::is_ipv4)
                && name.iter().any(SocketAddr::is_ipv6)
                && !name.iter().any(|it| self.unused.contains(it))
        };
        let unused =
            Vec::from_iter(names.filter(is_open).flat_map(|name| unused_family(name, &silent)));
        self.unused.extend(&unused);
        !unused.is_empty()
    }

    /// Uses all addresses again, because the node is ready. Returns whether any were dropped.
    pub(crate) fn restore_families(&mut self) -> bool {
        self.joined.clear();
        !std::mem::take(&mut self.unused).is_empty()
    }

    /// Iterates over the names that have no address.
    pub(crate) fn unresolved(&self) -> impl Iterator<Item = &str> {
        let names = self
            .seeds
            .iter()
            .filter(|seed| seed.addresses.is_empty() || seed.joining_until.is_some());
        names.map(|seed| &*seed.name)
    }

    /// Makes the names of lost seeds due if the core has called since the last time. Returns whether there are any.
    pub(crate) fn follow_calls(&mut self, now: Instant, node: &mut Node) -> bool {
        let calls = node.seed_calls();
        if std::mem::replace(&mut self.calls, calls) == calls {
            return false;
        }
        // A seed may have been lost or found in one IP family.
        self.apply_hints(node);
        self.hasten(now, &node.lost_seeds())
    }

    /// Makes the names due that have no address, or a `lost` one. Returns whether there are any.
    fn hasten(&mut self, now: Instant, lost: &[SocketAddr]) -> bool {
        let mut has_due = false;
        for Seed { addresses, next, .. } in &mut self.seeds {
            let is_lost = addresses.is_empty() || addresses.iter().any(|it| lost.contains(it));
            if is_lost && let Some(next) = next {
                *next = now;
                has_due = true;
            }
        }
        has_due
    }

    /// Returns whether a name still waits for its first addresses. A name that does not resolve
    /// waits for as long as a silent seed does.
    pub(crate) fn is_joining(&self) -> bool {
        self.seeds.iter().any(|seed| seed.joining_until.is_some())
    }

    /// Returns when to call [`take_names`](Self::take_names) and [`expire`](Self::expire).
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let times = self.seeds.iter().flat_map(|seed| [seed.joining_until, seed.next]).flatten();
        times.chain(self.deadline).chain(self.restored_until).min()
    }

    /// Expires the first resolution of names, and the members from the snapshot. Returns whether it dropped those
    /// members.
    pub(crate) fn expire(&mut self, now: Instant, alone: bool) -> bool {
        for seed in &mut self.seeds {
            seed.joining_until.take_if(|until| *until <= now);
        }
        let expired = self.restored_until.take_if(|until| *until <= now).is_some();
        if expired && alone {
            self.restored_until = Some(now + self.retention);
        } else if expired {
            self.restored.clear();
        }
        expired && !alone
    }

    /// Takes the names to resolve now. Those without another live member at their addresses are
    /// resolved at each interval, and the others after [`REFRESH_INTERVALS`] intervals. A node that has yet to find its
    /// cluster resolves all names several times in each founding delay, or shares that work with its peers.
    pub(crate) fn take_names(&mut self, now: Instant, node: &Node) -> Vec<String> {
        let join = &node.config().join;
        if node.readiness() != Readiness::Ready && !node.is_admitted() {
            let groups = 1 + (node.live_peer_count() / RESOLVERS) as u32;
            let period = join.timeout.min(join.timeout / 10 * groups);
            return self.take_due(now, until_turn(now, node.local().id(), period), |_| false);
        }
        let live = LazyCell::new(|| live_peers(node));
        self.take_due(now, join.reconnect_interval, |address| live.contains(address))
    }

    /// Takes the names that are due for a refresh, and once per `interval` those that have no address for which
    /// `serves` returns `true`.
    pub(crate) fn take_due(
        &mut self,
        now: Instant,
        interval: Duration,
        serves: impl Fn(&SocketAddr) -> bool,
    ) -> Vec<String> {
        let is_turn = self.deadline.is_some_and(|deadline| deadline <= now);
        if is_turn {
            self.deadline = Some(now + interval);
        }
        let mut names = Vec::new();
        for Seed { name, addresses, next, .. } in &mut self.seeds {
            let absent = || is_turn && !addresses.iter().any(&serves);
            if next.take_if(|next| *next <= now || absent()).is_some() {
                names.push(name.clone());
            }
        }
        names
    }

    /// Records a name's addresses. Returns the new addresses that belong to no live member.
    pub(crate) fn resolved(
        &mut self,
        now: Instant,
        node: &Node,
        name: &str,
        result: io::Result<Vec<SocketAddr>>,
    ) -> Vec<SocketAddr> {
        let fresh = self.set_addresses(now, node.config().join.reconnect_interval, name, result);
        without_members(node, fresh)
    }

    /// Adds addresses of a name whose resolution is still in progress, and returns the new ones.
    pub(crate) fn add_addresses(&mut self, name: &str, found: &[SocketAddr]) -> Vec<SocketAddr> {
        let Some(seed) = self.seeds.iter_mut().find(|seed| seed.name == name) else {
            return Vec::new();
        };
        let found = found.iter().copied().map(Address::canonical);
        let fresh: Vec<_> = found.filter(|address| !seed.addresses.contains(address)).collect();
        seed.addresses.extend(&fresh);
        fresh
    }

    /// Records the addresses of a name, and returns the new ones. A name that did not resolve keeps its former
    /// addresses.
    pub(crate) fn set_addresses(
        &mut self,
        now: Instant,
        interval: Duration,
        name: &str,
        result: io::Result<Vec<SocketAddr>>,
    ) -> Vec<SocketAddr> {
        let Some(seed) = self.seeds.iter_mut().find(|seed| seed.name == name) else {
            return Vec::new();
        };
        seed.next = Some(now + REFRESH_INTERVALS * interval);
        let Ok(addresses) = result else { return Vec::new() };
        seed.joining_until = None;
        let addresses = addresses.into_iter().map(Address::canonical).collect();
        let known = std::mem::replace(&mut seed.addresses, addresses);
        seed.addresses.iter().copied().filter(|address| !known.contains(address)).collect()
    }
}

/// Returns the time until a node's next turn in each period. Nodes that started together would otherwise all resolve at
/// once, and leave a gap in which an emptied seed founds a cluster.
fn until_turn(now: Instant, id: NodeId, period: Duration) -> Duration {
    let phase = u128::from_be_bytes(id.0).wrapping_add(now.as_micros().into()) % period.as_micros();
    period.saturating_sub(Duration::from_micros(phase as u64))
}

/// Drops the addresses of this node and of its live peers.
pub(crate) fn without_members(node: &Node, mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let own = *node.local().address();
    let live = live_peers(node);
    addresses.retain(|address| *address != own && !live.contains(address));
    addresses
}

/// Returns the addresses of all live members except this node, whose own address is no sign that
/// the cluster is there.
pub(crate) fn live_peers(node: &Node) -> HashSet<SocketAddr> {
    let own = node.local().id();
    let peers = node.live_members().filter(|member| member.id() != own);
    peers.map(|member| *member.address()).collect()
}
