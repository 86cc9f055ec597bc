//! The connection pool for outgoing requests: when to reuse, dial and close a connection.
//!
//! The pool does no I/O. The [`Dialer`](crate::adapter::Dialer) feeds it, and runs one task per connection:
//!
//! 1. [`Pool::push`] queues a request for its peer, which is identified by a [`PoolKey`].
//! 2. [`Pool::dispatch`] assigns the request to an idle connection, whose task fetches it with [`Pool::take_request`].
//!    Without one, it dials if the peer's window allows. The request takes the first connection that is free.
//! 3. [`Pool::on_reply`] adjusts the window, and makes the connection idle or closes it.
//! 4. After an error or a timeout, [`Pool::fail`] drops the connection. The node decides whether to retry its request.
//!
//! # Rules
//!
//! - **Reuse.** A connection carries one request at a time, and another only if the reply ends with
//!   [`Trailer::KeepAlive`]. It stays idle only within the [`IdleBudget`]. The most recently used connection is
//!   preferred, so that surplus ones reach [`IDLE_TIMEOUT`].
//! - **Slow start.** A peer's *window* limits its connections. It starts at [`INITIAL_WINDOW`], grows by one with each
//!   reply while requests are queued, and shrinks when the server is busy or slow. A dead host thus takes few sockets,
//!   and many senders do not open all their connections to one receiver at once. The window is forgotten when the
//!   peer has neither connections nor queued requests. After it shrinks, it does not grow for [`BUSY_BACKOFF`].
//!   A burst of slow replies only halves it.
//! - **Dials** end with their requests, so that later requests do not wait for a SYN backoff. One per peer continues
//!   outside the window for `requests.timeout`, because a handshake can take longer than any request waits.
//! - **Order.** The queue is FIFO, but a request at its head goes last if it has less than an RTT left. Such a
//!   request gets only a surplus connection, because its timeout will close it.
//! - **Size classes** share the connections, but each has its own window, so that a small frame does not queue behind
//!   large ones. The class with the fewest connections gets the next free one.
//! - **Stalls.** A connection that a NAT has forgotten stays silent, and looks like a slow link. If its request will be
//!   retried, it fails after a [stall timeout](Pool::stalls_at) without progress. In any case, it no longer counts
//!   towards the window after `requests.timeout`, so it cannot block the queue.
//! - **Probes** of the failure detector always dial and never queue, because the result of `connect` is evidence.
//!
//! The queues need no limit here, because the core limits its requests in flight.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use gossip_core::{Epoch, Instant, NodeId, Request, RequestId, RequestInfo};

use super::budget::{IdleBudget, IdlePermit};
use super::frame::Trailer;
use crate::wait::{Notifier, Notifiers};

/// Time for which a client keeps an idle connection. Servers wait twice as long, and gossip-sim models the same time.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The window of a new peer, whose capacity is still unknown.
pub(crate) const INITIAL_WINDOW: usize = 4;

/// Time for which a window does not grow after it has shrunk.
const BUSY_BACKOFF: Duration = Duration::from_secs(1);

/// A request that takes this fraction of `requests.timeout` indicates congestion, which more connections would worsen.
const SLOW_DIVISOR: u32 = 5;

/// The duration of a shorter request shows the latency, and not the bandwidth.
const MIN_TIMED_LEN: usize = 4 << 10;

/// Other members may begin to share the link at any time. A transfer is therefore not stalled while this many bytes per
/// second would explain its silence, for as many bytes as a kernel buffers on a slow link.
const MIN_RATE: u32 = 32 << 10;
const MAX_BUFFERED: usize = 256 << 10;

/// How much longer a healthy dial can take than another, on a busy host.
const DIAL_JITTER: Duration = Duration::from_millis(100);

/// Number of idle connections per peer that a late request may not take.
const RESERVED_IDLE: usize = 2;

const SIZE_CLASSES: usize = 4;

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
    /// Set for a probe, which shares no connection.
    pub(crate) probe: Option<RequestId>,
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
    pub(crate) retried_until: Option<Instant>,
}

/// A connection that the adapter must open.
#[derive(Debug)]
pub(crate) struct NewConnection {
    pub(crate) id: PooledId,
    /// Notified when the connection has a request or must close.
    pub(crate) changed: Notifier,
    /// The request that caused the dial. Another connection may carry it.
    pub(crate) request: Request<SocketAddr>,
}

