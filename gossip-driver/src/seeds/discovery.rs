//! The state of a node's searches for seeds on the LAN.

use std::net::SocketAddr;
use std::thread::JoinHandle;

/// The seeds that mDNS has found. Without the `mdns` feature it stays empty.
#[derive(Default)]
pub(crate) struct Discovery {
    /// The untrusted addresses of the non-members that answered the last successful search, or any search since.
    ///
    /// Until the node is ready, only the next successful search removes one.
    pub(crate) found: Vec<SocketAddr>,
    /// Whether no search has succeeded yet. Each follows the node's announcement, so that nodes that start together
    /// find each other.
    pub(crate) is_searching: bool,
    /// The thread that searches, if the node has one.
    pub(crate) thread: Option<JoinHandle<()>>,
}
