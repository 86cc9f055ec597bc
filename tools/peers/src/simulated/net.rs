//! The simulated network for the other libraries' state machines.

use std::time::Duration;

use gossip_sim::raw::{Links, Passage, Timeline};
use gossip_sim::{Network, Traffic};

/// The time, the links and the counters of some nodes. An entry of the timeline is a step of a node.
pub(crate) struct Net<E> {
    now: u64,
    timeline: Timeline<E>,
    links: Links,
    /// Counters by node.
    sent: Vec<Traffic>,
}

impl<E> Net<E> {
    pub(crate) fn new(size: u32, network: Network, seed: u64) -> Self {
        Self {
            now: 0,
            timeline: Timeline::default(),
            links: Links::new(network, seed),
            sent: vec![Traffic::default(); size as usize],
        }
    }

    /// Returns the microseconds since time zero.
    pub(crate) const fn now(&self) -> u64 {
        self.now
    }

    /// Returns the time after a duration.
    pub(crate) const fn after(&self, duration: Duration) -> u64 {
        self.now + duration.as_micros() as u64
    }

    /// Schedules a step.
    pub(crate) fn schedule(&mut self, at: u64, entry: E) {
        self.timeline.push(at, entry);
    }

    /// Takes the next step and moves the time to it. If it is later than `limit`, the time moves there.
    pub(crate) fn next(&mut self, limit: u64) -> Option<E> {
        let next = self.timeline.pop(limit);
        self.now = next.as_ref().map_or(limit, |&(at, _)| at);
        next.map(|(_, entry)| entry)
    }

    /// Counts a datagram and sends it. Returns `None` if it is lost.
    pub(crate) fn send(&mut self, from: u32, to: u32, len: usize) -> Option<Passage> {
        let datagram = Traffic { datagrams: 1, datagram_bytes: len as u64, ..Traffic::default() };
        self.sent[from as usize] += datagram;
        self.links.send(from as usize, to as usize, len)
    }

    /// Returns the traffic that a node sent.
    pub(crate) fn traffic(&self, number: usize) -> Traffic {
        self.sent[number]
    }
}
