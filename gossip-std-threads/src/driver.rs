//! The thread that drives a node: its datagrams, its timer, and its requests.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};
use std::thread;
use std::time::{Duration, Instant};

use gossip_driver::adapter::{Backoff, Datagrams, Driven, DriverGuard, Engine};
use mio::net::{TcpListener, UdpSocket};
use mio::{Events, Interest, Poll, Token};

use crate::requests::Requests;

const UDP: Token = Token(usize::MAX);
const LISTENER: Token = Token(usize::MAX - 1);
const WAKE: Token = Token(usize::MAX - 2);

/// Wakes the driver from waiting for events.
struct DriverWaker {
    waker: mio::Waker,
    /// Set before the driver checks for work, and cleared after it has waited. Otherwise waking it is free.
    may_block: AtomicBool,
}

impl Wake for DriverWaker {
    fn wake(self: Arc<Self>) {
        if self.may_block.swap(false, Ordering::SeqCst) {
            // If that fails, the driver wakes at its next deadline.
            let _ = self.waker.wake();
        }
    }
}

pub(crate) struct Driver<E: Driven> {
    poll: Poll,
    waker: Arc<DriverWaker>,
    udp: UdpSocket,
    /// Whether the socket may have datagrams. The system reports it once.
    is_readable: bool,
    datagrams: Datagrams<E>,
    /// Only a node has requests.
    requests: Option<Requests>,
    /// Dropped last, so that waiting for the end completes after all sockets are closed.
    guard: DriverGuard<E>,
}

impl<E: Driven> Driver<E> {
    pub(crate) fn new(
        guard: DriverGuard<E>,
        udp: std::net::UdpSocket,
        tcp: Option<std::net::TcpListener>,
    ) -> io::Result<Self> {
        let engine = Arc::clone(guard.engine());
        let poll = Poll::new()?;
        udp.set_nonblocking(true)?;
        let mut udp = UdpSocket::from_std(udp);
        poll.registry().register(&mut udp, UDP, Interest::READABLE)?;
        let listener = tcp.map(|tcp| listener(&poll, tcp)).transpose()?;
        let waker = mio::Waker::new(poll.registry(), WAKE)?;
        let waker = Arc::new(DriverWaker { waker, may_block: AtomicBool::new(false) });
        let requests = match engine.as_node() {
            Some(node) => Some(Requests::new(
                node,
                listener,
                poll.registry().try_clone()?,
                Arc::clone(&waker).into(),
            )),
            None => None,
        };
        Ok(Self {
            waker,
            datagrams: Datagrams::new(&engine, &udp),
            udp,
            is_readable: false,
            requests,
            poll,
            guard,
        })
    }

    /// Drives the node until it stops. Errors of sockets do not end it.
    pub(crate) fn run(mut self) {
        let engine = Arc::clone(self.guard.engine());
        let waker = Waker::from(Arc::clone(&self.waker));
        let mut woken = engine.link().woken();
        let mut events = Events::with_capacity(Engine::BATCH);
        loop {
            let mut has_more = self.flush();
            if engine.is_ending() {
                has_more = self.flush();
                if !has_more && !self.datagrams.is_waiting() {
                    return;
                }
            }
            let deadline = engine.poll_timeout();
            self.waker.may_block.store(true, Ordering::SeqCst);
            let mut limit = if has_more { Duration::ZERO } else { self.idle_until(deadline) };
            if Pin::new(&mut woken).poll(&mut Context::from_waker(&waker)).is_ready() {
                woken = engine.link().woken();
                limit = Duration::ZERO;
            }
            self.wait(&mut events, limit);
            self.waker.may_block.store(false, Ordering::SeqCst);
            // The order matters: an ack that has arrived comes before its deadline.
            self.receive();
            if let Some(requests) = &mut self.requests {
                requests.handle_events(&events);
            }
            if Instant::now() >= deadline {
                engine.handle_timeout();
            }
        }
    }

    /// Returns how long the driver may wait for events.
    fn idle_until(&self, deadline: Instant) -> Duration {
        let now = Instant::now();
        // In this order: the rest of the socket may end between the two.
        let datagrams = self.datagrams.deadline();
        let readable = (self.is_readable && self.datagrams.is_reading()).then_some(now);
        let requests = self.requests.as_ref().and_then(|requests| requests.next_deadline(now));
        let deadlines = [readable, datagrams, requests];
        let next = deadlines.into_iter().flatten().fold(deadline, Instant::min);
        next.saturating_duration_since(now)
    }

    fn wait(&mut self, events: &mut Events, limit: Duration) {
        match self.poll.poll(events, Some(limit)) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => {
                self.guard.engine().link().socket_error("poll", &error);
                thread::sleep(Backoff::new().failed());
            }
        }
        for event in &*events {
            match (event.token(), &mut self.requests) {
                (UDP, _) if event.is_readable() => self.is_readable = true,
                (LISTENER, Some(requests)) => requests.acceptable.set(),
                _ => {}
            }
        }
    }

    /// Reads up to a batch of datagrams.
    fn receive(&mut self) {
        if self.is_readable {
            let Self { udp, datagrams, .. } = self;
            self.is_readable = datagrams.receive(Engine::BATCH, &*udp, |buf| udp.recv_from(buf));
        }
    }

    /// Sends datagrams, and makes all queued requests. Returns whether there are more datagrams.
    fn flush(&mut self) -> bool {
        let Self { udp, datagrams, requests, .. } = self;
        let has_more = datagrams.send(&*udp);
        if let Some(requests) = requests {
            requests.flush();
        }
        has_more
    }
}

fn listener(poll: &Poll, tcp: std::net::TcpListener) -> io::Result<TcpListener> {
    tcp.set_nonblocking(true)?;
    let mut tcp = TcpListener::from_std(tcp);
    poll.registry().register(&mut tcp, LISTENER, Interest::READABLE)?;
    Ok(tcp)
}
