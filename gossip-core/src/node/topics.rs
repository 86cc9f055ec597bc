//! The methods of a node for messages to all members, and for queries.

use core::time::Duration;

use crate::journal::Host;
use crate::membership::context::Context;
use crate::topics::Topics;
use crate::topics::query::call::max_call;
use crate::topics::query::max_question;
use crate::{
    Address, Bottleneck, CommandError, Instant, Node, NodeId, Order, QueryId, QuestionId, Targets,
    Topic,
};

/// Messages to all members. Without topics, commands return [`CommandError::NotAttached`] and the rest does nothing.
impl<A: Address> Node<A> {
    /// Publishes a message to all members, this node included if it subscribes to the topic. Returns
    /// the sequence number.
    ///
    /// The message reaches all members that stay live and reachable: this node keeps it until they have it. A
    /// payload that does not fit into a datagram leaves in several, as fast as members acknowledge them.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload exceeds
    ///   [`BroadcastConfig::max_payload`](crate::BroadcastConfig::max_payload).
    /// - [`CommandError::Busy`] if too much is not acknowledged yet, members still lack a
    ///   [window](crate::BroadcastConfig::window_bytes) of messages, or a large payload is leaving. [`TopicEvent::Ready`](crate::TopicEvent::Ready) follows when there is room again.
    /// - [`CommandError::Stopped`].
    pub fn publish(
        &mut self,
        now: Instant,
        topic: Topic,
        payload: &[u8],
        order: Order,
    ) -> Result<u64, CommandError> {
        self.command_topics(now, |topics, cx| topics.broadcast.publish(cx, topic, payload, order))
    }

    /// Reports the messages on a topic from now on, as [`TopicEvent`](crate::TopicEvent)s.
    pub fn subscribe(&mut self, topic: Topic) {
        if let Some(topics) = self.attached.topics.get_mut() {
            topics.broadcast.journal.subscribe(topic);
        }
    }

    /// Ends the reports of messages on a topic. The node still passes them on.
    pub fn unsubscribe(&mut self, topic: Topic) {
        if let Some(topics) = self.attached.topics.get_mut() {
            topics.broadcast.journal.unsubscribe(topic);
        }
    }

    /// Takes the next event if it is a message on a topic, without copying its payload. Returns `None` if another event
    /// is next, or none.
    ///
    /// For the highest rates of messages, call it before each [`poll_event`](Self::poll_event). That one returns all
    /// messages that this one has not taken.
    #[cfg(target_has_atomic = "ptr")]
    #[must_use = "a message is returned once"]
    pub fn poll_message(&mut self) -> Option<crate::TopicMessage> {
        use crate::events::Report;

        let events = &mut self.membership.state.events;
        let Report::Message(..) = events.peek()? else { return None };
        let Report::Message(origin, whole) = events.pop()? else { return None };
        let (topic, sequence, hops) = (whole.topic, whole.number, whole.hops);
        let payload = whole.payload.into_shared();
        Some(crate::TopicMessage { topic, origin, sequence, hops, payload })
    }

