//! Large responses that wait for request capacity.

use gossip_core::{CommandError, Instant, NodeId, QuestionId};

use crate::Node;
use crate::clock::NEVER;
use crate::wait::backlog::{Backlog, Blocked};

/// Queued response bytes at which further queries from their recipients are held back from the application.
const MAX_BYTES: usize = 16 << 20;

/// The queued responses by recipient. They need no deadline, because the core rejects a response to an expired query.
#[derive(Debug, Default)]
pub(crate) struct WaitingAnswers {
    waiting: Backlog<NodeId, (QuestionId, Vec<u8>)>,
    bytes: usize,
}

impl WaitingAnswers {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= MAX_BYTES
    }

    pub(crate) fn holds_back(&self, asker: NodeId) -> bool {
        self.is_full() && self.waiting.has_waiting(asker)
    }

    /// Sends a response, or queues it until there is capacity.
    pub(crate) fn answer(
        &mut self,
        node: &mut Node,
        now: Instant,
        asker: NodeId,
        question: QuestionId,
        answer: &[u8],
    ) -> Result<(), CommandError> {
        match node.answer(now, question, answer) {
            Err(CommandError::Busy) => {
                self.bytes += answer.len();
                self.waiting.push(asker, NEVER, (question, answer.to_vec()));
                Ok(())
            }
            answered => answered,
        }
    }

    /// Sends the next queued response that has capacity, or drops it if its query has ended. Returns whether there was
    /// one.
    pub(crate) fn start_next(&mut self, node: &mut Node, now: Instant) -> bool {
        let next = self.waiting.start_next(|asker, _, (question, answer)| {
            Blocked::check_requests(node, asker)?;
            match node.answer(now, *question, answer) {
                Err(CommandError::Busy) => Err(Blocked::UpTo(asker)),
                _ => Ok(answer.len()),
            }
        });
        let Some(started) = next else { return false };
        self.bytes -= started.outcome;
        true
    }
}
