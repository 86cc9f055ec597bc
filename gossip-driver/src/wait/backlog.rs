//! Operations that wait for capacity.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use gossip_core::{Bottleneck, Instant, NodeId};

use crate::Node;

/// The lane of an operation, and its number.
pub(crate) type Ticket<L> = (L, u64);

/// The time for which a caller waits.
#[derive(Clone, Copy)]
pub(crate) struct Timeout {
    pub(crate) start: Instant,
    pub(crate) deadline: Instant,
}

impl Timeout {
    /// Returns whether a queue that starts with this operation is overloaded, and should serve its newest (LIFO).
    ///
    /// Strict FIFO would start each operation just before its deadline, so that all of them fail. A long queue alone is
    /// no overload, so another operation must have timed out while this one waited. `latency` is the time that it will
    /// need once it has started.
    pub(crate) fn shows_overload(
        self,
        now: Instant,
        last_timeout: Option<Instant>,
        latency: Duration,
    ) -> bool {
        // The margin is for operations that take longer than the expected latency.
        let is_too_late = self.deadline < now + latency * 5 / 4;
        Some(self.start) <= last_timeout && (self.is_half_used(now) || is_too_late)
    }

    pub(crate) fn is_half_used(self, now: Instant) -> bool {
        now.saturating_duration_since(self.start) > self.deadline.saturating_duration_since(now)
    }
}

/// How the operations of a lane have ended.
#[derive(Clone, Copy, Default)]
struct History {
    last_timeout: Option<Instant>,
    /// The time that an operation needs once it has started, or zero if that is unknown.
    latency: Duration,
    has_succeeded: bool,
}

/// Queued operations in lanes. The lanes are served round robin, so a blocked lane does not delay the others. Each is
/// FIFO unless it is [overloaded](Timeout::shows_overload).
pub(crate) struct Backlog<L, T> {
    waiting: BTreeMap<Ticket<L>, (Timeout, T)>,
    deadlines: BTreeSet<(Instant, Ticket<L>)>,
    /// The lane that started an operation last.
    last_lane: Option<L>,
    count: u64,
    /// The history of each lane since it was last empty.
    histories: BTreeMap<L, History>,
}

impl<L, T> Default for Backlog<L, T> {
    fn default() -> Self {
        Self {
            waiting: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            last_lane: None,
            count: 0,
            histories: BTreeMap::new(),
        }
    }
}

impl<L: Copy + Ord, T> Backlog<L, T> {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn has_waiting(&self, lane: L) -> bool {
        self.waiting.range((lane, 0)..=(lane, u64::MAX)).next().is_some()
    }

    pub(crate) fn push(&mut self, lane: L, timeout: Timeout, operation: T) -> Ticket<L> {
        self.count += 1;
        self.insert((lane, self.count), timeout, operation);
        (lane, self.count)
    }

    /// Puts an operation back in its place.
    pub(crate) fn insert(&mut self, ticket: Ticket<L>, timeout: Timeout, operation: T) {
        self.waiting.insert(ticket, (timeout, operation));
        self.deadlines.insert((timeout.deadline, ticket));
    }

    pub(crate) fn remove(&mut self, ticket: Ticket<L>) -> Option<T> {
        let (timeout, operation) = self.waiting.remove(&ticket)?;
        self.deadlines.remove(&(timeout.deadline, ticket));
        if !self.has_waiting(ticket.0) {
            self.histories.remove(&ticket.0);
        }
        Some(operation)
    }

    /// Records that an operation of a lane has timed out. The owner calls this for those that have started.
    pub(crate) fn on_timeout(&mut self, now: Instant, lane: L) {
        if self.has_waiting(lane) {
            self.histories.entry(lane).or_default().last_timeout = Some(now);
        }
    }

