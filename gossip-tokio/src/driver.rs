//! The task that drives a node: its datagrams, its timer, and the tasks of its requests.

use std::io;
use std::pin::pin;
use std::sync::Arc;

use gossip_driver::adapter::{Datagrams, Driven, DriverGuard, Engine};
use tokio::io::Interest;
use tokio::net::{TcpListener, UdpSocket};
use tokio::task::coop::consume_budget;
use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep_until;

use crate::stream;

/// Number of hops that a datagram and the answer to it may take while simulated time stands still.
const MAX_SIMULATED_HOPS: usize = 8;

/// Converts a socket for tokio.
pub(crate) fn udp(socket: std::net::UdpSocket) -> io::Result<UdpSocket> {
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}

/// Drives a node until it stops. Errors of sockets do not end it.
///
/// The guard is the last argument, so that a runtime that ends before the first poll closes the sockets first.
pub(crate) async fn drive<E: Driven>(
    udp: UdpSocket,
    tcp: Option<TcpListener>,
    guard: DriverGuard<E>,
) {
    // The last of its owners to end drops the guard: the node has not stopped while a socket is open.
    let guard = Arc::new(guard);
    let engine = guard.engine();
    let mut driver = Driver {
        engine: Arc::clone(engine),
        datagrams: Datagrams::new(engine, &udp),
        udp,
        tasks: JoinSet::new(),
    };
    if let Some((tcp, node)) = tcp.zip(engine.as_node()) {
        driver.tasks.spawn(stream::accept(Arc::clone(node), tcp, Arc::clone(&guard)));
    }
    driver.run().await;
    driver.tasks.shutdown().await;
}

struct Driver<E: Driven> {
    engine: Arc<E>,
    udp: UdpSocket,
    datagrams: Datagrams<E>,
    /// Requests of this node, and the listener for those of other nodes. They end with the driver.
    tasks: JoinSet<()>,
}

impl<E: Driven> Driver<E> {
    async fn run(&mut self) {
        let engine = Arc::clone(&self.engine);
        let mut woken = engine.link().woken();
        let mut timer = pin!(sleep_until(engine.poll_timeout().into()));
        loop {
            let mut has_more = self.flush();
            if engine.is_ending() {
                has_more = self.flush();
                if !has_more && !self.datagrams.is_waiting() {
                    return;
                }
            }
            let deadline = engine.poll_timeout();
            let next = self.datagrams.deadline().map_or(deadline, |next| next.min(deadline));
            if timer.deadline().into_std() != next {
                timer.as_mut().reset(next.into());
            }
            // The order matters: an ack that has arrived comes before its deadline.
            let mut has_backlog = false;
            tokio::select! {
                biased;
                _ = self.udp.readable(), if self.datagrams.is_reading() => has_backlog = self.receive(),
                () = &mut woken => woken = engine.link().woken(),
                () = &mut timer => {}
                // Other tasks have their turn.
                () = yield_now(), if has_more => {}
            }
            // A flood of datagrams must not delay deadlines.
            if engine.link().instant() >= deadline {
                if engine.link().is_simulated() {
                    self.await_in_flight().await;
                }
                // A busy runtime has not looked at the socket for a while. On Linux this reads past it.
                read(&self.udp, &mut self.datagrams);
                engine.handle_timeout();
            }
            while self.tasks.try_join_next().is_some() {}
            // Neither a readable socket nor a wake-up yields to other tasks by itself.
            if has_backlog { yield_now().await } else { consume_budget().await }
        }
    }

    /// Reads if tokio knows of a datagram, and tells it if the socket is empty then. Returns whether there may be
    /// more.
    fn receive(&mut self) -> bool {
        let Self { udp, datagrams, .. } = self;
        let received = udp.try_io(Interest::READABLE, || {
            if read(udp, datagrams) { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) }
        });
        received.is_ok()
    }

    /// Lets datagrams arrive that are on their way. A paused clock goes on as soon as all tasks wait, whatever has
    /// been sent.
    async fn await_in_flight(&mut self) {
        for _ in 0..MAX_SIMULATED_HOPS {
            yield_now().await;
            self.receive();
        }
    }

    /// Sends datagrams, and makes all queued requests. Returns whether there are more datagrams.
    fn flush(&mut self) -> bool {
        let has_more = self.datagrams.send(&self.udp);
        let Some(node) = self.engine.as_node() else { return has_more };
        let mut frame = Vec::new();
        while let Some(request) = node.poll_request(&mut frame) {
            let frame = std::mem::take(&mut frame);
            self.tasks.spawn(stream::exchange(Arc::clone(node), request, frame));
        }
        has_more
    }
}

/// Reads up to a batch of datagrams. Returns whether there may be more.
fn read<E: Driven>(udp: &UdpSocket, datagrams: &mut Datagrams<E>) -> bool {
    datagrams.receive(Engine::BATCH, udp, |buf| udp.try_recv_from(buf))
}
