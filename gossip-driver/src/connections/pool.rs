//! The connection pool for outgoing requests: when to reuse, dial and close a connection.
//!
//! The pool does no I/O. The [`Dialer`](crate::adapter::Dialer) feeds it, and runs one task per connection:
//!
//! 1. [`Pool::push`] queues a request for its peer, which is identified by a [`PoolKey`].
//! 2. [`Pool::dispatch`] assigns the request to an idle connection, whose task fetches it with [`Pool::take_request`].
//!    Without one, it dials if the peer's window allows. Otherwise the request stays queued.
//! 3. [`Pool::on_reply`] adjusts the window, and makes the connection idle or closes it.
//! 4. After an error or a timeout, [`Pool::remove`] drops the connection.
//!
//! # Rules
//!
//! - **Reuse.** A connection carries one request at a time, and another only if the reply ends with
//!   [`Trailer::KeepAlive`]. The most recently used connection is preferred, so that surplus ones reach
//!   [`IDLE_TIMEOUT`].
//! - **At most once.** Receivers do not deduplicate reliable sends, so a request fails with its connection, even if
//!   only the dial failed. It is queued again only if a reused connection closes before its task has taken the frame.
//! - **Slow start.** A peer's *window* limits its connections. It starts at [`INITIAL_WINDOW`], grows by one with each
//!   reply while requests are queued, and shrinks when the server is busy or slow. A dead host thus takes few sockets,
//!   and many senders do not open all their connections to one receiver at once. The window is forgotten when the
//!   peer has neither connections nor queued requests. After it shrinks, it does not grow for [`BUSY_BACKOFF`].
//! - **Stalls.** A request with a long deadline keeps its connection. Once it has held it for `requests.timeout`, it no
//!   longer counts towards the window, so it cannot block the queue.
//! - **Probes** of the failure detector always dial and never queue, because the result of `connect` is evidence.
//!
//! The queues need no limit here, because the core limits its requests in flight.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use gossip_core::{Epoch, Instant, NodeId, Request};

use super::frame::Trailer;
use crate::wait::notifier::{Notifier, Notifiers};

/// Time for which a client keeps an idle connection. Servers wait twice as long, and gossip-sim models the same time.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// A soft limit for all peers together. Above it, a dial closes the least recently used idle connections, if any.
const MAX_CONNECTIONS: usize = 256;

/// The window of a new peer. Even older releases admit this many connections from any source.
pub(crate) const INITIAL_WINDOW: usize = 4;

/// Time for which a window does not grow after it has shrunk.
const BUSY_BACKOFF: Duration = Duration::from_secs(1);

/// A request that takes this fraction of `requests.timeout` indicates congestion, which more connections would worsen.
const SLOW_DIVISOR: u32 = 5;

/// Number of connections that a peer keeps however slow its replies are.
const MIN_CONNECTIONS_WHEN_SLOW: usize = 2;

/// What requests must have in common to share a connection. The key changes when the member restarts, and
/// when either side changes its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PoolKey {
    pub(crate) member: NodeId,
    /// The member's epoch, or `None` if it is not live.
    pub(crate) epoch: Option<Epoch>,
    pub(crate) to: SocketAddr,
    /// The advertised address of this node.
    pub(crate) from: SocketAddr,
    pub(crate) is_probe: bool,
}

/// Identifies a connection. No number is used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PooledId {
    key: PoolKey,
    number: u64,
}

/// A request whose frame has not been written.
#[derive(Debug)]
pub(crate) struct Unsent {
    pub(crate) request: Request<SocketAddr>,
    pub(crate) frame: Vec<u8>,
}

/// A connection that the adapter must open.
#[derive(Debug)]
pub(crate) struct NewConnection {
    pub(crate) id: PooledId,
    /// Notified when the connection has a request or must close.
    pub(crate) changed: Notifier,
    pub(crate) first: Unsent,
}

#[derive(Debug)]
pub(crate) struct Pool {
    peers: BTreeMap<PoolKey, Peer>,
    /// Time after which a request no longer counts towards its window.
    stall_timeout: Duration,
    next_number: u64,
    /// The connections that the adapter has yet to open.
    pub(crate) dials: VecDeque<NewConnection>,
    /// The tasks to wake once the pool is unlocked.
    pub(crate) due: Notifiers,
}

