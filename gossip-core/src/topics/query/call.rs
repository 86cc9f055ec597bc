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
use super::open::{OpenCall, Plan};
use super::{MAX_TIMEOUT, Queries, max_query_payload};
use crate::events::query::QueryId;
use crate::journal::topic::Topic;
use crate::membership::context::Context;
use crate::transport::draft::QueryDraft;
use crate::transport::requests::{MAX_BYTES_PER_MEMBER, Requests};
use crate::{Address, Bottleneck, CommandError, Config, Instant, NodeId};

/// Maximum number of open calls per member and topic, so that a slow topic leaves slots for other topics.
const MAX_CALLS_PER_TOPIC: usize = 32;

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
    /// Calls a member. `response_timeout` is the time to wait before a retransmission.
    pub(crate) fn call<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        to: NodeId,
        topic: Topic,
        payload: &[u8],
        timeout: Duration,
        response_timeout: Duration,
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
        let slot = self
            .free_slot(cx.config, &cx.transport.requests, to, topic, payload.len())
            .or(Err(CommandError::Busy))?;
        self.acks.retain(|ack| (ack.to, ack.slot) != (to, slot));
        // A call to this node itself is never retried, so its payload need not be stored.
        let is_local = to == cx.table.local().member.id;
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
                header: Call { target_tag, slot },
            }),
        };
        Ok(self.open(cx, vec![to], plan, payload))
    }

    /// Returns the lowest free slot for a call of `len` bytes, or the limit that blocks the call.
    pub(crate) fn free_slot(
        &self,
        config: &Config,
        requests: &Requests,
        to: NodeId,
        topic: Topic,
        len: usize,
    ) -> Result<u8, Bottleneck> {
        let is_large = |len| len > max_query_payload(config);
        if is_large(len) {
            requests.slots.find(to)?;
        }
        let mut total_calls = 0;
        let mut slots = 0_u128;
        let mut in_flight = 0;
        let mut topic_calls = 0;
        let mut topic_bytes = 0;
        for open in &self.open {
            let Some(call) = open.call() else { continue };
            total_calls += 1;
            if call.to != to {
                continue;
            }
            slots |= 1 << call.header.slot;
            if is_large(open.payload_len()) {
                in_flight += open.payload_len();
            }
            if call.topic == topic {
                topic_calls += 1;
                topic_bytes += call.len;
            }
        }
        if total_calls >= config.queues.max_pending {
            return Err(Bottleneck::Node);
        }
        if slots == u128::MAX
            || (is_large(len) && in_flight > 0 && in_flight + len > MAX_BYTES_PER_MEMBER)
        {
            return Err(Bottleneck::Member);
        }
        if topic_calls >= MAX_CALLS_PER_TOPIC
            || (is_large(len) && topic_bytes >= MAX_BYTES_PER_TOPIC)
        {
            return Err(Bottleneck::Topic);
        }
        Ok(slots.trailing_ones() as u8)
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
