//! Runs the lease state machine of each node, and checks the lease invariants.

use std::time::Duration;

use gossip_core::lease::{LeaseError, LeaseEvent, Seat, Tenure};
use gossip_core::{CommandError, Event};

use super::Sim;
use crate::host::leases::HostedLeases;
use crate::random::Random;

/// Leases: appoint voters, and find the holder of a lease. An [`App`](crate::App) competes for a lease with
/// [`Cx::acquire_lease`](crate::Cx::acquire_lease).
///
/// If [`SimConfig::checks`](crate::SimConfig::checks) is on, the simulation panics when two nodes hold a lease at the
/// same virtual time, each according to its own clocks, or when a fencing token (`term`) does not increase. Faults that
/// violate the [assumptions of leases](gossip_core::lease) can trigger this: two voters with the same seat, clock rates
/// that differ by more than 10%, a jump in a voter's monotonic clock, or wall clocks that are a lease duration apart
/// while voters restart.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use gossip_core::{Config, Event};
/// use gossip_sim::{App, Cx, Fault, Sim, SimConfig};
///
/// struct Janitor;
///
/// impl App for Janitor {
///     fn on_event(&mut self, _: &mut Cx<'_>, _: &Event<u32>) {}
/// }
///
/// let mut sim = Sim::with_apps(5, SimConfig::new(1), &Config::lan(), |cx| {
///     cx.acquire_lease("janitor").unwrap();
///     Janitor
/// });
/// for node in 0..5 {
///     sim.set_seeds(node, [0, 1, 2]);
/// }
/// sim.set_seats([0, 1, 2]);
/// sim.run_for(Duration::from_secs(10));
/// let (first, term) = sim.lease_holder("janitor").unwrap();
///
/// sim.apply(&Fault::Partition(vec![first]));
/// sim.run_for(Duration::from_secs(5));
/// let (next, next_term) = sim.lease_holder("janitor").unwrap();
/// assert!(next != first && next_term > term);
/// ```
impl Sim {
    /// Makes these nodes the voters, assigning seats in the order given. See [`set_seat`](Self::set_seat).
    ///
    /// # Panics
    ///
    /// Panics if there are more than [`Seat::MAX_COUNT`] nodes, or if one of them has no key-value store.
    pub fn set_seats(&mut self, nodes: impl IntoIterator<Item = usize>) {
        let nodes: Vec<usize> = nodes.into_iter().collect();
        for (ordinal, &index) in nodes.iter().enumerate() {
            let seat = Seat::new(ordinal, nodes.len()).unwrap_or_else(|error| panic!("{error}"));
            self.set_seat(index, Some(seat));
        }
    }

    /// Sets a node's seat, or removes it with `None`.
    ///
    /// A running node without a seat takes it immediately. Otherwise the change applies from the next
    /// [restart](Self::restart). This also enables wall clocks, as [`sleep`](Self::sleep) does.
    ///
    /// # Panics
    ///
    /// Panics if the node has no key-value store when it takes the seat.
    pub fn set_seat(&mut self, index: usize, seat: Option<Seat>) {
        self.enable_wall_clocks();
        self.hosts[index].seat = seat;
        if self.is_running(index) && self.seat(index).is_none() {
            self.take_seat(index);
            self.drain(index);
        }
    }

    /// Returns the seat that a node currently occupies.
    #[must_use]
    pub fn seat(&self, index: usize) -> Option<Seat> {
        self.hosts[index].leases.as_ref()?.machine.seat()
    }

    /// Sets a node's lease duration from its next [restart](Self::restart) onwards.
    ///
    /// The default is [`Leases::DURATION`](gossip_core::lease::Leases::DURATION). If the duration is invalid, that
    /// restart panics.
    pub fn set_lease_duration(&mut self, index: usize, duration: Duration) {
        self.hosts[index].lease_duration = duration;
    }

    /// Returns the index and fencing token of the node that currently holds a lease according to its own clocks. That
    /// node may be paused or asleep.
    #[must_use]
    pub fn lease_holder(&self, name: &str) -> Option<(usize, u64)> {
        let term = |index: usize| self.hosts[index].tenure(self.now, name).map(|it| it.term());
        (0..self.len()).find_map(|index| Some((index, term(index)?)))
    }

    /// Creates the lease state machine of a node whose process has just started.
    pub(super) fn start_leases(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        let Some(node) = &host.node else { return };
        // Neither the nodes nor their applications use the streams with this bit.
        let stream = 1 << 62 | (index as u64) << 32 | u64::from(host.generation);
        let entropy = Random::new(self.config.seed, stream);
        let leases = HostedLeases::new(node, host.lease_duration, entropy);
        let leases = leases.unwrap_or_else(|error| panic!("node {index}: {error}"));
        host.leases = Some(Box::new(leases));
        self.take_seat(index);
    }

    fn take_seat(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        let Some(seat) = host.seat else { return };
        let taken =
            host.with_leases(self.now, |it, node, now| it.machine.take_seat(node, now, seat));
        match taken {
            // A node that has left takes the seat when it restarts.
            None | Some(Ok(()) | Err(LeaseError::Command(CommandError::Stopped))) => {}
            Some(Err(error)) => panic!("node {index} cannot take seat {seat}: {error}"),
        }
    }

    /// Runs a node's lease timers if they are due.
    pub(super) fn wake_leases(&mut self, index: usize) {
        let now = self.clock(index);
        let is_due = |sim: &Self| sim.hosts[index].lease_deadline().is_some_and(|due| due <= now);
        if is_due(self) {
            self.hosts[index]
                .with_leases(self.now, |it, node, now| it.machine.handle_timeout(node, now));
            self.check(index, !is_due(self), || {
                "the lease deadline is still due after `handle_timeout`".into()
            });
            self.drain(index);
        }
    }

    /// Passes a node's event to its lease state machine. Returns whether the event was consumed.
    pub(super) fn pass_to_leases(&mut self, index: usize, event: &Event<u32>) -> bool {
        let host = &mut self.hosts[index];
        host.with_leases(self.now, |it, node, now| it.handle_event(node, now, event)) == Some(true)
    }

    /// Passes a node's lease events to its application. Returns whether there were any.
    pub(super) fn drain_lease_events(&mut self, index: usize) -> bool {
        let mut has_any = false;
        while let Some(event) =
            self.hosts[index].leases.as_mut().and_then(|it| it.machine.poll_event())
        {
            // Check first, because the application may release the lease immediately.
            if let LeaseEvent::Acquired { name, term } = &event {
                self.check_tenure(index, name, *term);
            }
            self.check_lease_event(index, &event);
            self.with_app(index, |app, cx| app.on_lease_event(cx, &event));
            has_any = true;
        }
        has_any
    }

    /// Checks every lease that a node holds, because a buggy state machine might resume one without an event.
    pub(super) fn check_tenures(&mut self, index: usize) {
        if !self.config.checks {
            return;
        }
        let host = &self.hosts[index];
        let Some(leases) = &host.leases else { return };
        let held = |name: &String| Some((name.clone(), host.tenure(self.now, name)?));
        let held: Vec<(String, Tenure)> = leases.wanted.keys().filter_map(held).collect();
        for (name, tenure) in held {
            self.check_tenure(index, &name, tenure.term());
        }
    }

    fn check_tenure(&mut self, index: usize, name: &str, term: u64) {
        let holds = |other: usize| self.hosts[other].tenure(self.now, name).is_some();
        if let Some(checks) = &mut self.checks
            && let Err(violation) = checks.leases.check_tenure(name, (index, term), holds)
        {
            self.fail(index, &violation);
        }
    }
}
