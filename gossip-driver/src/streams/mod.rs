//! For adapters: datagrams on streams, for a node that runs [`over`](crate::Builder::over) a transport.
//!
//! A *datagram stream* has one direction: a node writes datagrams only to the streams that it has dialed. So an ack
//! still proves an address, and two nodes that dial each other at once need no rule. Requests keep a connection each,
//! so bulk never delays a ping.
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
//! | dial or write without progress, keepalive without an ack | [`STALL_TIMEOUT`] |
//! | dials to one address | one per second |
//! | idle time | 10 minutes |
//! | lifetime | 50 to 60 minutes, at random |

mod engine;
mod inbound;
mod outbound;
pub(crate) mod pools;
mod queue;
mod reader;
mod socket;
pub(crate) mod stats;
mod wire;
mod writer;

use std::time::Duration;

pub use self::engine::Streams;
pub use self::reader::Reader;
pub use self::wire::{ACK, Decoder, HELLO, WireError, write_datagram, write_hello};
pub use self::writer::Writer;
pub use crate::requests::admission::Peers;
pub use crate::seeds::engine::SeedProbe;

/// Time after which a node gives up a dial or a write that does not advance, or a keepalive without an ack. After a
/// partition, TCP's own retransmissions would back off for minutes.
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
