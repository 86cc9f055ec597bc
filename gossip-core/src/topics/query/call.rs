//! Calls: queries to one member, with large payloads, flow control and at-most-once delivery.
//!
//! A small call is one datagram each way, which costs half as much as a stream and needs no connection. A larger call
//! or response uses a stream. Once the callee has acknowledged a large call, retries only poll for the response.
//!
//! A retry must not reach the application again, so the callee keeps each response until the caller has it, and queues
//! new calls rather than evict one. A call occupies a *slot*, as in NFSv4.1 sessions, and the next call in that slot
//! acknowledges the response. Acks therefore cost nothing under load, and a lost one pins at most one entry per slot.
//! Only a slot that stays idle costs a datagram, which cancels its last call.
//!
//! A call names the callee's generation, because a restarted process has forgotten which calls it handled.

use alloc::vec;
use core::time::Duration;

use super::message::Call;
use super::open::{OpenCall, OpenQuery, Plan};
use super::{MAX_TIMEOUT, Queries, max_query_payload};
use crate::events::query::QueryId;
use crate::journal::Host;
use crate::journal::topic::Topic;
use crate::membership::context::Context;
use crate::transport::draft::QueryDraft;
use crate::transport::requests::Requests;
use crate::transport::slots::{MAX_BYTES_PER_CLASS, Traffic, Usage};
use crate::transport::window::MAX_TOLERANCE;
use crate::{Address, Bottleneck, CommandError, Config, Instant, NodeId, RequestInfo};

/// The initial window of open calls per member and topic. Each topic may have as many while none has more.
pub(super) const SHARE_PER_TOPIC: usize = 32;

/// Otherwise a topic leaves a slot free for each this many that it has, so that slow topics leave slots for others.
const CALLS_PER_FREE_SLOT: usize = 3;

/// What a lone topic then gets of the 128 slots.
pub(super) const MAX_CALLS_PER_TOPIC: usize = 96;

/// Number of calls that are remembered after their timeouts: a few rounds of one topic.
const MAX_TIMED_OUT: usize = 256;

/// The most that a standing queue adds to the RTO. A long poll looks like one, and must still be retried within a second.
const MAX_QUEUEING_DELAY: Duration = Duration::from_millis(500);

/// Bytes of open calls per member and topic at which further large calls must wait.
const MAX_BYTES_PER_TOPIC: usize = 4 << 20;

/// A received response that this node has yet to acknowledge.
#[derive(Clone, Copy, Debug)]
pub(super) struct PendingAck {
    pub(super) due: Instant,
    pub(super) to: NodeId,
    pub(super) slot: u8,
    pub(super) id: u32,
}

/// Returns the largest payload of a call, and of its response if that travels over a stream.
pub(crate) fn max_call(config: &Config) -> usize {
    if config.requests.enabled { config.requests.max_frame } else { max_query_payload(config) }
}

