//! The end of operations, and their retries.

use alloc::vec;
use alloc::vec::Vec;

use super::Outgoing;
use super::queue::{Operation, Stage};
use crate::events::query::{QueryEvent, QueryId};
use crate::membership::context::Context;
use crate::topics::query::Report;
use crate::transport::requests::{InFlight, OperationId};
use crate::util::backoff::Backoff;
use crate::util::event_queue::DRAIN_TIME;
use crate::{Address, ConnectionOutcome, Event, Instant, MessageEvent, NodeId, Status};

impl Outgoing {
    pub(super) fn on_report(&mut self, now: Instant, report: Report) {
        self.may_have_room = true;
        match report {
            // A second request would compete with the first for the link.
            Report::Due { id, .. } if self.queue.get(id).is_some() => {}
            Report::Due { id, lane, len, deadline } => {
                let operation = Operation::new(lane, len, now, deadline);
                self.queue.insert(id, Operation { stage: Stage::Retrying, ..operation });
            }
            Report::CallEnded { lane, elapsed, is_answered, is_late } => {
                if is_answered && let Some(flow) = self.links.flow(lane) {
                    flow.on_response(elapsed);
                }
                if let Some(history) = self.queue.history(lane) {
                    history.record_latency(elapsed, is_answered);
                    history.last_timeout = is_late.then_some(now).or(history.last_timeout);
                }
            }
        }
    }

