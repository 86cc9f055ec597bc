//! Delayed acks for fragments, which are sent in batches. An ack waits at most 1 ms, and repeats the two acks before
//! it.

use alloc::vec::Vec;
use core::time::Duration;

use super::Broadcast;
use crate::congestion::RecentAcks;
use crate::journal::message::{CopyAck, CopyAcks};
use crate::membership::context::Context;
use crate::transport::draft::BroadcastDraft;
use crate::{Instant, NodeId};

/// Time for which an ack waits for others. A sender whose window is full waits as long.
const ACK_DELAY: Duration = Duration::from_millis(1);

/// Time between two fragments from which on a relay's ack does not wait.
const SPARSE_INTERVAL: Duration = Duration::from_millis(2);

/// Number of acks in a batch, including the repeated ones.
const MAX_BATCH: usize = 18;

/// The delayed acks, and when they are due. A large payload would otherwise take a datagram for each of its fragments.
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

    /// Takes the acks for a member if they are at most `max`, because a datagram of acks leaves for it anyway.
    pub(super) fn take(&mut self, to: NodeId, max: usize) -> Option<CopyAcks> {
        let index =
            self.members.iter().position(|(member, acks)| *member == to && acks.len() <= max)?;
        Some(self.members.swap_remove(index).1)
    }
}

impl Broadcast {
    /// Acknowledges a fragment soon. If it `is_relayed` and fragments are sparse, the ack leaves immediately: later it
    /// would follow the copies into the queue of a slow uplink.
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
        if members[index].1.len() < MAX_BATCH && !(is_relayed && is_sparse) {
            due.get_or_insert(cx.now + ACK_DELAY);
        } else {
            let (to, copy_acks) = members.swap_remove(index);
            cx.send(to, BroadcastDraft::Received(copy_acks));
        }
    }

    /// Sends the delayed acks that are due.
    pub(super) fn send_copy_acks<A>(&mut self, cx: &mut Context<'_, A>) {
        if self.copy_acks.due.is_some_and(|due| due <= cx.now) {
            self.copy_acks.due = None;
            for (to, copy_acks) in self.copy_acks.members.drain(..) {
                cx.send(to, BroadcastDraft::Received(copy_acks));
            }
        }
    }
}
