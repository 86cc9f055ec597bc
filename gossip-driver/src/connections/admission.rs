//! The policy for incoming connections until they [name a member](super::members). It does no I/O.
//!
//! Each connection has a *source*. The source is a *member's* if a live peer advertises its IP address or is connected
//! from it. Otherwise it is a *non-member*: an IPv4 address, or an IPv6 /64 prefix. No address is exempt, loopback
//! included.
//!
//! - **Slots.** There are [`SLOTS`] slots, of which non-members take at most half.
//! - **Protection.** [`PROTECTED_PER_MEMBER`] connections per member at an address are always admitted, are never
//!   displaced and have no minimum rate. Congestion can delay their first bytes for many seconds, and closing one would
//!   lose a reliable send.
//! - **Shares.** A non-member has [`MAX_PER_SOURCE`] connections. Its next one displaces the one that has been silent
//!   longest. While slots are free, that happens after [`BACKLOG_WAIT`], because the source may be a sidecar whose
//!   connections are about to name members. A member's source has that share per member, and more while slots are free.
//! - **Displacement.** If all slots are taken, a newcomer displaces a non-member, or else a member's
//!   source above its share, or else one within it. A non-member displaces no member within its share.
//!   In each class the source with the most connections per member loses the connection that has
//!   been silent longest.
//! - **Waiting.** While all slots are taken, newcomers wait in the backlog for up to [`BACKLOG_WAIT`], so
//!   that a burst of honest requests is served and not displaced. A connection that has been silent
//!   for that time ends the waiting.
//! - **Speed.** A connection has [`FIRST_BYTE_TIMEOUT`] for its first bytes. Then its bytes must arrive at
//!   [`MIN_RATE`] on average, and its reply must leave at that rate. The request and its reply together
//!   last at most `requests.timeout`.
//! - **Transports.** A handshake looks like silence, so an authenticated transport adds [`HANDSHAKE_TIME`] to the
//!   waiting and to the time for the first bytes. Behind a proxy, every source counts as that of all members.
//! - **Memory.** All frames that are arriving hold at most [`MEMORY_BUDGET`] bytes, or one frame of
//!   `requests.max_frame` if that is more. Above that, connections close: non-members before members,
//!   and the longest silent first. The bytes of a non-member close no member's connection.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

/// Number of connections at which a newcomer displaces another, unless it is protected.
const SLOTS: usize = 64;

/// As many as the calls and reliable sends that a member has in flight to one peer.
const PROTECTED_PER_MEMBER: usize = 16;

/// Number of connections of all non-members.
const MAX_NON_MEMBERS: usize = SLOTS / 2;

/// Number of connections of one non-member, or per member at an address.
const MAX_PER_SOURCE: usize = 4;

/// Time for which a newcomer waits for a free slot.
pub(crate) const BACKLOG_WAIT: Duration = Duration::from_millis(100);

/// Time for the first bytes of a request, and for those of its reply.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(1);

/// Time for the handshake of an authenticated transport: an RTT, and the work of a burst of them.
const HANDSHAKE_TIME: Duration = Duration::from_millis(500);

/// Minimum speed, in bytes per second.
const MIN_RATE: usize = 16 << 10;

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
    /// Connections refused because all slots were in use by members.
    pub refused: u64,
    /// Connections evicted by a newer connection.
    pub displaced: u64,
    /// Connections closed because the peer sent or received too slowly.
    pub too_slow: u64,
    /// Connections closed because incoming frames exceeded the memory limit.
    pub over_budget: u64,
    /// Connections closed because the frame was not encrypted with a key in this node's keyring.
    pub unreadable: u64,
}

