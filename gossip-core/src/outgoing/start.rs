//! The start of operations, within all limits.

use alloc::vec::Vec;
use core::time::Duration;

use super::Outgoing;
use super::queue::{Operation, Stage};
use super::sequence::Sequences;
use crate::membership::context::Context;
use crate::topics::query::Queries;
use crate::transport::draft::QueryDraft;
use crate::transport::lane::Lane;
use crate::transport::requests::{OperationId, RequestKind};
use crate::transport::slots::Bottleneck;
use crate::util::event_queue::DRAIN_TIME;
use crate::{Address, Instant, time};

impl Outgoing {
    /// Starts waiting operations until each lane is empty or blocked.
    pub(super) fn start_queued<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        mut queries: Option<&mut Queries>,
    ) {
        self.resume_at = None;
        // The limits that have blocked a lane, sorted. Other lanes under them need no check.
        let mut blocked = Vec::new();
        let mut position = 0;
        while let Some(lane) = self.queue.turn(position) {
            let of_node = (lane.class, lane.is_datagram, None);
            let of_member = (lane.class, lane.is_datagram, Some(lane.to));
            let is_blocked =
                [of_node, of_member].iter().any(|it| blocked.binary_search(it).is_ok());
            // A retransmission may be all that frees the limit.
            if (is_blocked && !self.queue.has_retries(lane)) || !self.is_ready(cx, lane) {
                position += 1;
                continue;
            }
            // Operations that are out of time must end first, and an operation may end as it starts.
            if cx.now < self.stalled_until || !cx.has_room_for_outcomes() {
                self.resume_at = Some(self.stalled_until.max(cx.now + DRAIN_TIME));
                return;
            }
            let Some(id) = self.queue.next(cx.now, position) else { continue };
            let is_new = self.queue.get(id).is_some_and(|it| it.stage == Stage::Queued);
            let limit = match self.start_waiting(cx, queries.as_deref_mut(), id) {
                Ok(()) => {
                    self.queue.end_turn(position);
                    continue;
                }
                Err(_) if is_new && self.queue.has_retries(lane) => continue,
                Err(Bottleneck::Lane) => None,
                Err(Bottleneck::Member) => Some(of_member),
                Err(Bottleneck::Node) => Some(of_node),
            };
            if let Some(limit) = limit {
                blocked.insert(blocked.partition_point(|it| *it < limit), limit);
            }
            position += 1;
        }
    }

    /// Returns whether the link lets a lane transmit. If only time must pass, this sets the timer.
    pub(super) fn is_ready<A: Address>(&mut self, cx: &Context<'_, A>, lane: Lane) -> bool {
        let link = self.links.get(lane.to);
        let ready_at = link.map_or(Some(cx.now), |link| link.ready_at(cx.now, lane));
        self.resume_at = time::earliest([self.resume_at, ready_at.filter(|&at| cx.now < at)]);
        ready_at.is_some_and(|at| at <= cx.now)
    }

    fn start_waiting<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        queries: Option<&mut Queries>,
        id: OperationId,
    ) -> Result<(), Bottleneck> {
        let payload = self.queue.swap_payload(id, Vec::new());
        let Some(operation) = self.queue.get(id).cloned() else { return Ok(()) };
        let started = self.start(cx, queries, id, &operation, &payload);
        self.queue.swap_payload(id, payload);
        let is_in_flight = started?;
        if let Some((expiry, mut operation)) = self.queue.remove(id)
            && is_in_flight
        {
            operation.stage = Stage::InFlight;
            if !id.is_send() {
                operation.payload = Vec::new();
            }
            self.queue.insert_until(id, expiry, operation);
        }
        Ok(())
    }

    /// Starts an operation or its retransmission, if the fixed limits allow. Returns whether a request now carries it.
    pub(super) fn start<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        queries: Option<&mut Queries>,
        id: OperationId,
        operation: &Operation,
        payload: &[u8],
    ) -> Result<bool, Bottleneck> {
        let &Operation { lane, len, timeout, stage, .. } = operation;
        let is_local = lane.to == cx.table.local_id();
        // A local operation puts its payload into the event queue at once.
        if is_local && !cx.has_room_for_payload(len) {
            self.resume_at = time::earliest([self.resume_at, Some(cx.now + DRAIN_TIME)]);
            return Err(Bottleneck::Lane);
        }
        // Only a send that has started may learn from a dead member that it has arrived.
        if id.is_send() && stage == Stage::Queued && cx.check_live(lane.to).is_err() {
            return Err(Bottleneck::Lane);
        }
        if !is_local && !lane.is_datagram {
            cx.transport.requests.slots.find(lane.usage(len))?;
        }
        let must_transmit = match (id, queries) {
            (_, Some(queries)) if stage == Stage::Retrying => queries.needs_retransmission(id),
            (OperationId::Call(id), Some(queries)) => {
                let latency =
                    self.links.get(lane.to).map_or(Duration::ZERO, |link| link.latency(lane));
                queries.open_call(cx, id, lane, payload, timeout.deadline, latency)?
            }
            (OperationId::Response(id), Some(queries)) => {
                queries.start_response(cx, id, payload)?
            }
            _ => true,
        };
        if !must_transmit {
            return Ok(false);
        }
        self.links.transmit(cx, lane, len, |cx| match id {
            OperationId::Call(id) if lane.is_datagram => {
                cx.send(lane.to, QueryDraft::Question { id });
            }
            OperationId::Response(id) if lane.is_datagram => {
                cx.send(lane.to, QueryDraft::Answer(id));
            }
            _ => request(cx, &mut self.sequences, id, operation),
        });
        Ok(!lane.is_datagram)
    }
}

/// Starts the request of an operation, for which there is a slot.
fn request<A: Address>(
    cx: &mut Context<'_, A>,
    sequences: &mut Sequences,
    id: OperationId,
    operation: &Operation,
) {
    let &Operation { lane, len, timeout, .. } = operation;
    let config = &cx.config.requests;
    let after =
        |time: Duration| -> Instant { cx.now + time.max(config.timeout).min(config.max_timeout()) };
    let left = timeout.deadline.saturating_duration_since(cx.now);
    // A slow link needs a long attempt, and a stalled connection needs time for another.
    let attempt_end = after(left * 3 / 4);
    let (kind, deadline) = match id {
        OperationId::Call(id) => (RequestKind::Question(id), attempt_end),
        // A late call still has its effect, but nobody reads a late response.
        OperationId::Response(id) => (RequestKind::Answer(id), attempt_end.min(timeout.deadline)),
        OperationId::Send(id) => {
            let numbered = sequences.assign(cx, id, lane.to, after(left));
            (RequestKind::Payload { id, target_tag: numbered.target_tag }, numbered.deadline)
        }
    };
    let awaited = Some(cx.now..timeout.deadline.min(cx.now + config.max_timeout()));
    let stats = &mut cx.stats.traffic;
    cx.transport.requests.start(deadline, awaited, cx.config, stats, lane.usage(len), kind);
}
