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
//! - **A replaced stream stops delivering.** TCP would still deliver its backlog, seconds after newer datagrams, and
//!   the core would take the replies in it for current.
//! - **A closed stream does not make a member suspect**, because proxies close connections at will.
//! - **A new connection occupies a [`Served`](crate::adapter::Served) slot**, including during its handshake. It moves
//!   to the pool once the core accepts one of its datagrams, so outsiders cannot evict a member's stream.
//!
//! # Source addresses
//!
//! Peers expect a stream from the advertised address, so [`stream_socket`](crate::Engine::stream_socket) binds it if it
//! can. A one-to-one NAT may forward only the host's private address, though. While the dials to a peer time out or have
//! no route, they therefore alternate with the source that the system chooses. Later connections start with the source
//! that another host has acknowledged. An ack for the advertised address ends the alternation until that address changes.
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

mod reader;
mod seed_probe;
mod sender;
mod writer;

pub use self::reader::Reader;
pub use self::seed_probe::SeedProbe;
pub use self::sender::Streams;
pub use self::writer::Writer;
pub use crate::connections::admission::Peers;
pub use crate::connections::streams::wire::{
    ACK, Decoder, HELLO, WireError, write_datagram, write_hello,
};
pub use crate::connections::streams::{QUEUE_TIMEOUT, STALL_TIMEOUT};