#[derive(Debug)]
pub(crate) struct Pool {
    peers: BTreeMap<PoolKey, Peer>,
    budget: IdleBudget,
    /// `requests.timeout`.
    timeout: Duration,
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
    windows: [Window; SIZE_CLASSES],
    /// Whether a reply has shown that the server supports keep-alive. Even such a server declines it now and then.
    has_keep_alive: bool,
    /// The duration of the fastest dial or request.
    min_rtt: Option<Duration>,
}

#[derive(Clone, Copy, Debug)]
struct Window {
    /// Number of connections, excluding stalled ones, that a size class may use.
    size: usize,
    /// It does not grow before this time.
    busy_until: Instant,
    /// The minimum size after slow replies, until `busy_until`. A pause makes all replies slow at once.
    floor: usize,
}

impl Peer {
    /// Returns the position of the most recently used idle connection that has not timed out.
    fn idle_connection(&self, now: Instant) -> Option<usize> {
        let all = self.connections.iter().enumerate();
        let idle = all.filter(|(_, it)| it.is_idle() && now < it.deadline);
        Some(idle.max_by_key(|(_, it)| it.since)?.0)
    }

    /// Iterates over the connections that have not stalled.
    fn recent(&self, now: Instant, timeout: Duration) -> impl Iterator<Item = &Pooled> {
        self.connections.iter().filter(move |it| now < it.since + timeout)
    }

    /// Iterates over the queued requests that fit into their windows: the connections that their class would then use,
    /// and their positions.
    fn admitted(&self, now: Instant, timeout: Duration) -> impl Iterator<Item = (usize, usize)> {
        let mut used = [0; SIZE_CLASSES];
        for len in self.recent(now, timeout).filter_map(Pooled::frame_len) {
            used[self.class(len)] += 1;
        }
        self.queue.iter().enumerate().filter_map(move |(position, unsent)| {
            let class = self.class(unsent.frame.len());
            used[class] += 1;
            (used[class] <= self.windows[class].size).then_some((used[class], position))
        })
    }

    /// Returns whether a request cannot get its reply in time. It would lose its connection, and the next dial would make
    /// another request late.
    fn is_late(&self, now: Instant, unsent: &Unsent) -> bool {
        unsent.request.deadline <= now + self.min_rtt.unwrap_or_default()
    }

    /// Moves the first requests to the back if they are late.
    fn defer_late_requests(&mut self, now: Instant) {
        let first_in_time = self.queue.iter().position(|it| !self.is_late(now, it));
        self.queue.rotate_left(first_in_time.unwrap_or(0));
    }

    /// Returns the position of the request that gets the next free connection. A late request that gets none causes a
    /// dial, so it can still succeed if the RTT was overestimated.
    fn next_to_assign(&self, now: Instant, timeout: Duration) -> Option<usize> {
        let idle = self.connections.iter().filter(|it| it.is_idle()).count();
        // Without keep-alive, the connection closes anyway.
        let can_spare = !self.has_keep_alive || idle > RESERVED_IDLE;
        let may_try = |position| can_spare || !self.is_late(now, &self.queue[position]);
        let (_, position) = self.admitted(now, timeout).filter(|&(_, it)| may_try(it)).min()?;
        Some(position)
    }

    /// Returns the first admitted request for which no dial is in progress.
    fn next_to_dial(&self, now: Instant, timeout: Duration) -> Option<Request<SocketAddr>> {
        let dialing = self.recent(now, timeout).filter(|it| it.is_awaited_dial(now));
        let (_, position) = self.admitted(now, timeout).nth(dialing.count())?;
        Some(self.queue[position].request.clone())
    }

    /// Returns whether a dial is in progress that has at least `timeout` to complete.
    fn has_long_dial(&self, timeout: Duration) -> bool {
        self.connections.iter().any(|it| it.is_dialing() && it.since + timeout <= it.deadline)
    }

    /// Returns which window limits a frame. A server without keep-alive may admit few connections, so it has only one.
    fn class(&self, len: usize) -> usize {
        if self.has_keep_alive { RequestInfo::size_class(len).into() } else { 0 }
    }
}

/// A connection, from the start of its dial.
#[derive(Debug)]
struct Pooled {
    number: u64,
    phase: Phase,
    /// When the phase began, and when it times out or is next checked for a stall.
    since: Instant,
    deadline: Instant,
    /// The duration and the length of its previous request.
    previous: Option<(Duration, usize)>,
    changed: Notifier,
}

