//! The queries that this node has received, and the responses that it keeps for retries.
//!
//! A query waits in the [`FairQueue`] until [`Load`] admits it. It then has an [`Entry`], which is open until the
//! application responds. Once the query is acknowledged, cancelled or evicted, only its id remains in [`Finished`].

use alloc::boxed::Box;
use core::ops::Range;
use core::time::Duration;

use super::MAX_ANSWER;
use super::finished::Finished;
use super::load::{Flow, Load, MAX_SMALL, Usage};
use super::message::Question;
use super::waiting::{FairQueue, QueuedQuery};
use crate::events::query::QuestionId;
use crate::transport::lane::Lane;
use crate::transport::slots::{self, MAX_BYTES_PER_CLASS, Traffic};
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::{CommandError, Instant, NodeId, Topic};

/// Number of calls that a member can have open.
const SLOTS: usize = 128;

/// The byte limits of the response caches for queries and for calls. Responses that fit into a datagram are always
/// cached, and the last response may exceed the limit.
const MAX_QUERY_BYTES: usize = 4 << 20;
const MAX_CALL_BYTES: usize = 16 << 20;

/// Extra bytes for members whose responses use at most 1/64 of the limit, so that stalled requesters cannot block them.
const RESERVED_BYTES: usize = 4 << 20;

/// Time after which a response counts as delivered, and may be evicted to free space.
const RESPONSE_RETENTION: Duration = Duration::from_mins(5);

/// How long a query is remembered after its deadline, so that a delayed or retransmitted copy does not count as new.
const QUERY_RETENTION: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
enum State {
    /// The application has yet to respond. The value is the length of the query's payload.
    Open(usize),
    /// The response, cached for retransmission.
    Answered(Box<[u8]>),
    /// There is no response: this node declined, the query was abandoned, or the response was evicted.
    Closed,
}

/// An admitted query.
#[derive(Clone, Debug)]
struct Entry {
    state: State,
    /// When the response may be sent. Afterwards, when it was sent or the query was closed.
    due: Instant,
    /// The requester's deadline.
    deadline: Instant,
    /// The time that it had left when it was admitted.
    timeout: Duration,
    topic: Topic,
    /// The slot, if the query is a call.
    slot: Option<u8>,
}

impl Entry {
    /// Returns whether the query is answered or closed.
    fn is_resolved(&self) -> bool {
        !matches!(self.state, State::Open(_))
    }

    fn is_open(&self, now: Instant) -> bool {
        !self.is_resolved() && now < self.deadline
    }

    /// Returns whether the entry must stay: the query is open, or a caller may still lack the response.
    fn is_needed(&self, now: Instant) -> bool {
        now < self.deadline && (self.slot.is_some() || self.is_open(now))
    }

    fn usage(&self) -> Usage {
        let calls = usize::from(self.slot.is_some());
        match self.state {
            State::Open(bytes) => {
                Usage { open_queries: 1 - calls, open_calls: calls, calls, bytes }
            }
            State::Answered(_) | State::Closed => Usage { calls, ..Usage::default() },
        }
    }

    /// Returns the length of the cached response.
    fn len(&self) -> usize {
        match &self.state {
            State::Answered(answer) => answer.len(),
            State::Open(_) | State::Closed => 0,
        }
    }
}

/// The incoming queries that are in progress or have recently ended.
#[derive(Clone, Debug)]
pub(super) struct IncomingQueries {
    entries: Deadlines<QuestionId, Entry>,
    /// Maximum number of entries that are not [needed](Entry::is_needed), but cached in case their requesters retry.
    max_cached: usize,
    load: Load,
    pub(super) waiting: FairQueue,
    /// These are separate, so that a flood of one kind does not evict the other.
    finished_calls: Finished,
    finished_queries: Finished,
}

/// The outcome of a query that arrived.
#[derive(Debug, PartialEq)]
pub(super) enum Outcome {
    New,
    /// The query is a retransmission. If it was `answered`, the response was probably lost.
    Known {
        answered: bool,
    },
    /// The requester no longer waits.
    Over,
}

