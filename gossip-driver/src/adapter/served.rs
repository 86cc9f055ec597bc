//! The handle of an incoming connection. [`crate::connections`] implements its limits.

mod server;

use std::net::SocketAddr;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::Instant;

use gossip_core::Address;

use crate::connections::admission::{Closed, ConnectionId};
use crate::connections::incoming::Signal;
use crate::wait::until_with_timer;
use crate::{Engine, trace};

/// Number of bytes that a connection may send before its frame must look readable. A shorter frame is
/// read completely, and gets a reply.
const HEADER_CHECK_BYTES: usize = 64;

/// An admitted incoming connection. Dropping it frees its slot.
///
/// Pass the connection to [`serve`](Self::serve). Alternatively, an adapter can serve a single request itself. It then
/// reports all bytes read and written, and closes the connection when a method tells it to.
///
/// # Limits
///
/// Any host can connect to the TCP port, so new connections are limited by source address. An address is a member's if
/// a peer that is live or only presumed dead advertises it or is connected from it. Non-members are grouped by IPv4
/// address or IPv6 /64 prefix.
///
/// | Resource | Limit for new connections |
/// | --- | --- |
/// | Slots | 64 |
/// | Connections from all non-members | 32 |
/// | Connections from one non-member | 4; surplus ones close within 100 ms, or 600 ms with a handshake |
/// | Connections from a member's address | 16 *protected* ones per member at that address, and more while slots are free |
/// | Time to the first bytes | 1 s, or 1.5 s with a handshake |
/// | Minimum rate | 16 KiB/s on average, after the first second |
/// | Total time for a request and its reply | `requests.timeout` |
/// | Memory for all incoming frames | 16 MiB, or `requests.max_frame` if that is larger |
///
/// When no slot is free, a new connection evicts the one that has been idle longest, beginning with non-members. A
/// protected connection is always admitted and keeps its slot, and its only time limit is 6 × `requests.timeout`.
///
/// With `serve`, a connection frees its slot once its frame names a member. From then on, it waits when there is no
/// room.
///
/// | Resource | Limit for members' connections |
/// | --- | --- |
/// | Connections | 64 per member; the listener pauses at 576 incoming connections of any kind |
/// | Connections that are kept alive | 256, for 10 s of idleness (longer under load) and 10 min in total |
/// | Total time for a request and its reply | 6 × `requests.timeout` |
/// | Memory at which a member's requests wait | 2 MiB, or 2 × `requests.max_frame` if that is larger |
/// | Memory at which all requests wait | 32 MiB, or 8 × `requests.max_frame` if that is larger |
#[derive(Debug)]
#[must_use = "dropping it frees the slot"]
pub struct Served {
    pub(crate) engine: Arc<Engine>,
    pub(crate) from: SocketAddr,
    id: ConnectionId,
    signal: Arc<Signal>,
}

impl Served {
    /// Records that `bytes` bytes were read, counting the length prefix. `frame` is the frame so far.
    ///
    /// # Errors
    ///
    /// Returns the reason if the adapter must close the connection.
    pub fn received(&self, bytes: usize, frame: &[u8]) -> Result<(), Closed> {
        let passes_header = frame.len() > HEADER_CHECK_BYTES
            && frame.len().saturating_sub(bytes) <= HEADER_CHECK_BYTES;
        let is_refused = passes_header && self.engine.read(|node| node.check_frame(frame).is_err());
        self.engine.with_connections(|connections, now| {
            if is_refused {
                connections.admission.close(self.id, Closed::Unreadable);
                connections.close(self.id, Closed::Unreadable);
            }
            for id in connections.admission.received(now, self.id, bytes) {
                connections.close(id, Closed::OverBudget);
            }
        });
        self.check_open()
    }

    /// Handles the request, wakes the driver, and returns the reply frame if there is one.
    ///
    /// An empty reply rejects a request from another cluster.
    #[must_use = "the reply must be sent if there is one"]
    pub fn handle_request(&self, mut frame: Vec<u8>) -> Option<Vec<u8>> {
        let reply = self.engine.handle_request(self.from, &mut frame);
        drop(frame);
        self.engine.connections.lock().admission.request_complete(self.engine.instant(), self.id);
        reply
    }

    /// Records that `bytes` bytes of the reply were written.
    ///
    /// # Errors
    ///
    /// Returns the reason if the adapter must close the connection.
    pub fn sent(&self, bytes: usize) -> Result<(), Closed> {
        self.engine.connections.lock().admission.sent(self.engine.instant(), self.id, bytes);
        self.check_open()
    }

    /// Returns the time at which the connection times out unless it makes progress.
    ///
    /// # Errors
    ///
    /// Returns the reason if the adapter must close the connection.
    pub fn deadline(&self) -> Result<Instant, Closed> {
        self.engine.with_connections(|connections, now| {
            self.check_open()?;
            connections.deadline(now, self.id)
        })
    }

    /// Waits until the adapter must close the connection.
    ///
    /// `sleep` is the runtime's function for sleeping until an instant.
    pub async fn closed<S: Future>(&self, sleep: impl Fn(Instant) -> S) -> Closed {
        let poll = || self.deadline().map_or_else(Break, Continue);
        until_with_timer(&self.signal.changed, sleep, poll).await
    }

    fn check_open(&self) -> Result<(), Closed> {
        self.signal.closed.get().map_or(Ok(()), |&closed| Err(closed))
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        self.engine.with_connections(|connections, _| connections.remove(self.id));
        if let Err(closed) = self.check_open() {
            trace::connection_closed(self.engine.id(), self.from, closed);
        }
    }
}

impl Engine {
    /// Assigns a slot to an accepted connection, or returns `None` if the adapter must close it.
    pub fn admit(self: &Arc<Self>, from: SocketAddr) -> Option<Served> {
        let from = from.canonical();
        let listed = self.members_at(from.ip());
        let peers = self.read(|node| node.live_peer_count());
        let Some((id, signal)) =
            self.with_connections(|it, now| it.admit(now, from.ip(), listed, peers))
        else {
            trace::connection_refused(self.id(), from);
            return None;
        };
        Some(Served { engine: Arc::clone(self), from, id, signal })
    }
}