#[derive(Debug)]
enum Phase {
    Dialing {
        /// The deadline of the request that caused the dial.
        awaited_until: Instant,
    },
    Idle {
        _permit: Option<IdlePermit>,
    },
    /// It has a request that its task has yet to take.
    Assigned(Unsent),
    Busy(Written),
}

/// A request that is being written, or awaits its reply.
#[derive(Debug)]
struct Written {
    request: Request<SocketAddr>,
    len: usize,
    retried_until: Option<Instant>,
    /// When a part of it was last written.
    progressed: Instant,
}

impl Pooled {
    fn is_dialing(&self) -> bool {
        matches!(self.phase, Phase::Dialing { .. })
    }

    fn is_awaited_dial(&self, now: Instant) -> bool {
        matches!(self.phase, Phase::Dialing { awaited_until } if now < awaited_until)
    }

    fn is_idle(&self) -> bool {
        matches!(self.phase, Phase::Idle { .. })
    }

    fn frame_len(&self) -> Option<usize> {
        match &self.phase {
            Phase::Assigned(unsent) => Some(unsent.frame.len()),
            Phase::Busy(written) => Some(written.len),
            Phase::Dialing { .. } | Phase::Idle { .. } => None,
        }
    }
}

impl Pool {
    pub(crate) fn new(timeout: Duration, budget: IdleBudget) -> Self {
        Self {
            peers: BTreeMap::new(),
            budget,
            timeout,
            next_number: 0,
            dials: VecDeque::new(),
            due: Notifiers::new(),
        }
    }

    pub(crate) fn push(&mut self, now: Instant, key: PoolKey, unsent: Unsent) {
        let peer = self.peers.entry(key).or_insert_with(|| Peer {
            connections: Vec::new(),
            queue: VecDeque::new(),
            windows: [Window {
                size: INITIAL_WINDOW,
                busy_until: now,
                floor: MIN_CONNECTIONS_WHEN_SLOW,
            }; SIZE_CLASSES],
            has_keep_alive: false,
            min_rtt: None,
        });
        peer.queue.push_back(unsent);
        self.dispatch(now, key);
    }

    /// Handles a successful dial. It replaces one that has taken much longer, because a request would otherwise wait for
    /// that dial's SYN backoff.
    pub(crate) fn on_connected(&mut self, now: Instant, id: PooledId) {
        let Some(&mut Pooled { since, .. }) = self.get_mut(id) else { return };
        let limit = 2 * now.saturating_duration_since(since) + DIAL_JITTER;
        let is_stuck = |it: &&Pooled| it.is_dialing() && it.since + limit < now;
        if let Some(&Pooled { number, .. }) = self.peers[&id.key].connections.iter().find(is_stuck)
        {
            self.remove(PooledId { number, ..id });
        }
        self.release(now, id);
    }

    /// Frees a connection that has opened or has a reply. It takes the next request, becomes idle or closes.
    fn release(&mut self, now: Instant, id: PooledId) {
        let Some(connection) = self.get_mut(id) else { return };
        let duration = now.saturating_duration_since(connection.since);
        connection.phase = Phase::Idle { _permit: None };
        connection.since = now;
        connection.deadline = now + IDLE_TIMEOUT;
        let Some(peer) = self.peers.get_mut(&id.key) else { return };
        peer.min_rtt = Some(peer.min_rtt.map_or(duration, |rtt| rtt.min(duration)));
        self.dispatch(now, id.key);
        // A server without keep-alive also closes an unused connection, at a time that could lose a request.
        let permit = self.budget.acquire().filter(|_| self.peers[&id.key].has_keep_alive);
        let Some(connection) = self.get_mut(id).filter(|it| it.is_idle()) else { return };
        if permit.is_some() {
            // One that is idle before its first request can go stale too.
            connection.previous.get_or_insert((duration, 0));
            connection.phase = Phase::Idle { _permit: permit };
        } else {
            self.remove(id);
            self.dispatch(now, id.key);
        }
    }

    pub(crate) fn has_request(&mut self, id: PooledId) -> bool {
        self.get_mut(id).is_some_and(|connection| matches!(connection.phase, Phase::Assigned(_)))
    }

    /// Takes the request that a connection should write now.
    pub(crate) fn take_request(&mut self, now: Instant, id: PooledId) -> Option<Unsent> {
        let next_check = now + self.timeout / SLOW_DIVISOR;
        let connection = self.get_mut(id)?;
        let Phase::Assigned(unsent) = &mut connection.phase else { return None };
        let request = unsent.request.clone();
        let frame = std::mem::take(&mut unsent.frame);
        let retried_until = unsent.retried_until;
        connection.deadline = request.deadline.min(next_check);
        let written =
            Written { request: request.clone(), len: frame.len(), retried_until, progressed: now };
        connection.phase = Phase::Busy(written);
        Some(Unsent { request, frame, retried_until })
    }

