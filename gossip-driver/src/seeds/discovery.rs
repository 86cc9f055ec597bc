//! The state of a node's searches for seeds on the LAN.

use std::net::SocketAddr;
use std::thread::JoinHandle;

use super::without_members;
use crate::Node;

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
    /// Whether the node is ready, so that searches only heal partitions.
    pub(crate) is_healing: bool,
    /// The thread that searches, if the node has one.
    pub(crate) thread: Option<JoinHandle<()>>,
}

impl Discovery {
    pub(crate) fn is_searching(&self) -> bool {
        self.is_searching
    }

    /// Returns whether readiness waits for a successful search, or for one of its results to become a member.
    ///
    /// Any of them may have the cluster's keys, so only an established member ends the wait early.
    pub(crate) fn is_awaited(&self, node: &Node) -> bool {
        let has_silent_seed =
            || !self.found.is_empty() && !without_members(node, self.found.clone()).is_empty();
        !self.is_healing && !node.is_admitted() && (self.is_searching || has_silent_seed())
    }
}
