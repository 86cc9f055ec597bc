//! The datagrams of a node, on their way through its socket.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::{Backoff, Driven, Engine};

/// Pause after which a datagram is tried again that the socket had no room for.
const FULL: Duration = Duration::from_millis(1);

/// Time after which a node that ends waits no longer for room.
const PATIENCE: Duration = Duration::from_millis(100);

/// The way of datagrams between a node and its socket, for an adapter.
///
/// The socket must not block, and is never waited for. Datagrams for machines that are off can fill it for
/// seconds: then one datagram is kept, reading goes on, and sending is tried again after each pause. And
/// neither a flood that arrives nor an application that sends without end keeps the driver from its deadlines.
#[derive(Debug)]
pub struct Datagrams<E = Engine> {
    engine: Arc<E>,
    received: Vec<u8>,
    sent: Vec<u8>,
    /// The datagram in `sent` that the socket had no room for.
    held: Option<Held>,
    /// Pauses after errors of reading.
    reading: Backoff,
}

#[derive(Clone, Copy, Debug)]
struct Held {
    len: usize,
    to: SocketAddr,
    since: Instant,
    next: Instant,
}

impl<E: Driven> Datagrams<E> {
    /// Creates the buffers of a node.
    #[must_use]
    pub fn new(engine: &Arc<E>) -> Self {
        Self {
            engine: Arc::clone(engine),
            received: vec![0; Engine::MAX_DATAGRAM],
            sent: vec![0; engine.datagram_budget()],
            held: None,
            reading: Backoff::new(),
        }
    }

    /// Sends up to a [batch](Engine::BATCH) of datagrams. Returns whether there are more, so that the driver
    /// must call it again without waiting for anything.
    pub fn send(&mut self, send_to: impl Fn(&[u8], SocketAddr) -> io::Result<usize>) -> bool {
        if self.held.is_some_and(|held| held.next > self.engine.link().instant()) {
            return false;
        }
        for _ in 0..Engine::BATCH {
            let held = self.held.take();
            let next = held.map(|held| (held.len, held.to));
            let next = next.or_else(|| self.engine.poll_datagram(&mut self.sent));
            let Some((len, to)) = next else { return false };
            match send_to(&self.sent[..len], to) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    let now = self.engine.link().instant();
                    if held.is_none() {
                        self.engine.link().sockets.full.fetch_add(1, Ordering::Relaxed);
                    }
                    let since = held.map_or(now, |held| held.since);
                    self.held = Some(Held { len, to, since, next: now + FULL });
                    return false;
                }
                Err(error) => self.engine.link().socket_error("send", &error),
            }
        }
        true
    }

    /// Reads up to `limit` datagrams, and sends after each what the node has to say. Returns whether the socket
    /// may have more.
    pub fn receive(
        &mut self,
        limit: usize,
        recv_from: impl Fn(&mut [u8]) -> io::Result<(usize, SocketAddr)>,
        send_to: impl Fn(&[u8], SocketAddr) -> io::Result<usize>,
    ) -> bool {
        for _ in 0..limit {
            match recv_from(&mut self.received) {
                Ok((len, from)) => {
                    self.reading.worked();
                    self.engine.handle_datagram(from, &mut self.received[..len]);
                    self.send(&send_to);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return false,
                Err(error) => {
                    self.receive_failed(&error);
                    return true;
                }
            }
        }
        true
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
        reading.into_iter().chain(self.held.map(|held| held.next)).min()
    }

    /// Returns whether a node that ends still waits for room in the socket.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.held.is_some_and(|held| self.engine.link().instant() < held.since + PATIENCE)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use super::*;
    use crate::{Builder, Prepared};

    const SEEDS: [&str; 3] = ["127.0.0.1:1", "127.0.0.2:1", "127.0.0.3:1"];

    /// Starts a node that has a datagram for each seed.
    fn joining() -> (Prepared, Datagrams) {
        let options = Builder::new("127.0.0.1:0", |options| options).start();
        let prepared = options.prepare().wait().unwrap();
        drop(prepared.handle.join(SEEDS));
        let datagrams = Datagrams::new(prepared.guard.engine());
        (prepared, datagrams)
    }

    fn full(_: &[u8], _: SocketAddr) -> io::Result<usize> {
        Err(ErrorKind::WouldBlock.into())
    }

    #[test]
    fn full_socket_is_read_and_loses_nothing() {
        let (node, mut datagrams) = joining();
        assert!(!datagrams.send(full));
        let arrived = Cell::new(0);
        let receive = |_: &mut [u8]| {
            arrived.set(arrived.get() + 1);
            if arrived.get() == 10 {
                Err(ErrorKind::WouldBlock.into())
            } else {
                Ok((1, SEEDS[0].parse().unwrap()))
            }
        };
        assert!(!datagrams.receive(Engine::BATCH, receive, full));
        assert_eq!(arrived.get(), 10);
        assert!(datagrams.deadline().is_some() && datagrams.is_waiting());
        let metrics = node.handle.metrics();
        let full = metrics.iter().find(|metric| metric.name == "gossip_sockets_full").unwrap();
        assert_eq!(full.samples[0].value, 1.0, "a datagram that waits counts once");

        node.guard.engine().clock().advance(FULL);
        let sent = RefCell::new(Vec::new());
        let has_more = datagrams.send(|bytes, to| {
            sent.borrow_mut().push(to.to_string());
            Ok(bytes.len())
        });
        let mut sent = sent.into_inner();
        sent.sort_unstable();
        assert_eq!((has_more, datagrams.deadline()), (false, None));
        assert_eq!(sent, SEEDS);
    }

    #[test]
    fn node_that_ends_waits_for_room_for_a_moment() {
        let (node, mut datagrams) = joining();
        datagrams.send(full);
        node.guard.engine().clock().advance(PATIENCE);
        datagrams.send(full);
        assert!(!datagrams.is_waiting());
    }

    #[test]
    fn sender_without_end_lets_the_driver_go_on() {
        let (node, mut datagrams) = joining();
        let sent = Cell::new(0);
        let publish = |bytes: &[u8], _| {
            sent.set(sent.get() + 1);
            drop(node.handle.join(SEEDS));
            Ok(bytes.len())
        };
        assert!(datagrams.send(publish));
        assert_eq!(sent.get(), Engine::BATCH);
    }
}
