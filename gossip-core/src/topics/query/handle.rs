//! Incoming queries and responses, and the queries that are broadcast.

use alloc::vec::Vec;

use super::message::{QueryMessage, Question};
use crate::member::Group;
use crate::membership::Membership;
use crate::topics::Topics;
use crate::transport::draft::{DirectDraft, Draft, QueryDraft};
use crate::transport::source::{Reply, Source, Via};
use crate::{Address, NodeId, Order, Topic};

impl Topics {
    /// Publishes the questions for all members, and handles those that are waiting or that others have published.
    pub(crate) fn exchange_questions<A: Address>(&mut self, base: &mut Membership<A>) {
        self.queries.serve_waiting(&mut base.cx());
        while !self.queries.unpublished.is_empty() {
            let id = self.queries.unpublished.remove(0);
            self.publish_question(base, id);
        }
        for (from, whole) in core::mem::take(&mut self.broadcast.journal.questions) {
            self.on_broadcast_question(base, from, whole.age, &whole.payload.into_vec());
        }
    }

    /// Publishes a question, or that a query is over.
    fn publish_question<A: Address>(&mut self, base: &mut Membership<A>, id: u32) {
        let question = self.queries.question(base.state.now, id);
        let is_over = question.timeout == 0;
        let Ok(question) = postcard::to_extend(&question, Vec::new()) else { return };
        let cx = &mut base.cx();
        let published = self.broadcast.publish(cx, Topic::QUERIES, &question, Order::None);
        // If a question cannot leave now, the members are asked one by one later, as if it got lost. A cancellation is
        // sent only once.
        if published.is_err() && is_over {
            for slot in cx.table.peers(Group::Topics) {
                cx.send(slot.member.id, QueryDraft::Question { id });
            }
        }
    }

    /// Handles a question that came as a message to all members, perhaps long after it was asked. This node
    /// asks itself in another way.
    fn on_broadcast_question<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        from: NodeId,
        age: u32,
        bytes: &[u8],
    ) {
        if let Ok(question) = Question::read(bytes)
            && from != base.local_id()
        {
            let timeout = question.timeout.saturating_sub(age);
            let question = Question { timeout, call: None, ..question };
            self.queries.on_question(&mut base.cx(), from, question);
        }
    }

    /// Handles a question or an answer, whatever address it comes from: a host may send from another one than it
    /// claims. An answer counts by the number of its question, and this node answers to the claimed address.
    pub(crate) fn on_query_message<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        message: QueryMessage<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let Some(from) = source.member else { return };
        match message {
            QueryMessage::Question(question) => {
                if !source.is_verified {
                    base.cx().reset_backoff(&from);
                }
                let is_taken = self.queries.on_question(&mut base.cx(), from, question);
                if is_taken && source.via == Via::Request {
                    reply.push(Draft::Direct(DirectDraft::Ack { nonce: question.id }));
                }
            }
            QueryMessage::Answer(answer) => {
                self.queries.on_answer(&mut base.cx(), from, answer);
            }
        }
    }
}
