//! Calls: queries to one member, with large payloads, flow control and at-most-once delivery.
//!
//! The callee keeps each answer until the caller has it, so that a retransmission never reaches its application. A call
//! takes a *slot*, as in the sessions of NFSv4.1, and the next call in that slot acknowledges the answer. Only a slot
//! that stays idle costs a datagram: the cancellation of its last call.

use alloc::vec;
use core::time::Duration;

use super::message::Call;
use super::open::{OpenCall, Plan};
use super::{MAX_TIMEOUT, Queries, max_question};
use crate::events::query::QueryId;
use crate::journal::topic::Topic;
use crate::membership::context::Context;
use crate::transport::draft::QueryDraft;
use crate::{Address, CommandError, Config, Instant, NodeId};

/// Number of open calls in all, and on one topic of one member. A slow topic leaves slots to the others.
const MAX_CALLS: usize = 1_024;
const MAX_CALLS_PER_TOPIC: usize = 32;

/// Bytes of open calls to one member from which on a further large one waits.
const MAX_BYTES_PER_MEMBER: usize = 4 << 20;

/// An answer that has arrived, while its callee does not know that.
#[derive(Clone, Copy, Debug)]
pub(super) struct PendingAck {
    pub(super) due: Instant,
    pub(super) to: NodeId,
    pub(super) slot: u8,
    pub(super) id: u32,
}

/// Returns the largest payload of a call, and of its answer if that travels over a stream.
pub(crate) fn max_call(config: &Config) -> usize {
    if config.requests.enabled { config.requests.max_frame } else { max_question(config) }
}

impl Queries {
    /// Calls a member. `times` are the timeouts of the call and of a single answer.
    pub(crate) fn call<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        to: NodeId,
        topic: Topic,
        payload: &[u8],
        times: (Duration, Duration),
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
        let slot = self.free_slot(cx, to, topic, payload.len()).ok_or(CommandError::Busy)?;
        self.acks.retain(|ack| (ack.to, ack.slot) != (to, slot));
        let plan = Plan {
            topic,
            payload: payload.into(),
            is_broadcast: false,
            timeout: times.0.min(MAX_TIMEOUT),
            spread: Duration::ZERO,
            response_timeout: times.1,
            call: Some(OpenCall {
                to,
                topic,
                len: payload.len(),
                header: Call { target_tag, slot },
            }),
        };
        Ok(self.open(cx, vec![to], plan, payload))
    }

    /// Returns the lowest slot that no open call to a member has, unless this call has to wait.
    fn free_slot<A: Address>(
        &self,
        cx: &Context<'_, A>,
        to: NodeId,
        topic: Topic,
        len: usize,
    ) -> Option<u8> {
        let (mut all, mut on_topic, mut bytes, mut slots) = (0, 0, 0, 0_u128);
        for call in self.open.iter().filter_map(|open| open.call()) {
            all += 1;
            if call.to == to {
                on_topic += usize::from(call.topic == topic);
                bytes += call.len;
                slots |= 1 << call.header.slot;
            }
        }
        let has_stream = len <= max_question(cx.config)
            || bytes < MAX_BYTES_PER_MEMBER && cx.transport.requests.has_room_for(cx.config, to);
        let has_room = all < MAX_CALLS && on_topic < MAX_CALLS_PER_TOPIC && slots != u128::MAX;
        (has_room && has_stream).then_some(slots.trailing_ones() as u8)
    }

    /// Acknowledges the answers whose slots have stayed idle.
    pub(super) fn send_acks<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        self.acks.retain(|&PendingAck { due, to, id, .. }| {
            if due <= cx.now {
                cx.send(to, QueryDraft::Question { id });
            }
            due > cx.now
        });
    }
}
