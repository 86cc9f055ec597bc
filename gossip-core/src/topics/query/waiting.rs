//! Fair queueing of the incoming queries and calls that cannot be admitted yet.
//!
//! Flows are served round-robin, and the longest one loses its newest query on overflow. Leaving this to the
//! senders' retries would starve those that have backed off furthest.
//!
//! A waiting query is not acknowledged, so its sender keeps retrying. A large one can therefore lose its payload and
//! keep its place, until a retry restores the payload at the expense of a flow further back.

use alloc::collections::VecDeque;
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
pub(super) struct Incoming {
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
    pub(super) end: Instant,
}

impl Incoming {
    pub(super) fn len(&self) -> usize {
        self.payload.as_ref().map_or(0, Vec::len)
    }
}

/// The waiting queries of one flow, oldest first.
#[derive(Clone, Debug)]
struct Queue {
    flow: Flow,
    questions: Vec<Incoming>,
    /// How long the application took for its latest response on this topic.
    latency: Duration,
}

impl Queue {
    /// Iterates over the indices of the queries that have their payloads.
    fn ready(&self) -> impl DoubleEndedIterator<Item = usize> {
        (0..self.questions.len()).filter(|&index| self.questions[index].payload.is_some())
    }

    /// Returns the index of the next query. Those that would expire before their response go last: under sustained
    /// overload, strict FIFO would admit no others.
    fn next(&self, now: Instant) -> Option<usize> {
        let answered_by = now + self.latency * 3 / 2;
        let timely = self.ready().find(|&index| answered_by < self.questions[index].end);
        timely.or_else(|| self.ready().next_back())
    }
}

/// The flows with waiting queries, in the order of their turns.
#[derive(Clone, Debug)]
pub(super) struct Waiting {
    queues: VecDeque<Queue>,
    /// Number of queries that may wait.
    capacity: usize,
    /// When expired queries are next dropped.
    sweep_at: Option<Instant>,
}

impl Waiting {
    pub(super) fn new(capacity: usize) -> Self {
        Self { queues: VecDeque::new(), capacity, sweep_at: None }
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
    pub(super) fn push(&mut self, question: Incoming, local: NodeId) {
        let flow = question.flow;
        self.sweep_at.get_or_insert(question.arrived + SWEEP_INTERVAL);
        let turn = self.queues.iter().position(|queue| queue.flow == flow).unwrap_or_else(|| {
            self.queues.push_back(Queue { flow, questions: Vec::new(), latency: Duration::ZERO });
            self.queues.len() - 1
        });
        let questions = &mut self.queues[turn].questions;
        if let Some(known) = questions.iter_mut().find(|known| known.id == question.id) {
            known.payload = question.payload;
            known.end = question.end;
        } else {
            questions.push(question);
            self.limit_questions(local);
        }
        if flow.is_large {
            self.limit_bytes(local);
        }
    }

    fn limit_questions(&mut self, local: NodeId) {
        if self.queues.iter().map(|queue| queue.questions.len()).sum::<usize>() > self.capacity {
            let remote = self.queues.iter_mut().filter(|queue| queue.flow.from != local);
            if let Some(longest) = remote.max_by_key(|queue| queue.questions.len()) {
                longest.questions.pop();
            }
            self.queues.retain(|queue| !queue.questions.is_empty());
        }
    }

    fn limit_bytes(&mut self, local: NodeId) {
        let is_limited = |queue: &Queue| queue.flow.is_large && queue.flow.from != local;
        let limited = self.queues.iter().filter(|queue| is_limited(queue));
        let mut bytes: usize = limited.flat_map(|queue| &queue.questions).map(Incoming::len).sum();
        while bytes > MAX_BYTES {
            let limited = self.queues.iter_mut().filter(|queue| is_limited(queue));
            // Among equals, this is the flow whose turn comes last.
            let Some(longest) = limited.max_by_key(|queue| queue.ready().count()) else { return };
            let Some(newest) = longest.ready().next_back() else { return };
            bytes -= longest.questions[newest].len();
            longest.questions[newest].payload = None;
        }
    }

    /// Takes a query of the first flow that has room, and moves that flow to the back.
    pub(super) fn pop(
        &mut self,
        now: Instant,
        has_room: impl Fn(Flow) -> bool,
    ) -> Option<Incoming> {
        loop {
            let mut admissible =
                self.queues.iter().enumerate().filter(|(_, queue)| has_room(queue.flow));
            let (turn, index) =
                admissible.find_map(|(turn, queue)| Some((turn, queue.next(now)?)))?;
            let mut queue = self.queues.remove(turn)?;
            let question = queue.questions.remove(index);
            if !queue.questions.is_empty() {
                self.queues.push_back(queue);
            }
            if now < question.end {
                return Some(question);
            }
        }
    }

    pub(super) fn on_answered(&mut self, topic: Topic, latency: Duration) {
        for queue in self.queues.iter_mut().filter(|queue| queue.flow.topic == topic) {
            queue.latency = latency;
        }
    }

    pub(super) fn remove(&mut self, id: QuestionId) {
        self.retain(|flow| flow.from == id.from, |question| question.id != id);
    }

    /// Drops the queries for which `keep` returns `false`, from the selected flows.
    pub(super) fn retain(
        &mut self,
        is_selected: impl Fn(Flow) -> bool,
        mut keep: impl FnMut(&Incoming) -> bool,
    ) {
        self.queues.retain_mut(|queue| {
            if is_selected(queue.flow) {
                queue.questions.retain(&mut keep);
            }
            !queue.questions.is_empty()
        });
    }

    pub(super) fn on_timeout(&mut self, now: Instant) {
        if self.sweep_at.is_some_and(|at| at <= now) {
            self.retain(|_| true, |question| now < question.end);
            self.sweep_at = (!self.is_empty()).then_some(now + SWEEP_INTERVAL);
        }
    }
}
