//! Queries: commands, and what arrives.

use alloc::vec::Vec;
use core::time::Duration;

use super::message::{Message, Question};
use crate::journal::Host;
use crate::node::Node;
use crate::transport::draft::QueryDraft;
use crate::transport::source::Source;
use crate::wire::take;
use crate::{Address, CommandError, Instant, NodeId, Order, QueryId, QuestionId, Targets, Topic};

impl<A: Address> Node<A> {
    /// Asks members a question on a topic. [`QueryEvent`](crate::QueryEvent)s bring the answers and the
    /// end: after `timeout` at the latest, at most 49 days, and as soon as each member has answered,
    /// declined, left or died. A member that does not accept the topic declines.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload does not fit into a datagram.
    /// - [`CommandError::Busy`] if 64 queries are open.
    /// - [`CommandError::Stopped`].
    pub fn query(
        &mut self,
        now: Instant,
        topic: Topic,
        payload: &[u8],
        targets: &Targets,
        timeout: Duration,
    ) -> Result<QueryId, CommandError> {
        self.advance(now);
        self.ensure_running()?;
        let cx = &mut self.state.cx();
        let times = (timeout, cx.timeout());
        let asked = self.queries.ask(cx, topic, payload, targets, times);
        self.run_effects();
        asked
    }

    /// Ends a query of this node at once, without an event. The members that have not answered hear that it
    /// is over, from the next input or deadline on: only these tell the time, from which messages age.
    pub fn cancel_query(&mut self, id: QueryId) {
        self.queries.cancel(&mut self.state.cx(), id);
        self.next_deadline = self.compute_deadline();
    }

    /// Reports the questions on a topic from now on, as [`QueryEvent::Asked`](crate::QueryEvent::Asked).
    /// The application answers or declines each.
    pub fn accept_queries(&mut self, topic: Topic) {
        self.queries.accept(topic);
    }

    /// Declines all questions on a topic from now on.
    pub fn refuse_queries(&mut self, topic: Topic) {
        self.queries.refuse(topic);
    }

    /// Returns whether the asker of a question waits for the answer of this node. An application that is behind
    /// need not begin with one that nobody waits for.
    #[must_use]
    pub fn is_question_open(&self, now: Instant, question: &QuestionId) -> bool {
        self.queries.is_open(now, question)
    }

    /// Answers a question.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`]: more than 64 KiB, or without requests more than a datagram holds.
    /// - [`CommandError::QuestionOver`] if the asker waits no longer, or this node has answered.
    /// - [`CommandError::Busy`] if too many answers wait for their askers.
    /// - [`CommandError::Stopped`].
    pub fn answer(
        &mut self,
        now: Instant,
        question: QuestionId,
        answer: &[u8],
    ) -> Result<(), CommandError> {
        self.answer_or_decline(now, question, Some(answer))
    }

    /// Tells the asker of a question that this node has no answer.
    ///
    /// # Errors
    ///
    /// [`CommandError::QuestionOver`] or [`CommandError::Stopped`], as for [`answer`](Self::answer).
    pub fn decline(&mut self, now: Instant, question: QuestionId) -> Result<(), CommandError> {
        self.answer_or_decline(now, question, None)
    }

    fn answer_or_decline(
        &mut self,
        now: Instant,
        question: QuestionId,
        answer: Option<&[u8]>,
    ) -> Result<(), CommandError> {
        self.advance(now);
        self.ensure_running()?;
        let answered = self.queries.answer(&mut self.state.cx(), question, answer);
        self.run_effects();
        answered
    }

    /// Publishes the questions for all members, and handles those that others have published.
    pub(crate) fn exchange_questions(&mut self) {
        while !self.queries.unpublished.is_empty() {
            let id = self.queries.unpublished.remove(0);
            self.ask_all(id);
        }
        if !self.broadcast.journal.questions.is_empty() {
            for (from, whole) in core::mem::take(&mut self.broadcast.journal.questions) {
                self.on_question_to_all(from, whole.age, &whole.payload.into_vec());
            }
        }
    }

    /// Publishes a question, or that a query is over.
    fn ask_all(&mut self, id: u32) {
        let question = self.queries.question(self.state.now, id);
        let is_over = question.timeout == 0;
        let Ok(question) = postcard::to_extend(&question, Vec::new()) else { return };
        let cx = &mut self.state.cx();
        let published = self.broadcast.publish(cx, Topic::QUERIES, &question, Order::None);
        // If a question cannot leave now, the members are asked one by one later, as if it got lost. Its end
        // is told only once.
        if published.is_err() && is_over {
            for slot in cx.table.live() {
                cx.send(slot.member.id, QueryDraft::Question { id });
            }
        }
    }

    /// Handles a question that came as a message to all members, perhaps long after it was asked. This node
    /// asks itself in another way.
    fn on_question_to_all(&mut self, from: NodeId, age: u32, bytes: &[u8]) {
        if let Ok(question) = take::<Question<'_>>(bytes)
            && from != self.local().id()
        {
            let timeout = question.timeout.saturating_sub(age);
            let question = Question { timeout, ..question };
            self.queries.on_question(&mut self.state.cx(), from, question);
        }
    }

    /// Handles a question or an answer, whatever address it comes from: a host may send from another one than it
    /// claims. An answer counts by the number of its question, and this node answers to the claimed address.
    pub(crate) fn on_query_message(&mut self, message: Message<'_>, source: &Source<'_, A>) {
        let Some(from) = source.member else { return };
        match message {
            Message::Question(question) => {
                self.queries.on_question(&mut self.state.cx(), from, question);
            }
            Message::Answer(answer) => {
                self.queries.on_answer(&mut self.state.cx(), from, answer);
            }
        }
    }
}
