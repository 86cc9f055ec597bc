//! The sending side of calls, responses and reliable sends: one queue, and one congestion window per member.
//!
//! An *operation* starts when its member's [window](window) and the [fixed limits](crate::transport::slots) allow.
//! Until then it waits in its [`Lane`] of the [queue]. Retransmissions take the same way, and go first. Probes, acks,
//! leases and small queries bypass all this.
//!
//! | Event | Rule |
//! | --- | --- |
//! | A connection fails, or a send is refused. | The operation returns to its lane, which [backs off](link). |
//! | A member dies. | Its sends wait `requests.timeout` for a refutation, unless it refuses connections. The rest ends. |
//! | A member leaves. | All its operations end. |
//! | A member restarts. | The sends end that it may have received. |
//!
//! A node attaches this protocol when it first needs it, so other programs do not link it.

mod end;
mod link;
mod links;
mod queue;
mod rtt;
mod sequence;
mod start;
mod window;

use alloc::vec::Vec;
use core::time::Duration;

use links::Links;
pub use queue::Timeout;
use queue::{Operation, Queue, Stage};
use sequence::Sequences;

use crate::events::query::{QueryId, QuestionId};
use crate::membership::Membership;
use crate::membership::context::{Context, State};
use crate::membership::detector::message::Ack;
use crate::membership::direct::message::{Payload, Sender};
use crate::membership::protocol::{Notice, Protocol};
use crate::time::WallTime;
use crate::topics::query::Queries;
use crate::transport::draft::Draft;
use crate::transport::lane::Lane;
use crate::transport::requests::OperationId;
use crate::transport::slots::{Traffic, Usage};
use crate::wire::Writer;
use crate::{Address, CommandError, Delivery, Instant, NodeId, SendId, Topic, time};

/// Bytes of queued responses at which the application should take no further calls from their recipients.
const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// The unfinished operations of one node.
#[derive(Clone, Debug)]
pub(crate) struct Outgoing {
    queue: Queue,
    links: Links,
    sequences: Sequences,
    /// Whether the queue accepts any number of operations that a caller waits for.
    pub(crate) is_unbounded: bool,
    /// Whether an operation has ended, or a limit has changed, since the lanes were last served.
    may_have_room: bool,
    /// When the first lane can continue that only waits for time to pass.
    resume_at: Option<Instant>,
    /// Until when operations cannot end, because their events would overflow the event queue.
    stalled_until: Instant,
}

impl Outgoing {
    pub(crate) fn new<A>(state: &State<A>, wall_clock: WallTime) -> Self {
        let secret = state.table.secret;
        Self {
            queue: Queue::new(secret),
            links: Links::new(secret, wall_clock),
            sequences: Sequences::default(),
            is_unbounded: false,
            may_have_room: false,
            resume_at: None,
            stalled_until: Instant::ORIGIN,
        }
    }

