//! Acquires, monitors and releases leases.

use std::mem::{replace, take};
use std::time::Duration;

use gossip_core::lease::{Clocks, LeaseError, LeaseEvent};
use gossip_core::{CommandError, Instant};

use super::{Engine, State};
use crate::queues::lease_status::{LeaseLoss, LeaseStatus};
use crate::queues::leases::Ticket;
use crate::trace::Entry;
use crate::wait::Notifier;
use crate::{Event, Warning};

impl State {
    /// Returns both clocks as of the current input.
    pub(crate) fn clocks(&self, now: Instant) -> Clocks {
        Clocks::new(now, self.wall_clock_monitor.last_reading())
    }

    /// Passes an event to the leases. Returns whether they consumed it.
    pub(crate) fn deliver_to_leases(&mut self, event: &Event, now: Instant) -> bool {
        let now = self.clocks(now);
        let is_theirs = self.leases.machine.handle_event(&mut self.node, now, event);
        self.drain_lease_events(now, None);
        is_theirs
    }

    /// Tells the node whether leaving has to wait for the release of a lease. Returns whether that has changed.
    pub(crate) fn report_backlog(&mut self, now: Instant) -> bool {
        let is_waiting = self.leases.release_at().is_some();
        let has_changed = replace(&mut self.has_backlog, is_waiting) != is_waiting;
        if has_changed {
            self.node.set_backlog(now, is_waiting);
            self.drain_events(now);
        }
        has_changed
    }

    pub(crate) fn handle_lease_timeout(&mut self, now: Instant) {
        let now = self.clocks(now);
        self.leases.handle_timeout(&mut self.node, now);
        self.drain_lease_events(now, None);
    }

    /// Gives up all leases and suspends voting, because this process may be a clone.
    pub(crate) fn reseed_leases(&mut self, now: Instant, cause: LeaseLoss) {
        let now = self.clocks(now);
        let entropy = self.randomness.draw().unwrap_or_default();
        self.leases.machine.reseed(&mut self.node, now, &entropy);
        self.drain_lease_events(now, Some(cause));
    }

    /// Returns the callers' notifier if a lease was acquired or lost since the last call.
    pub(crate) fn take_lease_notifier(&mut self) -> Option<Notifier> {
        let has_changed = take(&mut self.leases.has_changed) || !self.is_running();
        has_changed.then(|| self.leases.changed.clone())
    }

    pub(crate) fn lease_status(&self, now: Instant) -> LeaseStatus {
        self.leases.status(&self.node, self.clocks(now), self.only_awaits_vote())
    }

    /// Handles the events of the state machine. Without a `cause`, the lost leases have expired.
    fn drain_lease_events(&mut self, now: Clocks, cause: Option<LeaseLoss>) {
        while let Some(event) = self.leases.machine.poll_event() {
            match event {
                LeaseEvent::Warning(warning) => self.warnings.push(Warning::Lease(warning)),
                LeaseEvent::Lost { name, .. } => {
                    let loss = cause.unwrap_or_else(|| self.cause_of_expiry(now));
                    if self.leases.on_lost(&mut self.node, now, &name, loss) {
                        self.log.push(Entry::LeaseLost { name, loss });
                    }
                }
                _ => self.leases.has_changed = true,
            }
        }
    }

    fn cause_of_expiry(&self, now: Clocks) -> LeaseLoss {
        if !self.is_running() {
            LeaseLoss::Stopped
        } else if self.leases.machine.missing_voters(&self.node, now).is_some() {
            LeaseLoss::NoQuorum
        } else {
            LeaseLoss::Expired
        }
    }
}

impl Engine {
    /// Queues a caller. Returns its ticket, and the notifier after which to claim the lease.
    pub(crate) fn wait_for_lease(&self, name: &str) -> Result<(Ticket, Notifier), LeaseError> {
        self.shared.command(|state, now| {
            if !state.is_running() {
                return Err(CommandError::Stopped.into());
            }
            Ok((state.leases.enqueue(state.clocks(now), name)?, state.leases.changed.clone()))
        })
    }

    /// Returns the term of a caller, or `None` while it has to wait.
    pub(crate) fn claim_lease(
        &self,
        name: &str,
        ticket: Ticket,
    ) -> Option<Result<u64, LeaseError>> {
        let mut state = self.shared.lock();
        if !state.is_running() {
            return Some(Err(CommandError::Stopped.into()));
        }
        state.leases.claim(self.clocks(), name, ticket).map(Ok)
    }

    pub(crate) fn lease_remaining(&self, name: &str, term: u64) -> Duration {
        self.shared.view(|state| match state.leases.machine.tenure(name) {
            Some(tenure) if state.is_running() && tenure.term() == term => {
                tenure.remaining(self.clocks())
            }
            _ => Duration::ZERO,
        })
    }

    /// Returns why a caller no longer holds its lease. Unlike a view, a command notices a clock step first.
    pub(crate) fn lease_loss(&self, ticket: Ticket) -> LeaseLoss {
        self.shared.command(|state, now| {
            let recorded = state.leases.losses.get(&ticket).copied();
            recorded.unwrap_or_else(|| state.cause_of_expiry(state.clocks(now)))
        })
    }

    pub(crate) fn give_up_lease(&self, name: &str, ticket: Ticket) {
        self.shared.command(|state, now| {
            let now = state.clocks(now);
            state.leases.remove(&mut state.node, now, name, ticket);
        });
    }

    fn clocks(&self) -> Clocks {
        Clocks::new(self.now(), self.link.clock.wall().unwrap_or(0))
    }
}
