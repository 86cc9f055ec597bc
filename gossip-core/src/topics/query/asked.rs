//! The questions of other members, and the answers of this node.

use alloc::boxed::Box;
use core::time::Duration;

use crate::events::query::QuestionId;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::{Instant, NodeId};

/// Number of questions that a node remembers, and of open ones of one member. Members ask no more at once.
const MAX_QUESTIONS: usize = 1_024;
pub(super) const MAX_OF_ONE: usize = 64;

/// Bytes of all answers that a node keeps in case they get lost.
const MAX_BYTES: usize = 4 << 20;

/// Time after which an answer has arrived, if another one needs its room.
const KEPT: Duration = Duration::from_secs(300);

/// Time for which a question is remembered after its end. One that was long on its way is not a new one, nor
/// one that got lost and that a member passes on later.
const LATE: Duration = Duration::from_secs(60);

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
struct Asked {
    state: State,
    /// When this node may send its answer, or has sent it or closed the question.
    due: Instant,
    /// When the asker waits no longer.
    end: Instant,
}

impl Asked {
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
    all: Deadlines<QuestionId, Asked>,
    /// The answers that wait for their time.
    due: Deadlines<QuestionId>,
    bytes: usize,
}

/// The outcome of a question that arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Heard {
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

/// The reason why an answer is not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Untaken {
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

    /// Handles a question. Its answer may leave from `due` on. One without time says that the query is over,
    /// perhaps before the question itself arrives.
    pub(super) fn on_question(
        &mut self,
        now: Instant,
        question: QuestionId,
        due: Instant,
        timeout: Duration,
    ) -> Heard {
        let known = self.all.remove(&question);
        if known.is_none() && !self.make_place(now, question.from) {
            return Heard::Refused;
        }
        let heard = known.as_ref().map_or(Heard::New, |asked| {
            let answered = !matches!(asked.state, State::Open) && asked.due <= now;
            Heard::Known { answered }
        });
        let end = now + timeout;
        let asked = known.unwrap_or(Asked { state: State::Open, due, end });
        self.all.set(question, end + LATE, Asked { end, ..asked });
        if timeout.is_zero() {
            self.close(now, &question);
            return Heard::Over;
        }
        heard
    }

    /// Handles the end of an asker. If it was declared dead in error, its next question says that it waits.
    pub(super) fn on_gone(&mut self, now: Instant, asker: NodeId) {
        for (question, asked) in self.all.iter_mut() {
            if question.from == asker {
                asked.end = asked.end.min(now);
            }
        }
    }

    /// Makes a place for a question of a member. Returns `false` if too many are open.
    fn make_place(&mut self, now: Instant, from: NodeId) -> bool {
        let is_of_one = |id: &QuestionId, asked: &Asked| id.from == from && asked.is_open(now);
        let all = self.all.iter_with_deadlines();
        if all.filter(|(id, _, asked)| is_of_one(id, asked)).count() >= MAX_OF_ONE
            && let Some(first) = self.first(|id, asked| is_of_one(id, asked).then_some(asked.end))
        {
            // The asker has given up one of them, and the news of it got lost.
            self.close(now, &first);
        }
        if self.all.len() >= MAX_QUESTIONS {
            let first = self.first(|_, asked| (!asked.is_open(now)).then_some(asked.due));
            let Some(first) = first else { return false };
            self.close(now, &first);
            self.all.remove(&first);
        }
        true
    }

    /// Returns the question for which `time` is the earliest, of those that have one.
    fn first(&self, time: impl Fn(&QuestionId, &Asked) -> Option<Instant>) -> Option<QuestionId> {
        let all = self.all.iter_with_deadlines();
        let times = all.filter_map(|(id, _, asked)| Some((time(id, asked)?, *id)));
        times.min().map(|(_, id)| id)
    }

    /// Keeps no answer to a question, and takes none any more.
    fn close(&mut self, now: Instant, question: &QuestionId) {
        self.due.remove(question);
        if let Some(asked) = self.all.get_mut(question) {
            self.bytes -= asked.len();
            (asked.state, asked.due) = (State::Closed, now);
        }
    }

    /// Keeps an answer, or that this node declines. Returns whether it may leave now.
    pub(super) fn take(
        &mut self,
        now: Instant,
        question: QuestionId,
        answer: Option<&[u8]>,
    ) -> Result<bool, Untaken> {
        if !self.is_open(now, &question) {
            return Err(Untaken::Over);
        }
        let len = answer.map_or(0, <[u8]>::len);
        while self.bytes + len > MAX_BYTES {
            let is_of_use = |asked: &Asked| now < asked.end.min(asked.due + KEPT);
            let first =
                self.first(|_, asked| (asked.len() > 0 && !is_of_use(asked)).then_some(asked.due));
            self.close(now, &first.ok_or(Untaken::Full)?);
        }
        let asked = self.all.get_mut(&question).ok_or(Untaken::Over)?;
        self.bytes += len;
        asked.state = answer.map_or(State::Closed, |answer| State::Answered(answer.into()));
        if asked.due > now {
            self.due.set(question, asked.due, ());
            return Ok(false);
        }
        asked.due = now;
        Ok(true)
    }

    /// Returns whether the asker of a question waits for the answer of this node.
    pub(super) fn is_open(&self, now: Instant, question: &QuestionId) -> bool {
        self.all.get(question).is_some_and(|asked| asked.is_open(now))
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
        while let Some((question, asked)) = self.all.pop(now) {
            self.due.remove(&question);
            self.bytes -= asked.len();
        }
    }
}
