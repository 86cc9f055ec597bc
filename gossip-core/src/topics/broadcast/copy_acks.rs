//! Delayed acks for bulk packets. An ack waits at most 1 ms for its batch, and repeats the two acks before it.

use alloc::vec::Vec;
use core::time::Duration;

use super::Broadcast;
use crate::congestion::RecentAcks;
use crate::journal::message::{CopyAck, CopyAcks};
use crate::membership::context::Context;
use crate::transport::draft::BroadcastDraft;
use crate::{Instant, NodeId};

/// Maximum delay of an ack. A sender whose congestion window is full stalls for this long.
const ACK_DELAY: Duration = Duration::from_millis(1);

/// A relay acknowledges fragments immediately if they arrive further apart than this.
const SPARSE_INTERVAL: Duration = Duration::from_millis(2);

/// Maximum number of acks in a batch: one stripe, and the repeated ones.
const MAX_BATCH: usize = 18;

/// The pending batch of acks for each member. Without batching, every fragment would cost an extra datagram.
#[derive(Clone, Debug)]
pub(super) struct DelayedAcks {
    members: Vec<(NodeId, CopyAcks)>,
    due: Option<Instant>,
    recent: RecentAcks<NodeId>,
}

impl DelayedAcks {
    pub(super) const fn new() -> Self {
        Self { members: Vec::new(), due: None, recent: RecentAcks::new() }
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.due
    }

    /// Takes a member's batch for piggybacking, if it has at most `max` acks.
    pub(super) fn take(&mut self, to: NodeId, max: usize) -> Option<CopyAcks> {
        let index =
            self.members.iter().position(|(member, acks)| *member == to && acks.len() <= max)?;
        Some(self.members.swap_remove(index).1)
    }
}

impl Broadcast {
    /// Queues the ack of a fragment. If this node relays it and fragments are sparse, the ack is sent immediately,
    /// because it would otherwise queue behind the forwarded copies on a slow uplink.
    pub(crate) fn acknowledge<A>(
        &mut self,
        cx: &mut Context<'_, A>,
        to: NodeId,
        copy_ack: CopyAck,
        is_relayed: bool,
    ) {
        let DelayedAcks { members, due, recent } = &mut self.copy_acks;
        let mut is_sparse = false;
        let index = members.iter().position(|(member, _)| *member == to).unwrap_or_else(|| {
            let mut earlier = CopyAcks::new();
            for (id, _) in recent.of(to).take(RecentAcks::<NodeId>::REPEATED) {
                earlier.insert(0, CopyAck { origin: id.origin, sequence: id.sequence });
            }
            is_sparse = recent.of(to).next().is_none_or(|(_, at)| at + SPARSE_INTERVAL < cx.now);
            members.push((to, earlier));
            members.len() - 1
        });
        recent.push(cx.now, to, copy_ack.id());
        members[index].1.push(copy_ack);
        let is_urgent = is_relayed && is_sparse && !self.sender.has_fast_uplink();
        if members[index].1.len() < MAX_BATCH && !is_urgent {
            due.get_or_insert(cx.now + ACK_DELAY);
        } else {
            let (to, copy_acks) = members.swap_remove(index);
            cx.send(to, BroadcastDraft::Received(copy_acks));
        }
    }

    /// Sends the delayed acks that are due.
    pub(super) fn send_copy_acks<A>(&mut self, cx: &mut Context<'_, A>) {
        if self.copy_acks.due.take_if(|due| *due <= cx.now).is_some() {
            for (to, copy_acks) in self.copy_acks.members.drain(..) {
                cx.send(to, BroadcastDraft::Received(copy_acks));
            }
        }
    }
}
