//! The pools of datagram streams, and their framing. [`crate::streams`] explains the design.

pub(crate) mod inbound;
pub(crate) mod outbound;
mod queue;
pub(crate) mod socket;
pub(crate) mod stats;
pub(crate) mod wire;

use std::time::Duration;

use parking_lot::Mutex;

use self::inbound::Inbound;
use self::outbound::Outbound;
use self::stats::StreamStats;

/// The timeout for a dial, a stalled write or the ack of a keepalive.
///
/// Without it, TCP's retransmissions would back off for minutes after a partition.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a datagram may stay queued, and how long a stopping node waits for its queues to drain.
///
/// By then the protocol has retransmitted the datagram or given up on it.
pub const QUEUE_TIMEOUT: Duration = Duration::from_secs(1);

/// Number of streams in each direction.
const MAX_STREAMS: usize = 512;

/// Time without a datagram after which a node closes a stream that it has dialed.
const IDLE_TIMEOUT: Duration = Duration::from_mins(10);

/// Age at which a node closes a stream that it has dialed, at the latest. The next handshake checks the certificates
/// again.
const MAX_AGE: Duration = Duration::from_hours(1);

/// The streams of a node. No other lock is taken while a pool is locked.
#[derive(Default)]
pub(crate) struct Pools {
    pub(crate) outbound: Mutex<Outbound>,
    pub(crate) inbound: Mutex<Inbound>,
}

impl Pools {
    pub(crate) fn stats(&self) -> StreamStats {
        let mut stats = self.outbound.lock().stats();
        self.inbound.lock().add_to(&mut stats);
        stats
    }
}