impl ConnectionStats {
    /// Calls `visit` with the name and value of each counter.
    pub fn each(&self, mut visit: impl FnMut(&'static str, u64)) {
        visit("refused", self.refused);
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

/// A connection that has a slot now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Admitted {
    pub(crate) id: ConnectionId,
    /// The connection to close, which had the slot before.
    pub(crate) displaced: Option<ConnectionId>,
    /// The connection that now exceeds its source's share, and has an earlier deadline.
    pub(crate) surplus: Option<ConnectionId>,
}

/// The connections that have slots.
#[derive(Debug)]
pub(crate) struct Admission {
    connections: BTreeMap<ConnectionId, Connection>,
    next: ConnectionId,
    last_admitted: Option<Instant>,
    /// Time limit for a request and its reply.
    timeout: Duration,
    budget: usize,
    pub(crate) peers: Peers,
    stats: ConnectionStats,
}

impl Admission {
    pub(crate) fn new(timeout: Duration, max_frame: usize) -> Self {
        Self {
            connections: BTreeMap::new(),
            next: 0,
            last_admitted: None,
            timeout,
            budget: MEMORY_BUDGET.max(max_frame),
            peers: Peers::default(),
            stats: ConnectionStats::default(),
        }
    }

    pub(crate) fn stats(&self) -> ConnectionStats {
        self.stats
    }

    /// Returns until when newcomers should wait in the backlog, unless a slot becomes free before.
    pub(crate) fn waiting_until(&self) -> Option<Instant> {
        if self.free_slots() > 0 {
            return None;
        }
        let activity = self.connections.values().map(|connection| connection.last_active);
        activity
            .chain(self.last_admitted)
            .min()
            .map(|since| since + BACKLOG_WAIT + self.handshake_time())
    }

    fn handshake_time(&self) -> Duration {
        if self.peers.are_authenticated { HANDSHAKE_TIME } else { Duration::ZERO }
    }

    /// Gives a slot to a connection from an address with this number of members. Returns `None` if
    /// the connection is refused.
    pub(crate) fn admit(&mut self, now: Instant, ip: IpAddr, members: usize) -> Option<Admitted> {
        let source = Source::new(ip, members);
        let displaced = if self.has_slot_for(source) {
            None
        } else if let Some(victim) = self.victim(source) {
            self.close(victim, Closed::Displaced);
            Some(victim)
        } else {
            self.stats.refused += 1;
            return None;
        };
        let id = self.insert(Connection::new(now, ip, members));
        Some(Admitted { id, displaced, surplus: self.mark_surplus(now, source) })
    }

    /// Schedules the displacement of a connection if a non-member exceeds its share, and returns it.
    fn mark_surplus(&mut self, now: Instant, source: Source) -> Option<ConnectionId> {
        let is_in_share = |it: &Connection| it.source == source && it.displaced_at.is_none();
        if source.is_member()
            || self.connections.values().filter(|it| is_in_share(it)).count() <= MAX_PER_SOURCE
        {
            return None;
        }
        let displaced_at = now + BACKLOG_WAIT + self.handshake_time();
        let share = self.connections.iter_mut().filter(|(_, it)| is_in_share(it));
        let (&id, surplus) = share.min_by_key(|(_, it)| it.last_active)?;
        surplus.displaced_at = Some(displaced_at);
        Some(id)
    }

    /// Protected connections take at most the members' half of the slots.
    pub(crate) fn free_slots(&self) -> usize {
        let protected = self.connections.values().filter(|it| it.protected_until.is_some()).count();
        let without_slot = protected.saturating_sub(SLOTS - MAX_NON_MEMBERS);
        SLOTS.saturating_sub(self.connections.len() - without_slot)
    }

    pub(crate) fn is_full_for_non_members(&self) -> bool {
        self.connections.values().filter(|it| !it.source.is_member()).count() >= MAX_NON_MEMBERS
    }

    /// Admits a protected connection that closes at `until`, unless the members at its address have their share.
    pub(crate) fn admit_protected(
        &mut self,
        now: Instant,
        ip: IpAddr,
        members: usize,
        until: Instant,
    ) -> Option<Admitted> {
        if self.unused_protection(ip, members) == 0 {
            return None;
        }
        let id = self.insert(Connection {
            protected_until: Some(until),
            ..Connection::new(now, ip, members)
        });
        Some(Admitted { id, displaced: None, surplus: None })
    }

    /// Reclassifies the connections from an address that has turned out to have this many members.
    pub(crate) fn recognize(&mut self, ip: IpAddr, members: usize, until: Instant) {
        let unused = self.unused_protection(ip, members);
        let unprotected =
            self.connections.values_mut().filter(|it| it.ip == ip && it.protected_until.is_none());
        for (index, connection) in unprotected.enumerate() {
            connection.source = Source::new(ip, members);
            connection.members = connection.members.max(members);
            connection.protected_until = (index < unused).then_some(until);
            connection.displaced_at = None;
        }
    }

    fn unused_protection(&self, ip: IpAddr, members: usize) -> usize {
        let protected =
            self.connections.values().filter(|it| it.protected_until.is_some() && it.ip == ip);
        (PROTECTED_PER_MEMBER * members).saturating_sub(protected.count())
    }

    fn insert(&mut self, connection: Connection) -> ConnectionId {
        let id = self.next;
        self.next += 1;
        self.last_admitted = Some(connection.admitted);
        self.connections.insert(id, connection);
        id
    }

    /// Records bytes of a request that arrived. Returns the connections to close, which may include this
    /// one.
    pub(crate) fn received(
        &mut self,
        now: Instant,
        id: ConnectionId,
        bytes: usize,
    ) -> Vec<ConnectionId> {
        let mut closed = Vec::new();
        let Some(connection) = self.connections.get_mut(&id) else { return closed };
        connection.record_progress(now, bytes);
        connection.buffered += bytes;
        while self.buffered() > self.budget {
            let Some(victim) = self.holder_to_close(id) else { break };
            self.close(victim, Closed::OverBudget);
            closed.push(victim);
        }
        closed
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

    /// Records that the request is complete and its bytes are no longer held. The reply begins.
    pub(crate) fn request_complete(&mut self, now: Instant, id: ConnectionId) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.began = now;
            connection.transferred = 0;
            connection.buffered = 0;
            connection.last_active = now;
        }
    }

    /// Records written bytes of a reply.
    pub(crate) fn sent(&mut self, now: Instant, id: ConnectionId, bytes: usize) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.record_progress(now, bytes);
        }
    }

    /// Returns when the connection closes without further bytes, or the reason if that time has come.
    pub(crate) fn deadline(&mut self, now: Instant, id: ConnectionId) -> Result<Instant, Closed> {
        let connection = self.connections.get(&id).ok_or(Closed::Displaced)?;
        let too_slow_at = connection.deadline(self.handshake_time(), self.timeout);
        let (deadline, reason) = match connection.displaced_at {
            Some(displaced_at) if displaced_at < too_slow_at => (displaced_at, Closed::Displaced),
            _ => (too_slow_at, Closed::TooSlow),
        };
        if deadline <= now {
            self.close(id, reason);
            return Err(reason);
        }
        Ok(deadline)
    }

    /// Frees the slot of a connection that has ended.
    pub(crate) fn release(&mut self, id: ConnectionId) {
        self.connections.remove(&id);
    }

    fn buffered(&self) -> usize {
        self.connections.values().map(|connection| connection.buffered).sum()
    }

    fn count(&self, source: Source) -> usize {
        self.connections.values().filter(|connection| connection.source == source).count()
    }

    fn has_slot_for(&self, source: Source) -> bool {
        self.free_slots() > 0 && (source.is_member() || !self.is_full_for_non_members())
    }

    /// Returns the connection that a newcomer displaces, if it may displace one.
    fn victim(&self, newcomer: Source) -> Option<ConnectionId> {
        if !newcomer.is_member() && self.count(newcomer) >= MAX_PER_SOURCE {
            let own = self.connections.iter().filter(|(_, it)| it.source == newcomer);
            return own.min_by_key(|(_, it)| it.last_active).map(|(&id, _)| id);
        }
        let mut counts = BTreeMap::<Source, usize>::new();
        for connection in self.connections.values() {
            *counts.entry(connection.source).or_default() += 1;
        }
        let ranked = self.connections.iter().filter_map(|(&id, connection)| {
            let count = counts[&connection.source];
            let class = connection.class(count);
            let eligible = connection.protected_until.is_none()
                && (newcomer.is_member() || class > Class::WithinShare);
            let rank = (class, count.div_ceil(connection.members), Reverse(connection.last_active));
            eligible.then_some((rank, id))
        });
        ranked.max().map(|(_, id)| id)
    }

    /// Returns the connection to close after bytes on `arrived` have exceeded the memory budget.
    fn holder_to_close(&self, arrived: ConnectionId) -> Option<ConnectionId> {
        let by_member = self.connections.get(&arrived)?.source.is_member();
        let ranked = self.connections.iter().filter_map(|(&id, connection)| {
            let is_non_member = !connection.source.is_member();
            let eligible = connection.buffered > 0 && (by_member || is_non_member);
            eligible
                .then_some(((id != arrived, is_non_member, Reverse(connection.last_active)), id))
        });
        ranked.max().map(|(_, id)| id)
    }
}

