//! An in-memory network for testing applications. Requires the `test-util` feature.

mod connection;
mod endpoint;
mod host;
mod links;
mod network;
mod node;
mod packets;
mod switch;
mod udp;
mod window;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use gossip_sim::Link;

#[doc(hidden)]
pub use self::endpoint::Endpoint;
pub(crate) use self::host::Host;
pub use self::network::Network;

/// Locks a mutex even after a panic, so that a failing test reports only its own.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
