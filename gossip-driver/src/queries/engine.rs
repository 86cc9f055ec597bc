//! Queries: asking members, and the questions of others.

use std::time::Duration;

use gossip_core::{CommandError, Instant, QueryEvent, QueryId, QuestionId, Targets, Topic};

use super::queues::QueuedQuestion;
use crate::node::engine::{Engine, State};
use crate::shared::DriverState;
use crate::trace::Entry;

impl State {
    /// Passes an event of queries on to its reader.
    pub(crate) fn deliver_query(&mut self, event: QueryEvent, now: Instant) {
        match event {
            QueryEvent::Asked { question: id, topic, from, payload } => {
                if let Some(id) = self.queries.asked(topic, QueuedQuestion { id, from, payload }) {
                    self.log.push(Entry::QuestionDeclined(topic));
                    // Its asker may wait no longer.
                    let _ = self.node.decline(now, id);
                }
            }
            QueryEvent::Answered { id, from, payload } => self.queries.answered(id, from, payload),
            QueryEvent::Finished { id, answered, declined, silent } => {
                self.queries.finished(id, answered, declined, silent);
            }
            _ => {}
        }
    }

    /// Ends all queries, since the node has lost events: answers may be missing.
    pub(crate) fn end_queries(&mut self) {
        for id in self.queries.lost() {
            self.node.cancel_query(id);
        }
    }
}

impl Engine {
    pub(crate) fn ask(
        &self,
        topic: Topic,
        payload: &[u8],
        targets: &Targets,
        timeout: Duration,
    ) -> Result<QueryId, CommandError> {
        self.shared.command(|State { node, driver, queries, .. }, now| match driver {
            DriverState::Running | DriverState::Leaving => {
                let asked = node.query(now, topic, payload, targets, timeout);
                asked.inspect(|id| queries.open(*id))
            }
            DriverState::Stopping | DriverState::Stopped => Err(CommandError::Stopped),
        })
    }

    /// Answers a question, or declines.
    pub(crate) fn answer(
        &self,
        question: QuestionId,
        answer: Option<&[u8]>,
    ) -> Result<(), CommandError> {
        self.command_node(|node, now| match answer {
            Some(answer) => node.answer(now, question, answer),
            None => node.decline(now, question),
        })
    }
}
