//! The messages of queries that wait to be sent.

use super::Queries;
use super::message::{ANSWER, Answer, QUESTION};
use crate::Instant;
use crate::events::query::QuestionId;
use crate::wire::Writer;

/// A message of queries, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Draft {
    /// The question of a query, or that the query is over.
    Question {
        id: u32,
    },
    Answer(QuestionId),
}

impl Queries {
    /// Writes a draft, except an answer to a question that this node has forgotten.
    pub(crate) fn write(&self, now: Instant, draft: &Draft, writer: &mut Writer<'_>) {
        match draft {
            Draft::Question { id } => {
                writer.put(QUESTION, &self.question(now, *id));
            }
            Draft::Answer(question) => {
                if let Some(answer) = self.kept_answer(question) {
                    let payload = answer.unwrap_or_default();
                    let declined = answer.is_none();
                    writer.put(ANSWER, &Answer { id: question.id, declined, payload });
                }
            }
        }
    }
}
