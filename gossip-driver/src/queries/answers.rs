//! The responses to a query.

use std::fmt;
use std::sync::Arc;

use gossip_core::NodeId;
use gossip_core::events::QueryId;

use crate::engine::{Engine, State};
use crate::queues::queries::{Answer, QueryEnd};
use crate::shared::DriverState;
use crate::wait::{Queue, Reader, reader_methods};

/// The responses to a query, returned by [`Query::ask`](crate::Query::ask).
///
/// It yields each responder's id and response until the query ends. After that, [`end`](Self::end) lists the members
/// that did not respond. Dropping it cancels the query. It does not keep the node running. With the `stream` feature it
/// implements [`Stream`].
///
/// # Lagging
///
/// The buffer holds 4 MiB, counting 128 bytes of overhead per response, and always accepts one response when empty.
/// Responses that do not fit are dropped, and [`QueryEnd::Finished`] lists their senders as `missed`.
///
/// [`Stream`]: https://docs.rs/futures-core/latest/futures_core/stream/trait.Stream.html
#[must_use = "dropping this cancels the query"]
pub struct Answers(Reader<AnswerQueue, Engine>);

reader_methods! { Answers, (NodeId, Vec<u8>), "response", "the query has ended" }

impl Answers {
    pub(crate) fn new(engine: &Arc<Engine>, id: QueryId) -> Self {
        Self(Reader::new(engine, AnswerQueue(id), &engine.delivered))
    }

    /// Returns how the query ended, or `None` if it is still running.
    ///
    /// This always returns `Some` after [`next`](Self::next) has returned `None`.
    #[must_use]
    pub fn end(&self) -> Option<QueryEnd> {
        let state = self.0.engine.shared.lock();
        let end = state.queries.end(self.0.queue.0).cloned();
        end.or_else(|| (state.driver == DriverState::Stopped).then_some(QueryEnd::Stopped))
    }
}

impl fmt::Debug for Answers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answers").field("id", &self.0.queue.0).finish_non_exhaustive()
    }
}

/// Identifies the response buffer of a query.
struct AnswerQueue(QueryId);

impl Queue<Engine> for AnswerQueue {
    type Item = Answer;

    fn next(&self, engine: &Arc<Engine>) -> Option<Option<Answer>> {
        let State { queries, driver, .. } = &mut *engine.shared.lock();
        match queries.pop_answer(self.0) {
            None if queries.end(self.0).is_some() => Some(None),
            answer => driver.next_or_end(answer),
        }
    }

    fn close(&self, engine: &Engine) {
        engine.shared.command(|State { node, queries, .. }, _| {
            queries.close(self.0);
            node.cancel_query(self.0);
        });
    }
}
