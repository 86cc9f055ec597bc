//! Changes the network between the nodes.

use std::time::Duration;

use super::Sim;
use crate::host::Input;
use crate::network::{
    Access, AccessStats, Link, Network, PacketKind, SharedLink, SharedLinkStats, micros,
};

/// Network: change latency, loss and bandwidth, create partitions, and inject datagrams.
impl Sim {
    /// Returns the network-wide settings, which exclude cuts and per-node or per-link overrides.
    #[must_use]
    pub fn network(&self) -> Network {
        self.links.network()
    }

    /// Replaces the network-wide settings. Cuts and per-node or per-link overrides are unaffected.
    pub fn set_network(&mut self, network: Network) {
        self.links.set_network(network);
        self.on_disturbance();
    }

    /// Adds a one-way delay of `one_way(from, to)` to every packet, for example to model zones.
    ///
    /// The delay is in addition to the network's latency. It is not a fault, so [`end_faults`](Self::end_faults) keeps
    /// it.
    pub fn set_distances(&mut self, one_way: impl Fn(usize, usize) -> Duration + Send + 'static) {
        self.links.distances = Some(Box::new(one_way));
    }

    /// Sets the loss probabilities for a node's incoming and outgoing packets, in addition to the network-wide loss.
    pub fn set_node_loss(&mut self, index: usize, inwards: f64, outwards: f64) {
        self.links.set_node_loss(index, inwards, outwards);
        self.on_disturbance();
    }

    /// Sets the loss probability for packets from one node to another, in addition to the network-wide loss.
    pub fn set_link_loss(&mut self, from: usize, to: usize, loss: f64) {
        self.links.set_link_loss(from, to, loss);
        self.on_disturbance();
    }

    /// Sets the bandwidth, path MTU and send buffer of a node's host.
    ///
    /// The limits persist across restarts, until [`end_faults`](Self::end_faults). Packets that are already queued keep
    /// their departure times. [`check_deliveries`](Self::check_deliveries) still expects every message to arrive.
    ///
    /// # Panics
    ///
    /// Panics if the node does not exist.
    pub fn set_access(&mut self, index: usize, access: Access) {
        assert!(index < self.len(), "node {index} was not added");
        self.links.accesses.set(self.now.as_micros(), index, access);
        self.on_disturbance();
    }

    /// Returns a host's link counters, which start at the first [`set_access`](Self::set_access) for that host.
    #[must_use]
    pub fn access_stats(&self, index: usize) -> AccessStats {
        self.links.accesses.stats(self.now.as_micros(), index)
    }

    /// Sets the rate and the queue of a link that several nodes share. With `None`, it is unlimited and only counts.
    ///
    /// The limit lasts until [`end_faults`](Self::end_faults). A packet that crosses several shared links takes room in
    /// each, and waits for the slowest. To simulate an outage, add a [`Fault::Partition`](crate::Fault::Partition).
    /// `place` may name nodes that are added later.
    pub fn set_shared_link(&mut self, place: &SharedLink, link: Option<Link>) {
        self.links.shared.set(self.now.as_micros(), place, link);
        self.on_disturbance();
    }

    /// Returns a shared link's counters, which start at the first [`set_shared_link`](Self::set_shared_link) for it.
    #[must_use]
    pub fn shared_link_stats(&self, place: &SharedLink) -> SharedLinkStats {
        self.links.shared.stats(self.now.as_micros(), place)
    }

    /// Sets the processing time for each datagram that a node sends or receives, rounded down to microseconds.
    ///
    /// The default is zero. Datagrams that arrive while the host is busy are queued up to
    /// [`SimConfig::backlog`](crate::SimConfig::backlog), and any more are dropped.
    pub fn set_datagram_time(&mut self, index: usize, time: Duration) {
        self.hosts[index].datagram_time = micros(time);
        self.on_disturbance();
    }

    /// Drops all packets for which `cut(from, to)` returns `true`, replacing any earlier cuts.
    ///
    /// Packets that are already in flight still arrive.
    pub fn cut(&mut self, cut: impl Fn(usize, usize) -> bool + Send + 'static) {
        self.links.end_cuts();
        self.links.add_cut(Box::new(move |from, to, _| cut(from, to)));
        self.cancel_partitioned_deliveries();
        self.on_disturbance();
    }

    /// Returns whether a cut drops all packets from `from` to `to`. The opposite direction may still work.
    #[must_use]
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        let smallest = [PacketKind::Datagram(0), PacketKind::Segment];
        smallest.into_iter().all(|kind| self.links.is_cut(from, to, kind))
    }

    /// Removes all partitions and other cuts.
    pub fn heal(&mut self) {
        self.links.end_cuts();
    }

    /// Immediately delivers an arbitrary datagram to node `to`, with the source address `from`.
    pub fn inject(&mut self, from: u32, to: usize, datagram: &[u8]) {
        let slot = self.packets.acquire(datagram.len());
        let packet = self.packets.get(slot);
        packet.buffer()[..datagram.len()].copy_from_slice(datagram);
        packet.set_len(datagram.len());
        packet.from = from;
        packet.to = to as u32;
        self.deliver(to, Input::Datagram(slot));
    }
}
