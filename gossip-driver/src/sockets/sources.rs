//! The source addresses of a socket that is bound to all addresses of its host.
//!
//! The system chooses a source by the route to the destination. A caller behind a NAT or a stateful firewall hears only
//! the address that it has called, which may be another one. The core knows no local addresses, so they are kept here.

use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use gossip_core::Address;

/// Number of peers at most. Beyond it only replies leave from the called address: an active peer is never evicted.
const MAX_PEERS: usize = 12_000;

/// Number of calls that are kept for their replies: those of a few batches.
const MAX_CALLS: usize = 256;

/// Time between two sweeps. Each removes the peers that have been silent since the last, as their NATs have by then.
const SWEEP: Duration = Duration::from_secs(120);

/// An address of this host, as the source of datagrams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Source {
    pub(super) ip: IpAddr,
    /// The interface index of a link-local IPv6 address. Otherwise it is 0, which leaves the interface to the route.
    pub(super) interface: u32,
}

/// The local address that each remote address has called last.
///
/// A caller becomes a peer with the first datagram that the core sends to it, so a flood that the core ignores takes no
/// room from peers.
#[derive(Debug)]
pub(super) struct Sources {
    peers: HashMap<SocketAddr, Peer>,
    /// The calls of others than peers.
    calls: Calls,
    /// The address by which others know a node. They drop its payloads from any other source.
    advertised: Option<IpAddr>,
    /// The calls at other addresses of a node, such as one in a seed list. They hold for the next replies alone.
    unadvertised: Calls,
    next_sweep: Instant,
    default_source: DefaultSource,
}

/// Returns the source that the system chooses for a destination.
type DefaultSource = fn(SocketAddr) -> Option<IpAddr>;

impl Sources {
    pub(super) fn new(now: Instant, default_source: DefaultSource) -> Self {
        Self {
            peers: HashMap::new(),
            calls: Calls::default(),
            advertised: None,
            unadvertised: Calls::default(),
            next_sweep: now + SWEEP,
            default_source,
        }
    }

    /// Notes that a datagram of `remote` has arrived at `local`.
    pub(super) fn arrived(&mut self, remote: SocketAddr, local: Source) {
        let remote = remote.canonical();
        if self.advertised.is_some_and(|advertised| advertised != local.ip) {
            self.unadvertised.push(remote, local);
        } else if let Some(peer) = self.peers.get_mut(&remote) {
            peer.has_called(local, || (self.default_source)(remote));
        } else {
            self.calls.push(remote, local);
        }
    }

    /// Returns the source of a datagram for `remote`, or `None` to let the system choose.
    pub(super) fn choose(&mut self, remote: SocketAddr) -> Option<Source> {
        let remote = remote.canonical();
        if let Some(peer) = self.peers.get(&remote) {
            return peer.source();
        }
        let Some(called) = self.calls.last(remote) else { return self.unadvertised.last(remote) };
        if self.peers.len() >= MAX_PEERS {
            return Some(called);
        }
        let peer = Peer::new(called, (self.default_source)(remote));
        self.peers.entry(remote).or_insert(peer).source()
    }

    /// Notes that the core has nothing more to send, so all calls have their replies.
    pub(super) fn drained(&mut self) {
        self.unadvertised.0.clear();
    }

    /// Lets the system choose the source for `remote`, until that calls again.
    pub(super) fn forget(&mut self, remote: SocketAddr) {
        let remote = remote.canonical();
        self.peers.remove(&remote);
        self.calls.0.retain(|call| call.remote != remote);
    }

    /// Notes the address that a node advertises. Its peers will expect no earlier one.
    pub(super) fn advertise(&mut self, ip: IpAddr) {
        if self.advertised.replace(ip) != Some(ip) {
            self.peers.clear();
            self.calls.0.clear();
        }
    }

    /// Forgets the remote addresses that have been silent for long.
    pub(super) fn expire(&mut self, now: Instant) {
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP;
            self.peers.retain(|_, peer| std::mem::take(&mut peer.is_fresh));
            self.calls.0.retain_mut(|call| std::mem::take(&mut call.is_fresh));
        }
    }
}

/// A remote address with traffic in both directions.
#[derive(Debug)]
struct Peer {
    called: Source,
    /// The last two sources that the system chose for it. A call at one of them is left to the system, so that the
    /// source follows a new route even if the old address stays. The older one is for datagrams that were under way.
    defaults: [Option<IpAddr>; 2],
    /// Whether it has called since the last sweep.
    is_fresh: bool,
}

impl Peer {
    fn new(called: Source, default: Option<IpAddr>) -> Self {
        Self { called, defaults: [default, None], is_fresh: true }
    }

    fn has_called(&mut self, local: Source, default: impl FnOnce() -> Option<IpAddr>) {
        // A route lookup takes several system calls, so it is made only for a new address.
        if local != self.called && !self.defaults.contains(&Some(local.ip)) {
            self.defaults = [default(), self.defaults[0]];
        }
        (self.called, self.is_fresh) = (local, true);
    }

    fn source(&self) -> Option<Source> {
        Some(self.called).filter(|called| !self.defaults.contains(&Some(called.ip)))
    }
}

/// The last calls, the oldest first.
#[derive(Debug, Default)]
struct Calls(VecDeque<Call>);

#[derive(Debug)]
struct Call {
    remote: SocketAddr,
    local: Source,
    /// Whether it came after the last sweep.
    is_fresh: bool,
}

impl Calls {
    fn push(&mut self, remote: SocketAddr, local: Source) {
        if self.0.len() == MAX_CALLS {
            self.0.pop_front();
        }
        self.0.push_back(Call { remote, local, is_fresh: true });
    }

    fn last(&self, remote: SocketAddr) -> Option<Source> {
        self.0.iter().rfind(|call| call.remote == remote).map(|call| call.local)
    }
}

#[cfg(test)]
pub(super) mod tests;
