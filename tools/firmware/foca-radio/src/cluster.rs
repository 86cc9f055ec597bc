//! The event loop of all stations.

use alloc::vec::Vec;

use crate::link::Link;
use crate::{Station, Switch};

const STAGE_TIMEOUT: u64 = 600_000_000;

pub(crate) struct Cluster {
    pub(crate) link: Link,
    stations: Vec<Station>,
}

impl Cluster {
    pub(crate) fn new(stations: u16, switch: Switch) -> Self {
        let mut link = Link::new(switch);
        let stations =
            (0..stations).map(|address| link.on(address, |_| Station::new(address))).collect();
        Self { link, stations }
    }

    pub(crate) fn run_until(&mut self, is_done: fn(&Self) -> bool) {
        let deadline = self.link.now + STAGE_TIMEOUT;
        while !is_done(self) {
            assert!(self.link.now < deadline, "the cluster takes too long");
            self.step(deadline);
        }
    }

    pub(crate) fn has_converged(&self) -> bool {
        self.stations.iter().all(|station| station.live_peers().count() + 1 == self.stations.len())
    }

    pub(crate) fn is_last_dead(&self) -> bool {
        let last = self.stations.len() as u16 - 1;
        self.stations.iter().all(|station| station.live_peers().all(|peer| peer != last))
    }

    /// Handles what is due, and advances the time to the next frame or deadline, but not past `limit`.
    fn step(&mut self, limit: u64) {
        if let Some(frame) = self.link.receive() {
            let station = &mut self.stations[usize::from(frame.to)];
            self.link.on(frame.to, |link| station.handle_datagram(link, &frame.bytes));
        }
        for station in &mut self.stations {
            self.link.on(station.address(), |link| station.handle_timeout(link));
        }
        let timeouts = self.stations.iter().map(Station::next_timeout);
        self.link.now = timeouts.chain(self.link.next_arrival()).fold(limit, u64::min);
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        while let Some(station) = self.stations.pop() {
            self.link.on(station.address(), |_| drop(station));
        }
    }
}
