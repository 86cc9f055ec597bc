//! The task that drives a node: its timer and its UDP socket.

use std::future::pending;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use gossip_driver::adapter::{Datagrams, Driven, DriverGuard, Engine, Link};
use tokio::io::Interest;
use tokio::net::{TcpListener, UdpSocket};
use tokio::task::coop::consume_budget;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, Sleep, sleep_until};

use crate::requests::{self, Guarded, Outgoing};

/// Number of hops that a datagram and the answer to it may take while simulated time stands still.
const MAX_SIMULATED_HOPS: usize = 8;

/// A timer that is postponed by more than this is replaced. The deadlines of a busy node move in smaller steps.
const IDLE_POSTPONEMENT: Duration = Duration::from_millis(50);

/// Drives a node without a transport, or a swarm, until it stops. Errors of sockets do not end it.
///
/// The guard is the last argument, so that a runtime that ends before the first poll closes the sockets first.
pub(crate) async fn drive<E: Driven>(udp: Udp<E>, tcp: Option<TcpListener>, guard: DriverGuard<E>) {
    // The last of its owners to end drops the guard: the node has not stopped while a socket is open.
    let guard = Arc::new(guard);
    let engine = guard.engine();
    // Requests of this node, and the listener for those of other nodes.
    let mut tasks = JoinSet::new();
    if let Some((tcp, node)) = tcp.zip(engine.as_node()) {
        let node = Arc::clone(node);
        let tcp = Guarded::new(tcp, &guard);
        tasks.spawn(async move {
            requests::listen(&node, &tcp, requests::accept).await;
        });
    }
    let mut outgoing = engine.as_node().map(Outgoing::new);
    let spawn_tasks = || {
        if let Some(outgoing) = &mut outgoing {
            outgoing.flush_tcp(&mut tasks);
        }
        false
    };
    run(engine, Some(udp), spawn_tasks).await;
    tasks.shutdown().await;
}

/// The datagram socket of a node: [`Udp`], or one on an in-memory network.
pub(crate) trait Socket {
    /// Sends a batch of datagrams. Returns whether there are more.
    fn send(&mut self) -> bool;

    /// Completes when the runtime knows of a datagram to read.
    async fn readable(&mut self);

    /// Reads a batch of the datagrams that the runtime knows of. Returns whether there may be more.
    fn receive(&mut self) -> bool;

    /// Reads the datagrams that have arrived before a deadline, even if the runtime has not noticed them yet.
    async fn catch_up(&mut self, link: &Link);

    /// Returns when to retry a blocked send or a failed read.
    fn deadline(&self) -> Option<std::time::Instant> {
        None
    }

    /// Returns whether a stopping node should wait for a blocked send.
    fn is_waiting(&self) -> bool {
        false
    }
}

/// Runs the loop of a node until it stops. `flush` passes on the output that does not leave by UDP, and returns whether
/// there is more.
pub(crate) async fn run<E: Driven, S: Socket>(
    engine: &Arc<E>,
    mut udp: Option<S>,
    mut flush: impl FnMut() -> bool,
) {
    let mut flush = |udp: &mut Option<S>| udp.as_mut().is_some_and(S::send) | flush();
    let mut woken = engine.link().woken();
    let mut timer = pin!(sleep_until(engine.poll_timeout().into()));
    loop {
        let mut has_more = flush(&mut udp);
        if engine.is_ending() {
            has_more = flush(&mut udp);
            if !has_more && !udp.as_ref().is_some_and(S::is_waiting) {
                return;
            }
        }
        let deadline = engine.poll_timeout();
        let retry = udp.as_ref().and_then(S::deadline);
        let next = retry.map_or(deadline, |retry| retry.min(deadline));
        move_timer(timer.as_mut(), next.into());
        // The order matters: an ack that has arrived comes before its deadline.
        let mut has_backlog = false;
        tokio::select! {
            biased;
            () = readable(udp.as_mut()) => has_backlog = udp.as_mut().is_some_and(S::receive),
            () = &mut woken => woken = engine.link().woken(),
            () = &mut timer => {}
            // Other tasks have their turn.
            () = yield_now(), if has_more => {}
        }
        // A flood of datagrams must not delay deadlines.
        if engine.link().instant() >= deadline {
            match &mut udp {
                Some(udp) => udp.catch_up(engine.link()).await,
                None => {
                    await_in_flight(engine.link(), || {}).await;
                    // The readers of streams have their turn.
                    yield_now().await;
                }
            }
            engine.handle_timeout();
        }
        // Neither a readable socket nor a wake-up yields to other tasks by itself.
        if has_backlog { yield_now().await } else { consume_budget().await }
    }
}

/// Sets the deadline of a timer. `reset` is cheap, but tokio then still wakes the thread at an earlier deadline, which
/// for an idle node is the timeout of each answered probe.
fn move_timer(mut timer: Pin<&mut Sleep>, deadline: Instant) {
    if deadline.saturating_duration_since(timer.deadline()) > IDLE_POSTPONEMENT {
        timer.set(sleep_until(deadline));
    } else if deadline != timer.deadline() {
        timer.reset(deadline);
    }
}

/// Completes when there is a socket, and it is readable.
async fn readable(udp: Option<&mut impl Socket>) {
    match udp {
        Some(udp) => udp.readable().await,
        None => pending().await,
    }
}

/// Lets in-flight datagrams arrive. A paused clock advances as soon as all tasks are idle, regardless of the network.
async fn await_in_flight(link: &Link, mut receive: impl FnMut()) {
    if !link.is_simulated() {
        return;
    }
    for _ in 0..MAX_SIMULATED_HOPS {
        yield_now().await;
        receive();
    }
}

/// The UDP socket of a node, with its buffers.
pub(crate) struct Udp<E = Engine> {
    socket: UdpSocket,
    datagrams: Datagrams<E>,
}

impl<E: Driven> Udp<E> {
    /// Converts a socket for tokio.
    pub(crate) fn new(engine: &Arc<E>, socket: std::net::UdpSocket) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        let socket = UdpSocket::from_std(socket)?;
        Ok(Self { datagrams: Datagrams::new(engine, &socket), socket })
    }

    /// Sends nothing from now on.
    pub(crate) fn receive_only(self) -> Self {
        Self { datagrams: self.datagrams.receive_only(), ..self }
    }
}

impl<E: Driven> Socket for Udp<E> {
    fn send(&mut self) -> bool {
        self.datagrams.send(&self.socket)
    }

    async fn readable(&mut self) {
        if !self.datagrams.is_reading() {
            return pending().await;
        }
        // An error shows again at the read.
        let _ = self.socket.readable().await;
    }

    /// Also tells tokio if the socket is empty afterwards.
    fn receive(&mut self) -> bool {
        let Self { socket, datagrams } = self;
        let received = socket.try_io(Interest::READABLE, || {
            if read(socket, datagrams) { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) }
        });
        received.is_ok()
    }

    async fn catch_up(&mut self, link: &Link) {
        await_in_flight(link, || _ = self.receive()).await;
        // A busy runtime has not looked at the sockets for a while. On Linux this reads past it.
        read(&self.socket, &mut self.datagrams);
    }

    fn deadline(&self) -> Option<std::time::Instant> {
        self.datagrams.deadline()
    }

    fn is_waiting(&self) -> bool {
        self.datagrams.is_waiting()
    }
}

/// Reads up to a batch of datagrams. Returns whether there may be more.
fn read<E: Driven>(udp: &UdpSocket, datagrams: &mut Datagrams<E>) -> bool {
    datagrams.receive(Engine::BATCH, udp, |buf| udp.try_recv_from(buf))
}
