//! The table of the questions that this node was asked, and of the answers that it keeps for a retry.

use alloc::boxed::Box;
use core::time::Duration;

use crate::events::query::QuestionId;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::{Instant, NodeId};

/// Number of questions that a node remembers, and of open ones of one member. Members ask no more at once.
const MAX_QUESTIONS: usize = 1_024;
pub(super) const MAX_OPEN_PER_MEMBER: usize = 64;

/// Bytes of all answers that a node keeps in case they get lost.
const MAX_BYTES: usize = 4 << 20;

/// Time after which an answer counts as delivered, and may be evicted to make room.
const ANSWER_RETENTION: Duration = Duration::from_secs(300);

/// Time for which a question is remembered after its end. A delayed or retransmitted copy must not count as a new
/// question.
const QUESTION_RETENTION: Duration = Duration::from_secs(60);

/// The state of a question.
#[derive(Clone, Debug)]
enum State {
    /// The application has it.
    Open,
    /// The answer, in case it gets lost.
    Answered(Box<[u8]>),
    /// This node has no answer, or none any more: it declined, the query is over, or others needed the room.
    Closed,
}

/// A question.
#[derive(Clone, Debug)]
struct Entry {
    state: State,
    /// When this node may send its answer, or has sent it or closed the question.
    due: Instant,
    /// When the asker waits no longer.
    end: Instant,
}

impl Entry {
    fn is_open(&self, now: Instant) -> bool {
        matches!(self.state, State::Open) && now < self.end
    }

    /// Returns the bytes of the answer.
    fn len(&self) -> usize {
        match &self.state {
            State::Answered(answer) => answer.len(),
            State::Open | State::Closed => 0,
        }
    }
}

/// All questions of askers that wait, or did until a moment ago.
#[derive(Clone, Debug)]
pub(super) struct Questions {
    all: Deadlines<QuestionId, Entry>,
    /// The answers that wait for their time.
    due: Deadlines<QuestionId>,
    bytes: usize,
}

/// The outcome of a question that arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    New,
    /// This node knows it. Its answer has perhaps left, and was lost.
    Known {
        answered: bool,
    },
    /// The asker waits no longer.
    Over,
    /// Too many questions are open.
    Refused,
}

/// The reason why an answer is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AnswerError {
    /// The asker waits no longer, or has the answer.
    Over,
    /// Too many answers are kept.
    Full,
}

impl Questions {
    pub(super) fn new(secret: HashKey) -> Self {
        Self { all: Deadlines::new(secret), due: Deadlines::new(secret), bytes: 0 }
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        crate::time::earliest([self.all.next(), self.due.next()])
    }

    /// Handles a question. Its answer may leave from `due` on. A zero `timeout` says that the query is over, perhaps
    /// before the question itself arrives.
    pub(super) fn on_question(
        &mut self,
        now: Instant,
        question: QuestionId,
        due: Instant,
        timeout: Duration,
    ) -> Outcome {
        let known = self.all.remove(&question);
        if known.is_none() && !self.make_room(now, question.from) {
            return Outcome::Refused;
        }
        let outcome = known.as_ref().map_or(Outcome::New, |entry| {
            let answered = !matches!(entry.state, State::Open) && entry.due <= now;
            Outcome::Known { answered }
        });
        let end = now + timeout;
        let entry = known.unwrap_or(Entry { state: State::Open, due, end });
        self.all.set(question, end + QUESTION_RETENTION, Entry { end, ..entry });
        if timeout.is_zero() {
            self.close(now, &question);
            return Outcome::Over;
        }
        outcome
    }

    /// Handles the end of an asker. If it was declared dead in error, its next question says that it waits.
    pub(super) fn on_gone(&mut self, now: Instant, asker: NodeId) {
        for (question, entry) in self.all.iter_mut() {
            if question.from == asker {
                entry.end = entry.end.min(now);
            }
        }
    }

    /// Makes room for a question of a member. Returns `false` if too many are open.
    fn make_room(&mut self, now: Instant, from: NodeId) -> bool {
        let is_open_of_member =
            |id: &QuestionId, entry: &Entry| id.from == from && entry.is_open(now);
        let all = self.all.iter_with_deadlines();
        if all.filter(|(id, _, entry)| is_open_of_member(id, entry)).count() >= MAX_OPEN_PER_MEMBER
            && let Some(first) =
                self.earliest_by(|id, entry| is_open_of_member(id, entry).then_some(entry.end))
        {
            // The asker has given up one of them, and the cancellation got lost.
            self.close(now, &first);
        }
        if self.all.len() >= MAX_QUESTIONS {
            let first = self.earliest_by(|_, entry| (!entry.is_open(now)).then_some(entry.due));
            let Some(first) = first else { return false };
            self.close(now, &first);
            self.all.remove(&first);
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
        self.due.remove(question);
        if let Some(entry) = self.all.get_mut(question) {
            self.bytes -= entry.len();
            (entry.state, entry.due) = (State::Closed, now);
        }
    }

    /// Keeps an answer, or that this node declines. Returns whether it may leave now.
    pub(super) fn store_answer(
        &mut self,
        now: Instant,
        question: QuestionId,
        answer: Option<&[u8]>,
    ) -> Result<bool, AnswerError> {
        if !self.is_open(now, &question) {
            return Err(AnswerError::Over);
        }
        let len = answer.map_or(0, <[u8]>::len);
        while self.bytes + len > MAX_BYTES {
            let is_of_use = |entry: &Entry| now < entry.end.min(entry.due + ANSWER_RETENTION);
            let first = self.earliest_by(|_, entry| {
                (entry.len() > 0 && !is_of_use(entry)).then_some(entry.due)
            });
            self.close(now, &first.ok_or(AnswerError::Full)?);
        }
        let entry = self.all.get_mut(&question).ok_or(AnswerError::Over)?;
        self.bytes += len;
        entry.state = answer.map_or(State::Closed, |answer| State::Answered(answer.into()));
        if entry.due > now {
            self.due.set(question, entry.due, ());
            return Ok(false);
        }
        entry.due = now;
        Ok(true)
    }

    /// Returns whether the asker of a question waits for the answer of this node.
    pub(super) fn is_open(&self, now: Instant, question: &QuestionId) -> bool {
        self.all.get(question).is_some_and(|entry| entry.is_open(now))
    }

    /// Returns the answer to a question, `None` in it if this node declined.
    pub(super) fn answer(&self, question: &QuestionId) -> Option<Option<&[u8]>> {
        match &self.all.get(question)?.state {
            State::Open => None,
            State::Answered(answer) => Some(Some(answer)),
            State::Closed => Some(None),
        }
    }

    /// Takes a question whose answer is due.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<QuestionId> {
        self.due.pop(now).map(|(question, ())| question)
    }

    /// Forgets the questions of askers that no longer wait.
    pub(super) fn expire(&mut self, now: Instant) {
        while let Some((question, entry)) = self.all.pop(now) {
            self.due.remove(&question);
            self.bytes -= entry.len();
        }
    }
}
