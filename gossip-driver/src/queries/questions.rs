//! The questions of other members.

use std::fmt;
use std::sync::Arc;

use gossip_core::{CommandError, NodeId, QuestionId, Topic};

use super::queues::{MAX_QUESTIONS, QueuedQuestion};
use crate::node::engine::{Engine, State};
use crate::wait::notifier::Notifier;
use crate::wait::reader::{Queue, Reader, reader_methods};

/// The questions on a topic: the result of [`Gossip::questions`](crate::Gossip::questions).
///
/// It yields the questions of queries and [calls](crate::Gossip::call) that members ask from then on, this node
/// included. Several readers of one topic share its questions: each goes to one of them. A topic holds up to
/// [`CAPACITY`](Self::CAPACITY) questions. One whose asker waits no longer is not yielded.
///
/// Dropping the last reader of a topic declines all its questions from then on. It does not keep the
/// node running.
///
/// With the feature `stream` it is a [`Stream`], which ends as [`next`](Self::next) does.
///
/// ```no_run
/// use gossip_driver::api::{CommandError, Gossip};
///
/// async fn run(gossip: Gossip, free: Option<u64>) {
///     let mut questions = gossip.questions("disk?");
///     while let Some(question) = questions.next().await { // on a plain thread: `questions.wait()`
///         match free {
///             Some(free) => match question.answer(free.to_string()) {
///                 Ok(()) | Err(CommandError::QuestionOver) => {}
///                 Err(error) => println!("no answer left: {error}"),
///             },
///             None => question.decline(),
///         }
///     }
/// }
/// ```
///
/// [`Stream`]: https://docs.rs/futures-core/latest/futures_core/stream/trait.Stream.html
pub struct Questions(Reader<QuestionQueue>);

reader_methods! { Questions, Question, "question", "the node has stopped" }

impl Questions {
    /// Number of questions that wait on a topic: 1,024.
    pub const CAPACITY: usize = MAX_QUESTIONS;

    pub(crate) fn new(engine: &Arc<Engine>, topic: Topic) -> Self {
        let State { node, queries, .. } = &mut *engine.shared.lock();
        queries.add_reader(topic);
        node.accept_queries(topic);
        Self(Reader::new(engine, QuestionQueue(topic)))
    }
}

impl fmt::Debug for Questions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Questions").field("topic", &self.0.queue.0).finish_non_exhaustive()
    }
}

/// The topic of the questions.
struct QuestionQueue(Topic);

impl Queue for QuestionQueue {
    type Item = Question;

    fn changed<'a>(&self, engine: &'a Engine) -> &'a Notifier {
        &engine.delivered
    }

    fn next(&self, engine: &Arc<Engine>) -> Option<Option<Question>> {
        let State { node, queries, driver, direct, .. } = &mut *engine.shared.lock();
        let now = engine.now();
        let waiting = queries.pop_question(
            self.0,
            |id| node.is_question_open(now, id),
            |asker| direct.holds_back_questions_of(asker),
        );
        driver.next_or_end(waiting.map(|waiting| Question::new(Arc::clone(engine), waiting)))
    }

    /// The last reader of a topic refuses further questions, and declines the rest.
    fn close(&self, engine: &Engine) {
        engine.shared.command(|State { node, queries, .. }, now| {
            if let Some(rest) = queries.remove_reader(self.0) {
                node.refuse_queries(self.0);
                for question in rest {
                    let _ = node.decline(now, question.id);
                }
            }
        });
    }
}

/// The question of a member, for [`answer`](Self::answer) or [`decline`](Self::decline).
///
/// Dropping it declines, so that the asker does not wait in vain. Another task or thread may answer it.
pub struct Question {
    /// The member that asks, this node included. Nothing authenticates it.
    pub from: NodeId,
    /// The payload of the question.
    pub payload: Vec<u8>,
    engine: Arc<Engine>,
    /// As `from`, which the application may change.
    asker: NodeId,
    id: QuestionId,
    answered: bool,
}

impl Question {
    fn new(engine: Arc<Engine>, waiting: QueuedQuestion) -> Self {
        let QueuedQuestion { id, from, payload } = waiting;
        Self { from, payload, engine, asker: from, id, answered: false }
    }

    /// Answers the question. A large answer may wait in the node for room. While 16 MiB of them do, [`Questions`]
    /// yields no further question of their askers.
    ///
    /// # Errors
    ///
    /// [`CommandError::TooLarge`] with the limit: 1 MiB for a [call](crate::Gossip::call) and 64 KiB for a query, or
    /// without requests what fits into a datagram;
    /// [`QuestionOver`](CommandError::QuestionOver) if the asker waits no longer;
    /// [`Stopped`](CommandError::Stopped). After an error this node declines.
    pub fn answer(mut self, answer: impl AsRef<[u8]>) -> Result<(), CommandError> {
        let answered = self.engine.answer((self.asker, self.id), answer.as_ref());
        self.answered = answered.is_ok();
        answered
    }

    /// Tells the asker that this node has no answer.
    pub fn decline(self) {
        drop(self);
    }
}

impl Drop for Question {
    fn drop(&mut self) {
        if !self.answered {
            // The asker may wait no longer, and the node may have stopped.
            let _ = self.engine.command_node(|node, now| node.decline(now, self.id));
        }
    }
}

impl fmt::Debug for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Question");
        debug.field("from", &self.from).field("payload", &self.payload.escape_ascii().to_string());
        debug.finish_non_exhaustive()
    }
}