    /// Records how long an operation of a lane ran.
    ///
    /// This is for operations that free their capacity when they time out. Their queue can stop growing at a length
    /// that leaves each of them over half its timeout, and yet too little.
    pub(crate) fn record_latency(&mut self, lane: L, elapsed: Duration, is_success: bool) {
        if !self.has_waiting(lane) {
            return;
        }
        let History { latency, has_succeeded, .. } = self.histories.entry(lane).or_default();
        if !*has_succeeded {
            // More time may not have helped a failure, so it counts only until the first success.
            *latency = elapsed;
            *has_succeeded = is_success;
        } else if is_success {
            // This is a decaying maximum, because cache hits would hide a slow handler in a mean.
            *latency = elapsed.max(*latency - *latency / 64);
        }
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    pub(crate) fn pop_expired(&mut self, now: Instant) -> Option<(L, T)> {
        let &(_, ticket) = self.deadlines.first().filter(|(deadline, _)| *deadline <= now)?;
        self.on_timeout(now, ticket.0);
        Some((ticket.0, self.remove(ticket)?))
    }

    /// Offers the next operation of each lane to `start`, and removes the first operation that it accepts.
    ///
    /// `start` refuses with the last lane that is blocked for the same reason, so the work does not grow with the
    /// number of lanes that wait.
    pub(crate) fn start_next<R>(
        &mut self,
        now: Instant,
        mut start: impl FnMut(L, Instant, &T) -> Result<R, Blocked<L>>,
    ) -> Option<Started<L, T, R>> {
        // The lanes after the last one that started, and then those up to it.
        let passes = [Some((self.last_lane, None)), self.last_lane.map(|lane| (None, Some(lane)))];
        for (mut after, last) in passes.into_iter().flatten() {
            while let Some((&ticket, &(timeout, ref operation))) = self.next_after(now, after)
                && last.is_none_or(|last| ticket.0 <= last)
            {
                match start(ticket.0, timeout.deadline, operation) {
                    Ok(outcome) => {
                        self.last_lane = Some(ticket.0);
                        let operation = self.remove(ticket)?;
                        return Some(Started { ticket, timeout, operation, outcome });
                    }
                    Err(Blocked::UpTo(lane)) => after = Some(lane),
                    Err(Blocked::All) => return None,
                }
            }
        }
        None
    }

    /// Returns the next operation of the first lane after `lane`.
    fn next_after(&self, now: Instant, lane: Option<L>) -> Option<(&Ticket<L>, &(Timeout, T))> {
        let start = lane.map_or(Unbounded, |lane| Excluded((lane, u64::MAX)));
        let oldest @ (&(lane, _), (timeout, _)) = self.waiting.range((start, Unbounded)).next()?;
        let history = self.histories.get(&lane).copied().unwrap_or_default();
        if timeout.shows_overload(now, history.last_timeout, history.latency) {
            self.waiting.range(..=(lane, u64::MAX)).next_back()
        } else {
            Some(oldest)
        }
    }
}

/// Which lanes are blocked, starting at the lane that was offered.
pub(crate) enum Blocked<L> {
    UpTo(L),
    All,
}

impl<L> Blocked<L> {
    /// Returns the lanes that must wait, after the node has refused a request to a member as busy.
    pub(crate) fn by_requests(node: &Node, to: NodeId, lane: L) -> Self {
        match node.request_bottleneck(to) {
            Some(Bottleneck::Node) => Self::All,
            _ => Self::UpTo(lane),
        }
    }
}

/// An operation that has left the backlog.
pub(crate) struct Started<L, T, R> {
    pub(crate) ticket: Ticket<L>,
    pub(crate) timeout: Timeout,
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
            backlog.push(
                lane,
                Timeout { start: Instant::ORIGIN, deadline: Instant::from_micros(9) },
                name,
            );
        }
        let next = || {
            backlog.start_next(Instant::ORIGIN, |lane, _, _| {
                (lane != 2).then_some(()).ok_or(Blocked::UpTo(2))
            })
        };
        let started: Vec<_> = from_fn(next).map(|started| started.operation).collect();
        assert_eq!(started, ["a", "x", "b", "y", "c"]);
        assert_eq!(backlog.pop_expired(Instant::from_micros(8)), None);
        assert_eq!(backlog.pop_expired(Instant::from_micros(9)), Some((2, "blocked")));
        assert!(backlog.is_empty() && backlog.deadline().is_none());
    }

    #[test]
    fn lane_serves_its_newest_only_after_a_timeout_of_its_own() {
        let at = Instant::from_micros;
        for (late_lane, order) in [(1, [0, 40, 30, 50, 20, 10]), (2, [0, 40, 10, 50, 20, 30])] {
            let mut backlog = Backlog::default();
            for (lane, start) in [(1, 0), (1, 10), (1, 20), (1, 30), (2, 40), (2, 50)] {
                backlog.push(lane, Timeout { start: at(start), deadline: at(start + 100) }, start);
            }
            backlog.on_timeout(at(50), late_lane);
            let next = |now| backlog.start_next(at(now), |_, _, _| Ok(())).unwrap().operation;
            assert_eq!([50, 61, 61, 61, 61, 61].map(next), order);
            backlog.record_latency(late_lane, Duration::ZERO, true);
            assert!(backlog.histories.is_empty());
        }
    }

    #[test]
    fn lane_serves_its_newest_if_the_oldest_has_less_time_than_it_needs() {
        let at = Instant::from_micros;
        let success = |elapsed| (Duration::from_micros(elapsed), true);
        let failure = |elapsed| (Duration::from_micros(elapsed), false);
        // The oldest has 60 µs left.
        for (samples, next) in [
            (vec![success(45)], "oldest"),
            (vec![success(55)], "newest"),
            (vec![failure(60)], "newest"),
            (vec![failure(100), success(10), failure(100)], "oldest"),
            (vec![success(1), success(70), success(1)], "newest"),
            ([vec![success(70)], vec![success(1); 30]].concat(), "oldest"),
        ] {
            let mut backlog = Backlog::default();
            backlog.push(1, Timeout { start: at(0), deadline: at(100) }, "oldest");
            backlog.push(1, Timeout { start: at(40), deadline: at(140) }, "newest");
            for &(elapsed, is_success) in &samples {
                backlog.record_latency(1, elapsed, is_success);
            }
            backlog.on_timeout(at(40), 1);
            let started = backlog.start_next(at(40), |_, _, _| Ok(())).unwrap();
            assert_eq!(started.operation, next, "{samples:?}");
        }
    }

    #[test]
    fn lanes_that_are_blocked_together_get_one_offer() {
        let mut backlog = Backlog::default();
        let timeout = Timeout { start: Instant::ORIGIN, deadline: Instant::from_micros(9) };
        (0..1_000).for_each(|lane| _ = backlog.push(lane, timeout, ()));
        let mut offers = Vec::new();
        let started = backlog.start_next(Instant::ORIGIN, |lane, _, ()| {
            offers.push(lane);
            Err::<(), _>(if lane < 800 { Blocked::UpTo(lane + 399) } else { Blocked::All })
        });
        assert!(started.is_none());
        assert_eq!(offers, [0, 400, 800]);
    }
}
