//! The future that drives a node: its datagrams, its timer, and its requests.

use std::future::{Future, poll_fn};
use std::net::{TcpListener, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use async_io::Async;
use futures_lite::future::yield_now;
use gossip_driver::adapter::{Datagrams, Dialer, Driven, DriverGuard, Engine};

use crate::requests;
use crate::tasks::Tasks;
use crate::timer::DeadlineTimer;

/// Datagrams that arrive within this time of each other are a burst.
const BURST_WINDOW: Duration = Duration::from_millis(5);

/// Drives a node until it stops. Errors of sockets do not end it.
///
/// The guard is the last argument, so that an executor that ends before the first poll closes the sockets first.
pub(crate) async fn drive<E: Driven>(
    udp: Async<UdpSocket>,
    tcp: Option<Async<TcpListener>>,
    guard: DriverGuard<E>,
) {
    let engine = guard.engine();
    let mut driver = Driver {
        engine: Arc::clone(engine),
        datagrams: Datagrams::new(engine, &udp),
        udp: Arc::new(udp),
        timer: DeadlineTimer::new(),
        last_received: Instant::now(),
        dialer: engine.as_node().map(Dialer::new),
        tasks: Tasks::default(),
    };
    if let Some((tcp, node)) = tcp.zip(engine.as_node()) {
        driver.tasks.add(requests::accept(Arc::clone(node), tcp));
    }
    driver.run().await;
}

struct Driver<E: Driven> {
    engine: Arc<E>,
    udp: Arc<Async<UdpSocket>>,
    timer: DeadlineTimer,
    datagrams: Datagrams<E>,
    last_received: Instant,
    dialer: Option<Dialer>,
    /// Requests of this node, and the listener for those of other nodes. They end with the driver.
    tasks: Tasks,
}

impl<E: Driven> Driver<E> {
    async fn run(&mut self) {
        let engine = Arc::clone(&self.engine);
        let mut woken = engine.link().woken();
        // `poll_readable` would spin when the reactor runs on another thread: it ignores an event of the reactor's
        // current tick, and takes a new tick each time it registers again.
        let mut readable = Arc::clone(&self.udp).readable_owned();
        loop {
            let mut has_more = self.flush();
            if engine.is_ending() {
                has_more = self.flush();
                if !has_more && !self.datagrams.is_waiting() {
                    return;
                }
            }
            let deadline = engine.poll_timeout();
            self.timer.set(self.datagrams.deadline().map_or(deadline, |next| next.min(deadline)));
            let is_reading = self.datagrams.is_reading();
            let Self { udp, timer, tasks, .. } = self;
            // The order matters: an ack that has arrived comes before its deadline.
            let event = poll_fn(|cx| {
                if is_reading && let Poll::Ready(result) = Pin::new(&mut readable).poll(cx) {
                    readable = Arc::clone(udp).readable_owned();
                    return Poll::Ready(Some(result));
                }
                if Pin::new(&mut woken).poll(cx).is_ready() {
                    woken = engine.link().woken();
                    return Poll::Ready(None);
                }
                if has_more { Poll::Ready(None) } else { timer.poll(cx).map(|()| None) }
            });
            let event = tasks.run_while(event).await;
            // A flood of datagrams must not delay deadlines.
            let deadline_passed = Instant::now() >= deadline;
            match event {
                Some(Ok(())) => self.receive(deadline_passed),
                Some(Err(error)) => self.datagrams.receive_failed(&error),
                // A busy reactor has not looked at the socket for a while.
                None if deadline_passed => self.read(Engine::BATCH),
                None => {}
            }
            if deadline_passed {
                engine.handle_timeout();
            }
            if has_more {
                // Other tasks have their turn.
                self.tasks.run_while(yield_now()).await;
            }
        }
    }

    /// Reads up to a batch of datagrams. Most datagrams come alone. After such a one the driver
    /// does not try to read a second: it must register the socket with the reactor anyway, which
    /// reports a second one. Once a deadline has passed, the driver reads all datagrams before it
    /// handles the deadline.
    fn receive(&mut self, deadline_passed: bool) {
        let alone = self.last_received.elapsed() > BURST_WINDOW;
        self.read(if alone && !deadline_passed { 1 } else { Engine::BATCH });
        self.last_received = Instant::now();
    }

    fn read(&mut self, limit: usize) {
        let udp = self.udp.get_ref();
        self.datagrams.receive(limit, udp, |buf| udp.recv_from(buf));
    }

    /// Sends datagrams, and makes all queued requests. Returns whether there are more datagrams.
    fn flush(&mut self) -> bool {
        let has_more = self.datagrams.send(&*self.udp);
        let Some(node) = self.engine.as_node() else { return has_more };
        while let Some(dial) = self.dialer.as_mut().and_then(Dialer::poll_dial) {
            self.tasks.add(requests::dial(Arc::clone(node), dial));
        }
        has_more
    }
}
