//! The lease state machine of a process, driven as a real driver would.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_core::events::LocalEvent;
use gossip_core::lease::{Clocks, LeaseError, Leases};
use gossip_core::{Event, Instant, Node};

use crate::random::Random;

/// The lease state machine of one process.
pub(crate) struct HostedLeases {
    pub(crate) machine: Leases,
    /// The leases that the application wants or holds, and since when, by the node's clock.
    pub(crate) wanted: BTreeMap<String, Instant>,
    entropy: Random,
}

impl HostedLeases {
    pub(crate) fn new(
        node: &Node<u32>,
        duration: Duration,
        mut entropy: Random,
    ) -> Result<Self, LeaseError> {
        let machine = Leases::new(node, duration, &entropy.bytes())?;
        Ok(Self { machine, wanted: BTreeMap::new(), entropy })
    }

    pub(crate) fn acquire(&mut self, now: Clocks, name: &str) -> Result<(), LeaseError> {
        self.machine.acquire(now, name)?;
        self.wanted.entry(name.into()).or_insert(now.monotonic);
        Ok(())
    }

    pub(crate) fn release(&mut self, node: &mut Node<u32>, now: Clocks, name: &str) {
        self.machine.release(node, now, name);
        self.wanted.remove(name);
    }

    /// Starts a leave. Leases are released first, while the node can still send queries.
    pub(crate) fn leave(&mut self, node: &mut Node<u32>, now: Clocks) {
        for name in std::mem::take(&mut self.wanted).into_keys() {
            self.machine.release(node, now, &name);
        }
        self.machine.handle_timeout(node, now);
        node.leave(now.monotonic);
    }

    pub(crate) fn reseed(&mut self, node: &mut Node<u32>, now: Clocks) {
        self.machine.reseed(node, now, &self.entropy.bytes());
    }

    /// Handles an event from the node. Returns whether the event was consumed.
    pub(crate) fn handle_event(
        &mut self,
        node: &mut Node<u32>,
        now: Clocks,
        event: &Event<u32>,
    ) -> bool {
        // The conflicting process may be a clone of this one, with the same random state.
        if matches!(event, Event::Local(LocalEvent::Conflict { .. })) {
            self.reseed(node, now);
        }
        self.machine.handle_event(node, now, event)
    }

    pub(crate) fn is_in_use(&self) -> bool {
        self.machine.seat().is_some() || !self.wanted.is_empty()
    }
}
