//! The protocol-independent link between an engine and its driver.

use std::fmt::Display;
use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Instant;

use super::id::SharedId;
use crate::clock::Clock;
use crate::sockets::SocketStats;
use crate::trace;
use crate::wait::{Budget, Notifier, Pending, until};

/// The state shared by an engine and its driver: the runtime's clock, the wake-up signal and socket counters.
#[derive(Debug)]
pub struct Link {
    /// The id under which the driver logs.
    pub(crate) id: SharedId,
    pub(crate) local_addr: SocketAddr,
    pub(crate) clock: Clock,
    pub(crate) sockets: SocketStats,
    /// Whether peers answer datagrams from the default source, but not those from the advertised address.
    pub(crate) only_default_source_works: AtomicBool,
    /// Notified when there may be something to send, or when the driver should stop.
    wake: Notifier,
    pub(crate) woken: AtomicBool,
    budget: Arc<Budget>,
    /// Whether the driver's future is idle between two polls.
    is_resting: AtomicBool,
    /// The thread of the driver, if it has its own.
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Link {
    pub(crate) fn new(id: impl Into<SharedId>, local_addr: SocketAddr, clock: Clock) -> Arc<Self> {
        Arc::new(Self {
            id: id.into(),
            local_addr,
            clock,
            sockets: SocketStats::default(),
            only_default_source_works: AtomicBool::new(false),
            wake: Notifier::default(),
            woken: AtomicBool::new(false),
            budget: Arc::default(),
            is_resting: AtomicBool::new(false),
            thread: Mutex::default(),
        })
    }

    /// Returns the runtime's current time, which may differ from the system's in tests.
    #[must_use]
    pub fn instant(&self) -> Instant {
        self.clock.instant()
    }

    /// Returns `true` if the runtime's clock differs from the system's, as in a test with paused time.
    ///
    /// Time may then advance while datagrams are still in flight.
    #[must_use]
    pub fn is_simulated(&self) -> bool {
        self.clock.is_simulated()
    }

    /// Waits until there may be something to send, or the driver should stop.
    pub fn woken(&self) -> impl Future<Output = ()> + Unpin {
        until(&self.wake, || self.woken.swap(false, Ordering::AcqRel).then_some(()))
    }

    /// Makes a loop over an operation yield to its runtime, even if the operation never has to wait.
    pub(crate) fn cooperative<T>(&self, operation: Pending<T>) -> Pending<T> {
        operation.with_budget(&self.budget)
    }

    pub(crate) fn wake_driver(&self) {
        self.woken.store(true, Ordering::Release);
        self.wake.notify();
    }

    /// Logs and counts a socket error. `what` names the operation that failed.
    pub fn socket_error(&self, what: &'static str, error: &dyn Display) {
        self.sockets.errors.fetch_add(1, Ordering::Relaxed);
        trace::socket(self.id.get(), what, error);
    }

    /// Maps an IPv4 destination to IPv6 if the socket is IPv6.
    pub(crate) fn reachable(&self, to: SocketAddr) -> SocketAddr {
        match to.ip() {
            IpAddr::V4(ip) if self.local_addr.is_ipv6() => {
                SocketAddr::new(ip.to_ipv6_mapped().into(), to.port())
            }
            _ => to,
        }
    }

    /// Wraps the driver's future, so that the engine can tell whether a panic came from the driver.
    ///
    /// Without this, dropping a runtime while unwinding, as in a failing test, would be logged as a driver panic.
    pub fn watch_driver(
        self: Arc<Self>,
        driver: impl Future<Output = ()> + Send + 'static,
    ) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.is_resting.store(true, Ordering::Relaxed);
        let mut driver = Box::pin(driver);
        Box::pin(poll_fn(move |cx| {
            self.is_resting.store(false, Ordering::Relaxed);
            let progress = driver.as_mut().poll(cx);
            self.is_resting.store(true, Ordering::Relaxed);
            progress
        }))
    }

    /// Returns whether the driver is being polled, in which case a panic on this thread is the driver's.
    pub(crate) fn is_driving(&self) -> bool {
        !self.is_resting.load(Ordering::Relaxed)
    }

    /// Registers the driver's thread, so that waiting for shutdown also joins it.
    pub fn set_thread(&self, thread: JoinHandle<()>) {
        *self.thread.lock().unwrap_or_else(PoisonError::into_inner) = Some(thread);
    }

    /// Joins the driver's thread, which has finished. If it panicked, the guard has logged it.
    pub(crate) fn join_thread(&self) {
        let mut thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner);
        let _ = thread.take().map(JoinHandle::join);
    }
}
