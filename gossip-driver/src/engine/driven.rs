//! The interface between an adapter's loop and an engine.

use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Instant;

use super::Engine;
use crate::shared::link::Link;
use crate::trace;

/// An engine that an adapter drives with a UDP socket and a timer.
///
/// It is implemented by [`Engine`] and [`SwarmEngine`](crate::adapter::SwarmEngine).
pub trait Driven: Send + Sync + 'static {
    /// Returns the link between the engine and its driver.
    fn link(&self) -> &Arc<Link>;

    /// Returns the engine as an [`Engine`] if it runs a node, which also makes and serves requests.
    fn as_node(self: &Arc<Self>) -> Option<&Arc<Engine>>;

    /// Returns the size of the buffer that [`poll_datagram`](Self::poll_datagram) needs, in bytes.
    fn datagram_budget(&self) -> usize;

    /// Handles a received datagram.
    fn handle_datagram(&self, from: SocketAddr, datagram: &mut [u8]);

    /// Writes the next outgoing datagram to the start of `buf`, and returns its length and destination.
    #[must_use = "the datagram is lost unless it is sent"]
    fn poll_datagram(&self, buf: &mut [u8]) -> Option<(usize, SocketAddr)>;

    /// Returns when to call [`handle_timeout`](Self::handle_timeout), at most a day ahead.
    fn poll_timeout(&self) -> Instant;

    /// Handles all deadlines that have passed.
    fn handle_timeout(self: &Arc<Self>);

    /// Returns `true` if the driver should stop after sending all queued datagrams.
    ///
    /// Poll for datagrams once more after this call, because another thread may just have stopped the node and queued
    /// its final messages.
    fn is_ending(&self) -> bool;

    /// Completes all pending operations. The [`DriverGuard`] calls this once the sockets are closed.
    fn finish(self: &Arc<Self>);
}

/// A guard that the driver holds for as long as it owns the sockets.
///
/// Dropping it marks the node as stopped and completes all pending operations.
#[derive(Debug)]
#[must_use = "dropping it stops the node"]
pub struct DriverGuard<E: Driven = Engine>(pub(crate) Arc<E>);

impl<E: Driven> DriverGuard<E> {
    /// Returns the engine to drive.
    #[must_use]
    pub fn engine(&self) -> &Arc<E> {
        &self.0
    }
}

impl<E: Driven> Drop for DriverGuard<E> {
    fn drop(&mut self) {
        let link = self.0.link();
        if std::thread::panicking() && link.is_driving() {
            // The log may be what is panicking, and a second panic here would abort the process.
            let _ = catch_unwind(AssertUnwindSafe(|| trace::panicked(link.id.get())));
        }
        self.0.finish();
    }
}
