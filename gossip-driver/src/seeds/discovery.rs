//! The state of a node's searches for seeds on the LAN.

use std::net::SocketAddr;
use std::thread::JoinHandle;

use super::without_members;
use crate::Node;

/// The seeds that mDNS has found. Without the `mdns` feature it stays empty.
#[derive(Default)]
pub(crate) struct Discovery {
    /// The untrusted results of the last search, for as long as the node tries them.
    pub(crate) found: Vec<SocketAddr>,
    /// Number of startup steps that are left: two searches, and then the join. Each ends by replacing `found`.
    pub(crate) steps_left: u8,
    /// The thread that searches, if the node has one.
    pub(crate) thread: Option<JoinHandle<()>>,
}

impl Discovery {
    pub(crate) fn is_searching(&self) -> bool {
        self.steps_left > 1
    }

    /// Returns whether readiness waits for the first searches, or for one of their results to become a member.
    ///
    /// Any of them may have the cluster's keys, so only an established member ends the wait early.
    pub(crate) fn is_awaited(&self, node: &Node) -> bool {
        self.steps_left > 0
            && !node.is_admitted()
            && (self.is_searching() || !without_members(node, self.found.clone()).is_empty())
    }
}