impl IncomingQueries {
    pub(super) fn new(max_pending: usize, secret: HashKey) -> Self {
        Self {
            entries: Deadlines::new(secret),
            max_cached: max_pending,
            load: Load::new(max_pending, secret),
            waiting: FairQueue::new(8 * max_pending),
            // A topic can have 96 calls open, so many overtake a delayed duplicate.
            finished_calls: Finished::new(12 * max_pending, secret),
            finished_queries: Finished::new(4 * max_pending, secret),
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        let room_at = if self.waiting.is_empty() { None } else { self.load.next_expiry() };
        crate::time::earliest([self.entries.next(), self.waiting.next_timeout(), room_at])
    }

    /// Classifies an incoming query. A zero timeout is a cancellation, which may overtake the query itself.
    pub(super) fn on_question(
        &mut self,
        now: Instant,
        id: QuestionId,
        query: &Question<'_>,
    ) -> Outcome {
        if query.timeout == 0 || self.is_finished(now, &id) {
            self.waiting.remove(id);
            self.finish(now, id);
            return Outcome::Over;
        }
        let Some(mut entry) = self.entries.remove(&id) else {
            if let Some(call) = query.call {
                self.acknowledge(now, id.from, call.slot);
            }
            return Outcome::New;
        };
        let answered = entry.is_resolved() && entry.due <= now;
        if answered && entry.len() <= MAX_SMALL {
            // The response was lost, so it should be the last to be evicted.
            entry.due = now;
        }
        entry.deadline = now + Duration::from_millis(query.timeout.into());
        self.keep(now, id, entry);
        Outcome::Known { answered }
    }

    /// Stores an entry, with a timer for its delayed response or else for its expiry.
    fn keep(&mut self, now: Instant, query: QuestionId, entry: Entry) {
        self.load.set(query, entry.topic, entry.usage(), entry.deadline);
        let is_delayed = entry.is_resolved() && now < entry.due;
        let timer = if is_delayed { entry.due } else { entry.deadline + QUERY_RETENTION };
        self.entries.set(query, timer, entry);
    }

    /// Marks a query as finished, because the requester has the response or has stopped waiting.
    pub(super) fn finish(&mut self, now: Instant, query: QuestionId) {
        self.retire(now, query, now + QUERY_RETENTION);
    }

    /// Keeps only the id of a query, until `expiry`.
    fn retire(&mut self, now: Instant, query: QuestionId, expiry: Instant) {
        self.load.remove(query);
        let is_query = match self.entries.remove(&query) {
            Some(entry) => entry.slot.is_none(),
            None => self.finished_queries.contains(now, &query),
        };
        let finished = if is_query { &mut self.finished_queries } else { &mut self.finished_calls };
        finished.insert(now, query, expiry);
    }

    /// Drops an entry whose requester may still retry: it lacks the response, or was marked as dead in error.
    fn evict(&mut self, now: Instant, query: QuestionId) {
        if let Some((timer, entry)) = self.entries.entry(&query) {
            self.retire(now, query, timer.max(entry.deadline + QUERY_RETENTION));
        }
    }

    /// Ends the queries of a requester that has died or left. If that was a false positive, a retry reopens the query.
    /// A call that was still open is declined instead, because the application may have dropped it meanwhile.
    pub(super) fn on_gone(&mut self, now: Instant, requester: NodeId) {
        self.waiting.retain(&|flow| flow.from == requester, &mut |_| false);
        for (query, entry) in self.entries.iter_mut() {
            if query.from == requester {
                self.load.remove(*query);
                entry.deadline = entry.deadline.min(now);
                if entry.slot.is_some() && !entry.is_resolved() {
                    entry.state = State::Closed;
                }
            }
        }
    }

    /// Finishes the previous call in a slot. An open call stays, because the incoming call may be an older, delayed
    /// one.
    fn acknowledge(&mut self, now: Instant, from: NodeId, slot: u8) {
        let acked = self.earliest_by(&|id, entry| {
            (entry.slot == Some(slot) && id.from == from && !entry.is_open(now))
                .then_some(entry.due)
        });
        if let Some(acked) = acked {
            self.finish(now, acked);
        }
    }

    /// Closes one query of a member that is at its limit. To send another, the member must have abandoned one, whose
    /// cancellation was lost.
    fn close_abandoned(&mut self, now: Instant, flow: Flow) {
        let member = self.load.of_member(flow.from);
        let is_full = if flow.is_call {
            member.open_calls >= SLOTS
        } else {
            !flow.is_lease() && member.open_queries >= super::MAX_QUERIES
        };
        let deadline = |id: &QuestionId, entry: &Entry| {
            let is_similar = entry.slot.is_some() == flow.is_call && entry.topic != Topic::LEASES;
            (id.from == flow.from && is_similar && entry.is_open(now)).then_some(entry.deadline)
        };
        if is_full && let Some(first) = self.earliest_by(&deadline) {
            self.close(now, &first);
        }
    }

    /// Returns whether a new query can be admitted.
    pub(super) fn make_room(&mut self, now: Instant, flow: Flow) -> bool {
        self.close_abandoned(now, flow);
        self.load.has_room(flow)
    }

    /// Frees the capacity of the queries that have timed out.
    pub(super) fn expire(&mut self, now: Instant) {
        self.load.expire(now);
    }

    /// Takes the next waiting query that can be admitted.
    pub(super) fn pop_waiting(&mut self, now: Instant) -> Option<QueuedQuery> {
        if !self.load.may_have_room {
            return None;
        }
        let next = self.waiting.pop(now, |flow| self.load.has_room(flow));
        self.load.may_have_room = next.is_some();
        next.inspect(|query| self.close_abandoned(now, query.flow))
    }

    /// Opens a query for which there is room.
    pub(super) fn admit(&mut self, now: Instant, query: &QueuedQuery) {
        let &QueuedQuery { id, flow, slot, due, deadline, .. } = query;
        debug_assert!(self.entries.get(&id).is_none(), "an admitted query has no earlier entry");
        self.waiting.remove(id);
        if self.entries.len() >= self.load.len() + self.max_cached
            && let Some(first) =
                self.earliest_by(&|_, entry| (!entry.is_needed(now)).then_some(entry.due))
        {
            self.evict(now, first);
        }
        let state = State::Open(query.len());
        let timeout = deadline.saturating_duration_since(now);
        self.keep(
            now,
            id,
            Entry { state, due: due.max(now), deadline, timeout, topic: flow.topic, slot },
        );
    }

    /// Returns the query with the earliest `time`, skipping entries for which it returns `None`.
    fn earliest_by(
        &self,
        time: &dyn Fn(&QuestionId, &Entry) -> Option<Instant>,
    ) -> Option<QuestionId> {
        let all = self.entries.iter_with_deadlines();
        let times = all.filter_map(|(id, _, entry)| Some((time(id, entry)?, *id)));
        times.min().map(|(_, id)| id)
    }

    /// Discards a query's response, and accepts no further one.
    fn close(&mut self, now: Instant, query: &QuestionId) {
        if let Some(entry) = self.entries.get_mut(query) {
            entry.state = State::Closed;
            entry.due = now;
            self.load.set(*query, entry.topic, entry.usage(), entry.deadline);
        }
    }

    /// Stores a response, or a decline if `answer` is `None`. Returns whether it may be sent now.
    pub(super) fn store_response(
        &mut self,
        now: Instant,
        query: QuestionId,
        answer: Option<&[u8]>,
        is_large: bool,
    ) -> Result<bool, CommandError> {
        if !self.is_open(now, &query) {
            return Err(CommandError::QuestionOver);
        }
        if is_large {
            self.make_room_for_response(now, query, answer.map_or(0, <[u8]>::len))?;
        }
        let mut entry = self.entries.remove(&query).ok_or(CommandError::QuestionOver)?;
        entry.state = answer.map_or(State::Closed, |answer| State::Answered(answer.into()));
        self.waiting.on_answered(entry.topic, now.saturating_duration_since(entry.due));
        entry.due = entry.due.max(now);
        let may_send = entry.due == now;
        self.keep(now, query, entry);
        Ok(may_send)
    }

    /// Evicts stale responses until one of `len` bytes fits into the cache.
    fn make_room_for_response(
        &mut self,
        now: Instant,
        query: QuestionId,
        len: usize,
    ) -> Result<(), CommandError> {
        let is_call = self.call_lifetime(&query).is_some();
        let limit = if is_call { MAX_CALL_BYTES } else { MAX_QUERY_BYTES };
        let is_fresh = |entry: &Entry| now < entry.deadline.min(entry.due + RESPONSE_RETENTION);
        loop {
            let mut bytes = 0;
            let mut requester_bytes = 0;
            for (id, _, entry) in self.entries.iter_with_deadlines() {
                if entry.slot.is_some() == is_call {
                    bytes += entry.len();
                    let is_in_flight = entry.len() > MAX_SMALL && is_fresh(entry);
                    if id.from == query.from && is_in_flight {
                        requester_bytes += entry.len();
                    }
                }
            }
            if is_call && requester_bytes > 0 && requester_bytes + len > MAX_BYTES_PER_CLASS {
                return Err(CommandError::Busy);
            }
            if bytes + len.min(MAX_ANSWER) <= limit {
                return Ok(());
            }
            let first = self.earliest_by(&|_, entry| {
                (entry.len() > 0 && entry.slot.is_some() == is_call && !is_fresh(entry))
                    .then_some(entry.due)
            });
            match first {
                Some(first) => self.close(now, &first),
                None if requester_bytes + len <= limit / 64
                    && bytes + len <= limit + RESERVED_BYTES =>
                {
                    return Ok(());
                }
                None => return Err(CommandError::Busy),
            }
        }
    }

    /// Returns whether the requester still waits for this node's response.
    pub(super) fn is_open(&self, now: Instant, query: &QuestionId) -> bool {
        self.entries.get(query).is_some_and(|entry| entry.is_open(now))
    }

    /// Returns how far back this node remembers every call that it has admitted.
    pub(super) fn history(&self, now: Instant) -> Duration {
        let since = |horizon| now.saturating_duration_since(horizon).min(QUERY_RETENTION);
        self.finished_calls.horizon.map_or(QUERY_RETENTION, since)
    }

    fn is_finished(&self, now: Instant, query: &QuestionId) -> bool {
        self.finished_calls.contains(now, query) || self.finished_queries.contains(now, query)
    }

    /// Returns whether a query has been admitted or cancelled.
    pub(super) fn contains(&self, now: Instant, query: &QuestionId) -> bool {
        self.entries.get(query).is_some() || self.is_finished(now, query)
    }

    /// Returns the time from the admission of an unanswered call to its deadline.
    pub(super) fn call_lifetime(&self, query: &QuestionId) -> Option<Range<Instant>> {
        let call = self.entries.get(query).filter(|entry| entry.slot.is_some())?;
        Some(call.due..call.deadline)
    }

    /// Returns the lane and the deadline of a response. A small one to a query has none, so that leases do not wait.
    pub(super) fn lane(
        &self,
        query: QuestionId,
        len: usize,
        max_datagram: usize,
    ) -> Option<(Lane, Instant)> {
        let entry =
            self.entries.get(&query).filter(|it| it.slot.is_some() || len > max_datagram)?;
        let usage = slots::Usage::new(query.from, Traffic::Response, len);
        Some((Lane::new(usage, max_datagram, Some(entry.topic), entry.timeout), entry.deadline))
    }

    /// Returns when the requester stops waiting.
    pub(super) fn deadline(&self, query: &QuestionId) -> Option<Instant> {
        self.entries.get(query).map(|entry| entry.deadline)
    }

    /// Returns whether a caller may still lack its response.
    pub(super) fn has_open_calls(&self, now: Instant) -> bool {
        self.entries.values().any(|entry| entry.slot.is_some() && entry.is_needed(now))
    }

    /// Returns the stored response to a query, or `Some(None)` if this node declined.
    pub(super) fn answer(&self, query: &QuestionId) -> Option<Option<&[u8]>> {
        match &self.entries.get(query)?.state {
            State::Open(_) => None,
            State::Answered(answer) => Some(Some(answer)),
            State::Closed => Some(None),
        }
    }

    /// Returns the next query whose delayed response is due, and drops expired entries.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<QuestionId> {
        loop {
            let (query, entry) = self.entries.pop(now)?;
            if now < entry.deadline + QUERY_RETENTION {
                self.keep(now, query, entry);
                return Some(query);
            }
        }
    }
}