/// The connections and queued requests for one [`PoolKey`].
#[derive(Debug)]
struct Peer {
    connections: Vec<Pooled>,
    queue: VecDeque<Unsent>,
    /// Number of connections, excluding stalled ones, at which requests queue instead of dialing.
    window: usize,
    /// The window does not grow before this time.
    busy_until: Instant,
}

impl Peer {
    /// Returns the most recently used idle connection that has not timed out.
    fn idle_connection(&mut self, now: Instant) -> Option<&mut Pooled> {
        let idle = self.connections.iter_mut().filter(|it| it.is_idle() && now < it.deadline());
        idle.max_by_key(|it| it.since)
    }

    fn may_dial(&self, now: Instant, stall_timeout: Duration) -> bool {
        let not_stalled = self.connections.iter().filter(|it| now < it.since + stall_timeout);
        not_stalled.count() < self.window
    }

    /// Shrinks the window below the part that is in use, so that the closing connection is not replaced.
    fn shrink_window(&mut self, now: Instant) {
        let in_use = self.window.min(self.connections.len());
        self.window = in_use.saturating_sub(1).max(1);
        self.busy_until = now + BUSY_BACKOFF;
    }
}

/// A connection, from the start of its dial.
#[derive(Debug)]
struct Pooled {
    number: u64,
    /// The current request, or `None` while idle.
    request: Option<Request<SocketAddr>>,
    /// The frame for a reused connection, until its task takes it. The first frame travels in [`NewConnection`].
    frame: Option<Vec<u8>>,
    /// When the request or the idle period began.
    since: Instant,
    changed: Notifier,
}

impl Pooled {
    fn is_idle(&self) -> bool {
        self.request.is_none()
    }

    /// Returns when the request or the idle period times out.
    fn deadline(&self) -> Instant {
        self.request.as_ref().map_or(self.since + IDLE_TIMEOUT, |request| request.deadline)
    }
}

impl Pool {
    pub(crate) fn new(stall_timeout: Duration) -> Self {
        Self {
            peers: BTreeMap::new(),
            stall_timeout,
            next_number: 0,
            dials: VecDeque::new(),
            due: Notifiers::new(),
        }
    }

    pub(crate) fn push(&mut self, now: Instant, key: PoolKey, unsent: Unsent) {
        let peer = self.peers.entry(key).or_insert_with(|| Peer {
            connections: Vec::new(),
            queue: VecDeque::new(),
            window: if key.is_probe { usize::MAX } else { INITIAL_WINDOW },
            busy_until: now,
        });
        peer.queue.push_back(unsent);
        self.dispatch(now, key);
    }

    pub(crate) fn has_request(&mut self, id: PooledId) -> bool {
        self.get_mut(id).is_some_and(|connection| connection.request.is_some())
    }

    /// Takes the request that a reused connection should write now.
    pub(crate) fn take_request(&mut self, id: PooledId) -> Option<Unsent> {
        let connection = self.get_mut(id)?;
        Some(Unsent { frame: connection.frame.take()?, request: connection.request.clone()? })
    }

    /// Handles a connection's timers, and returns the next one. Returns `None` if the connection must close.
    pub(crate) fn poll_timeout(&mut self, now: Instant, id: PooledId) -> Option<Instant> {
        let connection = self.get_mut(id).filter(|it| now < it.deadline())?;
        let deadline = connection.deadline();
        let stalls_at = connection.since + self.stall_timeout;
        if now < stalls_at {
            return Some(deadline.min(stalls_at));
        }
        // The connection has stalled, which frees its place in the window.
        self.dispatch(now, id.key);
        Some(deadline)
    }

