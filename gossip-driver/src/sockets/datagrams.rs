//! The datagrams of a node, on their way through its socket.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use socket2::{SockRef, Socket};

use super::batch::{Batch, Segments};
use super::offload::{Offload, RecvMeta};
use super::route::default_source;
use super::sources::Sources;
use crate::{Backoff, Driven, Engine};

/// Pause after which a datagram is tried again that the socket had no room for.
const RETRY_DELAY: Duration = Duration::from_millis(1);

/// Time after which a node that ends waits no longer for room.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(100);

/// Time for which the driver reads on while answers wait, so that they can share datagrams and system calls. It is short
/// beside the time after which their receivers ask again.
const COALESCE_WINDOW: Duration = Duration::from_millis(1);

/// The way of datagrams between a node and its socket, for an adapter. On Linux many share one system call, and
/// a socket that is bound to all addresses of its host replies from the one that was called.
///
/// The socket must not block, and is never waited for. Datagrams for machines that are off can fill it for
/// seconds: then a batch is kept, reading goes on, and sending is tried again after each pause. And
/// neither a flood that arrives nor an application that sends without end keeps the driver from its deadlines.
#[derive(Debug)]
pub struct Datagrams<E = Engine> {
    engine: Arc<E>,
    offload: Offload,
    received: Vec<u8>,
    batch: Batch,
    sources: Sources,
    /// The size of the next batch. It is small after the socket was full: nothing overtakes a batch, not even a ping.
    limit: usize,
    /// The wait of the first datagram in the batch, if the socket had no room for it.
    blocked: Option<Blocked>,
    /// Pauses after errors of reading.
    reading: Backoff,
    is_sending: bool,
}

#[derive(Clone, Copy, Debug)]
struct Blocked {
    since: Instant,
    next: Instant,
}

impl<E: Driven> Datagrams<E> {
    /// Creates the buffers for a socket. From now on nothing else may read it: the system may join datagrams.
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

    /// Leaves the node's own datagrams to its [streams](crate::streams): the socket is only read.
    #[must_use]
    pub fn receive_only(self) -> Self {
        Self { is_sending: false, ..self }
    }

    /// Sends up to a [batch](Engine::BATCH) of datagrams. Returns whether there may be more, so that the driver
    /// must call it again without waiting for anything.
    pub fn send<'s>(&mut self, socket: impl Into<SockRef<'s>>) -> bool {
        self.update_sources();
        self.send_by(sender(self.offload, &socket.into()))
    }

    /// Reads until it has `limit` datagrams, and sends what the node has to say. Returns whether the socket may have
    /// more. One that [rests](Self::is_reading) is left alone.
    ///
    /// `recv_from` reads one datagram, for systems that have no call for several. On the others the runtime does not
    /// see that the socket is empty, and has to be told.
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
        let (offload, socket) = (self.offload, socket.into());
        let read = |buf: &mut [u8]| {
            let single = |(len, from)| RecvMeta { from, to: None, len, size: len };
            offload.receive(&socket, buf).unwrap_or_else(|| recv_from(buf).map(single))
        };
        self.receive_by(limit, read, || sender(offload, &socket))
    }

    fn send_by(&mut self, mut send: impl FnMut(&Batch) -> io::Result<Sent>) -> bool {
        if self.blocked.is_some_and(|blocked| blocked.next > self.engine.link().instant()) {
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
                    (self.blocked, self.limit) =
                        (Some(Blocked { since, next: now + RETRY_DELAY }), 1);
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
        let poll = |buf: &mut [u8]| self.engine.poll_datagram(buf);
        let has_more = self.batch.fill(self.limit, poll, |to| self.sources.choose(to));
        if !has_more {
            self.sources.drained();
        }
        has_more
    }

    /// Gives the sources the time, and the address of a node. A socket with one address has no use for them.
    fn update_sources(&mut self) {
        let link = self.engine.link();
        if link.local_addr.ip().is_unspecified() {
            self.sources.expire(link.instant());
            if let Some(node) = self.engine.as_node() {
                self.sources.advertise(node.read(|node| node.local().address().ip()));
            }
        }
    }

    fn receive_by<S: FnMut(&Batch) -> io::Result<Sent>>(
        &mut self,
        limit: usize,
        mut read: impl FnMut(&mut [u8]) -> io::Result<RecvMeta>,
        sender: impl Fn() -> S,
    ) -> bool {
        let (mut count, mut due) = (0, self.engine.link().instant() + COALESCE_WINDOW);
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
            }
            // An empty datagram counts, too.
            for start in (0..len.max(1)).step_by(size.max(1)) {
                self.engine.handle_datagram(from, &mut self.received[start..len.min(start + size)]);
                count += 1;
                let now = self.engine.link().instant();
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

    /// Notes an error of reading, after which the socket rests for a while.
    pub fn receive_failed(&mut self, error: &io::Error) {
        self.engine.link().socket_error("receive", error);
        self.reading.failed_at(self.engine.link().instant());
    }

    /// Returns whether to read the socket: it does not rest after an error.
    #[must_use]
    pub fn is_reading(&self) -> bool {
        self.reading.until_after(self.engine.link().instant()).is_none()
    }

    /// Returns when to go on at the latest: to send what the socket had no room for, or to read after an error.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let reading = self.reading.until_after(self.engine.link().instant());
        reading.into_iter().chain(self.blocked.map(|blocked| blocked.next)).min()
    }

    /// Returns whether a node that ends still waits for room in the socket.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.blocked
            .is_some_and(|blocked| self.engine.link().instant() < blocked.since + DRAIN_TIMEOUT)
    }
}

/// What has left of a batch.
#[derive(Debug, PartialEq, Eq)]
enum Sent {
    /// This number of its first datagrams.
    Datagrams(usize),
    /// Its first datagram, but only from a source that the system chose.
    WithoutSource { to: SocketAddr },
}

/// Returns a function that sends the first datagrams of a batch. Its error is that of the first one.
///
/// A system may refuse together what it takes singly: GSO on a path with a smaller MTU, or through IPsec. So after
/// any such error the datagrams of this batch leave one by one.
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
            Err(error) if is_refusal(&error) && first.from.is_some() => {
                offload.send_one(socket, Segments { from: None, ..first })?;
                Ok(Sent::WithoutSource { to: first.to })
            }
            outcome => outcome.map(Sent::Datagrams),
        }
    }
}

#[cfg(test)]
mod tests;
