//! Source address selection for a socket that is bound to a wildcard address.
//!
//! The kernel picks a source by the route to the destination. A peer behind a NAT or stateful firewall only receives
//! packets from the address it sent to, which may be a different one. The core knows no local addresses, so they are
//! tracked here. A cluster node also sends from its advertised address to peers that have not sent to it, unless
//! their answers show that only the default source gets through.

use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use gossip_core::Address;

use super::route::{leaves_host, prefers_advertised};

/// Maximum number of tracked peers. Active peers are never evicted, so a further sender gets the right source address
/// only for immediate replies.
const MAX_PEERS: usize = 12_000;

/// Number of arrivals that are kept for their replies: those of a few batches.
const MAX_ARRIVALS: usize = 256;

/// Time between two sweeps. Each removes the peers that have been silent since the last, as their NATs have by then.
const SWEEP_INTERVAL: Duration = Duration::from_mins(2);

/// Number of misses after which a guess falls back to the default source. A peer that was given another address of the
/// node causes a few.
const MAX_MISSES: usize = 16;

/// An address of this host, as the source of datagrams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Source {
    pub(crate) ip: IpAddr,
    /// The interface index of a link-local IPv6 address. Otherwise it is 0, which leaves the interface to the route.
    pub(crate) interface: u32,
    /// Whether the network may drop this source, so that a copy must leave from the default source.
    pub(crate) is_guess: bool,
}

/// The local address that each remote address last sent to.
///
/// A sender becomes a peer when the core first sends to it, so a flood that the core ignores cannot displace peers.
#[derive(Debug)]
pub(crate) struct Sources {
    peers: HashMap<SocketAddr, Peer>,
    /// The arrivals from senders that are not peers.
    arrivals: Arrivals,
    /// The node's advertised address. Peers drop its payloads from any other source.
    advertised: Option<IpAddr>,
    /// The arrivals at other addresses of a node, such as one in a seed list. They hold for the next replies alone.
    unadvertised: Arrivals,
    /// The first choice for each destination since the last sweep, because it takes several system calls.
    routes: HashMap<IpAddr, Option<Source>>,
    /// The datagrams that destinations of a guess have sent to other addresses than the advertised one. It is `None`
    /// once one has sent to the advertised address, which confirms the guess. Silence counts for nothing, because an
    /// outage or a dead peer looks the same from every source.
    misses: Option<usize>,
    next_sweep: Instant,
    default_source: DefaultSource,
}

/// Returns the source that the system chooses for a destination.
type DefaultSource = fn(SocketAddr) -> Option<IpAddr>;

impl Sources {
    pub(crate) fn new(now: Instant, default_source: DefaultSource) -> Self {
        Self {
            peers: HashMap::new(),
            arrivals: Arrivals::default(),
            advertised: None,
            unadvertised: Arrivals::default(),
            routes: HashMap::new(),
            misses: Some(0),
            next_sweep: now + SWEEP_INTERVAL,
            default_source,
        }
    }

    /// Records that a datagram of `remote` has arrived at `local`.
    pub(crate) fn arrived(&mut self, remote: SocketAddr, local: Source) {
        let remote = remote.canonical();
        let is_unadvertised = self.advertised.is_some_and(|advertised| advertised != local.ip);
        if let Some(misses) = self.misses
            && let Some(Some(Source { is_guess: true, .. })) = self.routes.get(&remote.ip())
        {
            self.misses = is_unadvertised.then_some(MAX_MISSES.min(misses + 1));
        }
        if is_unadvertised {
            self.unadvertised.push(remote, local);
        } else if let Some(peer) = self.peers.get_mut(&remote) {
            peer.record_arrival(local, || (self.default_source)(remote));
        } else {
            self.arrivals.push(remote, local);
        }
    }

    /// Returns the source of a datagram for `remote`, or `None` to let the system choose.
    pub(crate) fn choose(&mut self, remote: SocketAddr) -> Option<Source> {
        let remote = remote.canonical();
        if let Some(peer) = self.peers.get(&remote) {
            return peer.source();
        }
        let Some(destination) = self.arrivals.last(remote) else {
            return self.unadvertised.last(remote).or_else(|| self.advertised_source(remote));
        };
        if self.peers.len() >= MAX_PEERS {
            return Some(destination);
        }
        let peer = Peer::new(destination, (self.default_source)(remote));
        self.peers.entry(remote).or_insert(peer).source()
    }

