//! For adapters: datagrams on streams, for a node that runs [`over`](crate::Builder::over) a transport.
//!
//! A *datagram stream* has one direction: a node writes only to the streams that it has dialed, and reads only those
//! that it has accepted. So an ack still proves an address, and two nodes that dial each other at once need no rule.
//! Requests keep a connection each, so bulk never delays a ping.
//!
//! The framing and both pools are here, without I/O. An adapter moves the bytes:
//!
//! - Its loop calls [`Streams::send`], and runs a task for each new [`Writer`].
//! - It decodes an accepted connection that begins with [`HELLO`] with a [`Decoder`]: first as a
//!   [`Served`](crate::adapter::Served) connection, and then as a [`Reader`].
//!
//! # Limits
//!
//! | limit | value |
//! |---|---|
//! | streams in each direction | 512; the least recently used is evicted |
//! | queue of an outgoing stream | 256 KiB and 1 s; the oldest datagrams are dropped |
//! | dial or write without progress | [`STALL_TIMEOUT`] |
//! | dials to one address | one per second |
//! | idle time | 10 minutes |
//! | lifetime | 50 to 60 minutes, at random |

mod engine;
mod inbound;
mod outbound;
mod queue;
mod reader;
mod wire;
mod writer;

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use self::engine::Streams;
use self::inbound::Inbound;
use self::outbound::Outbound;
pub use self::reader::Reader;
pub use self::wire::{Decoder, HELLO, WireError, write_datagram, write_hello};
pub use self::writer::Writer;
pub use crate::seeds::probes::SeedProbe;

/// Time after which an adapter gives up a dial or a write that does not advance. After a partition, TCP's own
/// retransmissions would back off for minutes.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Time for which a datagram may wait in a queue, and a node that stops waits for its queues. The protocol has
/// retransmitted or given up an older one.
pub const QUEUE_TIMEOUT: Duration = Duration::from_secs(1);

/// Number of streams in each direction.
const MAX_STREAMS: usize = 512;

/// Time without a datagram after which a node closes a stream that it has dialed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// Age at which a node closes a stream that it has dialed, at the latest. The next handshake checks the certificates
/// again.
const MAX_AGE: Duration = Duration::from_secs(3_600);

/// The streams of a node. No other lock is taken while a pool is locked.
#[derive(Debug, Default)]
pub(crate) struct Pools {
    outbound: Mutex<Outbound>,
    inbound: Mutex<Inbound>,
}

impl Pools {
    fn outbound(&self) -> MutexGuard<'_, Outbound> {
        self.outbound.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn inbound(&self) -> MutexGuard<'_, Inbound> {
        self.inbound.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn stats(&self) -> StreamStats {
        let mut stats = self.outbound().stats();
        self.inbound().add_to(&mut stats);
        stats
    }
}

/// The [metrics](crate::metrics) of the pools.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StreamStats {
    pub(crate) outgoing: usize,
    pub(crate) incoming: usize,
    pub(crate) queued_bytes: usize,
    dialed: u64,
    accepted: u64,
    failed: u64,
    evicted: u64,
    datagrams_dropped: u64,
}

impl StreamStats {
    /// Calls `visit` with the name and value of each counter.
    pub(crate) fn each(&self, mut visit: impl FnMut(&'static str, u64)) {
        visit("dialed", self.dialed);
        visit("accepted", self.accepted);
        visit("failed", self.failed);
        visit("evicted", self.evicted);
        visit("datagrams_dropped", self.datagrams_dropped);
    }
}
