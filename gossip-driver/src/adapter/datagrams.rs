//! Moving datagrams between an engine and its socket.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use socket2::{SockRef, Socket};

use crate::sockets::batch::{Batch, SEGMENTS_PER_LOCK, Segments};
use crate::sockets::offload::{Offload, RecvMeta};
use crate::sockets::route::default_source;
use crate::sockets::sources::Sources;
use crate::{Backoff, Driven, Engine};

/// Delay before retrying a datagram after the send buffer was full.
const RETRY_DELAY: Duration = Duration::from_millis(1);

/// Time for which a stopping node waits for space in the send buffer.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(100);

/// Time for which the driver keeps reading while replies are queued, so that they share datagrams and system calls. It
/// is short compared with the peers' retransmission timeouts.
const COALESCE_WINDOW: Duration = Duration::from_millis(1);

/// Moves datagrams between an engine and a non-blocking UDP socket.
///
/// It never waits for the socket. Datagrams addressed to hosts that are down can fill the send buffer for seconds, so
/// it keeps the blocked batch, continues reading, and retries every millisecond. Work is done in batches, so neither an
/// incoming flood nor a busy application delays the driver's timeouts.
///
/// # Batching
///
/// System calls dominate the cost of a datagram, so the driver reads for up to a millisecond before it sends the
/// replies. On Linux, `sendmmsg` then sends to several members at once, and equal-sized datagrams for one member pass
/// through both kernels as GSO segments. That saves 90% of their cost on loopback. If the kernel rejects a batch, its
/// datagrams are sent one at a time, as on other systems.
///
/// A packet capture on the same host may show such a batch as one large packet, although the network carries ordinary
/// datagrams. A system call filter must allow `recvmsg`.
///
/// `recvmmsg` is not used. It would save about 5%, and the `nix` crate could combine it with segmentation offload only
/// by allocating on every call.
///
/// # Source addresses
///
/// A NAT drops a reply that comes from a different address than the request was sent to. On Linux, a socket bound to a
/// wildcard address therefore remembers the local address that each peer last used (`IP_PKTINFO`) and replies from it.
/// It remembers up to 12,000 peers for two to four minutes. A cluster node does this only for its advertised address,
/// because other nodes accept payloads from no other source.
///
/// For the same reason, a cluster node on Linux starts every exchange from its advertised address if the host has it.
/// The exception is a route through another interface or subnet of the host, where a peer may have no route back: the
/// system chooses the source of connections, and of datagrams until the peer has sent to the advertised address. An
/// address on a loopback or dummy interface is used on every route.
///
/// That choice is a guess, because a one-to-one NAT may forward only the host's private address. Until a peer on
/// another host answers at the advertised address, the node therefore sends from both sources, except for its first
/// datagram to each peer. If answers arrive only at other addresses, the system chooses the source of all new
/// connections, and after 16 answers also for datagrams. One answer at the advertised address confirms it until that
/// address changes, so an outage or a dead peer changes nothing.
#[derive(Debug)]
pub struct Datagrams<E = Engine> {
    engine: Arc<E>,
    offload: Offload,
    received: Vec<u8>,
    batch: Batch,
    sources: Sources,
    /// The size of the next batch. It is small after the socket was full: nothing overtakes a batch, not even a ping.
    limit: usize,
    /// Set while the first datagram in the batch is blocked by a full send buffer.
    blocked: Option<Blocked>,
    /// The backoff after receive errors.
    reading: Backoff,
    is_sending: bool,
}

#[derive(Clone, Copy, Debug)]
struct Blocked {
    since: Instant,
    next: Instant,
}

