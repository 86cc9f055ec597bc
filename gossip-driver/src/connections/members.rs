//! The policy for incoming connections whose first frame names a live member. It does no I/O.
//!
//! Such a connection leaves [admission](super::admission), and is never closed for lack of room. Instead, a request is
//! not read until there is memory for it, and new connections stay in the listen backlog. Each limit applies per member
//! as well, so a slow or flooding member delays only itself.
//!
//! A frame's header is not authenticated. An address that no member advertises, such as a sidecar's, therefore gets
//! only a part of the sockets and half of the memory until the node has accepted a frame from it. That trust ends when
//! its last connection closes.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use gossip_core::NodeId;
use gossip_core::config::RequestsConfig;

use super::admission::{Closed, ConnectionId};
use super::budget::{IdleBudget, IdlePermit};
use super::frame::Trailer;
use super::pool;

/// Number of connections above which even members with few of them are told to use fewer.
const BUSY_THRESHOLD: usize = 320;

/// Number of connections per member. Further ones stay in admission.
const MAX_PER_MEMBER: usize = 64;

/// Number of keep-alive slots for all members together.
const MAX_KEPT: usize = 256;

/// Number of keep-alive slots that a member leaves free for each one that it has.
const KEPT_HEADROOM: usize = 4;

/// Twice the client's timeout, so that the client closes first and never writes to a closing connection.
const IDLE_TIMEOUT: Duration = pool::IDLE_TIMEOUT.saturating_mul(2);

/// Age at which a connection is no longer kept alive, so that TLS checks the certificates again.
const MAX_AGE: Duration = Duration::from_mins(10);

/// Bytes of requests and replies at which a member's requests wait, unless two frames are larger.
const MEMBER_BUDGET: usize = 2 << 20;

/// Bytes of requests and replies at which all requests wait, unless eight frames are larger.
const BUDGET: usize = 32 << 20;

/// Bytes up to which a request may use the last quarter of the budget, so that it passes bulk transfers.
const MAX_SMALL: usize = 64 << 10;

/// A member, as seen from one source address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sender {
    pub(crate) member: NodeId,
    pub(crate) ip: IpAddr,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Usage {
    connections: usize,
    /// Number of connections that hold a keep-alive slot.
    kept: usize,
    /// Whether the node has accepted a frame.
    is_served: bool,
    bytes: usize,
}

struct Connection {
    sender: Sender,
    /// Whether a member advertises its address or has been served from it, or the node is behind a proxy.
    is_trusted: bool,
    opened: Instant,
    /// When the request or the idle period began.
    since: Instant,
    is_idle: bool,
    /// Whether it holds a keep-alive slot.
    is_kept: bool,
    /// Held from a reply that offers keep-alive until the next request.
    permit: Option<IdlePermit>,
    /// The memory of its request or reply.
    bytes: usize,
}

pub(crate) struct MemberConnections {
    connections: BTreeMap<ConnectionId, Connection>,
    senders: BTreeMap<Sender, Usage>,
    total: Usage,
    /// The requests that wait for memory, with their lengths, oldest first.
    waiting: VecDeque<(ConnectionId, usize)>,
    /// Whether memory was freed since the waiting requests were last checked.
    has_freed: bool,
    last_request: Option<Instant>,
    idle_budget: IdleBudget,
    budget: usize,
    member_budget: usize,
    timeout: Duration,
}

impl MemberConnections {
    pub(crate) fn new(config: &RequestsConfig, idle_budget: IdleBudget) -> Self {
        Self {
            connections: BTreeMap::new(),
            senders: BTreeMap::new(),
            total: Usage::default(),
            waiting: VecDeque::new(),
            has_freed: false,
            last_request: None,
            idle_budget,
            budget: BUDGET.max(8 * config.max_frame),
            member_budget: MEMBER_BUDGET.max(2 * config.max_frame),
            timeout: config.max_timeout(),
        }
    }

    /// Returns whether the node has accepted a frame from an address that is still connected.
    pub(crate) fn has_served(&self, ip: IpAddr) -> bool {
        self.senders.iter().any(|(sender, usage)| sender.ip == ip && usage.is_served)
    }

