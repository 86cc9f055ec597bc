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
/// Pass the connection to [`serve`](Self::serve). An adapter that reads from it first, as for a handshake, reports
/// the bytes to [`received`](Self::received) and stops at [`closed`](Self::closed).
///
/// # Limits
///
/// Any host can connect to the TCP port, so a new connection takes one of 256 slots. It closes only after
/// 6 × `requests.timeout`, or to make room:
///
/// - When no slot is free, a new connection evicts the oldest connection of the source that has the most. A source is
///   an address, or a non-member's IPv6 /64 prefix. Sources with up to 16 connections count as equal, and among those,
///   members' addresses come last. If the victim is from a member's address or a proxy, the listener first waits until
///   it is 100 ms old, or 600 ms with a handshake.
/// - When incoming frames exceed 16 MiB, or `requests.max_frame` if that is larger, the source that holds the most
///   loses its oldest frame. Members' addresses come last.
///
/// A connection frees its slot once its frame names a member. From then on, it waits when there is no room.
///
/// | Resource | Limit for members' connections |
/// | --- | --- |
/// | Connections | 64 per member; the listener pauses at 576 incoming connections of any kind |
/// | Connections that are kept alive | 256, within the process's [budget](super::Dialer), for 10 s of idleness (longer under load) and 10 min in total |
/// | Total time for a request and its reply | 6 × `requests.timeout` |
/// | Memory at which a member's requests wait | 2 MiB, or 2 × `requests.max_frame` if that is larger |
/// | Memory at which all requests wait | 32 MiB, or 8 × `requests.max_frame` if that is larger |
///
/// With an open-file limit below 1,024, the 256 slots and the 576 connections shrink in proportion.
#[derive(Debug)]
#[must_use = "dropping it frees the slot"]
pub struct Served {
    pub(crate) engine: Arc<Engine>,
    pub(crate) from: SocketAddr,
    pub(crate) id: ConnectionId,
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
        self.engine.with_connections(|connections, _| {
            if is_refused {
                connections.admission.close(self.id, Closed::Unreadable);
                connections.close(self.id, Closed::Unreadable);
            }
            for id in connections.admission.received(self.id, bytes) {
                connections.close(id, Closed::OverBudget);
            }
        });
        self.check_open()
    }

    /// Waits until the adapter must close the connection.
    ///
    /// `sleep` is the runtime's function for sleeping until an instant.
    pub async fn closed<S: Future>(&self, sleep: impl Fn(Instant) -> S) -> Closed {
        let poll = || self.expiry().map_or_else(Break, Continue);
        until_with_timer(&self.signal.changed, sleep, poll).await
    }

    fn expiry(&self) -> Result<Instant, Closed> {
        self.engine.with_connections(|connections, now| {
            self.check_open()?;
            connections.deadline(now, self.id)
        })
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
    /// Assigns a slot to an accepted connection, evicting another if necessary.
    pub fn admit(self: &Arc<Self>, from: SocketAddr) -> Served {
        let from = from.canonical();
        let is_listed = self.is_member_address(from.ip());
        let (id, signal) = self.with_connections(|it, now| it.admit(now, from.ip(), is_listed));
        Served { engine: Arc::clone(self), from, id, signal }
    }
}
