//! The publish/subscribe, query and call API of a node.

use core::time::Duration;

use crate::journal::Host;
use crate::membership::context::Context;
use crate::topics::Topics;
use crate::topics::query::call::max_call;
use crate::topics::query::max_query_payload;
use crate::{
    Address, CommandError, Instant, Node, NodeId, Order, QueryId, QuestionId, Targets, Topic,
};

/// **Publish/subscribe**: broadcasting to all members. If topics are not attached, commands return
/// [`CommandError::NotAttached`] and the other methods do nothing.
impl<A: Address> Node<A> {
    /// Publishes a message to all members, and returns its sequence number.
    ///
    /// This node also receives the message if it subscribes to the topic. The call does not wait for any receiver, and
    /// a node without peers reaches no one, so wait until the node has joined before you publish.
    ///
    /// This node retains the message for retransmission, for up to [`window`](crate::BroadcastConfig::window), and
    /// waits only [a limited time](crate::BroadcastConfig::window_bytes) for a slow member. A member that misses the
    /// message gets a [gap](crate::TopicEvent::Gap), unless every process that knew of the message has stopped. With
    /// [`Order::Fifo`], one publisher's messages on one topic are delivered in order. There is no ordering across
    /// publishers or topics.
    ///
    /// Messages published in a burst share datagrams. A payload larger than a datagram is fragmented. Congestion
    /// control limits the rate to what this node's uplink and most of its relays can carry, and a subscriber whose own
    /// link is too slow gets gaps.
    ///
    /// A burst waits in a send buffer of at least 768 small messages or fragments. A publisher that fills it can then
    /// add only what leaves soon, until it slows down. This node receives its own message when that leaves the buffer.
    /// If the node has to begin a new generation meanwhile, buffered messages get new numbers.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload exceeds
    ///   [`BroadcastConfig::max_payload`](crate::BroadcastConfig::max_payload).
    /// - [`CommandError::Busy`] if the send buffer or the [retransmit buffer](crate::BroadcastConfig::window_bytes) is
    ///   full. Retry after [`TopicEvent::Ready`](crate::TopicEvent::Ready), and also after
    ///   [`Event::Lagged`](crate::Event::Lagged), because a full event queue drops `Ready`.
    /// - [`CommandError::Stopped`] if this node has stopped.
    pub fn publish(
        &mut self,
        now: Instant,
        topic: Topic,
        payload: &[u8],
        order: Order,
    ) -> Result<u64, CommandError> {
        self.command_topics(now, |topics, cx| topics.broadcast.publish(cx, topic, payload, order))
    }

    /// Subscribes to a topic. Its messages and gaps are reported as [`TopicEvent`](crate::TopicEvent)s from now on.
    ///
    /// Messages published before this node started are not replayed. Message ages are estimates, however, so a new node
    /// may get a message or a gap from just before its start. It may get older ones if a forwarding member was paused,
    /// or if its own wall clock stepped forward.
    pub fn subscribe(&mut self, topic: Topic) {
        if let Some(topics) = self.attached.topics.get_mut() {
            topics.broadcast.journal.subscribe(topic);
        }
    }

