//! The table of unfinished operations, and the order in which they start.
//!
//! Lanes take turns, so a blocked lane does not delay the others. Within a lane, retransmissions go first, because
//! their calls and sends hold slots. The rest is FIFO, unless the lane is [overloaded](Timeout::shows_overload).

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use crate::Instant;
use crate::transport::lane::Lane;
use crate::transport::requests::OperationId;
use crate::util::backoff::Backoff;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::util::index_map::IndexMap;

/// The time for which a caller waits.
///
/// A driver that queues incoming calls can use it to serve them in the same order as the node's outgoing ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeout {
    /// When the operation entered its queue.
    pub start: Instant,
    /// When its caller stops waiting.
    pub deadline: Instant,
}

impl Timeout {
    /// Returns whether a queue that starts with this operation is overloaded, and should serve its newest (LIFO).
    ///
    /// Strict FIFO would start each operation just before its deadline, so that all of them fail. A long queue alone is
    /// no overload, so another operation must have timed out while this one waited. `latency` is the time that it will
    /// need once it has started.
    #[must_use]
    pub fn shows_overload(
        self,
        now: Instant,
        last_timeout: Option<Instant>,
        latency: Duration,
    ) -> bool {
        // The margin is for operations that take longer than the expected latency.
        let is_too_late = self.deadline < now + latency * 5 / 4;
        Some(self.start) <= last_timeout && (self.is_half_used(now) || is_too_late)
    }

    /// Returns whether more time has passed than is left.
    #[must_use]
    pub fn is_half_used(self, now: Instant) -> bool {
        now.saturating_duration_since(self.start) > self.deadline.saturating_duration_since(now)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Queued,
    /// It has started, and waits for its next transmission.
    Retrying,
    /// A request carries it.
    InFlight,
    /// It has ended, but its request continues. Closing the connection after each short timeout would cost more.
    Abandoned,
}

#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub(super) lane: Lane,
    pub(super) len: usize,
    pub(super) timeout: Timeout,
    pub(super) stage: Stage,
    /// Whether a caller waits for its end. Otherwise a refusal ends it.
    pub(super) is_awaited: bool,
    /// It grows with each failed attempt, even if others succeed in between.
    pub(super) backoff: Backoff,
    /// Empty for a call or a response that has started, because its query then has the payload.
    pub(super) payload: Vec<u8>,
}

impl Operation {
    pub(super) fn new(lane: Lane, len: usize, start: Instant, deadline: Instant) -> Self {
        let timeout = Timeout { start, deadline };
        Self {
            lane,
            len,
            timeout,
            stage: Stage::Queued,
            is_awaited: true,
            backoff: Backoff::NONE,
            payload: Vec::new(),
        }
    }

    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.stage, Stage::Queued | Stage::Retrying)
    }
}

/// How the operations of a lane have ended since it was last empty.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct History {
    pub(super) last_timeout: Option<Instant>,
    /// Whether the member has refused the last send.
    pub(super) is_refused: bool,
    /// Whether a retry has failed again. The next attempt is then a new operation, in case only that one is at fault.
    pub(super) skips_retries: bool,
    /// The time that a call needs once it has started, or zero if that is unknown.
    latency: Duration,
    has_succeeded: bool,
}

impl History {
    /// Records how long a call ran.
    ///
    /// Calls free their slots when they time out. Their queue can therefore stop growing at a length that leaves each
    /// of them over half its timeout, and yet too little.
    pub(super) fn record_latency(&mut self, elapsed: Duration, is_success: bool) {
        if !self.has_succeeded {
            // More time may not have helped a failure, so it counts only until the first success.
            self.latency = elapsed;
            self.has_succeeded = is_success;
        } else if is_success {
            // This is a decaying maximum, because cache hits would hide a slow handler in a mean.
            self.latency = elapsed.max(self.latency - self.latency / 64);
        }
    }
}

/// The waiting operations of one lane. The id of one that has left is skipped later, so that leaving needs no search.
#[derive(Clone, Debug, Default)]
struct Waiting {
    retrying: VecDeque<OperationId>,
    queued: VecDeque<OperationId>,
    len: usize,
    history: History,
}

#[derive(Clone, Debug)]
pub(super) struct Queue {
    /// By the time at which they end. That is before the deadline if their member has departed.
    operations: Deadlines<OperationId, Operation>,
    lanes: IndexMap<Lane, Waiting>,
    /// The lanes, from the one that has waited longest for its turn.
    turns: VecDeque<Lane>,
    /// The number of operations that wait for a retransmission.
    retries: usize,
    payload_bytes: usize,
    response_bytes: usize,
}

impl Queue {
    pub(super) fn new(secret: HashKey) -> Self {
        Self {
            operations: Deadlines::new(secret),
            lanes: IndexMap::new(secret),
            turns: VecDeque::new(),
            retries: 0,
            payload_bytes: 0,
            response_bytes: 0,
        }
    }

