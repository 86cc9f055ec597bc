//! Observation of a simulation: events, datagrams and counters.

use super::Sim;
use crate::network::traffic::Traffic;
use crate::report::log::{LoggedEvent, PacketTap};

/// Observation: record events, tap datagrams, and read counters.
impl Sim {
    /// Logs the events that `filter` accepts, from now on. The filter sees all events, so it can
    /// count as well. Logged events take memory until [`Sim::take_log`].
    pub fn record(&mut self, filter: impl FnMut(&LoggedEvent) -> bool + Send + 'static) {
        self.log.set_filter(Box::new(filter));
    }

    /// Returns the logged events in order.
    #[must_use]
    pub fn log(&self) -> &[LoggedEvent] {
        &self.log.events
    }

    /// Takes the logged events.
    pub fn take_log(&mut self) -> Vec<LoggedEvent> {
        std::mem::take(&mut self.log.events)
    }

    /// Passes every datagram to `tap`, from now on: once when it leaves a node, and once when it
    /// reaches one. Replaces an earlier tap.
    pub fn tap(&mut self, tap: impl FnMut(PacketTap<'_>) + Send + 'static) {
        self.log.set_tap(Some(Box::new(tap)));
    }

    /// Removes the tap.
    pub fn untap(&mut self) {
        self.log.set_tap(None);
    }

    /// Returns a fingerprint of all deliveries so far: time, sender, receiver and bytes of each
    /// datagram and frame. Equal runs have equal traces, on every platform and in every build.
    #[must_use]
    pub const fn trace(&self) -> u64 {
        self.log.trace
    }

    /// Returns the number of datagrams and frames delivered.
    #[must_use]
    pub const fn delivered(&self) -> u64 {
        self.log.delivered
    }

    /// Returns the number of datagrams lost: by the network, at an absent node, or at a full
    /// backlog.
    #[must_use]
    pub const fn lost(&self) -> u64 {
        self.log.lost
    }

    /// Returns the number of reports that a running node had failed.
    #[must_use]
    pub const fn false_deaths(&self) -> u64 {
        self.log.false_deaths
    }

    /// Returns the traffic of a node since it was added, over all its generations.
    #[must_use]
    pub fn traffic(&self, index: usize) -> Traffic {
        self.hosts[index].traffic
    }

    /// Returns the traffic of all nodes.
    #[must_use]
    pub const fn total_traffic(&self) -> Traffic {
        self.log.total
    }

    /// Returns the traffic of all nodes in each second since the origin. The last second may not be
    /// over.
    #[must_use]
    pub fn traffic_by_second(&self) -> &[Traffic] {
        &self.log.by_second
    }
}

/// A failing run prints its seed, whatever failed.
impl Drop for Sim {
    fn drop(&mut self) {
        if std::thread::panicking() && !self.notes.is_reported {
            let (seed, now) = (self.config.seed, self.now.as_micros() as f64 / 1e6);
            eprintln!("the simulation with seed {seed} stood at {now:.6} s");
        }
    }
}