impl Queries {
    /// Calls a member, within the limits that applied at `checked_at`.
    pub(crate) fn call<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        to: NodeId,
        topic: Topic,
        payload: &[u8],
        timeout: Duration,
        checked_at: Instant,
    ) -> Result<QueryId, CommandError> {
        let limit = max_call(cx.config);
        if payload.len() > limit {
            return Err(CommandError::TooLarge { limit });
        }
        let member = cx.table.member(&to).ok_or(CommandError::UnknownMember)?;
        if !member.status().is_live() {
            return Err(CommandError::NotLive);
        }
        let target_tag = cx.table.target_tag(&to, member.incarnation());
        let (slot, others) = self
            .free_slot(checked_at, cx.config, &cx.transport.requests, to, topic, payload.len())
            .or(Err(CommandError::Busy))?;
        self.acks.retain(|ack| (ack.to, ack.slot) != (to, slot));
        // A call to this node itself is never retried, so its payload need not be stored.
        let is_local = to == cx.table.local().member.id;
        // Probes take seconds to raise the RTO. Until then, spurious retries would fill the link.
        let queueing_delay = self.windows.queueing_delay(cx.now, (to, topic.to_bits()));
        let response_timeout =
            cx.timeout().max(queueing_delay.min(timeout / 8).min(MAX_QUEUEING_DELAY));
        let plan = Plan {
            topic,
            payload: if is_local { &[] } else { payload }.into(),
            is_broadcast: false,
            timeout: timeout.min(MAX_TIMEOUT),
            spread: Duration::ZERO,
            response_timeout,
            call: Some(OpenCall {
                to,
                topic,
                len: payload.len(),
                concurrent: others + 1,
                header: Call { target_tag, slot },
            }),
        };
        Ok(self.open(cx, vec![to], plan, payload))
    }

    /// Returns the lowest free slot for a call of `len` bytes and the number of open calls on its topic, or the limit
    /// that blocks the call.
    pub(crate) fn free_slot(
        &self,
        now: Instant,
        config: &Config,
        requests: &Requests,
        to: NodeId,
        topic: Topic,
        len: usize,
    ) -> Result<(u8, usize), Bottleneck> {
        let is_large = len > max_query_payload(config);
        if is_large {
            requests.slots.find(now, Usage::new(to, Traffic::Call, len))?;
        }
        let mut total_calls = 0;
        let mut slots = 0_u128;
        let mut is_unequal = false;
        let mut unacked_bytes = 0;
        let mut topic_calls = 0;
        let mut topic_bytes = 0;
        for open in &self.open {
            let Some(call) = open.call() else { continue };
            total_calls += 1;
            if call.to != to {
                continue;
            }
            slots |= 1 << call.header.slot;
            is_unequal |= call.concurrent > SHARE_PER_TOPIC;
            if is_large && RequestInfo::size_class(call.len) == RequestInfo::size_class(len) {
                unacked_bytes += open.payload_len();
            }
            if call.topic == topic {
                topic_calls += 1;
                topic_bytes += call.len;
            }
        }
        if total_calls >= config.queues.max_pending {
            return Err(Bottleneck::Node);
        }
        // A call that waits at its callee is retried in full, so it still counts as in flight.
        if slots == u128::MAX || (unacked_bytes > 0 && unacked_bytes + len > MAX_BYTES_PER_CLASS) {
            return Err(Bottleneck::Member);
        }
        let has_share = topic_calls < SHARE_PER_TOPIC && !is_unequal;
        // Beyond its share, a topic must also leave calls for other members.
        let leaves_slots = topic_calls < CALLS_PER_FREE_SLOT * slots.count_zeros() as usize
            && (topic_calls < SHARE_PER_TOPIC || 2 * total_calls < config.queues.max_pending);
        if !(has_share || leaves_slots)
            || topic_calls >= self.windows.size(now, (to, topic.to_bits()))
            || (is_large && topic_bytes >= MAX_BYTES_PER_TOPIC)
        {
            return Err(Bottleneck::Topic);
        }
        Ok((slots.trailing_ones() as u8, topic_calls))
    }

    /// Adjusts the window of a call that has ended. After a timeout, only a late response can show a miss.
    pub(super) fn adjust_window(&mut self, now: Instant, config: &Config, open: &OpenQuery) {
        let Some(operation) = open.operation() else { return };
        if now < operation.awaited.end {
            return self.windows.on_finished(now, &operation, 0);
        }
        self.windows.on_unanswered(now, operation.flow);
        if self.timed_out.len() == MAX_TIMED_OUT.min(config.queues.max_pending) {
            self.timed_out.remove(0);
        }
        self.timed_out.push((open.id, operation));
    }

    /// Handles a response that no open query expects.
    pub(super) fn on_late_answer<A: Address>(&mut self, cx: &Context<'_, A>, id: u32) {
        let Some(index) = self.timed_out.iter().position(|(it, _)| *it == id) else { return };
        let (_, operation) = self.timed_out.remove(index);
        let rtt = cx.paths.rtt().smoothed().unwrap_or_default();
        let timeout = operation.timeout();
        let lateness = cx.now.saturating_duration_since(operation.awaited.end);
        // A handler that uses all its time, such as a long poll, is late by its member's RTT. That may be far above the
        // mean RTT of all members, but exceeds the latency of its flow only by jitter.
        let base = self.windows.base_latency(cx.now, operation.flow);
        let max_rtt = base.map_or(timeout / 2, |base| base + timeout / 8);
        // A very long RTT may also mean a full link, where a smaller window does help.
        if lateness < max_rtt.min(timeout / 2) {
            return;
        }
        let tolerance = if lateness < max_rtt { MAX_TOLERANCE } else { operation.tolerance(rtt) };
        self.windows.on_finished(cx.now, &operation, tolerance);
    }

    /// Acknowledges the responses whose slots have stayed idle.
    pub(super) fn send_acks<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        self.acks.retain(|&PendingAck { due, to, id, .. }| {
            if due <= cx.now {
                // The call has finished, so this draft is encoded as a cancellation.
                cx.send(to, QueryDraft::Question { id });
            }
            due > cx.now
        });
    }
}
