//! The engine's part of outgoing and incoming queries.

use gossip_core::{Instant, QueryEvent, Timeout};

use super::State;
use crate::queues::queries::QueuedQuestion;
use crate::warnings::dropped::DropReason;

impl State {
    /// Passes a query event to its call or receiver.
    pub(crate) fn deliver_query(&mut self, event: QueryEvent, now: Instant) {
        let Some(event) = self.callers.on_query(&self.node, now, event) else { return };
        self.has_delivered = true;
        match event {
            QueryEvent::Asked { question: id, topic, from, payload } => {
                self.queries.drop_ended(topic, |id| self.node.is_question_open(now, id));
                let deadline = self.node.question_deadline(&id).unwrap_or(now);
                let timeout = Timeout { start: now, deadline };
                let question = QueuedQuestion { id, from, payload, timeout };
                if let Some(id) = self.queries.asked(topic, question) {
                    self.count_drops(now, DropReason::SlowResponder, 1);
                    // The sender may have stopped waiting.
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

    /// Ends all queries after the node has lost events, which may include responses.
    pub(crate) fn end_queries(&mut self) {
        for id in self.queries.lost() {
            self.node.cancel_query(id);
        }
    }
}
