//! The runtime of the clusters that run on loopback in this process.

use std::io;

use tokio::runtime::{Builder, Runtime};

/// Builds a tokio runtime with one worker thread, which all nodes of a cluster share.
pub(crate) fn tokio() -> io::Result<Runtime> {
    Builder::new_multi_thread().worker_threads(1).enable_all().build()
}