    /// Restarts the stall timeout, because a part of the request was written.
    pub(crate) fn on_progress(&mut self, now: Instant, id: PooledId) {
        if let Some(Pooled { phase: Phase::Busy(written), .. }) = self.get_mut(id) {
            written.progressed = now;
        }
    }

    /// Handles a connection's timers, and returns the next one. Returns `None` if the connection must close.
    pub(crate) fn poll_timeout(&mut self, now: Instant, id: PooledId) -> Option<Instant> {
        let &mut Pooled { since, mut deadline, .. } = self.get_mut(id)?;
        if deadline <= now {
            deadline = self.stalls_at(id).filter(|&at| now < at)?;
            self.get_mut(id)?.deadline = deadline;
        }
        let leaves_window_at = since + self.timeout;
        if now < leaves_window_at {
            return Some(deadline.min(leaves_window_at));
        }
        self.dispatch(now, id.key);
        Some(deadline)
    }

    /// Returns when a busy connection fails without further progress. The kernel buffers much, so most of a transfer can
    /// look like a stall.
    fn stalls_at(&mut self, id: PooledId) -> Option<Instant> {
        let connections = self.peers.values().flat_map(|peer| &peer.connections);
        let bytes_in_flight: usize = connections.filter_map(Pooled::frame_len).sum();
        let timeout = self.timeout;
        let Pooled { phase: Phase::Busy(written), since, previous, .. } = self.get_mut(id)? else {
            return None;
        };
        let deadline = written.request.deadline;
        let Some(end) = written.retried_until else { return Some(deadline) };
        // A new connection is rarely stale, so it only leaves time for one more attempt.
        let mut stall_timeout = timeout.max(end.saturating_duration_since(*since) * 3 / 4);
        if let Some((duration, len)) = *previous {
            // All connections may share one link, which has carried the previous request at least this fast.
            let rounds = bytes_in_flight.div_ceil(len.max(MIN_TIMED_LEN));
            let expected = duration.saturating_mul(2 * rounds as u32);
            let slowest = Duration::from_secs(written.len.min(MAX_BUFFERED) as u64) / MIN_RATE;
            stall_timeout = stall_timeout.min(timeout / SLOW_DIVISOR + expected.max(slowest));
        }
        Some(deadline.min(written.progressed + stall_timeout))
    }

    pub(crate) fn on_reply(&mut self, now: Instant, id: PooledId, trailer: Option<Trailer>) {
        let Some(connection) = self.get_mut(id) else { return };
        let duration = now.saturating_duration_since(connection.since);
        let len = connection.frame_len().unwrap_or(0);
        connection.previous = Some((duration, len));
        let Some(peer) = self.peers.get_mut(&id.key) else { return };
        let trailer = trailer.filter(|_| id.key.probe.is_none());
        let is_kept = trailer == Some(Trailer::KeepAlive);
        peer.has_keep_alive |= trailer.is_some();
        let class = peer.class(len);
        let has_queue = peer.queue.iter().any(|unsent| peer.class(unsent.frame.len()) == class);
        let window = &mut peer.windows[class];
        let in_use = window.size.min(peer.connections.len());
        if window.busy_until <= now {
            window.floor = MIN_CONNECTIONS_WHEN_SLOW.max(in_use / 2);
        }
        let is_slow = duration >= self.timeout / SLOW_DIVISOR && in_use > window.floor;
        let is_overloaded = trailer == Some(Trailer::Busy) || (is_kept && is_slow);
        if is_overloaded {
            // The closing connection is not replaced.
            window.size = (in_use - 1).max(1);
            window.busy_until = now + BUSY_BACKOFF;
        } else if has_queue && window.busy_until <= now {
            window.size += 1;
        }
        if is_kept && !is_overloaded {
            self.release(now, id);
        } else {
            self.remove(id);
            self.dispatch(now, id.key);
        }
    }