    pub(super) fn on_reply<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        request: &InFlight,
        is_acked: bool,
    ) {
        let Some((id, expiry, operation)) = self.take(cx, request) else { return };
        let lane = operation.lane;
        // A callee without room keeps the call waiting, so the call's own timer repeats it.
        let is_refused = id.is_send() && !is_acked;
        if !is_refused && let Some(flow) = self.links.flow(lane) {
            flow.end_backoff();
        }
        let OperationId::Send(send) = id else { return };
        if is_acked || operation.stage == Stage::Abandoned {
            self.sequences.release(send);
        } else {
            self.sequences.on_undelivered(send);
        }
        if operation.stage == Stage::Abandoned {
            return;
        }
        if is_acked {
            cx.emit(Event::Message(MessageEvent::Delivered { id: send }));
        } else if operation.is_awaited || self.sequences.get(send).is_some() {
            self.retry(cx, id, expiry, operation);
        } else {
            cx.emit(Event::Message(MessageEvent::Refused { id: send }));
            cx.emit(Event::Message(MessageEvent::Failed { id: send }));
        }
        if let Some(history) = self.queue.history(lane) {
            history.is_refused = is_refused;
        }
    }

    pub(super) fn on_failure<A: Address>(&mut self, cx: &mut Context<'_, A>, request: &InFlight) {
        let Some((id, mut expiry, operation)) = self.take(cx, request) else { return };
        let is_refused = request.connection == Some(ConnectionOutcome::Refused);
        if let OperationId::Send(send) = id {
            if operation.stage == Stage::Abandoned {
                self.sequences.release(send);
            } else if is_refused || request.connection == Some(ConnectionOutcome::Unanswered) {
                self.sequences.on_undelivered(send);
            } else {
                self.sequences.on_unconfirmed(send);
                expiry = expiry.min(request.deadline);
            }
        }
        if request.is_aborted {
            expiry = cx.now;
        }
        if operation.stage != Stage::Abandoned {
            self.retry(cx, id, expiry, operation);
        }
        if is_refused && cx.table.member(&request.to).is_some_and(|it| !it.status().is_live()) {
            self.review(cx, request.to, true);
        }
    }

    /// Takes the operation of a request that has ended.
    fn take<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        request: &InFlight,
    ) -> Option<(OperationId, Instant, Operation)> {
        // The requests of keys free slots too.
        self.may_have_room = true;
        let id = request.kind.operation()?;
        let (expiry, operation) = self.queue.remove(id)?;
        self.links.on_request_ended(cx, operation.lane, operation.len, request.awaited.as_ref()?);
        Some((id, expiry, operation))
    }

    fn retry<A>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: OperationId,
        expiry: Instant,
        mut operation: Operation,
    ) {
        let lane = operation.lane;
        let is_repeated = operation.backoff != Backoff::NONE;
        if cx.now < expiry
            && let Some(flow) = self.links.flow(lane)
        {
            flow.on_failure(cx, &mut operation.backoff);
        }
        self.queue.insert_until(id, expiry, Operation { stage: Stage::Retrying, ..operation });
        if let Some(history) = self.queue.history(lane) {
            history.skips_retries = is_repeated;
        }
    }

    /// Updates when the operations of a member end, after it has departed, returned or restarted.
    pub(super) fn review<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        to: NodeId,
        refuses_connections: bool,
    ) {
        // Most members have no operations, and need no search through a long queue.
        if self.links.get(to).is_none() && !self.queue.lanes().any(|lane| lane.to == to) {
            return;
        }
        let member = cx.table.member(&to);
        let status = member.map(|member| member.status());
        let tag = member.map(|member| cx.table.generation_tag(member));
        if matches!(status, None | Some(Status::Left)) {
            cx.fail_requests(&|request| request.to == to && request.awaited.is_some());
        }
        let mut expiries = Vec::new();
        for (id, expiry, operation) in self.queue.iter() {
            if operation.lane.to != to || operation.stage == Stage::Abandoned {
                continue;
            }
            let numbered =
                if let OperationId::Send(id) = id { self.sequences.get(id) } else { None };
            let deadline = operation.timeout.deadline;
            let expiry = match (status, numbered) {
                (_, Some(numbered)) if Some(numbered.target_tag) != tag => cx.now,
                (Some(status), Some(numbered)) if status.is_live() && numbered.is_unconfirmed => {
                    deadline.min(numbered.deadline)
                }
                (Some(status), _) if status.is_live() => deadline,
                (Some(Status::Dead), _) if id.is_send() && !refuses_connections => {
                    expiry.min(cx.now + cx.config.requests.timeout)
                }
                _ => cx.now,
            };
            expiries.push((id, expiry));
        }
        for (id, expiry) in expiries {
            self.queue.set_expiry(id, expiry);
            self.may_have_room = true;
        }
    }

    /// Ends the operations that are out of time, as far as the event queue has room.
    pub(super) fn expire<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        self.stalled_until = Instant::ORIGIN;
        while self.queue.next_expiry().is_some_and(|at| at <= cx.now)
            && let Some(id) = self.queue.first_to_expire()
        {
            if !cx.has_room_for_outcomes() {
                self.stalled_until = cx.now + DRAIN_TIME;
                return;
            }
            self.end(cx, id);
        }
    }

    /// Ends an operation that has not started, and the retries of a send that its member refuses.
    pub(crate) fn withdraw<A: Address>(&mut self, cx: &mut Context<'_, A>, id: OperationId) {
        let is_numbered = matches!(id, OperationId::Send(id) if self.sequences.get(id).is_some());
        match self.queue.get(id).map(|it| it.stage) {
            Some(Stage::Queued) => self.end(cx, id),
            Some(Stage::Retrying) if id.is_send() && !is_numbered => self.end(cx, id),
            _ => self.queue.stop_awaiting(id),
        }
    }

    /// Drops a call that has not started, without an event. Returns whether there was one.
    pub(crate) fn cancel_call(&mut self, id: QueryId) -> bool {
        let id = OperationId::Call(id.0);
        let is_queued = self.queue.get(id).is_some_and(|it| it.stage == Stage::Queued);
        // No input follows, so only a timer can start the next call.
        self.resume_at = Some(Instant::ORIGIN);
        is_queued && self.queue.remove(id).is_some()
    }

    /// Ends all operations, because this node stops.
    pub(super) fn stop<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        while let Some(id) = self.queue.first_to_expire() {
            self.end(cx, id);
            self.queue.remove(id);
        }
    }

    /// Reports that an operation has failed. A started call has its own timer, and a response has no event.
    fn end<A: Address>(&mut self, cx: &mut Context<'_, A>, id: OperationId) {
        let Some((_, operation)) = self.queue.remove(id) else { return };
        let Operation { lane, timeout, stage, .. } = operation;
        let is_late = timeout.deadline <= cx.now;
        let history = self.queue.history(lane).filter(|_| is_late);
        let is_refused = history.is_some_and(|history| {
            history.last_timeout = Some(cx.now);
            history.is_refused
        });
        self.may_have_room = true;
        match id {
            OperationId::Call(id) if stage == Stage::Queued => {
                let id = QueryId(id);
                cx.emit(Event::Query(QueryEvent::Unsent { id }));
                let silent = vec![lane.to];
                cx.emit(Event::Query(QueryEvent::Finished {
                    id,
                    answered: 0,
                    declined: 0,
                    silent,
                }));
            }
            OperationId::Send(id) if stage != Stage::Abandoned => {
                if self.sequences.get(id).is_none() {
                    let reason = if is_refused {
                        MessageEvent::Refused { id }
                    } else {
                        MessageEvent::Unsent { id }
                    };
                    cx.emit(Event::Message(reason));
                } else if stage != Stage::InFlight {
                    self.sequences.release(id);
                }
                cx.emit(Event::Message(MessageEvent::Failed { id }));
            }
            _ => {}
        }
        if stage == Stage::InFlight {
            self.queue.insert_until(
                id,
                Instant::from_micros(u64::MAX),
                Operation { stage: Stage::Abandoned, ..operation },
            );
            // The frame must not leave much later, when a member that has departed returns.
            if !is_late || !cx.table.member(&lane.to).is_some_and(|it| it.status().is_live()) {
                cx.fail_requests(&|request| request.kind.operation() == Some(id));
            }
        }
    }
}