/// The unit by which connections are limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    /// An address of members.
    Member(IpAddr),
    /// An address, or the first address of a network, without a member.
    NonMember(IpAddr),
}

impl Source {
    fn new(ip: IpAddr, members: usize) -> Self {
        match ip.to_canonical() {
            ip if members > 0 => Self::Member(ip),
            IpAddr::V4(ip) => Self::NonMember(ip.into()),
            IpAddr::V6(ip) => {
                let network = ip.to_bits() & (u128::MAX << 64);
                Self::NonMember(Ipv6Addr::from_bits(network).into())
            }
        }
    }

    fn is_member(self) -> bool {
        matches!(self, Self::Member(_))
    }
}

/// The classes of connections, where the greatest is displaced first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    WithinShare,
    AboveShare,
    NonMember,
}

#[derive(Debug)]
struct Connection {
    ip: IpAddr,
    source: Source,
    /// Number of members at the source, at least one.
    members: usize,
    admitted: Instant,
    /// The time at which the request or the reply began.
    began: Instant,
    /// Bytes of that request or reply so far.
    transferred: usize,
    /// Number of bytes of the request in memory.
    buffered: usize,
    /// When it last transferred bytes.
    last_active: Instant,
    /// The only deadline of a protected connection, or `None` if it is not protected.
    protected_until: Option<Instant>,
    /// When it closes for exceeding its source's share.
    displaced_at: Option<Instant>,
}

impl Connection {
    fn new(now: Instant, ip: IpAddr, members: usize) -> Self {
        Self {
            ip,
            source: Source::new(ip, members),
            members: members.max(1),
            admitted: now,
            began: now,
            transferred: 0,
            buffered: 0,
            last_active: now,
            protected_until: None,
            displaced_at: None,
        }
    }

    fn record_progress(&mut self, now: Instant, bytes: usize) {
        self.transferred += bytes;
        self.last_active = now;
    }

    fn deadline(&self, handshake: Duration, timeout: Duration) -> Instant {
        if let Some(until) = self.protected_until {
            return until;
        }
        let at_rate = Duration::from_secs_f64(self.transferred as f64 / MIN_RATE as f64);
        (self.began + handshake + FIRST_BYTE_TIMEOUT + at_rate).min(self.admitted + timeout)
    }

    fn class(&self, connections: usize) -> Class {
        match self.source {
            Source::NonMember(_) => Class::NonMember,
            Source::Member(_) if connections > MAX_PER_SOURCE * self.members => Class::AboveShare,
            Source::Member(_) => Class::WithinShare,
        }
    }
}

#[cfg(test)]
mod tests;
