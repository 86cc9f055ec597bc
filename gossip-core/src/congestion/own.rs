//! The state of a publisher's own packets, on which backpressure rests.

use super::Pacer;
use super::batching::Batching;

#[derive(Clone, Debug, Default)]
pub(super) struct OwnPackets {
    /// The bytes that wait, by [class](super::Class).
    pub(super) queued: [u64; 3],
    /// A higher limit on the queued bytes of own bulk packets, or zero. It gives the busiest relay a share of its own
    /// queue.
    pub(super) reserved: u64,
    /// The sequence numbers of the last message that was queued, and of the last interactive one.
    pub(super) last_queued: u32,
    pub(super) last_interactive: u32,
    /// The bytes of all packets that were acknowledged.
    pub(super) acked: u64,
    pub(super) batching: Batching,
    /// The rate limit while no peer takes packets.
    pub(super) outage_pacer: Pacer,
}