    /// Returns roughly the memory that the operations take.
    pub(super) fn bytes(&self) -> usize {
        const OVERHEAD: usize = 256;
        self.payload_bytes + OVERHEAD * self.operations.len()
    }

    pub(super) fn response_bytes(&self) -> usize {
        self.response_bytes
    }

    pub(super) fn lanes(&self) -> impl Iterator<Item = &Lane> {
        self.turns.iter()
    }

    pub(super) fn waiting_in(&self, lane: Lane) -> usize {
        if self.turns.is_empty() { 0 } else { self.lanes.get(&lane).map_or(0, |it| it.len) }
    }

    /// Returns whether a lane may have retransmissions.
    pub(super) fn has_retries(&self, lane: Lane) -> bool {
        self.retries > 0 && self.lanes.get(&lane).is_some_and(|it| !it.retrying.is_empty())
    }

    /// Returns the history of a lane in which operations wait.
    pub(super) fn history(&mut self, lane: Lane) -> Option<&mut History> {
        if self.turns.is_empty() { None } else { Some(&mut self.lanes.get_mut(&lane)?.history) }
    }

    pub(super) fn get(&self, id: OperationId) -> Option<&Operation> {
        self.operations.get(&id)
    }

    /// Iterates over all operations, each with its expiry.
    pub(super) fn iter(&self) -> impl Iterator<Item = (OperationId, Instant, &Operation)> {
        self.operations
            .iter_with_deadlines()
            .map(|(id, expiry, operation)| (*id, expiry, operation))
    }

    pub(super) fn insert(&mut self, id: OperationId, operation: Operation) {
        self.insert_until(id, operation.timeout.deadline, operation);
    }

    pub(super) fn insert_until(&mut self, id: OperationId, expiry: Instant, operation: Operation) {
        if operation.is_waiting() {
            if !self.lanes.contains_key(&operation.lane) {
                self.turns.push_back(operation.lane);
            }
            let waiting = self.lanes.get_or_insert(operation.lane, Waiting::default());
            if waiting.queued.len() > 2 * waiting.len {
                waiting.queued.retain(|id| self.operations.get(id).is_some());
            }
            waiting.len += 1;
            match operation.stage {
                Stage::Queued => waiting.queued.push_back(id),
                _ => waiting.retrying.push_back(id),
            }
        }
        self.retries += usize::from(operation.stage == Stage::Retrying);
        self.payload_bytes += operation.payload.len();
        self.response_bytes += response_len(id, &operation);
        self.operations.set(id, expiry, operation);
    }

    /// Takes an operation out of the table and its lane. Returns it with its expiry.
    pub(super) fn remove(&mut self, id: OperationId) -> Option<(Instant, Operation)> {
        let (expiry, _) = self.operations.entry(&id)?;
        let operation = self.operations.remove(&id)?;
        if operation.is_waiting() {
            self.lanes.get_mut(&operation.lane)?.len -= 1;
        }
        self.retries -= usize::from(operation.stage == Stage::Retrying);
        self.payload_bytes -= operation.payload.len();
        self.response_bytes -= response_len(id, &operation);
        Some((expiry, operation))
    }

    /// Swaps the payload of an operation, so that it can start without a copy.
    pub(super) fn swap_payload(&mut self, id: OperationId, payload: Vec<u8>) -> Vec<u8> {
        let operation = self.operations.get_mut(&id);
        operation.map(|it| core::mem::replace(&mut it.payload, payload)).unwrap_or_default()
    }

    pub(super) fn stop_awaiting(&mut self, id: OperationId) {
        if let Some(operation) = self.operations.get_mut(&id) {
            operation.is_awaited = false;
        }
    }

    pub(super) fn set_expiry(&mut self, id: OperationId, expiry: Instant) {
        self.operations.update(&id, |_| expiry);
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.operations.next()
    }

    pub(super) fn first_to_expire(&self) -> Option<OperationId> {
        self.operations.first()
    }

    /// Returns the lane at a position in the order of turns.
    pub(super) fn turn(&self, position: usize) -> Option<Lane> {
        self.turns.get(position).copied()
    }

    /// Lets all other lanes go before the one at a position.
    pub(super) fn end_turn(&mut self, position: usize) {
        if let Some(lane) = self.turns.remove(position) {
            self.turns.push_back(lane);
        }
    }

    /// Returns the next operation of the lane at a position, or drops the lane if it is empty.
    pub(super) fn next(&mut self, now: Instant, position: usize) -> Option<OperationId> {
        let lane = self.turn(position)?;
        let Waiting { retrying, queued, history, .. } = self.lanes.get_mut(&lane)?;
        let find = |id: &OperationId, stage| {
            self.operations.get(id).filter(|it| it.lane == lane && it.stage == stage)
        };
        while retrying.pop_front_if(|id| find(id, Stage::Retrying).is_none()).is_some() {}
        while queued.pop_front_if(|id| find(id, Stage::Queued).is_none()).is_some() {}
        let skips_retries = core::mem::take(&mut history.skips_retries) && !queued.is_empty();
        if !skips_retries && let Some(&id) = retrying.front() {
            return Some(id);
        }
        let Some(oldest) = queued.front().and_then(|id| find(id, Stage::Queued)) else {
            self.lanes.remove(&lane);
            self.turns.remove(position);
            return None;
        };
        if !oldest.timeout.shows_overload(now, history.last_timeout, history.latency) {
            return queued.front().copied();
        }
        while queued.pop_back_if(|id| find(id, Stage::Queued).is_none()).is_some() {}
        queued.back().copied()
    }
}

