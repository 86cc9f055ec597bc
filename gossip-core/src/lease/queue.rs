//! The order in which a voter serves the waiters of each lease. Safety does not depend on it.
//!
//! All voters must use the same order, or each could wait for a different candidate. They agree as in Skeen's total
//! order multicast: each proposes a ticket above all in its queue, and the candidate from then on presents the least
//! that satisfies a quorum. A restarted voter therefore learns the order from the waiters.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::message::{NameHash, Request};
use crate::{Instant, NodeId};

/// The ticket for an empty queue.
pub(super) const FIRST_TICKET: u64 = 1;

/// Maximum number of waiters across all leases, which bounds a voter's memory. Further candidates are not queued, and
/// can be overtaken.
pub(super) const MAX_WAITERS: usize = 16_384;

/// A candidate's place in a queue.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiter {
    pub(super) member: NodeId,
    pub(super) process: u64,
    /// The number of its last request.
    pub(super) number: u64,
    pub(super) ticket: u64,
    /// When it loses its place, unless it asks again.
    pub(super) expiry: Instant,
    /// Whether it has been offered the lease since its last request.
    pub(super) has_offer: bool,
}

impl Waiter {
    /// Returns the position in the queue. Candidates that enqueue together can get equal tickets, so the process id
    /// breaks ties, in the same way at every voter.
    fn rank(&self) -> (u64, u64) {
        (self.ticket, self.process)
    }
}

/// The waiters, by lease and process.
#[derive(Clone, Debug, Default)]
pub(super) struct Queues(BTreeMap<(NameHash, u64), Waiter>);

impl Queues {
    fn waiters(&self, now: Instant, name: NameHash) -> impl Iterator<Item = &Waiter> {
        let waiters = self.0.range((name, 0)..=(name, u64::MAX)).map(|(_, waiter)| waiter);
        waiters.filter(move |waiter| now < waiter.expiry)
    }

    pub(super) fn next_ticket(&self, now: Instant, name: NameHash) -> u64 {
        let last = self.waiters(now, name).map(|waiter| waiter.ticket).max();
        last.map_or(FIRST_TICKET, |ticket| ticket.saturating_add(1))
    }

    /// Returns the first waiter that is ahead of this one.
    pub(super) fn ahead_of(
        &self,
        now: Instant,
        name: NameHash,
        waiter: &Waiter,
    ) -> Option<&Waiter> {
        let others = self.waiters(now, name).filter(|other| other.process != waiter.process);
        others.min_by_key(|other| other.rank()).filter(|first| first.rank() < waiter.rank())
    }

    pub(super) fn first_mut(&mut self, now: Instant, name: NameHash) -> Option<&mut Waiter> {
        let process = self.waiters(now, name).min_by_key(|waiter| waiter.rank())?.process;
        self.0.get_mut(&(name, process))
    }

    /// Adds or updates a waiter, unless a later request has overtaken this one.
    pub(super) fn insert(&mut self, name: NameHash, waiter: Waiter) {
        let key = (name, waiter.process);
        let has_room = self.0.len() < MAX_WAITERS;
        if self.0.get(&key).map_or(has_room, |known| known.number < waiter.number) {
            self.0.insert(key, waiter);
        }
    }

    /// Ends a wait, unless a later request has overtaken this one. The entry stays, to reject delayed requests.
    pub(super) fn withdraw(&mut self, now: Instant, name: NameHash, request: &Request) {
        if let Some(waiter) = self.0.get_mut(&(name, request.process))
            && waiter.number < request.number
        {
            waiter.number = request.number;
            waiter.expiry = now;
        }
    }

    /// Removes a member from all queues. Returns the leases that it waited for.
    pub(super) fn remove_member(&mut self, member: NodeId) -> Vec<NameHash> {
        let places = self.0.iter().filter(|(_, waiter)| waiter.member == member);
        let names = places.map(|(&(name, _), _)| name).collect();
        self.0.retain(|_, waiter| waiter.member != member);
        names
    }

    pub(super) fn evict_expired(&mut self, now: Instant) {
        self.0.retain(|_, waiter| now < waiter.expiry);
    }
}