    fn command_topics<T>(
        &mut self,
        now: Instant,
        command: impl FnOnce(&mut Topics, &mut Context<'_, A>) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        self.advance(now);
        let topics = self.attached.topics.get_mut().ok_or(CommandError::NotAttached)?;
        self.membership.ensure_running()?;
        let outcome = command(topics, &mut self.membership.cx());
        self.run_effects();
        outcome
    }
}

/// Queries, which need topics as well.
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
        self.command_topics(now, |topics, cx| {
            topics.queries.ask(cx, topic, payload, targets, (timeout, cx.timeout()))
        })
    }

    /// Calls one member, which may be this node: a query whose question and answer may each have
    /// [`max_frame`](crate::RequestsConfig::max_frame) bytes. The same events report it on both sides.
    ///
    /// The member's application gets the question at most once. The call ends without an answer if the member dies,
    /// leaves or restarts, or after `timeout`; it may have been handled all the same. Calls in progress delay
    /// [`leave`](Self::leave) on both sides.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] with the limit, which is that of a query if requests are disabled.
    /// - [`CommandError::UnknownMember`] or [`CommandError::NotLive`].
    /// - [`CommandError::Busy`] if there is a [bottleneck](Self::call_bottleneck). Try again after a call or a request
    ///   has ended.
    /// - [`CommandError::Stopped`].
    pub fn call(
        &mut self,
        now: Instant,
        to: NodeId,
        topic: Topic,
        payload: &[u8],
        timeout: Duration,
    ) -> Result<QueryId, CommandError> {
        self.command_topics(now, |topics, cx| {
            topics.queries.call(cx, to, topic, payload, (timeout, cx.timeout()))
        })
    }

    /// Returns what a [call](Self::call) of `len` bytes has to wait for, if anything.
    ///
    /// | bottleneck | for each call | for one that exceeds [`max_question`](Self::max_question) |
    /// |---|---|---|
    /// | topic | 32 open calls | 4 MiB of open calls |
    /// | member | 128 open calls | 1 MiB of calls in flight, or [requests](Self::request_bottleneck) |
    /// | node | 1,024 open calls | [requests](Self::request_bottleneck) |
    #[must_use]
    pub fn call_bottleneck(&self, to: NodeId, topic: Topic, len: usize) -> Option<Bottleneck> {
        let state = (self.config(), &self.membership.state.transport.requests);
        self.attached.topics.get()?.queries.free_slot(state, (to, topic), len).err()
    }

    /// Returns the largest payload of a [query](Self::query), and of a call that travels in a datagram.
    #[must_use]
    pub fn max_question(&self) -> usize {
        max_question(self.config())
    }

    /// Returns the largest payload of a [call](Self::call).
    #[must_use]
    pub fn max_call(&self) -> usize {
        max_call(self.config())
    }

    /// Ends a query or call of this node at once, without an event. The members that have not answered hear that it
    /// is over, from the next input or deadline on: only these tell the time, from which messages age.
    pub fn cancel_query(&mut self, id: QueryId) {
        if let Some(topics) = self.attached.topics.get_mut() {
            topics.queries.cancel(&mut self.membership.cx(), id);
        }
        self.next_deadline = self.compute_deadline();
    }

    /// Reports the questions on a topic from now on, as [`QueryEvent::Asked`](crate::QueryEvent::Asked).
    /// The application answers or declines each.
    pub fn accept_queries(&mut self, topic: Topic) {
        if let Some(topics) = self.attached.topics.get_mut() {
            topics.queries.accept(topic);
        }
    }

    /// Declines all questions on a topic from now on.
    pub fn refuse_queries(&mut self, topic: Topic) {
        if let Some(topics) = self.attached.topics.get_mut() {
            topics.queries.refuse(topic);
        }
    }

    /// Returns whether the asker of a question waits for the answer of this node. An application that is behind
    /// need not begin with one that nobody waits for.
    #[must_use]
    pub fn is_question_open(&self, now: Instant, question: &QuestionId) -> bool {
        self.attached.topics.get().is_some_and(|topics| topics.queries.is_open(now, question))
    }

    /// Answers a question.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`]: more than 64 KiB, or than [`max_frame`](crate::RequestsConfig::max_frame) for a
    ///   [call](Self::call), or without requests more than a datagram holds.
    /// - [`CommandError::QuestionOver`] if the asker waits no longer, or this node has answered.
    /// - [`CommandError::Busy`] if the answer needs a stream, and too many answers or requests are in
    ///   flight. Try again after a request has ended.
    /// - [`CommandError::Stopped`].
    pub fn answer(
        &mut self,
        now: Instant,
        question: QuestionId,
        answer: &[u8],
    ) -> Result<(), CommandError> {
        self.command_topics(now, |topics, cx| topics.queries.answer(cx, question, Some(answer)))
    }

    /// Tells the asker of a question that this node has no answer.
    ///
    /// # Errors
    ///
    /// [`CommandError::QuestionOver`] or [`CommandError::Stopped`], as for [`answer`](Self::answer).
    pub fn decline(&mut self, now: Instant, question: QuestionId) -> Result<(), CommandError> {
        self.command_topics(now, |topics, cx| topics.queries.answer(cx, question, None))
    }
}
