//! The lowest traffic priority: anti-entropy over UDP.
//!
//! It is not acked, so no window can bound it. It is sent after all other traffic, up to a configured rate, and at a
//! quarter of the uplink's rate while broadcast packets are queued for the uplink.

use alloc::collections::VecDeque;
use core::time::Duration;

use super::Pacer;
use crate::Instant;
use crate::util::queue;

/// The burst of the rate limit. When thousands of nodes join at once, their seed has that much to send. A longer burst
/// would queue on the uplink ahead of other traffic.
const BURST: Duration = Duration::from_millis(250);

/// Interval at which queued datagrams are sent. A longer one makes the flow bursty, and a shorter one needs more
/// timers.
const TICK: Duration = Duration::from_millis(5);

/// Number of records in all queued datagrams together, which bounds their memory. Nodes must request the excess again.
const MAX_WEIGHT: usize = 4_096;

/// Number of shares into which the capacity is divided. A destination fills at most one, so it takes this many to lock
/// out the rest. More shares leave less for a single destination.
const SHARES: usize = 8;

/// A congested uplink gives one part in this many to background traffic, and the rest to broadcast packets.
const UPLINK_PARTS: u64 = 4;

/// The datagrams that wait, each as a `T` with a weight, and the time at which they may leave.
///
/// Destinations take turns by deficit round robin (Shreedhar and Varghese, SIGCOMM 1995). So a member
/// that requests without end delays the others by one datagram per turn.
#[derive(Clone, Debug)]
pub(crate) struct Background<A, T> {
    pacer: Pacer,
    /// Bytes per second.
    max_rate: u64,
    /// Bytes that a destination gets per turn: a datagram.
    quantum: usize,
    /// Maximum number of queued items. One item may expand to several datagrams.
    max_waiting: usize,
    /// The destinations for which something waits, in the order of their turns.
    destinations: VecDeque<Destination<A, T>>,
    /// The weight and number of all that waits.
    weight: usize,
    waiting: usize,
    /// Set when the deadline has passed; cleared when the driver takes the next datagram.
    deadline_reported: bool,
}

#[derive(Clone, Debug)]
struct Destination<A, T> {
    to: A,
    waiting: VecDeque<(T, usize)>,
    weight: usize,
    /// The deficit counter: bytes that it may still send in this turn. It is positive at the front of the queue.
    deficit: usize,
}

impl<A: PartialEq, T> Background<A, T> {
    pub(crate) fn new(bytes_per_second: u32, datagram_budget: usize, max_waiting: usize) -> Self {
        Self {
            pacer: Pacer::default(),
            max_rate: bytes_per_second.into(),
            quantum: datagram_budget,
            max_waiting,
            destinations: VecDeque::new(),
            weight: 0,
            waiting: 0,
            deadline_reported: false,
        }
    }

    /// Returns whether a new datagram may leave immediately. It does not overtake those that wait.
    pub(crate) fn is_free(&self, now: Instant) -> bool {
        self.destinations.is_empty() && self.has_budget(now)
    }

    fn has_budget(&self, now: Instant) -> bool {
        self.pacer.ready_at(Duration::ZERO) < now + BURST
    }

    /// Charges sent `bytes` to the rate limit and to their destination, whose turn may end. `congested` is the uplink's
    /// rate in bytes per second, if broadcast packets are queued for it.
    pub(crate) fn spend(&mut self, now: Instant, to: &A, bytes: usize, congested: Option<u64>) {
        let rate = congested.map_or(self.max_rate, |rate| self.max_rate.min(rate / UPLINK_PARTS));
        self.pacer.spend(now, bytes as u64, rate);
        let Some(first) = self.destinations.front_mut().filter(|first| first.to == *to) else {
            return;
        };
        if first.deficit > bytes {
            first.deficit -= bytes;
        } else {
            // A datagram has at most `quantum` bytes, so one turn makes up for the excess.
            first.deficit = (first.deficit + self.quantum).saturating_sub(bytes);
            self.destinations.rotate_left(1);
        }
    }

    /// Returns the weight for which a destination has room.
    pub(crate) fn room(&self, to: &A) -> usize {
        let own = self.destinations.iter().find(|destination| destination.to == *to);
        let (waiting, weight) = own.map_or((0, 0), |own| (own.waiting.len(), own.weight));
        let has_room =
            self.waiting < self.max_waiting && waiting < self.max_waiting.div_ceil(SHARES);
        if has_room { (MAX_WEIGHT - self.weight).min(MAX_WEIGHT / SHARES - weight) } else { 0 }
    }

    /// Queues a datagram for whose weight there is [room](Self::room).
    pub(crate) fn push(&mut self, to: A, datagram: T, weight: usize) {
        let index = self.destinations.iter().position(|destination| destination.to == to);
        let index = index.unwrap_or_else(|| {
            let waiting = VecDeque::new();
            let deficit = self.quantum;
            self.destinations.push_back(Destination { to, waiting, weight: 0, deficit });
            self.destinations.len() - 1
        });
        self.waiting += 1;
        self.weight += weight;
        self.destinations[index].weight += weight;
        self.destinations[index].waiting.push_back((datagram, weight));
    }

