//! The policy for incoming connections until they [name a member](super::members). It does no I/O.
//!
//! Congestion can delay a member's first bytes for many seconds, so silence proves nothing. A connection therefore
//! closes only at the longest request timeout, or to make room. Room is a slot, or memory for the frames that are
//! arriving. It is taken from the oldest connection of the *source* that has the most: an address, or a non-member's
//! IPv6 /64 prefix.
//!
//! If that would evict a recent connection from where members connect, newcomers wait in the listen backlog. A burst of
//! requests is thus served and not displaced. Other sources cause no wait, which would let a flood fill the backlog.

use std::cmp::Reverse;
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

/// Age of a trusted connection up to which a newcomer waits instead of evicting it.
pub(crate) const BACKLOG_WAIT: Duration = Duration::from_millis(100);

/// Further time for the handshake of an authenticated transport: an RTT, and the work of a burst of them.
const HANDSHAKE_TIME: Duration = Duration::from_millis(500);

/// Sources with up to this many connections count as equal. A member opens as many, and would otherwise lose them to a
/// flood from many addresses.
const USUAL_PER_SOURCE: usize = 16;

/// Default budget for the bytes of all requests that are arriving.
const MEMORY_BUDGET: usize = 16 << 20;

/// What a [transport](crate::Builder::over) knows about the peers that connect through it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Peers {
    /// Whether a handshake admits only members of the cluster.
    pub are_authenticated: bool,
    /// Whether a proxy hides the peers' addresses.
    pub are_proxied: bool,
}

/// Counters for incoming connections, accumulated since the node started.
///
/// [`Served`](crate::adapter::Served) lists the limits behind them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionStats {
    /// Connections evicted by a newer connection.
    pub displaced: u64,
    /// Connections closed because their request took longer than 6 × `requests.timeout`.
    pub too_slow: u64,
    /// Connections closed because incoming frames exceeded the memory limit.
    pub over_budget: u64,
    /// Connections closed because the frame was not encrypted with a key in this node's keyring.
    pub unreadable: u64,
}

impl ConnectionStats {
    /// Calls `visit` with the name and value of each counter.
    pub fn each(&self, mut visit: impl FnMut(&'static str, u64)) {
        visit("displaced", self.displaced);
        visit("too_slow", self.too_slow);
        visit("over_budget", self.over_budget);
        visit("unreadable", self.unreadable);
    }
}

/// The reason why the node closes an incoming connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Closed {
    /// A newer connection needs the slot.
    #[error("evicted by a newer connection")]
    Displaced,
    /// The peer is sending its request or reading the reply too slowly.
    #[error("the peer was too slow")]
    TooSlow,
    /// Incoming frames exceed the memory limit.
    #[error("incoming frames exceed the memory limit: 16 MiB, or `requests.max_frame` if larger")]
    OverBudget,
    /// The frame's header shows that this node cannot decrypt it.
    #[error("the frame cannot be decrypted with this node's keyring")]
    Unreadable,
    /// A member has sent no further request.
    #[error("the connection was idle")]
    Idle,
    /// The member has died.
    #[error("the member is dead")]
    MemberDead,
}

impl From<Closed> for io::Error {
    fn from(closed: Closed) -> Self {
        Self::other(closed)
    }
}

/// The number of a connection. No number is used twice.
pub(crate) type ConnectionId = u64;

/// The connections that have slots.
#[derive(Default)]
pub(crate) struct Admission {
    /// Sorted by source, and then from the oldest. A flood makes each accept look for a victim, which takes one pass.
    connections: Vec<Connection>,
    next: ConnectionId,
    slots: usize,
    /// Time limit for a request and its reply.
    timeout: Duration,
    budget: usize,
    pub(crate) peers: Peers,
    pub(crate) stats: ConnectionStats,
}

struct Connection {
    id: ConnectionId,
    source: IpAddr,
    /// Whether members may connect from its address.
    is_trusted: bool,
    admitted: Instant,
    /// Number of bytes of the request in memory.
    buffered: usize,
}

impl Admission {
    pub(crate) fn new(slots: usize, timeout: Duration, max_frame: usize) -> Self {
        Self { slots, timeout, budget: MEMORY_BUDGET.max(max_frame), ..Self::default() }
    }

    pub(crate) fn free_slots(&self) -> usize {
        self.slots - self.connections.len()
    }

