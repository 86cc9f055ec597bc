//! Injects the faults of nodes and of the network.

use std::time::Duration;

use gossip_core::{Epoch, Instant};

use crate::host::{NEVER, State};
use crate::network::{Parcel, micros};
use crate::{Access, AccessStats, Network, Sim};

impl Sim {
    /// Moves a node to another address, as when a lease ends. Packets reach it only there, and come
    /// from there. The node itself does not notice; tell it with
    /// [`Node::set_address`](gossip_core::Node::set_address).
    ///
    /// # Panics
    ///
    /// Panics if the address is in use or larger than 2^24.
    pub fn relocate(&mut self, index: usize, address: u32) {
        let before = self.hosts[index].address;
        self.routes[before as usize] = None;
        self.occupy(address, index);
        self.hosts[index].address = address;
        self.deliveries.excuse(index);
    }

    /// Lets the packets of a node come from another address. Packets to either reach it.
    pub(crate) fn translate(&mut self, index: usize, source: u32) {
        self.end_translation(index);
        self.occupy(source, index);
        self.hosts[index].source = Some(source);
        self.deliveries.excuse(index);
    }

    pub(crate) fn end_translation(&mut self, index: usize) {
        if let Some(source) = self.hosts[index].source.take() {
            self.routes[source as usize] = None;
        }
    }

    /// Takes the host of a node down, and the node with it.
    pub fn crash(&mut self, index: usize) {
        self.stop(index, State::Down);
    }

    /// Kills the process of a node. Its host refuses connections.
    pub fn exit(&mut self, index: usize) {
        self.stop(index, State::Exited);
    }

    fn stop(&mut self, index: usize, state: State) {
        let host = &mut self.hosts[index];
        host.node = None;
        host.app = None;
        host.state = state;
        host.clock.go_on(self.now);
        host.life += 1;
        host.wake = NEVER;
        while let Some(input) = self.hosts[index].inbox.pop_front() {
            self.discard(input);
        }
        self.deliveries.end(index, !self.is_present(index));
        self.writes.end(index);
        self.knowledge.depart(index);
    }

    /// Restarts a node with the next epoch, as the same member in another life with an empty table.
    /// It still has to join, unless [`set_seeds`](Self::set_seeds) gave it seeds. Kills the node
    /// first if it runs.
    pub fn restart(&mut self, index: usize) {
        let epoch = self.hosts[index].local.epoch.get() + 1;
        self.restart_with(index, Epoch::new(epoch).unwrap_or_default());
    }

    /// Restarts a node like [`restart`](Self::restart), but with this epoch, which may be lower.
    pub fn restart_with(&mut self, index: usize, epoch: Epoch) {
        self.exit(index);
        self.deliveries.excuse(index);
        let host = &mut self.hosts[index];
        host.local.epoch = epoch;
        host.local.address = host.address;
        self.knowledge.arrive(index);
        self.start(index);
    }

    /// Pauses the whole process, as a suspended machine or a debugger does. No timer fires, and
    /// arriving packets wait, as many as [`SimConfig::backlog`](crate::SimConfig::backlog) allows.
    pub fn pause(&mut self, index: usize) {
        self.hold(index, State::Paused);
    }

    /// Stalls a node's input and output while its timers run, as full buffers or a hanging network
    /// interface do. Arriving packets wait, as many as
    /// [`SimConfig::backlog`](crate::SimConfig::backlog) allows, and the node's output stays in the
    /// node.
    pub fn stall(&mut self, index: usize) {
        self.hold(index, State::Stalled);
    }

    /// Lets the machine of a node sleep with its process, as a laptop does. Datagrams to it are lost. Its
    /// own clock stands still, as in a frozen VM or a driver that counts no sleep, and the wall clock goes on. With
    /// the adapters, a sleep is a [`pause`](Self::pause).
    ///
    /// From the first sleep or [`Fault::WallClock`](crate::Fault::WallClock) on, all nodes are told
    /// their wall clocks, as drivers do: at the start, and after each step.
    pub fn sleep(&mut self, index: usize) {
        self.tell_wall_clocks();
        self.hold(index, State::Asleep);
        self.hosts[index].clock.stop(self.now);
    }

    fn hold(&mut self, index: usize, state: State) {
        let host = &mut self.hosts[index];
        assert!(host.state == State::Running, "node {index} does not run");
        host.state = state;
        host.pauses += u64::from(host.is_suspended());
        self.deliveries.excuse(index);
    }