impl<E: Driven> Datagrams<E> {
    /// Allocates the buffers for `socket`.
    ///
    /// Nothing else may read from the socket afterwards, because the kernel may now coalesce datagrams (GRO).
    #[must_use]
    pub fn new<'s>(engine: &Arc<E>, socket: impl Into<SockRef<'s>>) -> Self {
        Self {
            engine: Arc::clone(engine),
            offload: Offload::enable(&socket.into()),
            received: vec![0; Engine::MAX_DATAGRAM],
            batch: Batch::new(engine.datagram_budget()),
            sources: Sources::new(engine.link().instant(), default_source),
            limit: Engine::BATCH,
            blocked: None,
            reading: Backoff::new(),
            is_sending: true,
        }
    }

    /// Uses the socket only for receiving, leaving outgoing datagrams to the node's [streams](crate::streams).
    #[must_use]
    pub fn receive_only(self) -> Self {
        Self { is_sending: false, ..self }
    }

    /// Sends up to one [batch](Engine::BATCH) of datagrams.
    ///
    /// Returns `true` if there may be more, in which case the driver must call it again without waiting.
    pub fn send<'s>(&mut self, socket: impl Into<SockRef<'s>>) -> bool {
        self.update_sources();
        self.send_by(sender(self.offload, &socket.into()))
    }

    /// Receives up to `limit` datagrams and sends the engine's replies.
    ///
    /// Returns `true` if the socket may have more. It does not read while [`is_reading`](Self::is_reading) is `false`.
    ///
    /// `recv_from` is the fallback for systems without batched reads. On Linux this method bypasses the runtime, so
    /// clear the socket's readiness when it returns `false`.
    pub fn receive<'s>(
        &mut self,
        limit: usize,
        socket: impl Into<SockRef<'s>>,
        recv_from: impl Fn(&mut [u8]) -> io::Result<(usize, SocketAddr)>,
    ) -> bool {
        if !self.is_reading() {
            return true;
        }
        self.update_sources();
        let offload = self.offload;
        let socket = socket.into();
        let read = |buf: &mut [u8]| {
            let single = |(len, from)| RecvMeta { from, to: None, len, size: len };
            offload.receive(&socket, buf).unwrap_or_else(|| recv_from(buf).map(single))
        };
        self.receive_by(limit, read, || sender(offload, &socket))
    }

    fn send_by(&mut self, mut send: impl FnMut(&Batch) -> io::Result<Sent>) -> bool {
        if self.blocked.is_some_and(|blocked| blocked.next > self.now()) {
            return false;
        }
        let has_more = self.blocked.is_some() || (self.is_sending && self.fill());
        let link = self.engine.link();
        while self.batch.len() > 0 {
            let blocked = self.blocked.take();
            match send(&self.batch) {
                Ok(Sent::Datagrams(count)) => self.batch.advance(count),
                Ok(Sent::WithoutSource { to }) => {
                    self.sources.forget(to);
                    self.batch.advance(1);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    let now = link.instant();
                    link.sockets.full.fetch_add(blocked.is_none().into(), Ordering::Relaxed);
                    let since = blocked.map_or(now, |blocked| blocked.since);
                    self.blocked = Some(Blocked { since, next: now + RETRY_DELAY });
                    self.limit = 1;
                    return false;
                }
                Err(error) => {
                    link.socket_error("send", &error);
                    self.batch.advance(1);
                }
            }
        }
        self.limit = Engine::BATCH.min(2 * self.limit);
        has_more
    }

    /// Takes the next batch from the engine. Returns whether that may have more.
    fn fill(&mut self) -> bool {
        let node = self.engine.as_node().map(|node| (node, node.now()));
        let poll = |buf: &mut [u8]| match node {
            Some((node, now)) => node.poll_transmit_at(now, buf).map(|it| (it.bytes.len(), it.to)),
            None => self.engine.poll_datagram(buf),
        };
        let has_more = self.batch.fill(self.limit, poll, |to| self.sources.choose(to));
        if !has_more {
            self.sources.drained();
        }
        has_more
    }

    /// Expires old sources and updates the advertised address. Only a wildcard socket selects sources.
    fn update_sources(&mut self) {
        let link = self.engine.link();
        if link.local_addr.ip().is_unspecified() {
            self.sources.expire(link.instant());
            if let Some(node) = self.engine.as_node() {
                self.sources.advertise(node.advertised().ip());
            }
        }
    }

    fn receive_by<S: FnMut(&Batch) -> io::Result<Sent>>(
        &mut self,
        limit: usize,
        mut read: impl FnMut(&mut [u8]) -> io::Result<RecvMeta>,
        sender: impl Fn() -> S,
    ) -> bool {
        let mut count = 0;
        let mut due = self.now() + COALESCE_WINDOW;
        let has_more = loop {
            let RecvMeta { from, to, len, size } = match read(&mut self.received) {
                Ok(arrival) => arrival,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break false,
                Err(error) => {
                    self.receive_failed(&error);
                    break true;
                }
            };
            self.reading.worked();
            if let Some(local) = to {
                self.sources.arrived(from, local);
                let only_default_works = self.sources.only_default_works();
                self.engine
                    .link()
                    .only_default_source_works
                    .store(only_default_works, Ordering::Relaxed);
            }
            // An empty datagram counts, too.
            let size = size.max(1);
            let step =
                if self.engine.as_node().is_some() { size * SEGMENTS_PER_LOCK } else { size };
            for start in (0..len.max(1)).step_by(step) {
                let bytes = &mut self.received[start..len.min(start + step)];
                match self.engine.as_node() {
                    Some(node) if bytes.len() > size => node.handle_segments(from, bytes, size),
                    _ => self.engine.handle_datagram(from, bytes),
                }
                count += bytes.len().div_ceil(size).max(1);
                let now = self.now();
                if now >= due {
                    self.send_by(sender());
                    due = now + COALESCE_WINDOW;
                }
            }
            if count >= limit {
                break true;
            }
        };
        self.send_by(sender());
        has_more
    }

    /// Records a receive error, which pauses reading briefly.
    pub fn receive_failed(&mut self, error: &io::Error) {
        self.engine.link().socket_error("receive", error);
        self.reading.failed_at(self.now());
    }

    /// Returns `true` unless reading is paused after an error.
    #[must_use]
    pub fn is_reading(&self) -> bool {
        self.reading.until_after(self.now()).is_none()
    }

    /// Returns when to retry a blocked send or resume reading after an error.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let reading = self.reading.until_after(self.now());
        reading.into_iter().chain(self.blocked.map(|blocked| blocked.next)).min()
    }

    /// Returns `true` if a stopping node should keep waiting for space in the send buffer.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.blocked.is_some_and(|blocked| self.now() < blocked.since + DRAIN_TIMEOUT)
    }

    fn now(&self) -> Instant {
        self.engine.link().instant()
    }
}

