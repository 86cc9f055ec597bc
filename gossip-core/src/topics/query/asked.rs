//! The queries that this node has received, and the responses that it keeps for retries.

use alloc::boxed::Box;
use core::time::Duration;

use super::MAX_ANSWER;
use super::finished::Finished;
use super::message::Question;
use crate::events::query::QuestionId;
use crate::transport::requests::MAX_BYTES_PER_MEMBER;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::{Instant, NodeId, Topic};

/// Number of questions whose requesters may still wait.
const MAX_QUESTIONS: usize = 1_024;

/// Number of calls among them, and of calls on one topic. Slow handlers must leave room for queries and other topics.
const MAX_CALLS: usize = 768;
const MAX_CALLS_PER_TOPIC: usize = 512;

/// Numbers of open queries and of open calls of one member. Members never have more open.
const MAX_OPEN_PER_MEMBER: [usize; 2] = [super::MAX_QUERIES, 128];

/// Bytes of all answers to queries, and of all answers to calls, that a node keeps in case they get lost. Those that
/// fit into a datagram always have space, and the last one may exceed it.
const MAX_BYTES: [usize; 2] = [4 << 20, 16 << 20];

/// Bytes of open questions from which on a node refuses further ones, unless they are small.
const MAX_QUESTION_BYTES: usize = 16 << 20;

/// Bytes up to which a question or an answer counts as small: about a datagram.
const MAX_SMALL: usize = 1_500;

/// Time after which an answer counts as delivered, and may be evicted to free space.
const ANSWER_RETENTION: Duration = Duration::from_secs(300);

/// Time for which a question is remembered after its end. A delayed or retransmitted copy must not count as a new
/// question.
const QUESTION_RETENTION: Duration = Duration::from_secs(60);

/// The state of a question.
#[derive(Clone, Debug)]
enum State {
    /// The application has it, with a payload of this length.
    Open(usize),
    /// The answer, in case it gets lost.
    Answered(Box<[u8]>),
    /// This node has no answer, or none any more: it declined, the query is over, or others needed the space.
    Closed,
}

/// A question.
#[derive(Clone, Debug)]
struct Entry {
    state: State,
    /// When this node may send its answer, or has sent it or closed the question.
    due: Instant,
    /// When the requester no longer waits.
    end: Instant,
    topic: Topic,
    /// The slot, if the question is a call.
    slot: Option<u8>,
}

impl Entry {
    fn is_open(&self, now: Instant) -> bool {
        matches!(self.state, State::Open(_)) && now < self.end
    }

    /// Returns whether the entry must stay: the question is open, or a caller may still lack the answer.
    fn is_needed(&self, now: Instant) -> bool {
        now < self.end && (self.slot.is_some() || self.is_open(now))
    }

    /// Returns the bytes of the answer.
    fn len(&self) -> usize {
        match &self.state {
            State::Answered(answer) => answer.len(),
            State::Open(_) | State::Closed => 0,
        }
    }
}

/// All questions of requesters that wait, or did until a moment ago.
#[derive(Clone, Debug)]
pub(super) struct Questions {
    all: Deadlines<QuestionId, Entry>,
    /// These are separate, so that a flood of one kind does not evict the other.
    finished_calls: Finished,
    finished_queries: Finished,
}

/// The outcome of a question that arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    New,
    /// This node knows it. Its answer has perhaps left, and was lost.
    Known {
        answered: bool,
    },
    /// The requester no longer waits.
    Over,
    /// Too many questions are open.
    Refused,
}

/// The reason why an answer is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AnswerError {
    /// The requester no longer waits, or has the answer.
    Over,
    /// Too many answers are kept.
    Full,
}