    /// Returns the number of connections that came from an untrusted address.
    pub(crate) fn untrusted(&self) -> usize {
        self.connections.values().filter(|connection| !connection.is_trusted).count()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (ConnectionId, NodeId)> {
        self.connections.iter().map(|(&id, connection)| (id, connection.sender.member))
    }

    /// Adds a connection. Returns `false` if its sender is at a limit.
    pub(crate) fn insert(
        &mut self,
        now: Instant,
        id: ConnectionId,
        sender: Sender,
        is_trusted: bool,
    ) -> bool {
        if self.usage(sender).connections >= MAX_PER_MEMBER {
            return false;
        }
        let connection = Connection {
            sender,
            is_trusted,
            opened: now,
            since: now,
            is_idle: true,
            is_kept: false,
            permit: None,
            bytes: 0,
        };
        self.connections.insert(id, connection);
        self.account(sender, |usage| usage.connections += 1);
        true
    }

    pub(crate) fn remove(&mut self, id: ConnectionId) {
        self.set_bytes(id, 0);
        let Some(Connection { sender, is_kept, .. }) = self.connections.remove(&id) else { return };
        self.waiting.retain(|(waiting, _)| *waiting != id);
        self.account(sender, |usage| {
            usage.connections -= 1;
            usage.kept -= usize::from(is_kept);
        });
        if self.usage(sender).connections == 0 {
            self.senders.remove(&sender);
        }
    }

    /// Reserves memory for a request of `len` bytes, or queues it.
    pub(crate) fn begin_request(&mut self, now: Instant, id: ConnectionId, len: usize) {
        self.last_request = Some(now);
        self.set_idle(now, id, false);
        if self.has_room(id, len) {
            self.set_bytes(id, len);
        } else {
            self.waiting.push_back((id, len));
        }
    }

    pub(crate) fn has_memory(&self, id: ConnectionId) -> bool {
        self.connections.get(&id).is_some_and(|connection| connection.bytes > 0)
    }

    /// Reserves memory for the oldest waiting request that has room, and returns its connection.
    pub(crate) fn grant_next(&mut self) -> Option<ConnectionId> {
        if !self.has_freed {
            return None;
        }
        let index = self.waiting.iter().position(|&(id, len)| self.has_room(id, len));
        self.has_freed = index.is_some();
        let (id, len) = self.waiting.remove(index?)?;
        self.set_bytes(id, len);
        Some(id)
    }

    /// Replaces a request with its reply of `len` bytes, and returns the reply's trailer.
    ///
    /// The connection competes for a keep-alive slot again with each reply, so a busy member gives up slots when other
    /// members need them. Without a trailer the connection closes, but the client's window does not shrink.
    pub(crate) fn begin_reply(
        &mut self,
        now: Instant,
        id: ConnectionId,
        len: usize,
    ) -> Option<Trailer> {
        self.set_bytes(id, len);
        let &Connection { sender, opened, is_kept: was_kept, .. } = self.connections.get(&id)?;
        self.account(sender, |usage| {
            usage.kept -= usize::from(was_kept);
            usage.is_served = true;
        });
        let free_slots = self.idle_budget.free().min(MAX_KEPT - self.total.kept);
        let has_slot = KEPT_HEADROOM * self.usage(sender).kept < free_slots;
        let permit = if has_slot { self.idle_budget.acquire() } else { None };
        let is_kept = permit.is_some();
        self.account(sender, |usage| usage.kept += usize::from(is_kept));
        let connection = self.connections.get_mut(&id)?;
        connection.is_kept = is_kept;
        connection.permit = permit;
        if is_kept {
            (now < opened + MAX_AGE).then_some(Trailer::KeepAlive)
        } else {
            let is_busy = self.usage(sender).kept >= pool::INITIAL_WINDOW
                || self.total.connections > BUSY_THRESHOLD;
            is_busy.then_some(Trailer::Busy)
        }
    }

    pub(crate) fn end_reply(&mut self, now: Instant, id: ConnectionId) {
        self.set_bytes(id, 0);
        self.set_idle(now, id, true);
    }

    /// Returns when and why a connection closes, if it is a member's.
    pub(crate) fn deadline(&self, id: ConnectionId) -> Option<(Instant, Closed)> {
        let &Connection { since, is_idle, .. } = self.connections.get(&id)?;
        Some(if is_idle {
            // Other requests may congest the link, and delay the first bytes of this connection's next one.
            let busy_until = self.last_request.unwrap_or(since).clamp(since, since + self.timeout);
            (busy_until + IDLE_TIMEOUT, Closed::Idle)
        } else {
            (since + self.timeout, Closed::TooSlow)
        })
    }

    /// The last request may exceed a budget. Otherwise shorter requests could starve a long one.
    fn has_room(&self, id: ConnectionId, len: usize) -> bool {
        let Some(&Connection { sender, is_trusted, .. }) = self.connections.get(&id) else {
            return false;
        };
        let mut budget = self.budget;
        if !is_trusted {
            budget /= 2;
        }
        if len > MAX_SMALL {
            budget -= budget / 4;
        }
        self.total.bytes < budget && self.usage(sender).bytes < self.member_budget
    }

    fn set_idle(&mut self, now: Instant, id: ConnectionId, is_idle: bool) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.is_idle = is_idle;
            connection.since = now;
            connection.permit.take_if(|_| !is_idle);
        }
    }

    fn set_bytes(&mut self, id: ConnectionId, bytes: usize) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let before = std::mem::replace(&mut connection.bytes, bytes);
        let sender = connection.sender;
        self.has_freed |= bytes < before;
        self.account(sender, |usage| usage.bytes = usage.bytes - before + bytes);
    }

    fn usage(&self, sender: Sender) -> Usage {
        self.senders.get(&sender).copied().unwrap_or_default()
    }

    /// Applies a change to a sender's usage and to the total.
    fn account(&mut self, sender: Sender, change: impl Fn(&mut Usage)) {
        change(self.senders.entry(sender).or_default());
        change(&mut self.total);
    }
}

#[cfg(test)]
mod tests;