    /// Takes the next datagram that may leave, of the destination that has its turn.
    pub(crate) fn pop(&mut self, now: Instant) -> Option<T> {
        self.deadline_reported = false;
        if !self.has_budget(now) {
            return None;
        }
        let first = self.destinations.front_mut()?;
        let (datagram, weight) = queue::pop(&mut first.waiting)?;
        first.weight -= weight;
        if first.waiting.is_empty() {
            queue::pop(&mut self.destinations);
        }
        self.waiting -= 1;
        self.weight -= weight;
        Some(datagram)
    }

    /// Returns when the next queued datagram may be sent.
    pub(crate) fn next_send(&self) -> Option<Instant> {
        let waits = !self.destinations.is_empty() && !self.deadline_reported;
        waits.then(|| self.pacer.ready_at(BURST - TICK))
    }

    /// Records that the driver has been woken. A deadline that stayed due until the next poll would make it spin.
    pub(crate) fn on_wake(&mut self, now: Instant) {
        self.deadline_reported |= self.next_send().is_some_and(|at| at <= now);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting == 0
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.destinations.iter().flat_map(|it| &it.waiting).map(|(datagram, _)| datagram)
    }

    pub(crate) fn clear(&mut self) {
        self.destinations.clear();
        self.weight = 0;
        self.waiting = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::from_micros(1_000 * millis)
    }

    /// Returns a queue of 1 MB/s, whose datagrams are their destinations.
    fn queue(max_waiting: usize) -> Background<usize, usize> {
        Background::new(1_000_000, 1_200, max_waiting)
    }

    /// Queues as much of a weight as finds room. Returns the rest.
    fn offer(queue: &mut Background<usize, usize>, to: usize, weight: usize) -> usize {
        let taken = weight.min(queue.room(&to));
        if taken > 0 {
            queue.push(to, to, taken);
        }
        weight - taken
    }

    #[test]
    fn rate_limit_allows_a_burst_and_yields_to_broadcasts() {
        let mut queue = queue(16);
        let mut sent = |from: u64, to: u64, congested| {
            let mut sent = 0;
            for now in from..to {
                while queue.is_free(at(now)) {
                    queue.spend(at(now), &0, 1_000, congested);
                    sent += 1_000;
                }
            }
            sent
        };
        assert_eq!(sent(1_000, 1_001, None), 250_000);
        assert_eq!(sent(1_001, 2_001, None), 1_000_000);
        assert_eq!(sent(2_001, 3_001, Some(400_000)), 100_000);
        assert_eq!(sent(9_000, 9_001, None), 250_000, "a long pause counts like a short one");
    }

    #[test]
    fn deadline_is_reported_once() {
        let mut queue = queue(16);
        assert_eq!(queue.next_send(), None);
        queue.spend(at(0), &0, 250_000, None);
        assert_eq!([500, 200, 1].map(|weight| offer(&mut queue, 0, weight)), [0, 188, 1]);
        assert_eq!((queue.next_send(), queue.pop(at(0))), (Some(at(5)), None));
        queue.on_wake(at(5));
        assert_eq!(queue.next_send(), None);
        assert_eq!([(); 3].map(|()| queue.pop(at(5))), [Some(0), Some(0), None]);
        assert_eq!((queue.next_send(), queue.weight), (None, 0));
    }

    #[test]
    fn destination_fills_only_its_share() {
        let mut queue = queue(16);
        for to in 0..8 {
            assert_eq!([(); 3].map(|()| offer(&mut queue, to, 1)), [0, 0, 1]);
        }
        assert_eq!(queue.room(&8), 0);
        queue.clear();
        assert!((0..8).all(|to| offer(&mut queue, to, 4_000) == 4_000 - 512));
        assert_eq!((queue.room(&8), queue.weight), (0, MAX_WEIGHT));
    }

    #[test]
    fn destinations_get_equal_bytes_regardless_of_datagram_size() {
        let mut queue = queue(8_192);
        // One destination has many short datagrams, one has a few, and one has long ones.
        for (to, count, weight) in [(0, 500, 1), (1, 20, 10), (2, 20, 20)] {
            assert!((0..count).all(|_| offer(&mut queue, to, weight) == 0));
        }
        let mut sent = [0; 3];
        for _ in 0..200 {
            let to = queue.pop(at(1_000)).unwrap();
            let bytes = [60, 600, 1_200][to];
            queue.spend(at(1_000), &to, bytes, None);
            sent[to] += bytes;
        }
        let [short, few, long] = sent;
        assert!(short.abs_diff(few) <= 1_200 && few.abs_diff(long) <= 1_200, "{sent:?}");
    }
}
