//! Incoming queries and calls.

use std::fmt;
use std::sync::Arc;

use gossip_core::events::QuestionId;
use gossip_core::{CommandError, NodeId, Topic};

use crate::engine::{Engine, State};
use crate::queues::queries::{MAX_QUESTIONS, QueuedQuestion};
use crate::wait::{Queue, Reader, reader_methods};

/// Incoming queries and calls on one topic, returned by [`Gossip::questions`](crate::Gossip::questions).
///
/// It yields the queries and [calls](crate::Gossip::call) that arrive after it was created, including this node's own.
/// Those that have already timed out or been cancelled are skipped. To handle them concurrently, move each [`Question`]
/// into a task. Once they are about to expire in the queue, the newest comes first, so that a reader that cannot keep
/// up still answers some in time.
///
/// Several receivers on one topic share a queue, and each query goes to only one of them. When the queue exceeds
/// [`CAPACITY`](Self::CAPACITY), the oldest query is declined. Once the last receiver is dropped, the node declines all
/// queries on the topic.
///
/// The receiver does not keep the node running. With the `stream` feature it implements [`Stream`].
///
/// # Examples
///
/// ```no_run
/// use gossip_driver::{CommandError, Gossip};
///
/// async fn run(gossip: Gossip, free: Option<u64>) {
///     let mut questions = gossip.questions("disk?");
///     while let Some(question) = questions.next().await { // on a plain thread: `questions.wait()`
///         match free {
///             Some(free) => match question.answer(free.to_string()) {
///                 Ok(()) | Err(CommandError::QuestionOver) => {}
///                 Err(error) => println!("cannot respond: {error}"),
///             },
///             None => question.decline(),
///         }
///     }
/// }
/// ```
///
/// [`Stream`]: https://docs.rs/futures-core/latest/futures_core/stream/trait.Stream.html
pub struct Questions(Reader<QuestionQueue, Engine>);

reader_methods! { Questions, Question, "query or call", "the node has stopped" }

impl Questions {
    /// The maximum number of queued queries per topic: 1,024.
    pub const CAPACITY: usize = MAX_QUESTIONS;

    pub(crate) fn new(engine: &Arc<Engine>, topic: Topic) -> Self {
        let State { node, queries, .. } = &mut *engine.shared.lock();
        queries.add_reader(topic);
        node.accept_queries(topic);
        Self(Reader::new(engine, QuestionQueue(topic), &engine.delivered))
    }
}

impl fmt::Debug for Questions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Questions").field("topic", &self.0.queue.0).finish_non_exhaustive()
    }
}

/// The topic of the incoming queries.
struct QuestionQueue(Topic);

impl Queue<Engine> for QuestionQueue {
    type Item = Question;

    fn next(&self, engine: &Arc<Engine>) -> Option<Option<Question>> {
        let State { node, queries, driver, held_back, .. } = &mut *engine.shared.lock();
        let now = engine.now();
        let waiting = queries.pop_question(
            now,
            self.0,
            |id| node.is_question_open(now, id),
            |asker| {
                let is_held_back = node.has_response_backlog(asker);
                held_back.extend(is_held_back.then_some(asker));
                is_held_back
            },
        );
        let question = waiting.map(|QueuedQuestion { id, from, payload, .. }| Question {
            from,
            payload,
            engine: Arc::clone(engine),
            id,
            answered: false,
        });
        driver.next_or_end(question)
    }

    /// Dropping a topic's last receiver declines the queued queries and all future ones.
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

/// An incoming query or call.
///
/// Respond with [`answer`](Self::answer), from any task or thread. Dropping it declines, so the sender does not have to
/// wait for its timeout.
pub struct Question {
    /// The sender, which may be this node. Do not treat this id as authenticated.
    pub from: NodeId,
    /// The payload of the query or call.
    pub payload: Vec<u8>,
    engine: Arc<Engine>,
    id: QuestionId,
    answered: bool,
}

impl Question {
    /// Sends the response.
    ///
    /// It is queued while the link is full, or 1 MiB is in flight to that member, or 16 MiB in total. While 16 MiB of
    /// responses are queued, [`Questions`] holds back further queries from the members they are addressed to.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the response exceeds 1 MiB for a [call](crate::Gossip::call) or 64 KiB for a
    ///   query. If `requests.enabled` is off, the limit is one datagram.
    /// - [`CommandError::QuestionOver`] if the sender is no longer waiting.
    /// - [`CommandError::Stopped`] if the node has stopped.
    ///
    /// After an error, the node declines the query.
    pub fn answer(mut self, answer: impl AsRef<[u8]>) -> Result<(), CommandError> {
        let answer = answer.as_ref();
        let answered = self.engine.command_node(|node, now| node.answer(now, self.id, answer));
        self.answered = answered.is_ok();
        answered
    }

    /// Tells the sender that this node will not respond.
    pub fn decline(self) {
        drop(self);
    }
}

impl Drop for Question {
    fn drop(&mut self) {
        if !self.answered {
            // The sender may have stopped waiting, and the node may have stopped.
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
