//! Fair queueing of the incoming queries and calls that cannot be admitted yet.
//!
//! Flows are served round-robin, and the longest one loses its newest query on overflow. Leaving this to the
//! senders' retries would starve those that have backed off furthest.
//!
//! A waiting query is not acknowledged, so its sender keeps retrying. A large one can therefore lose its payload and
//! keep its place, until a retry restores the payload at the expense of a flow further back.

use alloc::vec::Vec;
use core::time::Duration;

use super::load::Flow;
use crate::events::query::QuestionId;
use crate::{Instant, NodeId, Topic};

/// Maximum total size of the queued large payloads.
const MAX_BYTES: usize = 16 << 20;

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// A query that has not reached the application.
#[derive(Clone, Debug)]
pub(super) struct QueuedQuery {
    pub(super) id: QuestionId,
    pub(super) flow: Flow,
    pub(super) slot: Option<u8>,
    pub(super) payload: Option<Vec<u8>>,
    pub(super) arrived: Instant,
    /// The time before its arrival in which no copy of this call was admitted.
    pub(super) history: Duration,
    /// When this node may send its response.
    pub(super) due: Instant,
    /// The requester's deadline.
    pub(super) deadline: Instant,
}

impl QueuedQuery {
    pub(super) fn len(&self) -> usize {
        self.payload.as_ref().map_or(0, Vec::len)
    }
}

/// The waiting queries of one flow, oldest first.
#[derive(Clone, Debug)]
struct Queue {
    flow: Flow,
    queries: Vec<QueuedQuery>,
    /// How long the application took for its latest response on this topic.
    latency: Duration,
}

impl Queue {
    fn bytes(&self) -> usize {
        self.queries.iter().map(QueuedQuery::len).sum()
    }

    /// Iterates over the indices of the queries that have their payloads.
    fn ready(&self) -> impl DoubleEndedIterator<Item = usize> {
        (0..self.queries.len()).filter(|&index| self.queries[index].payload.is_some())
    }

    /// Returns the index of the next query. Those that would expire before their response go last: under sustained
    /// overload, strict FIFO would admit no others.
    fn next(&self, now: Instant) -> Option<usize> {
        let answered_by = now + self.latency * 3 / 2;
        let timely = self.ready().find(|&index| answered_by < self.queries[index].deadline);
        timely.or_else(|| self.ready().next_back())
    }
}

/// The flows with waiting queries, in the order of their turns.
#[derive(Clone, Debug)]
pub(super) struct FairQueue {
    queues: Vec<Queue>,
    /// Number of queries that may wait.
    capacity: usize,
    /// When expired queries are next dropped.
    sweep_at: Option<Instant>,
}

impl FairQueue {
    pub(super) fn new(capacity: usize) -> Self {
        Self { queues: Vec::new(), capacity, sweep_at: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.sweep_at
    }

    /// Brings the next timeout forward, if there is one.
    pub(super) fn wake_by(&mut self, deadline: Instant) {
        self.sweep_at = self.sweep_at.map(|at| at.min(deadline));
    }

    /// Queues a query, or restores its payload. Queries from `local` are never evicted, because they are not retried.
    pub(super) fn push(&mut self, query: QueuedQuery, local: NodeId) {
        let flow = query.flow;
        self.sweep_at.get_or_insert(query.arrived + SWEEP_INTERVAL);
        let turn = self.queues.iter().position(|queue| queue.flow == flow).unwrap_or_else(|| {
            self.queues.push(Queue { flow, queries: Vec::new(), latency: Duration::ZERO });
            self.queues.len() - 1
        });
        let queries = &mut self.queues[turn].queries;
        if let Some(known) = queries.iter_mut().find(|known| known.id == query.id) {
            known.payload = query.payload;
            known.deadline = query.deadline;
        } else {
            queries.push(query);
            self.limit_count(local);
        }
        if flow.is_large {
            self.limit_bytes(local);
        }
    }

    fn limit_count(&mut self, local: NodeId) {
        if self.queues.iter().map(|queue| queue.queries.len()).sum::<usize>() > self.capacity {
            let remote = self.queues.iter_mut().filter(|queue| queue.flow.from != local);
            if let Some(longest) = remote.max_by_key(|queue| queue.queries.len()) {
                longest.queries.pop();
            }
            self.queues.retain(|queue| !queue.queries.is_empty());
        }
    }

    fn limit_bytes(&mut self, local: NodeId) {
        let is_limited = |queue: &Queue| queue.flow.is_large && queue.flow.from != local;
        let limited = self.queues.iter().filter(|queue| is_limited(queue));
        let mut bytes: usize = limited.map(Queue::bytes).sum();
        while bytes > MAX_BYTES {
            let limited = self.queues.iter_mut().filter(|queue| is_limited(queue));
            // Among equals, this is the flow whose turn comes last.
            let Some(longest) = limited.max_by_key(|queue| queue.ready().count()) else { return };
            let Some(newest) = longest.ready().next_back() else { return };
            bytes -= longest.queries[newest].len();
            longest.queries[newest].payload = None;
        }
    }

    /// Takes a query of the first flow that has room, and moves that flow to the back.
    pub(super) fn pop(
        &mut self,
        now: Instant,
        has_room: impl Fn(Flow) -> bool,
    ) -> Option<QueuedQuery> {
        loop {
            let mut admissible =
                self.queues.iter().enumerate().filter(|(_, queue)| has_room(queue.flow));
            let (turn, index) =
                admissible.find_map(|(turn, queue)| Some((turn, queue.next(now)?)))?;
            let mut queue = self.queues.remove(turn);
            let query = queue.queries.remove(index);
            if !queue.queries.is_empty() {
                self.queues.push(queue);
            }
            if now < query.deadline {
                return Some(query);
            }
        }
    }

    pub(super) fn on_answered(&mut self, topic: Topic, latency: Duration) {
        for queue in self.queues.iter_mut().filter(|queue| queue.flow.topic == topic) {
            queue.latency = latency;
        }
    }

    pub(super) fn remove(&mut self, id: QuestionId) {
        self.retain(&|flow| flow.from == id.from, &mut |query| query.id != id);
    }

    /// Drops the queries for which `keep` returns `false`, from the selected flows.
    pub(super) fn retain(
        &mut self,
        is_selected: &dyn Fn(Flow) -> bool,
        keep: &mut dyn FnMut(&QueuedQuery) -> bool,
    ) {
        self.queues.retain_mut(|queue| {
            if is_selected(queue.flow) {
                queue.queries.retain(&mut *keep);
            }
            !queue.queries.is_empty()
        });
    }

    pub(super) fn on_timeout(&mut self, now: Instant) {
        if self.sweep_at.is_some_and(|at| at <= now) {
            self.retain(&|_| true, &mut |query| now < query.deadline);
            self.sweep_at = (!self.is_empty()).then_some(now + SWEEP_INTERVAL);
        }
    }
}
