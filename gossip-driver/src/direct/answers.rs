//! Large responses that wait for request capacity.

use gossip_core::events::QuestionId;
use gossip_core::{CommandError, Instant, NodeId};

use crate::Node;
use crate::wait::{Backlog, Blocked, Timeout};

/// Queued response bytes at which further queries from their recipients are held back from the application.
const MAX_BYTES: usize = 16 << 20;

/// The queued responses by recipient.
#[derive(Default)]
pub(crate) struct WaitingAnswers {
    waiting: Backlog<NodeId, (QuestionId, Vec<u8>)>,
    bytes: usize,
    /// The responses in flight that have waited, with their deadlines. No event reports that one has timed out.
    started: Vec<(NodeId, QuestionId, Instant)>,
}

impl WaitingAnswers {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= MAX_BYTES
    }

    /// Returns whether so many responses are queued that this member's queries should be held back.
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
                let deadline = node.question_deadline(&question).unwrap_or(now);
                let timeout = Timeout { start: now, deadline };
                self.waiting.push(asker, timeout, (question, answer.to_vec()));
                Ok(())
            }
            answered => answered,
        }
    }

    /// Sends the next queued response that has capacity, or drops it if its query has ended. Returns whether there was
    /// one.
    pub(crate) fn start_next(&mut self, node: &mut Node, now: Instant) -> bool {
        self.started.retain(|&(asker, question, deadline)| {
            if deadline <= now {
                self.waiting.on_timeout(now, asker);
            }
            now < deadline && node.question_deadline(&question).is_some()
        });
        if let Some((_, (_, answer))) = self.waiting.pop_expired(now) {
            self.bytes -= answer.len();
            return true;
        }
        let next = self.waiting.start_next(now, |asker, deadline, (question, answer)| {
            match node.answer(now, *question, answer) {
                Err(CommandError::Busy) => Err(Blocked::by_requests(node, asker, asker)),
                _ => {
                    self.started.push((asker, *question, deadline));
                    Ok(answer.len())
                }
            }
        });
        let Some(started) = next else { return false };
        self.bytes -= started.outcome;
        true
    }
}
