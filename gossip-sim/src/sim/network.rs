//! Changes the network between the nodes.

use std::time::Duration;

use super::Sim;
use crate::host::Input;
use crate::network::{Access, AccessStats, Network, PacketKind, micros};

/// Network: change latency, loss and bandwidth, cut links, and forge datagrams.
impl Sim {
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

    /// Sets the loss of one node in each direction, besides the network's loss.
    pub fn set_node_loss(&mut self, index: usize, inwards: f64, outwards: f64) {
        self.links.set_node_loss(index, inwards, outwards);
    }

    /// Sets the loss of one link in one direction, besides the network's loss.
    pub fn set_link_loss(&mut self, from: usize, to: usize, loss: f64) {
        self.links.set_link_loss(from, to, loss);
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

    /// Sets the time that the host of a node takes for each datagram that it sends or receives, in whole
    /// microseconds. Until a test sets it, datagrams take none. Those that arrive at a busy host wait, as
    /// many as [`SimConfig::backlog`](crate::SimConfig::backlog) allows, and further ones are lost.
    pub fn set_datagram_time(&mut self, index: usize, time: Duration) {
        self.hosts[index].datagram_time = micros(time);
    }

    /// Cuts the network where `cut(from, to)` holds, in that direction. Replaces all earlier cuts.
    /// Packets that are travelling still arrive.
    pub fn cut(&mut self, cut: impl Fn(usize, usize) -> bool + Send + 'static) {
        self.links.end_cuts();
        self.links.add_cut(Box::new(move |from, to, _| cut(from, to)));
        self.cancel_partitioned_deliveries();
    }

    /// Returns whether a cut drops all packets from one node to another. The other direction may
    /// still be open.
    #[must_use]
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        let least = [PacketKind::Datagram(0), PacketKind::Segment];
        least.into_iter().all(|kind| self.links.is_cut(from, to, kind))
    }

    /// Ends all cuts.
    pub fn heal(&mut self) {
        self.links.end_cuts();
    }

    /// Delivers a forged datagram to a node now, with this source address.
    pub fn inject(&mut self, from: u32, to: usize, datagram: &[u8]) {
        let slot = self.packets.acquire(datagram.len());
        let packet = self.packets.get(slot);
        packet.buffer()[..datagram.len()].copy_from_slice(datagram);
        packet.set_len(datagram.len());
        (packet.from, packet.to) = (from, to as u32);
        self.deliver(to, Input::Datagram(slot));
    }
}
