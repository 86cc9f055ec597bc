//! Congestion control for broadcast traffic, in both nodes and swarms.
//!
//! The controller is delay-based, like TCP Vegas. NewReno and CUBIC each serve a single connection and treat random
//! loss as congestion, which leaves little throughput at 20% loss. Loss detection, pacing and the vocabulary follow RFC
//! 9002.
//!
//! # Path of a packet
//!
//! A *packet* is one copy of a message or fragment, and small packets share a datagram. It is *own* if this member
//! published the message, and *delegated* if its receiver, the *relay*, must forward it to a group of members. The
//! *host* is the node or swarm that owns the [`Sender`].
//!
//! 1. The host chooses a peer, preferring a low [`Cost`], and [pushes](Sender::push) the packet into that peer's queue.
//!    It does so whether the packet is its own, relayed, retransmitted or requested.
//! 2. [`Sender::poll_transmit`] releases the packet once the peer's window, the uplink's window and the pacer allow it.
//! 3. [`Sender::on_acks`] frees its space in both windows, resizes them by its RTT, and records the peer's [`Load`].
//! 4. If no ack arrives, [`Sender::poll_lost`] returns the packet. The host may push it again, for any peer.
//!
//! The sender never blocks its host: if the queues are full, it refuses the packet, and the receivers request the
//! message later. Only a publisher waits, because it asks [`Sender::has_room`] before it sends a message. See
//! [`backpressure`].
//!
//! Pings and acks bypass the sender. So do replies to peers that will not ack them, which have a rate limit instead.
//! Anti-entropy over UDP has no acks, so no window can bound it. See [`background`].
//!
//! # Design
//!
//! - **Two congestion windows** bound the bytes in flight, one per peer and one overall. Queueing delay is the RTT
//!   minus the peer's minimum RTT. Its minimum for one peer reflects that peer's downlink, and its minimum over all
//!   peers reflects the local uplink. The windows target 20 ms and 10 ms of delay, and at most 32 KiB of queued data,
//!   which sockets can buffer. Both target 20 ms while a busy publisher also relays.
//! - **Loss alone is not congestion.** Above 3%, the delay target is quartered in case the queue is shallow. Above a
//!   third, the window shrinks.
//! - **A standing queue is measured.** After one second of high delay the sender drains its packets, and counts the
//!   remaining delay as part of the path. If that recurs, a TCP flow is filling the queue, and the sender competes with
//!   it by loss for 30 s.
//! - **A lost bulk packet is retransmitted to the same peer**, unless that peer is slow, because a second relay might
//!   deliver it to a whole group twice. A peer that misses two timeouts loses its delegated packets, and gets one
//!   datagram at a time.
//! - **Interactive messages overtake bulk packets**, which are fragments and small messages from a standing queue. Each
//!   peer has its own queue, so a slow peer causes no head-of-line blocking. Fragments that are 5 s behind are sent in
//!   the order of their payload's hash, so all senders complete the same payloads.
//! - **Relays report their load** in acks. Delegated packets go to the least loaded peer, and a publisher waits while
//!   most peers are overloaded. Relays never wait for each other.
//! - **Requests for missing messages [wait](crate::journal::lag)** 1.5 times the age of recent copies. Otherwise
//!   members would fetch what is still queued at a relay, and an overload would feed itself.
//! - **Repair yields.** First transmissions overtake a response for 250 ms, and it is cut off after about a second.
//!   Timeouts grow while packets that were declared lost still arrive.
//!
//! # Files
//!
//! | File | Purpose |
//! | --- | --- |
//! | `sender` | the interface, and scheduling between peers |
//! | `recovery` | acks, timeouts and lost packets |
//! | `backpressure`, `own` | when a publisher must wait |
//! | `batching` | when small messages are bulk |
//! | `window` | one congestion window |
//! | `uplink` | the shared window and pacing |
//! | `path` | one peer's window and loss detection |
//! | `queue`, `sent_packets` | one peer's queued and in-flight packets |
//! | `outstanding` | the index of those packets, for all peers |
//! | `rtt` | one peer's RTT and timeouts |
//! | `lateness` | the extra wait after spurious timeouts |
//! | `black_hole` | detection of a small path MTU |
//! | `load` | the load that a relay reports |
//! | `acks` | the acks that a receiver repeats |
//! | `background` | anti-entropy over UDP, the lowest priority |
//! | `pacer` | a rate limiter |

mod acks;
mod background;
mod backpressure;
mod batching;
mod black_hole;
mod lateness;
mod load;
mod outstanding;
mod own;
mod pacer;
mod path;
mod queue;
mod recovery;
mod rtt;
mod sender;
mod sent_packets;
#[cfg(test)]
mod tests;
mod uplink;
mod window;

use core::time::Duration;