/// The result of one send call.
enum Sent {
    /// This many datagrams were sent.
    Datagrams(usize),
    /// The first datagram was sent, but only after falling back to the default source.
    WithoutSource { to: SocketAddr },
}

/// Returns a function that sends a prefix of a batch. An error refers to the first datagram.
///
/// The kernel may reject a batch whose datagrams it accepts individually, as with GSO on a path with a smaller MTU or
/// through IPsec. After such an error, the rest of the batch is sent one datagram at a time.
fn sender(offload: Offload, socket: &Socket) -> impl FnMut(&Batch) -> io::Result<Sent> {
    let is_refusal = |error: &io::Error| error.kind() != ErrorKind::WouldBlock;
    let mut is_refused = false;
    move |batch| {
        let Some(first) = batch.segments(1).next() else { return Ok(Sent::Datagrams(0)) };
        // The call for one datagram would allocate for its source.
        if (batch.len() > 1 || first.from.is_some()) && !is_refused {
            match offload.send(socket, batch) {
                Err(error) if is_refusal(&error) => is_refused = true,
                outcome => return outcome.map(Sent::Datagrams),
            }
        }
        match offload.send_one(socket, first) {
            // The host may have lost the address or its route. The error for that varies by family and kernel.
            // A guess needs no second attempt, because its copy follows.
            Err(error) if is_refusal(&error) && first.from.is_some_and(|from| !from.is_guess) => {
                offload.send_one(socket, Segments { from: None, ..first })?;
                Ok(Sent::WithoutSource { to: first.to })
            }
            outcome => outcome.map(Sent::Datagrams),
        }
    }
}

#[cfg(test)]
mod tests;
