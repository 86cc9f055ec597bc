//! Spawns the tasks of a node.
//!
//! On an in-memory network, a task runs on the same host as its parent, so that a pause or a power loss reaches it.

use tokio::task::JoinSet;

#[cfg(feature = "test-util")]
use crate::testing::Host;

/// Spawns the driver of a node that may be on an in-memory network.
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) {
    #[cfg(feature = "test-util")]
    if let Some(host) = Host::current() {
        host.spawn(task);
        return;
    }
    tokio::spawn(task);
}

/// Spawns a task that ends when `tasks` is dropped.
pub(crate) fn spawn_in(tasks: &mut JoinSet<()>, task: impl Future<Output = ()> + Send + 'static) {
    #[cfg(feature = "test-util")]
    if let Some(host) = Host::current() {
        host.spawn_in(tasks, task);
        return;
    }
    tasks.spawn(task);
}
