//! The bulk packets that were last acknowledged. Each ack repeats two, so that a lost ack costs no retransmission.

use alloc::collections::VecDeque;

use super::PacketId;
use crate::Instant;

/// Number of acks that are remembered, for all peers together. With fewer, other peers' acks displace an ack before it
/// is repeated. More make each lookup scan longer.
const MAX_ACKS: usize = 32;

#[derive(Clone, Debug)]
pub(crate) struct RecentAcks<P>(VecDeque<(P, PacketId, Instant)>);

impl<P: Copy + Eq> RecentAcks<P> {
    /// Number of earlier acks that each ack repeats. A later ack can then make up for a lost one, which saves a
    /// retransmission.
    pub(crate) const REPEATED: usize = 2;

    pub(crate) const fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(crate) fn push(&mut self, now: Instant, peer: P, id: PacketId) {
        self.0.truncate(MAX_ACKS - 1);
        self.0.push_front((peer, id, now));
    }

    /// Returns the acks for a peer with their times, the latest first.
    pub(crate) fn of(&self, peer: P) -> impl Iterator<Item = (PacketId, Instant)> {
        self.0.iter().filter(move |ack| ack.0 == peer).map(|&(_, id, at)| (id, at))
    }
}
