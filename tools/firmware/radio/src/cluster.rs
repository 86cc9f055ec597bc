//! The event loop of all stations.

use alloc::vec::Vec;
use core::hash::Hasher;

use bus::{Bus, Frame};
use gossip_core::{Event, Instant, Node};
use siphasher::sip::SipHasher13;

use crate::station::{self, FRAME};

/// A callback that learns which code runs next: that of a station, or the program's own. It lets an allocator charge
/// each station for its memory.
pub type Switch = fn(Option<u16>);

/// The stations and the bus between them.
pub struct Cluster {
    /// The simulated time.
    pub now: Instant,
    /// The nodes, by address.
    pub nodes: Vec<Node<u16>>,
    /// The shared bus.
    pub bus: Bus,
    /// The station that can neither send nor receive.
    pub(crate) isolated: Option<u16>,
    pub(crate) trace: SipHasher13,
    switch: Switch,
}

impl Cluster {
    /// Starts all stations at once. `seed` determines which frames are lost.
    pub fn new(stations: u16, seed: u64, switch: Switch) -> Self {
        let mut nodes = Vec::with_capacity(stations.into());
        for station in 0..stations {
            switch(Some(station));
            nodes.push(station::start(station));
            switch(None);
        }
        let trace = SipHasher13::new();
        Self { now: Instant::ORIGIN, nodes, bus: Bus::new(seed), isolated: None, trace, switch }
    }

    /// Runs code of a station.
    pub fn on<T>(&mut self, station: u16, run: impl FnOnce(&mut Node<u16>, Instant) -> T) -> T {
        (self.switch)(Some(station));
        let result = run(&mut self.nodes[usize::from(station)], self.now);
        (self.switch)(None);
        result
    }

    /// Handles what is due, and advances the time to the next frame or deadline, but not past `limit`.
    pub fn step(&mut self, limit: Instant, on_event: &mut dyn FnMut(u16, &Event<u16>)) {
        if let Some(Frame { from, to, mut bytes }) = self.bus.receive(self.now.as_micros())
            && self.isolated.is_none_or(|isolated| isolated != from && isolated != to)
        {
            // The stats of the node count a rejected datagram.
            let _ = self.on(to, |node, now| node.handle_datagram(now, &from, &mut bytes));
        }
        for station in 0..self.nodes.len() as u16 {
            self.on(station, |node, now| {
                if node.poll_timeout().is_some_and(|due| due <= now) {
                    node.handle_timeout(now);
                }
                while let Some(event) = node.poll_event() {
                    on_event(station, &event);
                }
            });
            self.transmit(station);
        }
        let timeouts = self.nodes.iter().filter_map(Node::poll_timeout);
        let arrival = self.bus.next_arrival().map(Instant::from_micros);
        self.now = timeouts.chain(arrival).fold(limit, Instant::min).max(self.now);
    }

    /// Returns whether all stations list each other, and anti-entropy has nothing left to do.
    pub fn has_converged(&self) -> bool {
        let fingerprint = self.nodes[0].fingerprint();
        self.nodes.iter().all(|node| {
            node.live_peer_count() + 1 == self.nodes.len()
                && node.is_settled()
                && node.fingerprint() == fingerprint
        })
    }

    fn transmit(&mut self, from: u16) {
        let mut buf = [0; FRAME];
        while let Some(transmit) = self.on(from, |node, now| node.poll_transmit(now, &mut buf)) {
            self.trace.write(&self.now.as_micros().to_le_bytes());
            self.trace.write(&from.to_le_bytes());
            self.trace.write(&transmit.to.to_le_bytes());
            self.trace.write(transmit.bytes);
            let frame = Frame { from, to: transmit.to, bytes: transmit.bytes.to_vec() };
            self.bus.send(self.now.as_micros(), frame);
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        while let Some(node) = self.nodes.pop() {
            (self.switch)(Some(self.nodes.len() as u16));
            drop(node);
            (self.switch)(None);
        }
    }
}
