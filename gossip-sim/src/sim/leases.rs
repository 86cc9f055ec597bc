//! Runs the lease machines of nodes, and checks their tenures.

use std::time::Duration;

use gossip_core::lease::{LeaseError, LeaseEvent, Seat, Tenure};
use gossip_core::{CommandError, Event};

use super::Sim;
use crate::host::leases::HostedLeases;
use crate::random::Random;

/// Leases: give nodes seats, and see who holds a lease. An [`App`](crate::App) competes for one with
/// [`Cx::acquire_lease`](crate::Cx::acquire_lease).
///
/// With [`SimConfig::checks`](crate::SimConfig::checks), a run panics if two nodes hold a lease at one virtual time,
/// each by its own clocks, or if a term does not grow. Faults that break [what a lease rests on](gossip_core::lease)
/// can cause that: two nodes on one seat, clock rates more than a tenth apart, a jump of a seat's monotonic clock, or
/// wall clocks that are a lease's duration apart while seats restart.
impl Sim {
    /// Gives these nodes one seat each, in this order, as by [`set_seat`](Self::set_seat).
    ///
    /// # Panics
    ///
    /// Also panics if they are more than [`Seat::MAX_COUNT`].
    pub fn set_seats(&mut self, nodes: impl IntoIterator<Item = usize>) {
        let nodes: Vec<usize> = nodes.into_iter().collect();
        for (ordinal, &index) in nodes.iter().enumerate() {
            let seat = Seat::new(ordinal, nodes.len()).unwrap_or_else(|error| panic!("{error}"));
            self.set_seat(index, Some(seat));
        }
    }

    /// Sets the seat that a node has from its next [restart](Self::restart) on. A running node without a seat takes it
    /// at once. From the first call on, all nodes are told their wall clocks, as after a [`sleep`](Self::sleep).
    ///
    /// # Panics
    ///
    /// Panics when the node takes the seat, if it lacks keys.
    pub fn set_seat(&mut self, index: usize, seat: Option<Seat>) {
        self.enable_wall_clocks();
        self.hosts[index].seat = seat;
        if self.is_running(index) && self.seat(index).is_none() {
            self.take_seat(index);
            self.drain(index);
        }
    }

    /// Returns the seat that the process of a node has.
    #[must_use]
    pub fn seat(&self, index: usize) -> Option<Seat> {
        self.hosts[index].leases.as_ref()?.machine.seat()
    }

    /// Sets the duration of leases that a node has from its next [restart](Self::restart) on, instead of
    /// [`Leases::DURATION`](gossip_core::lease::Leases::DURATION). That restart panics if the duration is invalid.
    pub fn set_lease_duration(&mut self, index: usize, duration: Duration) {
        self.hosts[index].lease_duration = duration;
    }

    /// Returns the node that holds a lease now by its own clocks, and its term. The node may be paused or asleep.
    #[must_use]
    pub fn lease_holder(&self, name: &str) -> Option<(usize, u64)> {
        let term = |index: usize| self.hosts[index].tenure(self.now, name).map(|it| it.term());
        (0..self.len()).find_map(|index| Some((index, term(index)?)))
    }

    /// Creates the lease machine of a node whose process has just started.
    pub(super) fn start_leases(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        let Some(node) = &host.node else { return };
        // Neither the nodes nor their applications use the streams with this bit.
        let stream = 1 << 62 | (index as u64) << 32 | u64::from(host.generation);
        let entropy = Random::new(self.config.seed, stream);
        let leases = HostedLeases::new(node, host.lease_duration, entropy);
        host.leases =
            Some(Box::new(leases.unwrap_or_else(|error| panic!("node {index}: {error}"))));
        self.take_seat(index);
    }

    fn take_seat(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        let Some(seat) = host.seat else { return };
        let taken =
            host.with_leases(self.now, |it, node, now| it.machine.take_seat(node, now, seat));
        match taken {
            // A node that has left takes it at its restart.
            None | Some(Ok(()) | Err(LeaseError::Command(CommandError::Stopped))) => {}
            Some(Err(error)) => panic!("node {index} cannot take the seat {seat}: {error}"),
        }
    }

    /// Lets the lease machine of a node handle its deadline, if that has passed.
    pub(super) fn wake_leases(&mut self, index: usize) {
        let now = self.clock(index);
        let is_due = |sim: &Self| sim.hosts[index].lease_deadline().is_some_and(|due| due <= now);
        if is_due(self) {
            self.hosts[index]
                .with_leases(self.now, |it, node, now| it.machine.handle_timeout(node, now));
            self.check(index, !is_due(self), || {
                "after their deadline its leases want to be woken again".into()
            });
            self.drain(index);
        }
    }

    /// Passes an event of a node to its lease machine. Returns whether it belongs to leases alone.
    pub(super) fn pass_to_leases(&mut self, index: usize, event: &Event<u32>) -> bool {
        let host = &mut self.hosts[index];
        host.with_leases(self.now, |it, node, now| it.handle_event(node, now, event)) == Some(true)
    }

    /// Passes the events of a node's lease machine to its application. Returns whether there was one.
    pub(super) fn drain_lease_events(&mut self, index: usize) -> bool {
        let mut has_any = false;
        while let Some(event) =
            self.hosts[index].leases.as_mut().and_then(|it| it.machine.poll_event())
        {
            // The application may release the lease at once.
            if let LeaseEvent::Acquired { name, term } = &event {
                self.check_tenure(index, name, *term);
            }
            self.with_app(index, |app, cx| app.on_lease_event(cx, &event));
            has_any = true;
        }
        has_any
    }

    /// Checks all tenures of a node, because a faulty machine might resume one without an event.
    pub(super) fn check_tenures(&mut self, index: usize) {
        let host = &self.hosts[index];
        let Some(leases) = host.leases.as_ref().filter(|_| self.config.checks) else { return };
        let held = |name: &String| Some((name.clone(), host.tenure(self.now, name)?));
        let held: Vec<(String, Tenure)> = leases.wanted.iter().filter_map(held).collect();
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
