//! The state of a publisher's own packets, on which backpressure rests.

use super::batching::Batching;
use super::{Pacer, SECOND, micros_between};
use crate::Instant;

#[derive(Clone, Debug, Default)]
pub(super) struct OwnPackets {
    /// The bytes that wait, by [class](super::Class).
    pub(super) queued: [u64; 3],
    /// The bytes of the backlog that own bulk packets may take, if that exceeds their usual limit.
    pub(super) reserved: u64,
    /// The sequence numbers of the last message that was queued, and of the last interactive one.
    pub(super) last_queued: u32,
    pub(super) last_interactive: u32,
    /// Since when interactive packets have been waiting, and the bytes of all packets that were acknowledged since.
    pub(super) queued_since: Instant,
    pub(super) acked: u64,
    pub(super) batching: Batching,
    /// The rate limit while no peer is reachable.
    pub(super) outage_pacer: Pacer,
}

impl OwnPackets {
    /// Returns the bytes per second that arrive while interactive packets wait. In slow start, the congestion window
    /// would suggest several times as many.
    pub(super) fn delivery_rate(&self, now: Instant) -> Option<u64> {
        let time = micros_between(self.queued_since, now);
        self.acked.saturating_mul(SECOND).checked_div(time).filter(|rate| *rate > 0)
    }
}
