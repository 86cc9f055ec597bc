//! Incoming queries and responses, and the queries that are broadcast.

use super::message::{QueryMessage, Question};
use crate::member::Group;
use crate::membership::Membership;
use crate::topics::Topics;
use crate::transport::draft::{DirectDraft, Draft, QueryDraft};
use crate::transport::source::{Reply, Source, Via};
use crate::{Address, NodeId, Order, Topic};

impl Topics {
    /// Delivers queued queries, publishes this node's broadcast queries, and handles those of other members.
    pub(crate) fn flush_queries<A: Address>(&mut self, base: &mut Membership<A>) {
        self.queries.serve_waiting(&mut base.cx());
        while !self.queries.unpublished.is_empty() {
            let id = self.queries.unpublished.remove(0);
            self.publish_query(base, id);
        }
        for (from, message) in core::mem::take(&mut self.broadcast.journal.queries) {
            self.on_broadcast_query(base, from, message.age, &message.payload);
        }
    }

    /// Broadcasts a query, or its cancellation if it has ended.
    fn publish_query<A: Address>(&mut self, base: &mut Membership<A>, id: u32) {
        let question = self.queries.question(base.state.now, id);
        let is_over = question.timeout == 0;
        let Ok(question) = postcard::to_vec(&question) else { return };
        let cx = &mut base.cx();
        let published = self.broadcast.publish(cx, Topic::QUERIES, &question, Order::None);
        // If the send buffer refuses a query, retries reach the members by unicast. A cancellation has no retries, so
        // it falls back to unicast immediately.
        if published.is_err() && is_over {
            for slot in cx.table.peers(Group::Topics) {
                cx.send(slot.member.id, QueryDraft::Question { id });
            }
        }
    }

    /// Handles a broadcast query that is `age` milliseconds old. This node's own queries are ignored, because they were
    /// delivered locally.
    fn on_broadcast_query<A: Address>(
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

    /// Handles a query or a response from any source address, because a host may not send from its advertised address.
    /// An incoming response must match a query id, and an outgoing response goes only to the advertised address.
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
                let is_accepted = self.queries.on_question(&mut base.cx(), from, question);
                if is_accepted && source.via == Via::Request {
                    reply.push(Draft::Direct(DirectDraft::Ack { nonce: question.id }));
                }
            }
            QueryMessage::Answer(answer) => {
                self.queries.on_answer(&mut base.cx(), from, answer);
            }
        }
    }
}
