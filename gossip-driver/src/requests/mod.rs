//! The connections on which other nodes make requests.

pub(crate) mod admission;
pub(crate) mod connections;
pub mod frame;
pub(crate) mod member_addresses;

use std::net::SocketAddr;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Instant;

use gossip_core::Address;

use self::admission::{Closed, ConnectionId, ConnectionStats, Peers};
use self::connections::{CloseSignal, Connections};
use crate::node::engine::{Engine, State};
use crate::trace;
use crate::wait::notifier::Notifier;
use crate::wait::until_with_timer;

/// Number of bytes that a connection may send before its frame must look readable. A shorter frame is
/// complete, and gets an answer.
const HEADER_CHECK_BYTES: usize = 64;

/// A connection on which this node serves a request. Dropping it frees its slot.
///
/// The adapter reports all bytes that move, and closes the connection when it is told to.
///
/// # Limits
///
/// A connection comes from a member if a live member has its IP address. Otherwise it comes from a
/// non-member: an IPv4 address, or an IPv6 network of 64 bits.
///
/// | limit | value |
/// |---|---|
/// | connections at a time | 64, and as many that are closing |
/// | non-members among them | 32 |
/// | connections of one non-member | 4 |
/// | share of a member's address | 4 per live member there, and more while slots are free |
/// | first bytes of a request | 1 s, or 1.5 s with a handshake |
/// | speed of a request, and of its reply | 16 KiB/s on average, after the first second |
/// | request and reply together | `requests.timeout` |
/// | bytes of all frames that are arriving | 16 MiB, at least `requests.max_frame` |
///
/// If no slot is free, a newcomer displaces the connection that has been silent longest. Non-members
/// go first, then members above their share. A non-member displaces no member within its share.
#[derive(Debug)]
#[must_use = "dropping it frees the slot"]
pub struct Served {
    pub(crate) engine: Arc<Engine>,
    pub(crate) from: SocketAddr,
    id: ConnectionId,
    close_signal: Arc<CloseSignal>,
}

impl Served {
    /// Notes bytes of the request that arrived, those of its length included. `frame` is its frame so
    /// far.
    ///
    /// # Errors
    ///
    /// The adapter must close the connection.
    pub fn received(&self, bytes: usize, frame: &[u8]) -> Result<(), Closed> {
        let is_long = frame.len() > HEADER_CHECK_BYTES
            && frame.len().saturating_sub(bytes) <= HEADER_CHECK_BYTES;
        let is_refused = is_long && self.engine.read(|node| node.check_frame(frame).is_err());
        let mut connections = self.engine.connections();
        let mut closed = Vec::new();
        if is_refused {
            connections.admission.unreadable(self.id);
            closed.extend(connections.close(self.id, Closed::Unreadable));
        }
        for id in connections.admission.received(self.engine.instant(), self.id, bytes) {
            closed.extend(connections.close(id, Closed::OverBudget));
        }
        drop(connections);
        closed.iter().for_each(Notifier::notify);
        self.check_open()
    }

    /// Handles the request. Returns the frame of the reply, if there is one; an empty one refuses the
    /// request of another cluster. Wakes the driver.
    #[must_use = "the reply must be sent if there is one"]
    pub fn handle_request(&self, mut frame: Vec<u8>) -> Option<Vec<u8>> {
        let reply = self.engine.handle_request(self.from, &mut frame);
        drop(frame);
        self.engine.connections().admission.request_complete(self.engine.instant(), self.id);
        reply
    }

    /// Notes bytes of the reply that the socket took.
    ///
    /// # Errors
    ///
    /// The adapter must close the connection.
    pub fn sent(&self, bytes: usize) -> Result<(), Closed> {
        self.engine.connections().admission.sent(self.engine.instant(), self.id, bytes);
        self.check_open()
    }

    /// Returns the time at which the peer will be too slow, if no further bytes move.
    ///
    /// # Errors
    ///
    /// The adapter must close the connection.
    pub fn deadline(&self) -> Result<Instant, Closed> {
        let mut connections = self.engine.connections();
        self.check_open()?;
        if let Some(deadline) = connections.admission.deadline(self.engine.instant(), self.id) {
            return Ok(deadline);
        }
        let closed = connections.close(self.id, Closed::TooSlow);
        drop(connections);
        closed.iter().for_each(Notifier::notify);
        Err(Closed::TooSlow)
    }

    /// Completes when the adapter must close the connection. `sleep` waits until an instant.
    pub async fn closed<S: Future>(&self, sleep: impl Fn(Instant) -> S) -> Closed {
        let poll = || self.deadline().map_or_else(Break, Continue);
        until_with_timer(&self.close_signal.changed, sleep, poll).await
    }

    fn check_open(&self) -> Result<(), Closed> {
        self.close_signal.closed.get().map_or(Ok(()), |&closed| Err(closed))
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        let mut connections = self.engine.connections();
        connections.open -= 1;
        connections.admission.release(self.id);
        connections.close_signals.remove(&self.id);
        drop(connections);
        if let Err(closed) = self.check_open() {
            trace::connection_closed(self.engine.id(), self.from, closed);
        }
    }
}

impl Engine {
    /// Returns until when connections should wait in the backlog, unless one that is served ends
    /// before. `None` means that the adapter may accept one now.
    #[must_use]
    pub fn waiting_until(&self) -> Option<Instant> {
        self.connections().waiting_until(self.instant())
    }

    /// Gives a slot to a connection that the adapter has accepted. Returns `None` if the adapter must
    /// close it.
    pub fn admit(self: &Arc<Self>, from: SocketAddr) -> Option<Served> {
        let from = from.canonical();
        let now = self.instant();
        let members = if self.peers().are_proxied {
            self.read(|node| node.live_peer_count()).max(1)
        } else {
            let State { node, addresses, .. } = &mut *self.shared.lock();
            addresses.members_at(now, from.ip(), node)
        };
        let mut connections = self.connections();
        let Some(admitted) = connections.admission.admit(now, from.ip(), members) else {
            drop(connections);
            trace::connection_refused(self.id(), from);
            return None;
        };
        let displaced = admitted.displaced.and_then(|id| connections.close(id, Closed::Displaced));
        connections.open += 1;
        let close_signal = Arc::<CloseSignal>::default();
        connections.close_signals.insert(admitted.id, Arc::clone(&close_signal));
        drop(connections);
        displaced.iter().for_each(Notifier::notify);
        Some(Served { engine: Arc::clone(self), from, id: admitted.id, close_signal })
    }

    /// Describes the peers of the node's transport, before the adapter accepts any.
    pub fn set_peers(&self, peers: Peers) {
        self.connections().admission.peers = peers;
    }

    pub(crate) fn peers(&self) -> Peers {
        self.connections().admission.peers
    }

    pub(crate) fn connection_stats(&self) -> ConnectionStats {
        self.connections().admission.stats()
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