    /// Returns until when newcomers should wait in the backlog, unless a slot becomes free before.
    pub(crate) fn waiting_until(&self) -> Option<Instant> {
        let victim = (self.free_slots() == 0).then(|| self.victim(|_| 1))?;
        let victim = victim.filter(|it| it.is_trusted)?;
        let handshake = if self.peers.are_authenticated { HANDSHAKE_TIME } else { Duration::ZERO };
        Some(victim.admitted + BACKLOG_WAIT + handshake)
    }

    /// Gives a slot to a connection. Returns its number, and the connection to close that had the slot before.
    pub(crate) fn admit(
        &mut self,
        now: Instant,
        ip: IpAddr,
        is_trusted: bool,
    ) -> (ConnectionId, Option<ConnectionId>) {
        let displaced =
            if self.free_slots() == 0 { self.evict(|_| 1, Closed::Displaced) } else { None };
        self.next += 1;
        let id = self.next;
        // Members often share a prefix, and must not count as one greedy source.
        let source = if is_trusted { ip } else { source(ip) };
        let index = self.connections.partition_point(|it| it.source <= source);
        self.connections
            .insert(index, Connection { id, source, is_trusted, admitted: now, buffered: 0 });
        (id, displaced)
    }

    /// Records bytes of a request that arrived. Returns the connections to close, which may include this one.
    pub(crate) fn received(&mut self, id: ConnectionId, bytes: usize) -> Vec<ConnectionId> {
        if let Some(connection) = self.get_mut(id) {
            connection.buffered += bytes;
        }
        let mut closed = Vec::new();
        while self.buffered() > self.budget {
            // A member's one large frame can exceed what each of many untrusted connections holds.
            let untrusted_bytes = |it: &Connection| if it.is_trusted { 0 } else { it.buffered };
            let untrusted = self.evict(untrusted_bytes, Closed::OverBudget);
            closed.extend(untrusted.or_else(|| self.evict(|it| it.buffered, Closed::OverBudget)));
        }
        closed
    }

    /// Records that the request is complete and its bytes are no longer held.
    pub(crate) fn request_complete(&mut self, id: ConnectionId) {
        if let Some(connection) = self.get_mut(id) {
            connection.buffered = 0;
        }
    }

    pub(crate) fn deadline(&self, id: ConnectionId) -> Option<Instant> {
        self.get(id).map(|connection| connection.admitted + self.timeout)
    }

    /// Counts a connection that must be closed, and frees its slot if it has one.
    pub(crate) fn close(&mut self, id: ConnectionId, reason: Closed) {
        self.release(id);
        match reason {
            Closed::Displaced => self.stats.displaced += 1,
            Closed::TooSlow => self.stats.too_slow += 1,
            Closed::OverBudget => self.stats.over_budget += 1,
            Closed::Unreadable => self.stats.unreadable += 1,
            Closed::Idle | Closed::MemberDead => {}
        }
    }

    /// Frees the slot of a connection that has ended.
    pub(crate) fn release(&mut self, id: ConnectionId) {
        self.connections.retain(|it| it.id != id);
    }

    fn get(&self, id: ConnectionId) -> Option<&Connection> {
        self.connections.iter().find(|it| it.id == id)
    }

    fn get_mut(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.connections.iter_mut().find(|it| it.id == id)
    }

    fn buffered(&self) -> usize {
        self.connections.iter().map(|connection| connection.buffered).sum()
    }

    fn evict(&mut self, usage: fn(&Connection) -> usize, reason: Closed) -> Option<ConnectionId> {
        let id = self.victim(usage)?.id;
        self.close(id, reason);
        Some(id)
    }

    /// Returns the oldest connection that uses a resource, of the source that uses the most. Among equal sources,
    /// members' addresses come last.
    fn victim(&self, usage: fn(&Connection) -> usize) -> Option<&Connection> {
        let sources = self.connections.chunk_by(|one, next| one.source == next.source);
        let users = sources.flat_map(|source| {
            let total = source.iter().map(usage).sum::<usize>().max(USUAL_PER_SOURCE);
            source.iter().filter(|it| usage(it) > 0).map(move |it| (total, it))
        });
        let (_, victim) =
            users.max_by_key(|&(total, it)| (total, !it.is_trusted, Reverse(it.id)))?;
        Some(victim)
    }
}

fn source(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << 64)).into(),
        ip => ip,
    }
}

#[cfg(test)]
mod tests;
