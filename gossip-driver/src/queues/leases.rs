//! The callers on this node that hold leases or wait for them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::take;

use gossip_core::Instant;
use gossip_core::lease::{Clocks, LeaseError, Leases, Seat};

use super::lease_status::{LeaseLoss, LeaseStatus};
use crate::Node;
use crate::wait::Notifier;

/// Identifies one call to `acquire`.
pub(crate) type Ticket = u64;

/// The core's lease state machine, which requests a lease for as long as a caller is in its queue.
pub(crate) struct LeaseWaiters {
    pub(crate) machine: Leases,
    queues: BTreeMap<String, Queue>,
    next: Ticket,
    /// Notified when a lease is acquired or lost.
    pub(crate) changed: Notifier,
    pub(crate) has_changed: bool,
    /// When a node that leaves releases the leases that their holders have not dropped.
    release_at: Option<Instant>,
    /// Why each holder has lost its lease, until it drops the lease.
    pub(crate) losses: BTreeMap<Ticket, LeaseLoss>,
    acquired: u64,
    lost: u64,
}

/// The callers for one lease. A grant belongs to the first.
#[derive(Default)]
struct Queue {
    tickets: VecDeque<Ticket>,
    /// Whether the first caller has claimed its grant.
    is_claimed: bool,
}

impl LeaseWaiters {
    pub(crate) fn new(machine: Leases) -> Self {
        Self {
            machine,
            queues: BTreeMap::new(),
            next: 0,
            changed: Notifier::default(),
            has_changed: false,
            release_at: None,
            losses: BTreeMap::new(),
            acquired: 0,
            lost: 0,
        }
    }

    pub(crate) fn enqueue(&mut self, now: Clocks, name: &str) -> Result<Ticket, LeaseError> {
        self.machine.acquire(now, name)?;
        self.next += 1;
        self.queues.entry(name.to_owned()).or_default().tickets.push_back(self.next);
        Ok(self.next)
    }

    /// Gives the lease to a caller if it is first in the queue. Returns the fencing token.
    pub(crate) fn claim(&mut self, now: Clocks, name: &str, ticket: Ticket) -> Option<u64> {
        let queue = self.queues.get_mut(name).filter(|it| it.tickets.front() == Some(&ticket))?;
        let tenure = self.machine.tenure(name).filter(|tenure| tenure.is_held(now))?;
        queue.is_claimed = true;
        self.acquired += 1;
        Some(tenure.term())
    }

    /// Removes a caller. The next caller gets a new grant, so that their fencing tokens differ.
    pub(crate) fn remove(&mut self, node: &mut Node, now: Clocks, name: &str, ticket: Ticket) {
        self.losses.remove(&ticket);
        let Some(queue) = self.queues.get_mut(name) else { return };
        let Some(index) = queue.tickets.iter().position(|it| *it == ticket) else { return };
        queue.tickets.remove(index);
        self.has_changed = true;
        if queue.tickets.is_empty() {
            self.queues.remove(name);
            self.machine.release(node, now, name);
            if self.release_at.is_some() {
                // The node may stop before the next timeout.
                self.machine.handle_timeout(node, now);
            }
        } else if index == 0 && take(&mut queue.is_claimed) {
            self.machine.release(node, now, name);
            // This cannot fail: the name was accepted before, and its slot has just been freed.
            let _ = self.machine.acquire(now, name);
        }
    }

    /// Withdraws the waiting callers when the node leaves. Holders get a quarter of the lease duration to stop their
    /// work.
    pub(crate) fn leave(&mut self, node: &mut Node, now: Clocks) {
        self.queues.retain(|name, queue| {
            queue.tickets.truncate(1);
            if !queue.is_claimed {
                self.machine.release(node, now, name);
            }
            queue.is_claimed
        });
        self.release_at = Some(now.monotonic + self.machine.duration() / 4);
        self.machine.handle_timeout(node, now);
    }

    /// Returns until when leaving waits for holders, if it does.
    pub(crate) fn release_at(&self) -> Option<Instant> {
        if self.queues.is_empty() { None } else { self.release_at }
    }

    pub(crate) fn handle_timeout(&mut self, node: &mut Node, now: Clocks) {
        if self.release_at().is_some_and(|at| at <= now.monotonic) {
            for name in take(&mut self.queues).keys() {
                self.machine.release(node, now, name);
            }
        }
        self.machine.handle_timeout(node, now);
    }

    /// Removes the holder of a lease that the node has lost. Returns `false` if there is none: a caller that has not
    /// claimed its grant yet waits for the next one.
    pub(crate) fn on_lost(
        &mut self,
        node: &mut Node,
        now: Clocks,
        name: &str,
        loss: LeaseLoss,
    ) -> bool {
        let queue = self.queues.get(name).filter(|queue| queue.is_claimed);
        let Some(&holder) = queue.and_then(|queue| queue.tickets.front()) else { return false };
        self.remove(node, now, name, holder);
        self.losses.insert(holder, loss);
        self.lost += 1;
        true
    }

    /// Returns whether this node is a voter that grants nothing.
    pub(crate) fn is_abstaining(&self, node: &Node, now: Instant) -> bool {
        self.machine.seat().is_some() && self.machine.votes_from(node).is_none_or(|from| now < from)
    }

    pub(crate) fn status(&self, node: &Node, now: Clocks, delays_readiness: bool) -> LeaseStatus {
        let held = self.queues.values().filter(|queue| queue.is_claimed).count();
        let callers: usize = self.queues.values().map(|queue| queue.tickets.len()).sum();
        let seats = || self.machine.voters(node).map(|(_, seat)| seat);
        let ordinals: BTreeSet<usize> = seats().map(Seat::ordinal).collect();
        LeaseStatus {
            held,
            waiting: callers - held,
            acquired: self.acquired,
            lost: self.lost,
            is_abstaining: self.is_abstaining(node, now.monotonic),
            delays_readiness,
            missing_voters: self.machine.missing_voters(node, now),
            voters: ordinals.len(),
            seats: seats().map(Seat::count).max().unwrap_or(0),
        }
    }
}
