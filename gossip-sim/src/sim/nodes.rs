//! Access to nodes, and commands for them.

use std::time::Duration;

use gossip_core::events::JoinId;
use gossip_core::{Instant, Node, NodeId};

use super::Sim;
use crate::host::State;
use crate::host::leases::HostedLeases;

/// Nodes: inspect a node, and run commands on it.
impl Sim {
    /// Returns the number of nodes that have been added, including crashed nodes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    /// Returns whether the simulation has no nodes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty()
    }

    /// Returns the node with this index.
    ///
    /// # Panics
    ///
    /// Panics if the node has no process. So do all other methods that need one.
    #[must_use]
    pub fn node(&self, index: usize) -> &Node<u32> {
        let node = self.hosts[index].node.as_ref();
        node.unwrap_or_else(|| panic!("node {index} is not running"))
    }

    /// Returns the id of a node.
    #[must_use]
    pub fn id(&self, index: usize) -> NodeId {
        self.hosts[index].local.id
    }

    /// Returns the address of a node.
    #[must_use]
    pub fn address(&self, index: usize) -> u32 {
        self.hosts[index].address
    }

    /// Returns the time on a node's monotonic clock. It equals [`now`](Self::now) unless a [`Fault`](crate::Fault) has
    /// affected that clock.
    #[must_use]
    pub fn clock(&self, index: usize) -> Instant {
        self.hosts[index].clock.read(self.now)
    }

    /// Returns whether a node's process exists. The node may be paused, stalled, asleep or stopped.
    #[must_use]
    pub fn has_process(&self, index: usize) -> bool {
        self.hosts[index].state.has_process()
    }

    /// Returns whether a node has a process that is not paused, stalled or asleep.
    #[must_use]
    pub fn is_running(&self, index: usize) -> bool {
        self.hosts[index].state == State::Running
    }

    /// Returns whether a node has a process and a key-value store.
    pub(crate) fn has_keys(&self, index: usize) -> bool {
        self.hosts[index].node.as_ref().is_some_and(|node| node.local().has_keys())
    }

    /// Returns whether a node has a process and topics.
    pub(crate) fn has_topics(&self, index: usize) -> bool {
        self.hosts[index].node.as_ref().is_some_and(|node| node.local().has_topics())
    }

    /// Calls `command` with a node and the time on its clock, and then processes the node's output.
    ///
    /// # Panics
    ///
    /// Panics if the node is paused, is asleep or has no process.
    pub fn command<R>(
        &mut self,
        index: usize,
        command: impl FnOnce(&mut Node<u32>, Instant) -> R,
    ) -> R {
        let host = &mut self.hosts[index];
        assert!(!host.is_suspended(), "node {index} is paused");
        let node = host.node.as_mut().unwrap_or_else(|| panic!("node {index} is not running"));
        let result = command(node, host.clock.read(self.now));
        self.drain(index);
        result
    }

    /// Makes a node join the cluster through the nodes in `seeds`.
    pub fn join(&mut self, index: usize, seeds: impl IntoIterator<Item = usize>) -> JoinId {
        let seeds: Vec<u32> = seeds.into_iter().map(|seed| self.address(seed)).collect();
        self.command(index, |node, now| node.join(now, seeds))
    }

    /// Makes a node ready without its seeds, and without the founding delay; see [`Node::bootstrap`].
    pub fn bootstrap(&mut self, index: usize) {
        self.command(index, Node::bootstrap);
    }

    /// [Bootstraps](Self::bootstrap) node 0, and makes all other nodes join through it. The simulation runs while the
    /// joins are spread evenly across `over`.
    pub fn join_all(&mut self, over: Duration) {
        if !self.is_empty() {
            self.bootstrap(0);
        }
        let begin = self.now();
        for index in 1..self.len() {
            self.run_to(begin + over * index as u32 / self.len() as u32);
            self.join(index, [0]);
        }
    }

    /// Sets a node's seeds; see [`Node::set_seeds`].
    ///
    /// The seeds persist across restarts. Their addresses are looked up now, and again at each restart.
    pub fn set_seeds(&mut self, index: usize, seeds: impl IntoIterator<Item = usize>) {
        self.hosts[index].seeds = seeds.into_iter().collect();
        if self.has_process(index) {
            let seeds = self.seeds(index);
            self.command(index, |node, now| node.set_seeds(now, seeds));
        }
    }

    /// Returns the current addresses of a node's seeds.
    pub(super) fn seeds(&self, index: usize) -> Vec<u32> {
        self.hosts[index].seeds.iter().map(|&seed| self.address(seed)).collect()
    }

    /// Releases a node's leases and starts a graceful leave. The node stops when the leave completes, but its process
    /// remains.
    pub fn leave(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        assert!(!host.is_suspended(), "node {index} is paused");
        let left = host.with_leases(self.now, HostedLeases::leave);
        assert!(left.is_some(), "node {index} is not running");
        self.drain(index);
    }
}