impl Questions {
    pub(super) fn new(secret: HashKey) -> Self {
        Self {
            all: Deadlines::new(secret),
            finished_calls: Finished::new(secret),
            finished_queries: Finished::new(secret),
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.all.next()
    }

    /// Handles a question. Its answer may leave from `due` on. A zero timeout says that the query is over, perhaps
    /// before the question itself arrives.
    pub(super) fn on_question(
        &mut self,
        now: Instant,
        id: QuestionId,
        due: Instant,
        question: &Question<'_>,
    ) -> Outcome {
        if question.timeout == 0
            || self.finished_calls.contains(now, &id)
            || self.finished_queries.contains(now, &id)
        {
            self.finish(now, id);
            return Outcome::Over;
        }
        let (known, slot) = (self.all.remove(&id), question.call.map(|call| call.slot));
        if known.is_none() && !self.make_room(now, id.from, question) {
            return Outcome::Refused;
        }
        let outcome = known.as_ref().map_or(Outcome::New, |entry| {
            let answered = !matches!(entry.state, State::Open(_)) && entry.due <= now;
            Outcome::Known { answered }
        });
        let end = now + Duration::from_millis(question.timeout.into());
        let (state, topic) = (State::Open(question.payload.len()), question.topic);
        let entry = known.unwrap_or(Entry { state, due, end, topic, slot });
        self.keep(now, id, Entry { end, ..entry });
        outcome
    }

    /// Keeps an entry until its answer is due, or else until it may be forgotten.
    fn keep(&mut self, now: Instant, question: QuestionId, entry: Entry) {
        let is_delayed = !matches!(entry.state, State::Open(_)) && now < entry.due;
        self.all.set(
            question,
            if is_delayed { entry.due } else { entry.end + QUESTION_RETENTION },
            entry,
        );
    }

    /// Remembers of a question only that it is over: the requester has the answer, or waits no longer.
    pub(super) fn finish(&mut self, now: Instant, question: QuestionId) {
        self.retire(now, question, now + QUESTION_RETENTION);
    }

    /// Keeps only the id of a question, until `expiry`.
    fn retire(&mut self, now: Instant, question: QuestionId, expiry: Instant) {
        let is_query = match self.all.remove(&question) {
            Some(entry) => entry.slot.is_none(),
            None => self.finished_queries.contains(now, &question),
        };
        let finished = if is_query { &mut self.finished_queries } else { &mut self.finished_calls };
        finished.insert(now, question, expiry);
    }

    /// Drops an entry whose requester may still retry: it lacks the answer, or was marked as dead in error.
    fn evict(&mut self, now: Instant, question: QuestionId) {
        if let Some((deadline, entry)) = self.all.entry(&question) {
            self.retire(now, question, deadline.max(entry.end + QUESTION_RETENTION));
        }
    }

    /// Handles the end of a requester. If it was declared dead in error, its next question says that it waits. An
    /// open call is declined then, because the application may have dropped it meanwhile.
    pub(super) fn on_gone(&mut self, now: Instant, asker: NodeId) {
        for (question, entry) in self.all.iter_mut() {
            if question.from == asker {
                entry.end = entry.end.min(now);
                if entry.slot.is_some() && matches!(entry.state, State::Open(_)) {
                    entry.state = State::Closed;
                }
            }
        }
    }

    /// Frees space for a question of a member. Returns `false` if too many are needed.
    fn make_room(&mut self, now: Instant, from: NodeId, question: &Question<'_>) -> bool {
        let slot = question.call.map(|call| call.slot);
        let is_rival = |id: &QuestionId, entry: &Entry| {
            id.from == from && entry.slot.is_some() == slot.is_some() && entry.is_open(now)
        };
        let (mut rivals, mut bytes, mut calls, mut on_topic, mut acked) = (0, 0, 0, 0, None);
        for (id, _, entry) in self.all.iter_with_deadlines() {
            rivals += usize::from(is_rival(id, entry));
            match entry.state {
                State::Open(len) if now < entry.end => bytes += len,
                // An open call stays: the new one may be an earlier one that was delayed.
                _ if slot.is_some() && (id.from, entry.slot) == (from, slot) => {
                    acked = acked.max(Some(*id));
                    continue;
                }
                _ => {}
            }
            if entry.slot.is_some() && entry.is_needed(now) {
                calls += 1;
                on_topic += usize::from(entry.topic == question.topic);
            }
        }
        if let Some(acked) = acked {
            self.finish(now, acked);
        }
        if rivals >= MAX_OPEN_PER_MEMBER[usize::from(slot.is_some())]
            && let Some(first) =
                self.earliest_by(|id, entry| is_rival(id, entry).then_some(entry.end))
        {
            // The requester has given up one of them, and the cancellation got lost.
            self.close(now, &first);
        }
        if slot.is_some() && (calls >= MAX_CALLS || on_topic >= MAX_CALLS_PER_TOPIC)
            || bytes >= MAX_QUESTION_BYTES && question.payload.len() > MAX_SMALL
        {
            return false;
        }
        if self.all.len() >= MAX_QUESTIONS {
            let first = self.earliest_by(|_, entry| (!entry.is_needed(now)).then_some(entry.due));
            let Some(first) = first else { return false };
            self.evict(now, first);
        }
        true
    }

    /// Returns the question for which `time` is the earliest, of those that have one.
    fn earliest_by(
        &self,
        time: impl Fn(&QuestionId, &Entry) -> Option<Instant>,
    ) -> Option<QuestionId> {
        let all = self.all.iter_with_deadlines();
        let times = all.filter_map(|(id, _, entry)| Some((time(id, entry)?, *id)));
        times.min().map(|(_, id)| id)
    }

    /// Keeps no answer to a question, and takes none any more.
    fn close(&mut self, now: Instant, question: &QuestionId) {
        if let Some(entry) = self.all.get_mut(question) {
            (entry.state, entry.due) = (State::Closed, now);
        }
    }

    /// Keeps an answer, or that this node declines. Returns whether it may leave now.
    pub(super) fn store_answer(
        &mut self,
        now: Instant,
        question: QuestionId,
        answer: Option<&[u8]>,
        is_large: bool,
    ) -> Result<bool, AnswerError> {
        if !self.is_open(now, &question) {
            return Err(AnswerError::Over);
        }
        if is_large {
            self.make_room_for_answer(now, question, answer.map_or(0, <[u8]>::len))?;
        }
        let mut entry = self.all.remove(&question).ok_or(AnswerError::Over)?;
        entry.state = answer.map_or(State::Closed, |answer| State::Answered(answer.into()));
        entry.due = entry.due.max(now);
        let may_send = entry.due == now;
        self.keep(now, question, entry);
        Ok(may_send)
    }

    fn make_room_for_answer(
        &mut self,
        now: Instant,
        question: QuestionId,
        len: usize,
    ) -> Result<(), AnswerError> {
        let is_call = self.is_call(&question);
        let is_of_use = |entry: &Entry| now < entry.end.min(entry.due + ANSWER_RETENTION);
        loop {
            let (mut bytes, mut of_asker) = (0, 0);
            for (id, _, entry) in self.all.iter_with_deadlines() {
                if entry.slot.is_some() == is_call {
                    bytes += entry.len();
                    let is_in_flight = entry.len() > MAX_SMALL && is_of_use(entry);
                    of_asker +=
                        if id.from == question.from && is_in_flight { entry.len() } else { 0 };
                }
            }
            if is_call && of_asker > 0 && of_asker + len > MAX_BYTES_PER_MEMBER {
                return Err(AnswerError::Full);
            }
            if bytes + len.min(MAX_ANSWER) <= MAX_BYTES[usize::from(is_call)] {
                return Ok(());
            }
            let first = self.earliest_by(|_, entry| {
                (entry.len() > 0 && entry.slot.is_some() == is_call && !is_of_use(entry))
                    .then_some(entry.due)
            });
            self.close(now, &first.ok_or(AnswerError::Full)?);
        }
    }

    /// Returns whether the requester of a question waits for the answer of this node.
    pub(super) fn is_open(&self, now: Instant, question: &QuestionId) -> bool {
        self.all.get(question).is_some_and(|entry| entry.is_open(now))
    }

    /// Returns when the requester stops waiting.
    pub(super) fn end(&self, question: &QuestionId) -> Option<Instant> {
        self.all.get(question).map(|entry| entry.end)
    }

    pub(super) fn is_call(&self, question: &QuestionId) -> bool {
        self.all.get(question).is_some_and(|entry| entry.slot.is_some())
    }

    /// Returns whether a caller may still lack its answer.
    pub(super) fn has_open_calls(&self, now: Instant) -> bool {
        self.all.values().any(|entry| entry.slot.is_some() && entry.is_needed(now))
    }

    /// Returns the answer to a question, `None` in it if this node declined.
    pub(super) fn answer(&self, question: &QuestionId) -> Option<Option<&[u8]>> {
        match &self.all.get(question)?.state {
            State::Open(_) => None,
            State::Answered(answer) => Some(Some(answer)),
            State::Closed => Some(None),
        }
    }

    /// Returns the next question whose answer is due, and forgets those that have been over for long enough.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<QuestionId> {
        loop {
            let (question, entry) = self.all.pop(now)?;
            if now < entry.end + QUESTION_RETENTION {
                self.keep(now, question, entry);
                return Some(question);
            }
        }
    }
}
