//! The API for reliable sends, and the connection between a node and its [queue](crate::outgoing).

use core::time::Duration;

use super::attached::Attached;
use crate::membership::context::Context;
use crate::outgoing::Outgoing;
use crate::topics::query::Queries;
use crate::transport::requests::OperationId;
use crate::{Address, CommandError, Delivery, Instant, Node, NodeId, QueryId, SendId};

/// **Direct messages**: best-effort and reliable delivery to one member.
impl<A: Address> Node<A> {
    /// Sends `payload` to another member, which receives it as
    /// [`MessageEvent::Received`](crate::MessageEvent::Received).
    ///
    /// [`Delivery::Datagram`] is best effort: the payload can be lost without either side being notified.
    /// [`Delivery::Request`] is a [reliable send](Self::send_reliable) with a timeout of `requests.timeout`, which ends
    /// at the first refusal. Neither mode preserves the order of payloads.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload exceeds [`max_payload`](Self::max_payload).
    /// - [`CommandError::UnknownMember`], [`CommandError::NotLive`] or [`CommandError::Ourselves`] if `to` is not a
    ///   live peer.
    /// - [`CommandError::RequestsDisabled`] for [`Delivery::Request`] if requests are disabled.
    /// - [`CommandError::Busy`] if too many sends are unfinished or too many datagrams are queued.
    /// - [`CommandError::Stopped`] if this node has stopped.
    pub fn send(
        &mut self,
        now: Instant,
        to: NodeId,
        payload: &[u8],
        delivery: Delivery,
    ) -> Result<SendId, CommandError> {
        match delivery {
            Delivery::Datagram => self.command(now, |base, _| base.send_datagram(to, payload)),
            Delivery::Request => {
                self.command_outgoing(now, |outgoing, _, cx| outgoing.send(cx, to, payload, None))
            }
        }
    }

    /// Sends `payload` over a stream, and delivers it at most once.
    ///
    /// The send ends with [`Delivered`](crate::MessageEvent::Delivered) or [`Failed`](crate::MessageEvent::Failed)
    /// within `timeout`. It waits in the same queue as [calls](Self::call), while 16 sends or 1 MiB of its
    /// [size class](crate::RequestInfo::size_class) are in flight to that member, or fewer if the link is congested.
    ///
    /// It is retried if its connection fails or the member refuses it. Once an attempt may have arrived, the retries
    /// end after [`max_timeout`](crate::RequestsConfig::max_timeout), or when the member restarts. An attempt lasts at
    /// least `requests.timeout`, so a payload may arrive after a shorter timeout.
    ///
    /// It fails at once when its member leaves, or is dead and refuses connections. Any other death may be refuted, so
    /// the send continues for up to `requests.timeout`.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`send`](Self::send), but `Busy` only if the queue is full.
    pub fn send_reliable(
        &mut self,
        now: Instant,
        to: NodeId,
        payload: &[u8],
        timeout: Duration,
    ) -> Result<SendId, CommandError> {
        self.command_outgoing(now, |outgoing, _, cx| outgoing.send(cx, to, payload, Some(timeout)))
    }

    /// Returns the maximum payload size for [`send`](Self::send).
    ///
    /// By default, this is 1,118 bytes for a datagram and 1,048,494 bytes for a reliable send.
    ///
    /// # Errors
    ///
    /// Returns [`CommandError::RequestsDisabled`] for [`Delivery::Request`] if requests are disabled.
    pub fn max_payload(&self, delivery: Delivery) -> Result<usize, CommandError> {
        delivery.max_payload(self.config())
    }
}

/// **The queue** of calls, responses and reliable sends: hooks for a driver whose callers wait for their outcomes.
impl<A: Address> Node<A> {
    /// Lets calls, responses and [`send_reliable`](Self::send_reliable) queue without a limit.
    ///
    /// Otherwise they fail with [`Busy`](CommandError::Busy) while the queue holds
    /// [`max_in_flight`](crate::RequestsConfig::max_in_flight) times `max_frame` bytes, 64 MiB by default. The adapters
    /// call this, because each of their operations has a caller that waits.
    pub fn lift_queue_limit(&mut self) {
        self.attach_outgoing();
        if let Some(outgoing) = self.attached.outgoing.get_mut() {
            outgoing.is_unbounded = true;
        }
    }

    /// Ends a call if it has not been sent yet.
    pub fn withdraw_call(&mut self, now: Instant, id: QueryId) {
        self.withdraw(now, OperationId::Call(id.0));
    }

    /// Ends a reliable send if it cannot have arrived yet. Any other continues until its member refuses it.
    pub fn withdraw_send(&mut self, now: Instant, id: SendId) {
        self.withdraw(now, OperationId::Send(id));
    }

    /// Returns whether a call has yet to be sent. After [`Event::Lagged`](crate::Event::Lagged), its events still come.
    #[must_use]
    pub fn is_call_queued(&self, id: QueryId) -> bool {
        self.attached.outgoing.get().is_some_and(|it| it.will_report(OperationId::Call(id.0)))
    }

    /// Returns whether a reliable send has yet to end. After [`Event::Lagged`](crate::Event::Lagged), its events still
    /// come.
    #[must_use]
    pub fn is_send_pending(&self, id: SendId) -> bool {
        self.attached.outgoing.get().is_some_and(|it| it.will_report(OperationId::Send(id)))
    }

    /// Returns whether 16 MiB of responses are queued, including some for this member.
    ///
    /// The application should then leave that member's further calls for later.
    #[must_use]
    pub fn has_response_backlog(&self, caller: NodeId) -> bool {
        self.attached.outgoing.get().is_some_and(|outgoing| outgoing.holds_back(caller))
    }

    fn withdraw(&mut self, now: Instant, id: OperationId) {
        // A stopped node has no operations.
        let _ = self.command_outgoing(now, |outgoing, _, cx| {
            outgoing.withdraw(cx, id);
            Ok(())
        });
    }

    /// Runs a command of the queue. It gets the queries if topics are attached.
    pub(super) fn command_outgoing<T>(
        &mut self,
        now: Instant,
        command: impl FnOnce(
            &mut Outgoing,
            Option<&mut Queries>,
            &mut Context<'_, A>,
        ) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        self.advance(now);
        self.membership.ensure_running()?;
        self.attach_outgoing();
        let outgoing = self.attached.outgoing.get_mut().ok_or(CommandError::NotAttached)?;
        let queries = self.attached.topics.get_mut().map(|topics| &mut *topics.queries);
        let outcome = command(outgoing, queries, &mut self.membership.cx());
        self.run_effects();
        outcome
    }

    fn attach_outgoing(&mut self) {
        if self.attached.outgoing.get().is_none() {
            self.attached.outgoing =
                Attached::new(Outgoing::new(&self.membership.state, self.wall_clock));
            self.serve_queue = Self::serve_outgoing;
        }
    }

    /// Serves the queue. Returns whether it had any work.
    fn serve_outgoing(&mut self) -> bool {
        let Some(outgoing) = self.attached.outgoing.get_mut() else { return false };
        let state = &mut self.membership.state;
        let queries = self.attached.topics.get().map(|topics| &*topics.queries);
        if state.is_stopped || !outgoing.is_due(state.now, queries) {
            return false;
        }
        // Mutable access discards the cached deadline of the queries, so an idle queue avoids it.
        let is_needed = queries.is_some_and(Queries::has_reports) || outgoing.has_waiting();
        let topics = self.attached.topics.get_mut().filter(|_| is_needed);
        outgoing.serve(&mut state.cx(), topics.map(|topics| &mut *topics.queries));
        true
    }
}