    /// Removes a connection that has ended. Returns the request that fails with it, and whether that was written.
    pub(crate) fn fail(
        &mut self,
        now: Instant,
        id: PooledId,
    ) -> Option<(Request<SocketAddr>, bool)> {
        let has_timed_out = self.get_mut(id)?.deadline <= now;
        let phase = self.remove(id)?;
        let peer = self.peers.get_mut(&id.key)?;
        let first_has_time = peer.queue.front().is_some_and(|it| now < it.request.deadline);
        let failed = match phase {
            // The timeout was that of another request, so this one gets a new dial.
            Phase::Dialing { .. } if has_timed_out && first_has_time => None,
            // Without the node's backoff for one request, the next dial would follow at once.
            Phase::Dialing { .. } => peer.queue.pop_front().map(|unsent| (unsent.request, false)),
            Phase::Idle { .. } => None,
            Phase::Assigned(unsent) => {
                peer.queue.push_front(unsent);
                None
            }
            Phase::Busy(Written { request, progressed, .. }) => {
                // The idle connections are probably stale too, and must not take the retry. A deadline may just have
                // been too short, so it spares those that have worked since.
                let is_stale = |it: &Pooled| now < request.deadline || it.since <= progressed;
                let stale = peer.connections.extract_if(.., |it| it.is_idle() && is_stale(it));
                self.due.extend(stale.map(|connection| connection.changed));
                Some((request, true))
            }
        };
        self.dispatch(now, id.key);
        failed
    }

    /// Drops the requests that have ended, with their connections, and the unused connections of outdated keys.
    pub(crate) fn retain(
        &mut self,
        now: Instant,
        is_in_flight: impl Fn(&Request<SocketAddr>) -> bool,
        is_current: impl Fn(&PoolKey) -> bool,
    ) {
        let keys: Vec<_> = self.peers.keys().copied().collect();
        for (key, peer) in &mut self.peers {
            peer.queue.retain(|unsent| is_in_flight(&unsent.request));
            let closed = peer.connections.extract_if(.., |connection| match &connection.phase {
                Phase::Assigned(Unsent { request, .. }) | Phase::Busy(Written { request, .. }) => {
                    !is_in_flight(request)
                }
                Phase::Dialing { .. } | Phase::Idle { .. } => {
                    peer.queue.is_empty() && !is_current(key)
                }
            });
            self.due.extend(closed.map(|connection| connection.changed));
        }
        for key in keys {
            self.dispatch(now, key);
        }
    }

    /// Assigns a peer's queued requests to its idle connections, and dials for the rest.
    fn dispatch(&mut self, now: Instant, key: PoolKey) {
        let Some(peer) = self.peers.get_mut(&key) else { return };
        // The node fails expired requests by itself.
        peer.queue.retain(|unsent| now < unsent.request.deadline);
        peer.defer_late_requests(now);
        while let Some(idle) = peer.idle_connection(now)
            && let Some(next) = peer.next_to_assign(now, self.timeout)
            && let Some(unsent) = peer.queue.remove(next)
        {
            let connection = &mut peer.connections[idle];
            connection.since = now;
            connection.deadline = unsent.request.deadline;
            connection.phase = Phase::Assigned(unsent);
            self.due.push(connection.changed.clone());
            peer.defer_late_requests(now);
        }
        while let Some(request) = peer.next_to_dial(now, self.timeout) {
            let number = self.next_number;
            self.next_number += 1;
            let changed = Notifier::default();
            let may_outlive_request = key.probe.is_none() && !peer.has_long_dial(self.timeout);
            let earliest_end = if may_outlive_request { now + self.timeout } else { now };
            peer.connections.push(Pooled {
                number,
                phase: Phase::Dialing { awaited_until: request.deadline },
                since: now,
                deadline: request.deadline.max(earliest_end),
                previous: None,
                changed: changed.clone(),
            });
            self.dials.push_back(NewConnection { id: PooledId { key, number }, changed, request });
        }
        if peer.connections.is_empty() {
            debug_assert!(peer.queue.is_empty(), "the window always allows one connection");
            self.peers.remove(&key);
        }
    }

    /// Tells a connection's task to close it. Returns its phase.
    fn remove(&mut self, id: PooledId) -> Option<Phase> {
        let connections = &mut self.peers.get_mut(&id.key)?.connections;
        let index = connections.iter().position(|it| it.number == id.number)?;
        let Pooled { phase, changed, .. } = connections.remove(index);
        self.due.push(changed);
        Some(phase)
    }

    fn get_mut(&mut self, id: PooledId) -> Option<&mut Pooled> {
        self.peers.get_mut(&id.key)?.connections.iter_mut().find(|it| it.number == id.number)
    }
}

#[cfg(test)]
mod tests;