    /// Unsubscribes from a topic. The node still forwards the topic's messages to other members.
    pub fn unsubscribe(&mut self, topic: Topic) {
        if let Some(topics) = self.attached.topics.get_mut() {
            topics.broadcast.journal.unsubscribe(topic);
        }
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

/// **Queries and calls**: requests with responses. They are part of the topics protocol.
impl<A: Address> Node<A> {
    /// Sends a query to `targets`. The responses and the outcome are reported as [`QueryEvent`](crate::QueryEvent)s.
    ///
    /// The query finishes as soon as every target has responded, declined, left or died, or when `timeout` expires. The
    /// timeout is capped at 49 days. A member declines automatically if it does not [accept](Self::accept_queries) the
    /// topic. Each member's application receives the query at most once, and its response is retransmitted until it
    /// arrives, within the member's [limits](Self::accept_queries).
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload exceeds [`max_question`](Self::max_question).
    /// - [`CommandError::Busy`] if 64 queries are already open, or `queues.max_pending` if that is less.
    /// - [`CommandError::Stopped`] if this node has stopped.
    pub fn query(
        &mut self,
        now: Instant,
        topic: Topic,
        payload: &[u8],
        targets: &Targets,
        timeout: Duration,
    ) -> Result<QueryId, CommandError> {
        self.command_topics(now, |topics, cx| {
            topics.queries.ask(cx, topic, payload, targets, timeout, cx.timeout())
        })
    }

    /// Makes an RPC to one member, which may be this node.
    ///
    /// A call is a query with a single target, and is reported by the same events on both sides. Its payload and its
    /// response may each be up to [`max_frame`](crate::RequestsConfig::max_frame) bytes.
    ///
    /// The member's application receives the call at most once, even if it restarts. The member keeps its response
    /// until the caller has it, and recognises duplicates within its [limits](Self::accept_queries). Concurrent calls
    /// are not ordered.
    ///
    /// A call finishes without a response if the member declines, dies, leaves or restarts, or if `timeout` expires. It
    /// may still have been handled in that case. Calls in progress delay [`leave`](Self::leave) on both sides.
    ///
    /// A leaving member [refuses](crate::QueryEvent::Refused) new calls, except its own. It still accepts queries.
    ///
    /// # Limits
    ///
    /// A call waits in a queue while the link is congested, or one of these limits is reached. That counts towards
    /// `timeout`. Under overload the newest goes first, so that only the excess times out.
    ///
    /// | Scope | All calls | Calls above [`max_question`](Self::max_question), which use a stream |
    /// | --- | --- | --- |
    /// | one topic on one member | 96 open calls, or three for each unused one of the 128 | 4 MiB of open calls |
    /// | one member | 128 open calls | 16 requests or 1 MiB in flight per [size class](crate::RequestInfo::size_class) |
    /// | this node | 1,024 open calls | [`max_in_flight`](crate::RequestsConfig::max_in_flight) |
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload exceeds [`max_call`](Self::max_call).
    /// - [`CommandError::UnknownMember`] or [`CommandError::NotLive`] if `to` is not a live member.
    /// - [`CommandError::Busy`] if the queue is [full](Self::lift_queue_limit).
    /// - [`CommandError::Stopped`] if this node has stopped.
    #[doc(alias = "rpc")]
    pub fn call(
        &mut self,
        now: Instant,
        to: NodeId,
        topic: Topic,
        payload: &[u8],
        timeout: Duration,
    ) -> Result<QueryId, CommandError> {
        self.command_outgoing(now, |outgoing, queries, cx| {
            outgoing.call(
                cx,
                queries.ok_or(CommandError::NotAttached)?,
                to,
                topic,
                payload,
                timeout,
            )
        })
    }

    /// Returns the maximum payload size of a [query](Self::query), and of a call that is sent as a datagram.
    ///
    /// By default, this is 1,050 bytes, which is 150 less than
    /// [`datagram_budget`](crate::Config::datagram_budget).
    #[must_use]
    pub fn max_question(&self) -> usize {
        max_query_payload(self.config())
    }

    /// Returns the maximum payload size of a [call](Self::call).
    ///
    /// This is [`max_frame`](crate::RequestsConfig::max_frame), or [`max_question`](Self::max_question) if requests are
    /// disabled.
    #[must_use]
    pub fn max_call(&self) -> usize {
        max_call(self.config())
    }

    /// Cancels an outgoing query or call immediately, without reporting an event.
    ///
    /// Members that have not responded are notified of the cancellation. The notification starts with the next input or
    /// timeout, because it needs the current time.
    pub fn cancel_query(&mut self, id: QueryId) {
        let was_queued = self.attached.outgoing.get_mut().is_some_and(|it| it.cancel_call(id));
        if !was_queued && let Some(topics) = self.attached.topics.get_mut() {
            topics.queries.cancel(&mut self.membership.cx(), id);
        }
        self.next_deadline = self.compute_deadline();
    }

    /// Accepts queries and calls on a topic, and reports them as [`QueryEvent::Asked`](crate::QueryEvent::Asked).
    ///
    /// The application must [`answer`](Self::answer) or [`decline`](Self::decline) each one.
    ///
    /// Up to 1,024 queries and calls may await a response. Calls are limited to 512 per topic and 768 in total, plus an
    /// eighth for members that have none open. Their payloads are limited to 16 MiB per topic or member, and 32 MiB in
    /// total. Beyond these limits, up to 8,192 wait and are admitted round-robin by sender. Senders retry the rest.
    ///
    /// A duplicate is recognised while its sender waits and for a minute afterwards, among the last 12,288 finished
    /// calls and 4,096 queries. A lost response to a query is retransmitted if it is among the last 1,024.
    pub fn accept_queries(&mut self, topic: Topic) {
        if let Some(topics) = self.attached.topics.get_mut() {
            topics.queries.accept(topic);
        }
    }

    /// Stops accepting queries and calls on a topic. They are declined automatically from now on.
    pub fn refuse_queries(&mut self, topic: Topic) {
        if let Some(topics) = self.attached.topics.get_mut() {
            topics.queries.refuse(topic);
        }
    }

    /// Responds to a query or call.
    ///
    /// The response to a call, and any that needs a stream, waits in the same queue as this node's [calls](Self::call).
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the response exceeds 64 KiB for a query, or
    ///   [`max_frame`](crate::RequestsConfig::max_frame) for a [call](Self::call). If requests are disabled, it must
    ///   fit in one datagram.
    /// - [`CommandError::QuestionOver`] if the sender is no longer waiting, or this node has already responded.
    /// - [`CommandError::Busy`] if that queue is [full](Self::lift_queue_limit).
    /// - [`CommandError::Stopped`] if this node has stopped.
    pub fn answer(
        &mut self,
        now: Instant,
        question: QuestionId,
        answer: &[u8],
    ) -> Result<(), CommandError> {
        self.respond(now, question, Some(answer))
    }

    /// Declines a query or call, so that its sender stops waiting for this node.
    ///
    /// # Errors
    ///
    /// Returns [`CommandError::QuestionOver`] or [`CommandError::Stopped`], as [`answer`](Self::answer) does.
    pub fn decline(&mut self, now: Instant, question: QuestionId) -> Result<(), CommandError> {
        self.respond(now, question, None)
    }

    fn respond(
        &mut self,
        now: Instant,
        question: QuestionId,
        response: Option<&[u8]>,
    ) -> Result<(), CommandError> {
        self.command_outgoing(now, |outgoing, queries, cx| {
            outgoing.answer(cx, queries.ok_or(CommandError::NotAttached)?, question, response)
        })
    }
}
