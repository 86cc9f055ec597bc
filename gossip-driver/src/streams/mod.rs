//! Datagram streams for adapters that run a node [`over`](crate::Builder::over) a transport.
//!
//! The core does not know whether its datagrams travel over UDP or over connections. This module contains the framing
//! and the connection pools, without I/O. The adapter moves the bytes:
//!
//! - Its loop calls [`Streams::send`], and spawns a task for each new [`Writer`].
//! - It feeds each accepted connection that starts with [`HELLO`] to a [`Decoder`], first as a
//!   [`Served`](crate::adapter::Served) connection and then as a [`Reader`].
//!
//! # Design
//!
//! - **Streams are unidirectional.** A node writes datagrams only to connections that it dialed. An ack therefore still
//!   verifies an address, a forged hello cannot capture another node's traffic, and simultaneous dials need no
//!   tie-breaker. The cost is two connections per pair of nodes.
//! - **Requests have separate connections**, so bulk data never delays a ping.
//! - **Under overload, streams behave like UDP.** The driver never waits for a stream. A full queue drops its oldest
//!   datagrams, which the core's congestion control sees as loss. A limit on unsent bytes (on Linux) or a small send
//!   buffer keeps the backlog out of the kernel, where it could not expire.
//! - **A stalled stream is closed**, because TCP would back off for minutes after a partition. A proxy may accept bytes
//!   that never arrive, so an active stream carries one keepalive per second, which the peer must acknowledge. The next
//!   datagram triggers a new dial.
//! - **A closed stream does not make a member suspect**, because proxies close connections at will.
//! - **A new connection occupies a [`Served`](crate::adapter::Served) slot**, including during its handshake. It moves
//!   to the pool once the core accepts one of its datagrams, so outsiders cannot evict a member's stream.
//!
//! # Limits
//!
//! | Resource | Limit |
//! | --- | --- |
//! | Streams in each direction | 512, evicting the least recently used |
//! | Queue of an outgoing stream | 256 KiB and 1 s, dropping the oldest datagrams |
//! | Read buffer of an incoming stream | 2 to 32 KiB, or one datagram of up to 64 KiB |
//! | Dial, stalled write or unacknowledged keepalive | [`STALL_TIMEOUT`] |
//! | Dials to one address | One per second, or immediately after that peer has dialed this node |
//! | Idle time | 10 minutes |
//! | Lifetime | 50 to 60 minutes, chosen at random |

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
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// Age at which a node closes a stream that it has dialed, at the latest. The next handshake checks the certificates
/// again.
const MAX_AGE: Duration = Duration::from_secs(3_600);
