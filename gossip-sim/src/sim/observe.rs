//! Observation of a simulation: events, datagrams and counters.

use super::Sim;
use crate::network::traffic::Traffic;
use crate::report::log::{LoggedEvent, PacketTap};

/// Observation: record events, tap datagrams, and read counters.
impl Sim {
    /// Starts logging the events for which `filter` returns `true`.
    ///
    /// The filter sees every event, so you can also use it to count events without storing them. Logged events stay in
    /// memory until you call [`Sim::take_log`].
    pub fn record(&mut self, filter: impl FnMut(&LoggedEvent) -> bool + Send + 'static) {
        self.log.set_filter(Box::new(filter));
    }

    /// Returns the logged events, oldest first.
    #[must_use]
    pub fn log(&self) -> &[LoggedEvent] {
        &self.log.events
    }

    /// Removes and returns the logged events.
    pub fn take_log(&mut self) -> Vec<LoggedEvent> {
        std::mem::take(&mut self.log.events)
    }

    /// Calls `tap` for every datagram, once when it is sent and once when it arrives. This replaces any previous tap.
    pub fn tap(&mut self, tap: impl FnMut(PacketTap<'_>) + Send + 'static) {
        self.log.set_tap(Some(Box::new(tap)));
    }

    /// Removes the tap.
    pub fn untap(&mut self) {
        self.log.set_tap(None);
    }

    /// Returns a hash of the time, sender, receiver and contents of every datagram and frame delivered so far.
    ///
    /// Identical runs have the same trace on every platform and in every build profile.
    #[must_use]
    pub const fn trace(&self) -> u64 {
        self.log.trace
    }

    /// Returns the number of datagrams and frames delivered.
    #[must_use]
    pub const fn delivered(&self) -> u64 {
        self.log.delivered
    }

    /// Returns the number of datagrams dropped by the network, by a host without a running node, or by a full backlog.
    #[must_use]
    pub const fn lost(&self) -> u64 {
        self.log.lost
    }

    /// Returns the number of false positives, which are events that report a running node as dead.
    #[must_use]
    pub const fn false_deaths(&self) -> u64 {
        self.log.false_deaths
    }

    /// Returns the traffic sent by a node since it was added, across all restarts.
    #[must_use]
    pub fn traffic(&self, index: usize) -> Traffic {
        self.hosts[index].traffic
    }

    /// Returns the traffic sent by all nodes.
    #[must_use]
    pub const fn total_traffic(&self) -> Traffic {
        self.log.total
    }

    /// Returns the traffic sent by all nodes in each second of the run. The last second may be incomplete.
    #[must_use]
    pub fn traffic_by_second(&self) -> &[Traffic] {
        &self.log.by_second
    }
}

/// Prints the seed and the virtual time if the thread is panicking.
impl Drop for Sim {
    fn drop(&mut self) {
        if std::thread::panicking() && !self.notes.is_reported {
            let seed = self.config.seed;
            let now = self.now.as_micros() as f64 / 1e6;
            eprintln!("simulation with seed {seed} stopped at {now:.6} s");
        }
    }
}