    /// Returns the advertised address, if it must replace the default source for `remote`.
    fn advertised_source(&mut self, remote: SocketAddr) -> Option<Source> {
        let ip = self.advertised?;
        if self.routes.len() > MAX_PEERS {
            self.routes.clear();
        }
        let is_first = !self.routes.contains_key(&remote.ip());
        let advertised = || Source { ip, interface: 0, is_guess: leaves_host(remote) };
        let route = self.routes.entry(remote.ip());
        let mut source =
            (*route.or_insert_with(|| prefers_advertised(ip, remote).then(advertised)))?;
        match self.misses {
            Some(MAX_MISSES) if source.is_guess => return None,
            // A healthy network answers the first datagram, and thus sees no copy.
            Some(0) if is_first => source.is_guess = false,
            Some(_) => {}
            None => source.is_guess = false,
        }
        Some(source)
    }

    /// Returns whether the destinations of a guess have answered, but never at the advertised address.
    pub(crate) fn only_default_works(&self) -> bool {
        self.misses > Some(0)
    }

    /// Records that the core has nothing more to send, so all arrivals have their replies.
    pub(crate) fn drained(&mut self) {
        self.unadvertised.0.clear();
    }

    /// Forgets the source for `remote`, which the system has refused.
    pub(crate) fn forget(&mut self, remote: SocketAddr) {
        let remote = remote.canonical();
        self.peers.remove(&remote);
        self.routes.remove(&remote.ip());
        self.arrivals.0.retain(|arrival| arrival.remote != remote);
    }

    /// Sets the advertised address. A change discards all recorded sources.
    pub(crate) fn advertise(&mut self, ip: IpAddr) {
        if self.advertised.replace(ip) != Some(ip) {
            self.peers.clear();
            self.routes.clear();
            self.arrivals.0.clear();
            self.misses = Some(0);
        }
    }

    /// Drops the remote addresses that were silent for a whole sweep interval.
    pub(crate) fn expire(&mut self, now: Instant) {
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP_INTERVAL;
            self.routes.clear();
            self.peers.retain(|_, peer| std::mem::take(&mut peer.is_fresh));
            self.arrivals.0.retain_mut(|arrival| std::mem::take(&mut arrival.is_fresh));
        }
    }
}

/// A remote address with traffic in both directions.
#[derive(Debug)]
struct Peer {
    destination: Source,
    /// The last two sources that the system chose for it. A datagram for one of them is left to the system, so that the
    /// source follows a new route even if the old address stays. The older one is for datagrams that were under way.
    defaults: [Option<IpAddr>; 2],
    /// Whether it has sent since the last sweep.
    is_fresh: bool,
}

impl Peer {
    fn new(destination: Source, default: Option<IpAddr>) -> Self {
        Self { destination, defaults: [default, None], is_fresh: true }
    }

    fn record_arrival(&mut self, local: Source, default: impl FnOnce() -> Option<IpAddr>) {
        // A route lookup takes several system calls, so it is made only for a new address.
        if local != self.destination && !self.defaults.contains(&Some(local.ip)) {
            self.defaults = [default(), self.defaults[0]];
        }
        self.destination = local;
        self.is_fresh = true;
    }

    fn source(&self) -> Option<Source> {
        Some(self.destination).filter(|destination| !self.defaults.contains(&Some(destination.ip)))
    }
}

/// The last arrivals, the oldest first.
#[derive(Debug, Default)]
struct Arrivals(VecDeque<Arrival>);

#[derive(Debug)]
struct Arrival {
    remote: SocketAddr,
    local: Source,
    /// Whether it came after the last sweep.
    is_fresh: bool,
}

impl Arrivals {
    fn push(&mut self, remote: SocketAddr, local: Source) {
        if self.0.len() == MAX_ARRIVALS {
            self.0.pop_front();
        }
        self.0.push_back(Arrival { remote, local, is_fresh: true });
    }

    fn last(&self, remote: SocketAddr) -> Option<Source> {
        self.0.iter().rfind(|arrival| arrival.remote == remote).map(|arrival| arrival.local)
    }
}

#[cfg(test)]
pub(crate) mod tests;
