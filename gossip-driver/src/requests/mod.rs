//! The connections on which other nodes make requests.

pub(crate) mod admission;
pub mod frame;
pub(crate) mod member_addresses;
pub(crate) mod serving;

use std::future::{Future, poll_fn};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Instant;

use gossip_core::Address;

use self::admission::{Closed, ConnectionId, ConnectionStats};
use self::serving::{Gate, Serving};
use crate::node::engine::{Engine, State};
use crate::trace;
use crate::wait::notifier::Notifier;
use crate::wait::until;

/// Number of bytes that a connection may send before its frame must look readable. A shorter frame is
/// complete, and gets an answer.
const BEGINNING: usize = 64;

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
/// | connections at a time | 64 |
/// | non-members among them | 32 |
/// | connections of one non-member | 4 |
/// | share of a member's address | 4 per live member there, and more while slots are free |
/// | first bytes of a request | 1 s |
/// | speed of a request, and of its reply | 16 KiB/s on average, after the first second |
/// | request and reply together | `requests.timeout` |
/// | bytes of all frames that are arriving | 16 MiB, at least `requests.max_frame` |
///
/// If no slot is free, a newcomer displaces the connection that has been silent longest. Non-members
/// go first, then members above their share. A non-member displaces no member within its share.
#[derive(Debug)]
#[must_use = "dropping it frees the slot"]
pub struct Served {
    engine: Arc<Engine>,
    from: SocketAddr,
    id: ConnectionId,
    gate: Arc<Gate>,
}

impl Served {
    /// Notes bytes of the request that arrived, those of its length included. `frame` is its frame so
    /// far.
    ///
    /// # Errors
    ///
    /// The adapter must close the connection.
    pub fn received(&self, bytes: usize, frame: &[u8]) -> Result<(), Closed> {
        let is_long = frame.len() > BEGINNING && frame.len().saturating_sub(bytes) <= BEGINNING;
        let is_refused = is_long && self.engine.read(|node| node.check_frame(frame).is_err());
        let mut serving = self.engine.serving();
        let mut closed = Vec::new();
        if is_refused {
            serving.admission.unreadable(self.id);
            closed.extend(serving.close(self.id, Closed::Unreadable));
        }
        for id in serving.admission.received(self.engine.instant(), self.id, bytes) {
            closed.extend(serving.close(id, Closed::OverBudget));
        }
        drop(serving);
        closed.iter().for_each(Notifier::notify);
        self.open()
    }

    /// Handles the request. Returns the frame of the reply, if there is one; an empty one refuses the
    /// request of another cluster. Wakes the driver.
    #[must_use = "the reply must be sent if there is one"]
    pub fn handle_request(&self, mut frame: Vec<u8>) -> Option<Vec<u8>> {
        let reply = self.engine.handle_request(self.from, &mut frame);
        drop(frame);
        self.engine.serving().admission.request_complete(self.engine.instant(), self.id);
        reply
    }

    /// Notes bytes of the reply that the socket took.
    ///
    /// # Errors
    ///
    /// The adapter must close the connection.
    pub fn sent(&self, bytes: usize) -> Result<(), Closed> {
        self.engine.serving().admission.sent(self.engine.instant(), self.id, bytes);
        self.open()
    }

    /// Returns the time at which the peer will be too slow, if no further bytes move.
    ///
    /// # Errors
    ///
    /// The adapter must close the connection.
    pub fn deadline(&self) -> Result<Instant, Closed> {
        let mut serving = self.engine.serving();
        self.open()?;
        if let Some(deadline) = serving.admission.deadline(self.engine.instant(), self.id) {
            return Ok(deadline);
        }
        let closed = serving.close(self.id, Closed::TooSlow);
        drop(serving);
        closed.iter().for_each(Notifier::notify);
        Err(Closed::TooSlow)
    }

    /// Completes when the adapter must close the connection. `sleep` waits until an instant.
    pub async fn closed<S: Future>(&self, sleep: impl Fn(Instant) -> S) -> Closed {
        loop {
            let deadline = match self.deadline() {
                Ok(deadline) => deadline,
                Err(closed) => return closed,
            };
            let mut slept = pin!(sleep(deadline));
            let mut closed = until(&self.gate.changed, || self.open().err());
            poll_fn(|cx| {
                let closed = pin!(&mut closed).poll(cx).is_ready();
                if closed || slept.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(());
                }
                Poll::Pending
            })
            .await;
        }
    }

    fn open(&self) -> Result<(), Closed> {
        self.gate.closed.get().map_or(Ok(()), |&closed| Err(closed))
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        let mut serving = self.engine.serving();
        serving.admission.release(self.id);
        serving.gates.remove(&self.id);
        drop(serving);
        if let Err(closed) = self.open() {
            trace::connection_closed(self.engine.id(), self.from, closed);
        }
    }
}

impl Engine {
    /// Returns until when connections should wait in the backlog, unless one that is served ends
    /// before. `None` means that the adapter may accept one now.
    #[must_use]
    pub fn waiting_until(&self) -> Option<Instant> {
        let until = self.serving().admission.waiting_until();
        until.filter(|&until| until > self.instant())
    }

    /// Gives a slot to a connection that the adapter has accepted. Returns `None` if the adapter must
    /// close it.
    pub fn admit(self: &Arc<Self>, from: SocketAddr) -> Option<Served> {
        let from = from.canonical();
        let now = self.instant();
        let members = {
            let State { node, addresses, .. } = &mut *self.shared.lock();
            addresses.members_at(now, from.ip(), node)
        };
        let mut serving = self.serving();
        let Some(admitted) = serving.admission.admit(now, from.ip(), members) else {
            drop(serving);
            trace::connection_refused(self.id(), from);
            return None;
        };
        let displaced = admitted.displaced.and_then(|id| serving.close(id, Closed::Displaced));
        let gate = Arc::<Gate>::default();
        serving.gates.insert(admitted.id, Arc::clone(&gate));
        drop(serving);
        displaced.iter().for_each(Notifier::notify);
        Some(Served { engine: Arc::clone(self), from, id: admitted.id, gate })
    }

    pub(crate) fn connection_stats(&self) -> ConnectionStats {
        self.serving().admission.stats()
    }

    fn serving(&self) -> MutexGuard<'_, Serving> {
        self.serving.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
