//! Encoding of query drafts.

use super::Queries;
use super::message::Answer;
use crate::Instant;
use crate::transport::draft::QueryDraft;
use crate::wire::Writer;
use crate::wire::kind::{ANSWER, QUESTION};

impl Queries {
    /// Encodes a draft. A response that is no longer stored is skipped.
    pub(crate) fn write(&self, now: Instant, draft: &QueryDraft, writer: &mut Writer<'_>) {
        match draft {
            QueryDraft::Question { id } => {
                writer.put(QUESTION, &self.question(now, *id));
            }
            &QueryDraft::Refusal { id, history } => {
                let payload = &Answer::refusal_payload(history);
                writer.put(ANSWER, &Answer { id, declined: true, payload });
            }
            QueryDraft::Answer(question) => {
                if let Some(answer) = self.stored_response(question) {
                    let payload = answer.unwrap_or_default();
                    let declined = answer.is_none();
                    writer.put(ANSWER, &Answer { id: question.id, declined, payload });
                }
            }
        }
    }
}
