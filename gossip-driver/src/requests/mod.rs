//! Incoming connections, on which other nodes make requests.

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

/// An admitted incoming connection. Dropping it frees its slot.
///
/// The adapter reports all bytes read and written, and closes the connection when a method tells it to.
///
/// # Limits
///
/// Any host can connect to the TCP port. If connections were served in arrival order, one idle host could block a
/// member's request for ten seconds, so half of the slots are reserved for members.
///
/// A connection counts as a member's if its IP address belongs to a member that is live or only presumed dead.
/// Non-members are grouped by IPv4 address or IPv6 /64 prefix.
///
/// | Resource | Limit |
/// | --- | --- |
/// | Concurrent connections | 64, plus up to 64 that are closing |
/// | Connections from all non-members | 32 |
/// | Connections from one non-member | 4 |
/// | Connections from a member's address | 4 per live member at that address, or more while slots are free |
/// | Time to the first bytes | 1 s, or 1.5 s with a handshake |
/// | Minimum rate of a request or reply | 16 KiB/s on average, after the first second |
/// | Total time for a request and its reply | `requests.timeout` |
/// | Memory for all incoming frames | 16 MiB, or `requests.max_frame` if that is larger |
///
/// When no slot is free, a new connection evicts the one that has been idle longest. Non-members are evicted first,
/// then members above their share. A non-member never evicts a member within its share.
#[derive(Debug)]
#[must_use = "dropping it frees the slot"]
pub struct Served {
    pub(crate) engine: Arc<Engine>,
    pub(crate) from: SocketAddr,
    id: ConnectionId,
    close_signal: Arc<CloseSignal>,
}

impl Served {
    /// Records that `bytes` bytes were read, counting the length prefix. `frame` is the frame so far.
    ///
    /// # Errors
    ///
    /// Returns the reason if the adapter must close the connection.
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

    /// Handles the request, wakes the driver, and returns the reply frame if there is one.
    ///
    /// An empty reply rejects a request from another cluster.
    #[must_use = "the reply must be sent if there is one"]
    pub fn handle_request(&self, mut frame: Vec<u8>) -> Option<Vec<u8>> {
        let reply = self.engine.handle_request(self.from, &mut frame);
        drop(frame);
        self.engine.connections().admission.request_complete(self.engine.instant(), self.id);
        reply
    }

    /// Records that `bytes` bytes of the reply were written.
    ///
    /// # Errors
    ///
    /// Returns the reason if the adapter must close the connection.
    pub fn sent(&self, bytes: usize) -> Result<(), Closed> {
        self.engine.connections().admission.sent(self.engine.instant(), self.id, bytes);
        self.check_open()
    }

    /// Returns the time at which the connection times out unless it makes progress.
    ///
    /// # Errors
    ///
    /// Returns the reason if the adapter must close the connection.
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

    /// Waits until the adapter must close the connection.
    ///
    /// `sleep` is the runtime's function for sleeping until an instant.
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
    /// Returns how long new connections should stay in the listen backlog, or `None` if the adapter may accept one now.
    ///
    /// Call this again when a served connection ends.
    #[must_use]
    pub fn waiting_until(&self) -> Option<Instant> {
        self.connections().waiting_until(self.instant())
    }

    /// Assigns a slot to an accepted connection, or returns `None` if the adapter must close it.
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

    /// Describes the transport's peers. Call this before accepting connections.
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