    pub(crate) fn call<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        queries: &mut Queries,
        to: NodeId,
        topic: Topic,
        payload: &[u8],
        timeout: Duration,
    ) -> Result<QueryId, CommandError> {
        let (id, lane, deadline) = queries.plan_call(cx, to, topic, payload.len(), timeout)?;
        let operation = Operation::new(lane, payload.len(), cx.now, deadline);
        self.submit(cx, Some(queries), OperationId::Call(id), operation, payload)?;
        Ok(QueryId(id))
    }

    pub(crate) fn answer<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        queries: &mut Queries,
        question: QuestionId,
        response: Option<&[u8]>,
    ) -> Result<(), CommandError> {
        let id = OperationId::Response(question);
        if self.queue.get(id).is_some() {
            return Err(CommandError::QuestionOver);
        }
        let Some(payload) = response else { return queries.answer(cx, question, None) };
        let Some((lane, deadline)) = queries.plan_response(cx, question, payload.len())? else {
            return queries.answer(cx, question, response);
        };
        let operation = Operation::new(lane, payload.len(), cx.now, deadline);
        self.submit(cx, Some(queries), id, operation, payload)
    }

    /// Sends a payload reliably. Without a `timeout`, nobody waits for it.
    pub(crate) fn send<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        to: NodeId,
        payload: &[u8],
        timeout: Option<Duration>,
    ) -> Result<SendId, CommandError> {
        cx.check_payload(to, payload.len(), Delivery::Request)?;
        let is_awaited = timeout.is_some();
        let timeout = timeout.unwrap_or(cx.config.requests.timeout);
        let usage = Usage::new(to, Traffic::Send, payload.len());
        let lane = Lane::new(usage, 0, None, timeout);
        // Only `Busy` slows down an application that does not wait.
        let unfinished = self.queue.waiting_in(lane) + cx.transport.requests.slots.count(usage);
        if !is_awaited && unfinished >= cx.config.requests.max_in_flight {
            return Err(CommandError::Busy);
        }
        let id = cx.transport.requests.next_send();
        let operation = Operation::new(lane, payload.len(), cx.now, cx.now + timeout);
        self.submit(
            cx,
            None,
            OperationId::Send(id),
            Operation { is_awaited, ..operation },
            payload,
        )?;
        Ok(id)
    }

    /// Starts a new operation, or queues it.
    fn submit<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        queries: Option<&mut Queries>,
        id: OperationId,
        operation: Operation,
        payload: &[u8],
    ) -> Result<(), CommandError> {
        let is_first =
            self.queue.waiting_in(operation.lane) == 0 && self.is_ready(cx, operation.lane);
        if is_first && let Ok(is_in_flight) = self.start(cx, queries, id, &operation, payload) {
            if is_in_flight {
                let payload = if id.is_send() { payload.to_vec() } else { Vec::new() };
                self.queue.insert(id, Operation { stage: Stage::InFlight, payload, ..operation });
            }
            return Ok(());
        }
        let requests = &cx.config.requests;
        let is_full =
            self.queue.bytes() >= requests.max_in_flight.saturating_mul(requests.max_frame);
        if is_full && !(self.is_unbounded && operation.is_awaited) {
            return Err(CommandError::Busy);
        }
        self.queue.insert(id, Operation { payload: payload.to_vec(), ..operation });
        Ok(())
    }

    /// Returns whether so many responses are queued that further calls of this member should wait.
    pub(crate) fn holds_back(&self, caller: NodeId) -> bool {
        let is_waiting = |lane: &Lane| lane.to == caller && lane.class.traffic == Traffic::Response;
        self.queue.response_bytes() >= MAX_RESPONSE_BYTES && self.queue.lanes().any(is_waiting)
    }

    /// Returns whether the queue has yet to report the end of an operation.
    pub(crate) fn will_report(&self, id: OperationId) -> bool {
        self.queue.get(id).is_some_and(|operation| match id {
            OperationId::Send(_) => operation.stage != Stage::Abandoned,
            _ => operation.stage == Stage::Queued,
        })
    }

    pub(crate) fn set_wall_clock(&mut self, wall_clock: WallTime) {
        self.links.wall_clock = wall_clock;
    }

    pub(crate) fn has_waiting(&self) -> bool {
        self.queue.turn(0).is_some()
    }

    /// Returns whether [`serve`](Self::serve) has work.
    pub(crate) fn is_due(&self, now: Instant, queries: Option<&Queries>) -> bool {
        (self.may_have_room && self.has_waiting())
            || self.next_expiry().is_some_and(|at| at <= now)
            || queries.is_some_and(Queries::has_reports)
    }

    fn next_expiry(&self) -> Option<Instant> {
        self.queue.next_expiry().map(|at| at.max(self.stalled_until))
    }

    /// Ends the operations that are out of time, and starts those that have room.
    pub(crate) fn serve<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        mut queries: Option<&mut Queries>,
    ) {
        while let Some(report) = queries.as_deref_mut().and_then(Queries::pop_report) {
            self.on_report(cx.now, report);
        }
        self.expire(cx);
        if core::mem::take(&mut self.may_have_room) {
            self.start_queued(cx, queries);
        }
    }
}

impl<A: Address> Protocol<A> for Outgoing {
    fn on_notice(&mut self, base: &mut Membership<A>, notice: &Notice<'_>) {
        let cx = &mut base.cx();
        match *notice {
            Notice::Replied { request, is_acked, .. } => self.on_reply(cx, request, is_acked),
            Notice::RequestFailed { request } => self.on_failure(cx, request),
            Notice::LivenessChanged { id } | Notice::MemberRemoved { id } => {
                self.links.retry_now(id);
                self.review(cx, id, false);
            }
            // Receivers would reject the retries, whose slots name the old id.
            Notice::NewId { .. } => {
                for id in self.sequences.ids() {
                    self.queue.set_expiry(OperationId::Send(id), cx.now);
                }
            }
            Notice::Paused(_) => self.links.forget_pings(),
            Notice::Stopped => self.stop(cx),
            _ => {}
        }
    }

    fn on_ack(
        &mut self,
        base: &mut Membership<A>,
        from: Option<NodeId>,
        ack: &Ack,
    ) -> Option<NodeId> {
        let from = from?;
        let probed_rtt = base.detector().rtt(&from);
        let is_timed = self.links.on_ack(&mut base.cx(), from, ack.nonce, probed_rtt);
        self.may_have_room |= is_timed;
        // The ack verifies the member's address. Further ones need not each start a comparison of digests.
        (is_timed && !base.state.table.is_verified(&from)).then_some(from)
    }

    fn on_timeout(&mut self, base: &mut Membership<A>) {
        self.links.on_timeout(&mut base.cx());
        self.may_have_room = true;
    }

    fn next_timeout(&self, _: &State<A>) -> Option<Instant> {
        let resume_at = self.resume_at.filter(|_| self.has_waiting());
        time::earliest([self.next_expiry(), resume_at, self.links.next_timeout()])
    }

    fn encode(
        &mut self,
        _: &mut Membership<A>,
        _: Option<NodeId>,
        draft: &mut Draft,
        writer: &mut Writer<'_>,
    ) -> bool {
        if let Draft::Reliable(id) = *draft
            && let Some(operation) = self.queue.get(OperationId::Send(id))
            && let Some(numbered) = self.sequences.get(id)
        {
            let from = Sender::Sequence(numbered.sequence);
            let target_tag = numbered.target_tag;
            let payload = Payload { from, target_tag, bytes: &operation.payload, number: 0 };
            writer.put(from.kind(), &payload);
        }
        false
    }

    fn has_undelivered_data(&self, _: Instant) -> bool {
        // A call that has timed out has no claim to arrive.
        let is_over =
            |id, it: &Operation| matches!(id, OperationId::Call(_)) && it.stage == Stage::Abandoned;
        self.queue.iter().any(|(id, _, operation)| !is_over(id, operation))
    }
}
