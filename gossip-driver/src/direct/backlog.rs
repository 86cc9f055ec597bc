//! Operations that wait for room.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use gossip_core::Instant;

/// The lane of an operation, and its number.
pub(super) type Ticket<L> = (L, u64);

/// Operations in lanes. Within a lane they start in the order of their calls. The lanes take turns, so a blocked one
/// delays no other.
#[derive(Debug)]
pub(super) struct Backlog<L, T> {
    waiting: BTreeMap<Ticket<L>, (Instant, T)>,
    deadlines: BTreeSet<(Instant, Ticket<L>)>,
    /// The lane that started an operation last.
    last_lane: Option<L>,
    count: u64,
}

impl<L, T> Default for Backlog<L, T> {
    fn default() -> Self {
        Self { waiting: BTreeMap::new(), deadlines: BTreeSet::new(), last_lane: None, count: 0 }
    }
}

impl<L: Copy + Ord, T> Backlog<L, T> {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn has_waiting(&self, lane: L) -> bool {
        self.waiting.range((lane, 0)..=(lane, u64::MAX)).next().is_some()
    }

    pub(super) fn push(&mut self, lane: L, deadline: Instant, operation: T) -> Ticket<L> {
        self.count += 1;
        self.insert((lane, self.count), deadline, operation);
        (lane, self.count)
    }

    /// Puts an operation back in its place.
    pub(super) fn insert(&mut self, ticket: Ticket<L>, deadline: Instant, operation: T) {
        self.waiting.insert(ticket, (deadline, operation));
        self.deadlines.insert((deadline, ticket));
    }

    pub(super) fn remove(&mut self, ticket: Ticket<L>) -> Option<T> {
        let (deadline, operation) = self.waiting.remove(&ticket)?;
        self.deadlines.remove(&(deadline, ticket));
        Some(operation)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    pub(super) fn pop_expired(&mut self, now: Instant) -> Option<T> {
        let &(_, ticket) = self.deadlines.first().filter(|(deadline, _)| *deadline <= now)?;
        self.remove(ticket)
    }

    /// Offers the first operation of each lane in turn to `start`, until that returns an outcome. Takes that operation.
    pub(super) fn start_next<R>(
        &mut self,
        mut start: impl FnMut(L, Instant, &T) -> Option<R>,
    ) -> Option<Started<L, T, R>> {
        let first = self.first_after(self.last_lane)?;
        let mut ticket = first;
        loop {
            let &(deadline, ref operation) = self.waiting.get(&ticket)?;
            if let Some(outcome) = start(ticket.0, deadline, operation) {
                self.last_lane = Some(ticket.0);
                return Some(Started {
                    ticket,
                    deadline,
                    operation: self.remove(ticket)?,
                    outcome,
                });
            }
            ticket = self.first_after(Some(ticket.0)).filter(|next| *next != first)?;
        }
    }

    /// Returns the first operation of the next lane, which after the last one is the first.
    fn first_after(&self, lane: Option<L>) -> Option<Ticket<L>> {
        let after = |lane| self.waiting.range((Excluded((lane, u64::MAX)), Unbounded)).next();
        lane.and_then(after).or_else(|| self.waiting.first_key_value()).map(|(ticket, _)| *ticket)
    }
}

/// An operation that has left the backlog.
pub(super) struct Started<L, T, R> {
    pub(super) ticket: Ticket<L>,
    pub(super) deadline: Instant,
    pub(super) operation: T,
    pub(super) outcome: R,
}

#[cfg(test)]
mod tests {
    use std::iter::from_fn;

    use super::*;

    #[test]
    fn lanes_take_turns_and_keep_their_order() {
        let mut backlog = Backlog::default();
        for (lane, name) in [(1, "a"), (1, "b"), (1, "c"), (2, "blocked"), (3, "x"), (3, "y")] {
            backlog.push(lane, Instant::from_micros(9), name);
        }
        let next = || backlog.start_next(|lane, _, _| (lane != 2).then_some(()));
        let started: Vec<_> = from_fn(next).map(|started| started.operation).collect();
        assert_eq!(started, ["a", "x", "b", "y", "c"]);
        assert_eq!(backlog.pop_expired(Instant::from_micros(8)), None);
        assert_eq!(backlog.pop_expired(Instant::from_micros(9)), Some("blocked"));
        assert!(backlog.is_empty() && backlog.deadline().is_none());
    }
}