fn response_len(id: OperationId, operation: &Operation) -> usize {
    if matches!(id, OperationId::Response(_)) { operation.payload.len() } else { 0 }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::NodeId;
    use crate::transport::slots::{Traffic, Usage};

    const fn at(micros: u64) -> Instant {
        Instant::from_micros(micros)
    }

    fn lane(member: u128) -> Lane {
        Lane::new(Usage::new(NodeId::from_u128(member), Traffic::Call, 0), 0, None, Duration::ZERO)
    }

    /// Queues calls with a timeout of 100 µs. Each has its member, and its start as its id.
    fn queue(calls: &[(u128, u32)]) -> Queue {
        let mut queue = Queue::new(HashKey::new(1, 2));
        for &(member, id) in calls {
            let start = u64::from(id);
            let operation = Operation::new(lane(member), 0, at(start), at(start + 100));
            queue.insert(OperationId::Call(id), operation);
        }
        queue
    }

    /// Starts the next call from a position on.
    fn start(queue: &mut Queue, now: u64, position: usize) -> u32 {
        let id = (0..3).find_map(|_| queue.next(at(now), position));
        let Some(id @ OperationId::Call(number)) = id else { panic!("{id:?}") };
        queue.remove(id);
        queue.end_turn(position);
        number
    }

    #[test]
    fn lanes_take_turns_and_keep_their_order() {
        let mut queue = queue(&[(2, 0), (1, 1), (1, 2), (1, 3), (3, 4), (3, 5)]);
        assert_eq!([(); 5].map(|()| start(&mut queue, 9, 1)), [1, 4, 2, 5, 3]);
        assert_eq!(start(&mut queue, 9, 0), 0, "a blocked lane keeps its turn");
    }

    #[test]
    fn lane_serves_its_newest_only_after_a_timeout_of_its_own() {
        for (late, order) in [(1, [0, 40, 30, 50, 20, 10]), (2, [0, 40, 10, 50, 20, 30])] {
            let mut queue = queue(&[(1, 0), (1, 10), (1, 20), (1, 30), (2, 40), (2, 50)]);
            queue.history(lane(late)).unwrap().last_timeout = Some(at(50));
            assert_eq!([50, 61, 61, 61, 61, 61].map(|now| start(&mut queue, now, 0)), order);
        }
    }

    #[test]
    fn lane_serves_its_newest_if_the_oldest_has_less_time_than_it_needs() {
        let success = |elapsed| (Duration::from_micros(elapsed), true);
        let failure = |elapsed| (Duration::from_micros(elapsed), false);
        // The oldest has 60 µs left.
        for (samples, next) in [
            (vec![success(45)], 0),
            (vec![success(55)], 40),
            (vec![failure(60)], 40),
            (vec![failure(100), success(10), failure(100)], 0),
            (vec![success(1), success(70), success(1)], 40),
            ([vec![success(70)], vec![success(1); 30]].concat(), 0),
        ] {
            let mut queue = queue(&[(1, 0), (1, 40)]);
            let history = queue.history(lane(1)).unwrap();
            for &(elapsed, is_success) in &samples {
                history.record_latency(elapsed, is_success);
            }
            history.last_timeout = Some(at(40));
            assert_eq!(start(&mut queue, 40, 0), next, "{samples:?}");
        }
    }

    #[test]
    fn retransmission_goes_first_even_under_overload() {
        let mut queue = queue(&[(1, 0), (1, 40)]);
        queue.history(lane(1)).unwrap().last_timeout = Some(at(60));
        let retry =
            Operation { stage: Stage::Retrying, ..Operation::new(lane(1), 0, at(9), at(99)) };
        queue.insert(OperationId::Call(9), retry);
        assert_eq!([(); 3].map(|()| start(&mut queue, 60, 0)), [9, 40, 0]);
    }

    #[test]
    fn withdrawn_operations_leave_nothing_in_a_blocked_lane() {
        let mut queue = queue(&[(1, 0), (1, 1)]);
        for id in 2..1_000 {
            queue.insert(OperationId::Call(id), Operation::new(lane(1), 0, at(0), at(100)));
            queue.remove(OperationId::Call(id - 1));
        }
        assert!(queue.lanes.get(&lane(1)).unwrap().queued.len() < 8);
        assert_eq!([(); 2].map(|()| start(&mut queue, 0, 0)), [0, 999]);
        assert_eq!((queue.next(at(0), 0), queue.turn(0), queue.bytes()), (None, None, 0));
    }
}