    /// Ends a pause, a stall or a sleep. The node sends its output, reads the waiting input, and then
    /// handles its timers.
    pub fn resume(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        assert!(host.state.has_process(), "node {index} does not run");
        let stalled = host.state == State::Stalled;
        host.state = State::Running;
        host.clock.go_on(self.now);
        self.tell_wall_clock(index);
        if stalled {
            self.drain(index);
        }
        self.read(index);
        self.arm(index);
    }

    /// Returns what the clock of a node shows. Clocks agree with [`now`](Self::now) until a
    /// [`Fault`](crate::Fault) changes them.
    #[must_use]
    pub fn clock(&self, index: usize) -> Instant {
        self.hosts[index].clock.shows(self.now)
    }

    pub(crate) fn set_clock_rate(&mut self, index: usize, rate: u32) {
        assert!(rate > 0, "the rate of the clock of node {index} is zero");
        let host = &mut self.hosts[index];
        host.clock.set_rate(self.now, rate);
        host.wake = NEVER;
        self.arm(index);
    }

    /// Moves a node's clock forward, which the node may take for a pause.
    pub(crate) fn jump_clock(&mut self, index: usize, by: Duration) {
        let host = &mut self.hosts[index];
        host.clock.jump(self.now, by);
        host.pauses += 1;
        host.wake = NEVER;
        self.deliveries.excuse(index);
        self.arm(index);
    }

    /// Returns the network, without exceptions and cuts.
    #[must_use]
    pub fn network(&self) -> Network {
        self.links.network()
    }

    /// Changes the network. Exceptions and cuts stay.
    pub fn set_network(&mut self, network: Network) {
        self.links.set_network(network);
    }

    /// Places the nodes apart, as in zones: each packet from one node to another takes this time, besides the latency of
    /// the network. That is no fault, so [`end_faults`](Self::end_faults) leaves it.
    pub fn set_distances(&mut self, one_way: impl Fn(usize, usize) -> Duration + Send + 'static) {
        self.links.distances = Some(Box::new(one_way));
    }

    /// Sets the links, the path MTU and the send buffer of a node's host. They outlast restarts, until
    /// [`end_faults`](Self::end_faults). Packets that are queued keep their departure times.
    ///
    /// No limit excuses a message in [`check_deliveries`](Self::check_deliveries).
    ///
    /// # Panics
    ///
    /// Panics if the node was not added.
    pub fn set_access(&mut self, index: usize, access: Access) {
        assert!(index < self.len(), "node {index} was not added");
        self.links.accesses.set(self.now.as_micros(), index, access);
    }

    /// Returns the counters of a host since its first [`set_access`](Self::set_access).
    #[must_use]
    pub fn access_stats(&self, index: usize) -> AccessStats {
        self.links.accesses.stats(self.now.as_micros(), index)
    }

    /// Sets the loss of one node in each direction, besides the network's loss.
    pub fn set_node_loss(&mut self, index: usize, inwards: f64, outwards: f64) {
        self.links.set_node_loss(index, inwards, outwards);
    }

    /// Sets the time that the host of a node takes for each datagram that it sends or receives, in whole
    /// microseconds. Until a test sets it, datagrams take none. Those that arrive at a busy host wait, as
    /// many as [`SimConfig::backlog`](crate::SimConfig::backlog) allows, and further ones are lost.
    pub fn set_datagram_time(&mut self, index: usize, time: Duration) {
        self.hosts[index].datagram_time = micros(time);
    }

    /// Sets the loss of one link in one direction, besides the network's loss.
    pub fn set_link_loss(&mut self, from: usize, to: usize, loss: f64) {
        self.links.set_link_loss(from, to, loss);
    }

    /// Cuts the network where `cut(from, to)` holds, in that direction. Replaces all earlier cuts.
    /// Packets that are travelling still arrive.
    pub fn cut(&mut self, cut: impl Fn(usize, usize) -> bool + Send + 'static) {
        self.links.end_cuts();
        self.links.add_cut(Box::new(move |from, to, _| cut(from, to)));
        self.excuse_the_cut_off();
    }

    /// Returns whether a cut drops all packets from one node to another. The other direction may
    /// still be open.
    #[must_use]
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        let least = [Parcel::Datagram(0), Parcel::Segment];
        least.into_iter().all(|parcel| self.links.is_cut(from, to, parcel))
    }

    /// Ends all cuts.
    pub fn heal(&mut self) {
        self.links.end_cuts();
    }
}