    /// Handles a reply. Returns whether its connection stays open.
    pub(crate) fn on_reply(
        &mut self,
        now: Instant,
        id: PooledId,
        trailer: Option<Trailer>,
    ) -> bool {
        let Some(peer) = self.peers.get_mut(&id.key) else { return false };
        let slow_after = self.stall_timeout / SLOW_DIVISOR;
        let is_slow = |it: &Pooled| it.number == id.number && it.since + slow_after <= now;
        let is_overloaded = match trailer {
            Some(Trailer::Busy) => true,
            Some(Trailer::KeepAlive) => {
                peer.connections.len() > MIN_CONNECTIONS_WHEN_SLOW
                    && peer.connections.iter().any(is_slow)
            }
            None => false,
        };
        if is_overloaded && !id.key.is_probe {
            peer.shrink_window(now);
        } else if !peer.queue.is_empty() && peer.busy_until <= now {
            peer.window += 1;
        }
        if trailer != Some(Trailer::KeepAlive) || is_overloaded || id.key.is_probe {
            self.remove(now, id);
            return false;
        }
        let Some(connection) = self.get_mut(id) else { return false };
        connection.request = None;
        connection.since = now;
        self.dispatch(now, id.key);
        true
    }

    /// Removes a connection. Returns the request that fails with it. A frame that was not taken is queued again.
    pub(crate) fn remove(&mut self, now: Instant, id: PooledId) -> Option<Request<SocketAddr>> {
        let peer = self.peers.get_mut(&id.key)?;
        let index = peer.connections.iter().position(|it| it.number == id.number)?;
        let Pooled { mut request, frame, changed, .. } = peer.connections.remove(index);
        if let Some(frame) = frame
            && let Some(request) = request.take()
        {
            peer.queue.push_front(Unsent { request, frame });
        }
        self.due.push(changed);
        self.dispatch(now, id.key);
        request
    }

    /// Drops the requests that have ended, with their connections, and the idle connections of outdated keys.
    pub(crate) fn retain(
        &mut self,
        now: Instant,
        is_in_flight: impl Fn(&Request<SocketAddr>) -> bool,
        is_current: impl Fn(&PoolKey) -> bool,
    ) {
        let keys: Vec<_> = self.peers.keys().copied().collect();
        for (key, peer) in &mut self.peers {
            peer.queue.retain(|unsent| is_in_flight(&unsent.request));
            let closed = peer.connections.extract_if(.., |connection| match &connection.request {
                Some(request) => !is_in_flight(request),
                None => !is_current(key),
            });
            self.due.extend(closed.map(|connection| connection.changed));
        }
        for key in keys {
            self.dispatch(now, key);
        }
    }

    /// Assigns a peer's queued requests to idle or new connections.
    fn dispatch(&mut self, now: Instant, key: PoolKey) {
        let Some(peer) = self.peers.get_mut(&key) else { return };
        // The node fails expired requests by itself.
        peer.queue.retain(|unsent| now < unsent.request.deadline);
        let dials_before = self.dials.len();
        while let Some(unsent) = peer.queue.pop_front() {
            if let Some(connection) = peer.idle_connection(now) {
                connection.request = Some(unsent.request);
                connection.frame = Some(unsent.frame);
                connection.since = now;
                self.due.push(connection.changed.clone());
                continue;
            }
            if !peer.may_dial(now, self.stall_timeout) {
                peer.queue.push_front(unsent);
                break;
            }
            let number = self.next_number;
            self.next_number += 1;
            let changed = Notifier::default();
            let request = Some(unsent.request.clone());
            peer.connections.push(Pooled {
                number,
                request,
                frame: None,
                since: now,
                changed: changed.clone(),
            });
            self.dials.push_back(NewConnection {
                id: PooledId { key, number },
                changed,
                first: unsent,
            });
        }
        if peer.connections.is_empty() {
            debug_assert!(peer.queue.is_empty(), "the window always allows one connection");
            self.peers.remove(&key);
        }
        if self.dials.len() > dials_before {
            self.evict_idle(now);
        }
    }

    fn evict_idle(&mut self, now: Instant) {
        while self.connections().count() > MAX_CONNECTIONS {
            let idle = self.connections().filter(|(_, it)| it.is_idle());
            let Some((id, _)) = idle.min_by_key(|(_, it)| it.since) else { return };
            self.remove(now, id);
        }
    }

    fn connections(&self) -> impl Iterator<Item = (PooledId, &Pooled)> {
        self.peers.iter().flat_map(|(&key, peer)| {
            peer.connections.iter().map(move |it| (PooledId { key, number: it.number }, it))
        })
    }

    fn get_mut(&mut self, id: PooledId) -> Option<&mut Pooled> {
        self.peers.get_mut(&id.key)?.connections.iter_mut().find(|it| it.number == id.number)
    }
}

#[cfg(test)]
mod tests;
