//! Access to nodes, and commands for them.

use std::time::Duration;

use gossip_core::{Instant, JoinId, Node, NodeId};

use super::Sim;
use crate::host::State;
use crate::host::leases::HostedLeases;

/// Nodes: read a node, and give it commands.
impl Sim {
    /// Returns the number of nodes added.
    #[must_use]
    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    /// Returns whether there is no node.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty()
    }

    /// Returns a node.
    ///
    /// # Panics
    ///
    /// Panics if its process does not run, as do all methods that need a running one.
    #[must_use]
    pub fn node(&self, index: usize) -> &Node<u32> {
        let node = self.hosts[index].node.as_ref();
        node.unwrap_or_else(|| panic!("node {index} does not run"))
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

    /// Returns what the clock of a node shows. Clocks agree with [`now`](Self::now) until a
    /// [`Fault`](crate::Fault) changes them.
    #[must_use]
    pub fn clock(&self, index: usize) -> Instant {
        self.hosts[index].clock.read(self.now)
    }

    /// Returns whether the process of a node exists, even if it is paused, stalled, asleep or stopped.
    #[must_use]
    pub fn has_process(&self, index: usize) -> bool {
        self.hosts[index].state.has_process()
    }

    /// Returns whether a node runs and is neither paused, stalled nor asleep.
    #[must_use]
    pub fn is_running(&self, index: usize) -> bool {
        self.hosts[index].state == State::Running
    }

    /// Returns whether a node has a process, with replicated keys.
    pub(crate) fn has_keys(&self, index: usize) -> bool {
        self.hosts[index].node.as_ref().is_some_and(|node| node.local().has_keys())
    }

    /// Returns whether a node has a process, with topics.
    pub(crate) fn has_topics(&self, index: usize) -> bool {
        self.hosts[index].node.as_ref().is_some_and(|node| node.local().has_topics())
    }

    /// Gives a command to a node, at the time of its clock, and processes its outputs.
    pub fn command<R>(
        &mut self,
        index: usize,
        command: impl FnOnce(&mut Node<u32>, Instant) -> R,
    ) -> R {
        let host = &mut self.hosts[index];
        assert!(!host.is_suspended(), "node {index} is paused");
        let node = host.node.as_mut().unwrap_or_else(|| panic!("node {index} does not run"));
        let result = command(node, host.clock.read(self.now));
        self.drain(index);
        result
    }

    /// Lets a node join through others.
    pub fn join(&mut self, index: usize, seeds: impl IntoIterator<Item = usize>) -> JoinId {
        let seeds: Vec<u32> = seeds.into_iter().map(|seed| self.address(seed)).collect();
        self.command(index, |node, now| node.join(now, seeds))
    }

    /// Lets all nodes join through node 0, evenly spread over this time.
    pub fn join_all(&mut self, over: Duration) {
        let begin = self.now();
        for index in 1..self.len() {
            self.run_to(begin + over * index as u32 / self.len() as u32);
            self.join(index, [0]);
        }
    }

    /// Sets the nodes that a node keeps contacting as long as no live member is at their present
    /// addresses. Each further generation of the node does so too, with the addresses of its start.
    pub fn set_seeds(&mut self, index: usize, seeds: impl IntoIterator<Item = usize>) {
        self.hosts[index].seeds = seeds.into_iter().collect();
        if self.has_process(index) {
            let seeds = self.seeds(index);
            self.command(index, |node, now| node.set_seeds(now, seeds));
        }
    }

    /// Returns the present addresses of a node's seeds.
    pub(super) fn seeds(&self, index: usize) -> Vec<u32> {
        self.hosts[index].seeds.iter().map(|&seed| self.address(seed)).collect()
    }

    /// Releases the leases of a node, and lets it leave. The node stops by itself, and its process stays.
    pub fn leave(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        assert!(!host.is_suspended(), "node {index} is paused");
        let left = host.with_leases(self.now, HostedLeases::leave);
        assert!(left.is_some(), "node {index} does not run");
        self.drain(index);
    }
}