pub(crate) use acks::RecentAcks;
pub(crate) use background::Background;
pub(crate) use lateness::Lateness;
pub(crate) use load::{Cost, Load};
pub(crate) use pacer::Pacer;
pub(crate) use sender::Sender;

use crate::Instant;
use crate::id::ShortId;
use crate::time::micros;
use crate::util::hash::HashKey;

/// A time span for the arithmetic on each packet, for which a [`Duration`] is too slow.
type Micros = u64;

const MILLISECOND: Micros = 1_000;
const SECOND: Micros = 1_000_000;

/// Bytes that a packet counts besides its payload. Without them, a window would admit any number of empty messages.
pub(crate) const HEADER_BYTES: usize = 48;

/// Time for which first transmissions overtake a repair. With less, the responses after an outage delay new messages.
/// With more, a busy publisher starves repair.
const REPAIR_DELAY: Micros = 250 * MILLISECOND;

/// Identifies a packet among those for one peer, as its ack does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PacketId {
    pub(crate) origin: ShortId,
    /// The lower half of the sequence number.
    pub(crate) sequence: u32,
    /// In a swarm, the level of the subtree that is delegated.
    pub(crate) level: u8,
}

/// The traffic class of a message, which its publisher chooses. All but the first are *bulk*.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// A small message that takes the shortest route, and overtakes bulk packets.
    Interactive,
    /// A small message from a standing queue.
    Batched,
    Fragment,
}

impl Class {
    pub(crate) fn new(is_fragment: bool, is_batched: bool) -> Self {
        match (is_fragment, is_batched) {
            (true, _) => Self::Fragment,
            (false, true) => Self::Batched,
            (false, false) => Self::Interactive,
        }
    }

    pub(crate) fn is_bulk(self) -> bool {
        self != Self::Interactive
    }
}

/// A copy of a message, with the `route` that its host needs to send it or to reassign it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Packet<T> {
    pub(crate) id: PacketId,
    pub(crate) route: T,
    /// When it was first queued. Older packets leave first.
    pub(crate) since: Instant,
    /// How often it was sent, to any peer.
    pub(crate) tries: u8,
    pub(crate) class: Class,
    /// Whether it is a push of this member's own message. Only these packets cause backpressure while they are queued.
    pub(crate) is_own: bool,
    /// Whether it is delegated: the peer must forward it to a group, so another member of that group could take it.
    pub(crate) is_delegated: bool,
    /// Whether the peer has requested it.
    is_repair: bool,
    bytes: u32,
    /// A hash of its payload's origin and first sequence number, which is the same on all members.
    payload_hash: u32,
}

impl<T> Packet<T> {
    /// Returns a packet with `len` bytes of payload that is neither own nor delegated. `base` is the sequence number of
    /// the payload's first fragment.
    pub(crate) fn new(
        now: Instant,
        id: PacketId,
        len: usize,
        class: Class,
        base: u64,
        route: T,
    ) -> Self {
        Self {
            id,
            route,
            since: now,
            tries: 0,
            class,
            is_own: false,
            is_delegated: false,
            is_repair: false,
            bytes: (len + HEADER_BYTES) as u32,
            payload_hash: match class {
                Class::Fragment => HashKey::new(id.origin.0.into(), base).hash(&[]) as u32,
                _ => 0,
            },
        }
    }

    pub(crate) fn is_bulk(&self) -> bool {
        self.class.is_bulk()
    }

    /// Returns its place in the order in which packets are sent. The earliest goes first.
    fn priority(&self) -> Instant {
        if self.is_repair { after(self.since, REPAIR_DELAY) } else { self.since }
    }

    fn bytes(&self) -> u64 {
        self.bytes.into()
    }

    fn own_bytes(&self) -> u64 {
        if self.is_own { self.bytes() } else { 0 }
    }
}

/// What a host knows of a peer before its first ack.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Estimate {
    /// The time to wait for that ack.
    pub(crate) timeout: Duration,
    /// The RTT of pings.
    pub(crate) rtt: Option<Duration>,
    /// Whether the peer has proven its address. Until then it gets two datagrams at a time.
    pub(crate) is_verified: bool,
}

/// Why a packet returns to its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    /// The peer has acknowledged other packets since this one was sent.
    Dropped,
    /// The peer has acknowledged nothing since it was sent.
    Timeout,
    /// It was still queued when its peer fell silent, became unreachable or was removed.
    Unsent,
}

/// Returns the time from one instant to a later one.
#[cfg_attr(target_os = "none", inline(never))]
fn micros_between(earlier: Instant, later: Instant) -> Micros {
    later.as_micros().saturating_sub(earlier.as_micros())
}

fn after(start: Instant, time: Micros) -> Instant {
    Instant::from_micros(start.as_micros().saturating_add(time))
}
