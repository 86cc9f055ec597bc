//! Operations that wait for capacity.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use gossip_core::{Bottleneck, Instant, NodeId};

use crate::Node;

/// The lane of an operation, and its number.
pub(crate) type Ticket<L> = (L, u64);

/// Queued operations in FIFO lanes. The lanes are served round robin, so a blocked lane does not delay the others.
#[derive(Debug)]
pub(crate) struct Backlog<L, T> {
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
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn has_waiting(&self, lane: L) -> bool {
        self.waiting.range((lane, 0)..=(lane, u64::MAX)).next().is_some()
    }

    pub(crate) fn push(&mut self, lane: L, deadline: Instant, operation: T) -> Ticket<L> {
        self.count += 1;
        self.insert((lane, self.count), deadline, operation);
        (lane, self.count)
    }

    /// Puts an operation back in its place.
    pub(crate) fn insert(&mut self, ticket: Ticket<L>, deadline: Instant, operation: T) {
        self.waiting.insert(ticket, (deadline, operation));
        self.deadlines.insert((deadline, ticket));
    }

    pub(crate) fn remove(&mut self, ticket: Ticket<L>) -> Option<T> {
        let (deadline, operation) = self.waiting.remove(&ticket)?;
        self.deadlines.remove(&(deadline, ticket));
        Some(operation)
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    pub(crate) fn pop_expired(&mut self, now: Instant) -> Option<(L, T)> {
        let &(_, ticket) = self.deadlines.first().filter(|(deadline, _)| *deadline <= now)?;
        Some((ticket.0, self.remove(ticket)?))
    }

    /// Offers the head of each lane to `start`, and removes the first operation that it accepts.
    ///
    /// `start` refuses with the last lane that is blocked for the same reason, so the work does not grow with the
    /// number of lanes that wait.
    pub(crate) fn start_next<R>(
        &mut self,
        mut start: impl FnMut(L, Instant, &T) -> Result<R, Blocked<L>>,
    ) -> Option<Started<L, T, R>> {
        // The lanes after the last one that started, and then those up to it.
        let passes = [Some((self.last_lane, None)), self.last_lane.map(|lane| (None, Some(lane)))];
        for (mut after, last) in passes.into_iter().flatten() {
            while let Some((&ticket, &(deadline, ref operation))) = self.first_after(after)
                && last.is_none_or(|last| ticket.0 <= last)
            {
                match start(ticket.0, deadline, operation) {
                    Ok(outcome) => {
                        self.last_lane = Some(ticket.0);
                        let operation = self.remove(ticket)?;
                        return Some(Started { ticket, deadline, operation, outcome });
                    }
                    Err(Blocked::UpTo(lane)) => after = Some(lane),
                    Err(Blocked::All) => return None,
                }
            }
        }
        None
    }

    fn first_after(&self, lane: Option<L>) -> Option<(&Ticket<L>, &(Instant, T))> {
        let start = lane.map_or(Unbounded, |lane| Excluded((lane, u64::MAX)));
        self.waiting.range((start, Unbounded)).next()
    }
}

/// Which lanes are blocked, starting at the lane that was offered.
pub(crate) enum Blocked<L> {
    UpTo(L),
    All,
}

impl Blocked<NodeId> {
    /// Checks that a request to a member need not wait.
    pub(crate) fn check_requests(node: &Node, to: NodeId) -> Result<(), Self> {
        match node.request_bottleneck(to) {
            None => Ok(()),
            Some(Bottleneck::Node) => Err(Self::All),
            Some(Bottleneck::Member | Bottleneck::Topic) => Err(Self::UpTo(to)),
        }
    }
}

/// An operation that has left the backlog.
pub(crate) struct Started<L, T, R> {
    pub(crate) ticket: Ticket<L>,
    pub(crate) deadline: Instant,
    pub(crate) operation: T,
    pub(crate) outcome: R,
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
        let next =
            || backlog.start_next(|lane, _, _| (lane != 2).then_some(()).ok_or(Blocked::UpTo(2)));
        let started: Vec<_> = from_fn(next).map(|started| started.operation).collect();
        assert_eq!(started, ["a", "x", "b", "y", "c"]);
        assert_eq!(backlog.pop_expired(Instant::from_micros(8)), None);
        assert_eq!(backlog.pop_expired(Instant::from_micros(9)), Some((2, "blocked")));
        assert!(backlog.is_empty() && backlog.deadline().is_none());
    }

    #[test]
    fn lanes_that_are_blocked_together_get_one_offer() {
        let mut backlog = Backlog::default();
        (0..1_000).for_each(|lane| _ = backlog.push(lane, Instant::ORIGIN, ()));
        let mut offers = Vec::new();
        let started = backlog.start_next(|lane, _, ()| {
            offers.push(lane);
            Err::<(), _>(if lane < 800 { Blocked::UpTo(lane + 399) } else { Blocked::All })
        });
        assert!(started.is_none());
        assert_eq!(offers, [0, 400, 800]);
    }
}
