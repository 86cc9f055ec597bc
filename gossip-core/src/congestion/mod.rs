//! Congestion control for the copies of messages, in nodes and swarms alike.
//!
//! The controller is delay-based, like TCP Vegas, because random loss says nothing about load. Loss detection, pacing
//! and the vocabulary are those of RFC 9002. A *packet* is one copy; small ones share a datagram.
//!
//! A host chooses a peer for each packet and [pushes](Sender::push) it. The [`Sender`] decides when it leaves, and
//! returns it if it is lost. Pings and acks bypass the sender.
//!
//! | file | job |
//! | --- | --- |
//! | `sender` | the interface, and the order in which peers take turns |
//! | `backpressure` | when a publisher has to wait |
//! | `window` | one congestion window |
//! | `uplink` | the window and the pacing for all peers together |
//! | `path` | the window and the loss detection for one peer |
//! | `queue`, `sent_packets` | the packets that wait for one peer, and those in flight to it |
//! | `rtt` | the RTT of one peer, and its timeouts |
//! | `black_hole` | the detection of a small path MTU |
//! | `load` | what a relay reports in its acks |
//! | `acks` | the acks that a receiver repeats |
//! | `background` | anti-entropy by datagrams, the lowest class |
//! | `pacer` | a rate limit |

mod acks;
mod background;
mod backpressure;
mod black_hole;
mod load;
mod pacer;
mod path;
mod queue;
mod rtt;
mod sender;
mod sent_packets;
mod uplink;
mod window;

use core::time::Duration;

pub(crate) use acks::RecentAcks;
pub(crate) use background::Background;
pub(crate) use load::{Cost, Load};
pub(crate) use pacer::Pacer;
pub(crate) use sender::Sender;

use crate::Instant;
use crate::id::ShortId;
use crate::util::hash::HashKey;

/// A time span for the arithmetic on each packet, for which a [`Duration`] is too slow.
type Micros = u64;

const MILLISECOND: Micros = 1_000;
const SECOND: Micros = 1_000_000;

/// Bytes that a packet counts besides its payload.
const HEADER_BYTES: usize = 48;

/// Identifies a packet among those for one peer, as its ack does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PacketId {
    pub(crate) origin: ShortId,
    /// The lower half of the sequence number.
    pub(crate) sequence: u32,
    /// In a swarm, the level of the duty.
    pub(crate) level: u8,
}

/// A copy of a message, with the `route` that its host needs to send it or to hand it over.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Packet<T> {
    pub(crate) id: PacketId,
    pub(crate) route: T,
    /// When it was first queued. Older packets leave first.
    pub(crate) since: Instant,
    /// How often it was sent, to any peer.
    pub(crate) tries: u8,
    /// Whether it is a fragment. Small messages overtake these.
    pub(crate) is_bulk: bool,
    /// Whether it is the publisher's push, which blocks `publish` while it is queued.
    pub(crate) is_own: bool,
    /// Whether another peer could take it, because it is for a group of members.
    pub(crate) has_duty: bool,
    bytes: u32,
    /// A hash of its payload's origin and first sequence number, which is the same on all members.
    payload_hash: u32,
}

impl<T> Packet<T> {
    /// Returns a packet of another member with `len` bytes of payload, without a duty. A fragment has the sequence
    /// number of the first one as its `base`.
    pub(crate) fn new(now: Instant, id: PacketId, len: usize, base: Option<u64>, route: T) -> Self {
        Self {
            id,
            route,
            since: now,
            tries: 0,
            is_bulk: base.is_some(),
            is_own: false,
            has_duty: false,
            bytes: (len + HEADER_BYTES) as u32,
            payload_hash: base
                .map_or(0, |base| HashKey::new(id.origin.0.into(), base).hash(&[]) as u32),
        }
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
    /// The peer has acknowledged other packets since it was sent.
    Dropped,
    /// The peer has acknowledged nothing since it was sent.
    Timeout,
    /// It was not sent, and its peer has fallen silent.
    Unsent,
}

#[cfg(test)]
mod tests;

fn micros(time: Duration) -> Micros {
    time.as_micros() as Micros
}

/// Returns the time from one instant to a later one.
fn micros_between(earlier: Instant, later: Instant) -> Micros {
    later.as_micros().saturating_sub(earlier.as_micros())
}

fn after(start: Instant, time: Micros) -> Instant {
    Instant::from_micros(start.as_micros().saturating_add(time))
}
