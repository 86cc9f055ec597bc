//! Building blocks for adapters. Applications do not need this module.
//!
//! An adapter runs nodes on one runtime. It owns the sockets, a timer and the tasks, and this crate does the rest.
//! `gossip-tokio` is a good reference implementation. For stream transports, see [`streams`](crate::streams).
//!
//! # Starting a node
//!
//! The adapter's `bind` function returns a [`Builder`](crate::Builder) with a start function. That function calls
//! [`Options::prepare`], spawns a driver that owns the sockets and the [`DriverGuard`], and returns the
//! [`Gossip`](crate::Gossip) handle. If the runtime has its own clock, pass it to [`Options::time`], so that tests can
//! pause and advance it. If a paused clock skips ahead while the runtime is idle, also set [`Options::pausable`].
//!
//! # The driver loop
//!
//! 1. Send datagrams with [`Datagrams::send`]. For each [`Dial`] from [`Dialer::poll_dial`], spawn [`Dial::run`] with a
//!    future that opens a [`Connection`] and passes the result to [`Engine::handle_connection`].
//! 2. Stop if [`Driven::is_ending`] returns `true` and no datagrams are left to send.
//! 3. Wait for whichever comes first: a datagram, [`Link::woken`], [`Driven::poll_timeout`] or [`Datagrams::deadline`].
//! 4. Call [`Datagrams::receive`], and then [`Driven::handle_timeout`] if the deadline has passed. The order matters,
//!    because an ack that has arrived must be handled before its timeout.
//!
//! Never wait for the socket alone. Datagrams addressed to hosts that are down can fill the send buffer for seconds,
//! and the driver must keep reading and handling timeouts meanwhile. Socket errors do not stop the driver: report them
//! to [`Link::socket_error`], and use [`Backoff`] to pause a failing listener.
//!
//! A loop that is generic over [`Driven`] also runs swarms, which [`swarm::Builder`](crate::swarm::Builder) and
//! [`swarm::Options`](crate::swarm::Options) start in the same way. [`Driven::as_node`] returns the [`Engine`] if there
//! are requests to handle.
//!
//! # Serving requests
//!
//! 1. Await [`Engine::accepting`], accept a connection and pass its address to [`Engine::admit`]. Report an error
//!    of the listener to [`Engine::accept_failed`].
//! 2. Spawn [`Served::serve`].
//!
//! This gives every adapter the same connection limits.
//!
//! # Stream transports
//!
//! To support [`Builder::over`](crate::Builder::over), implement [`StartOver`], call [`Options::prepare_streams`], and
//! run the tasks described in [`streams`](crate::streams).
//!
//! # Completion-based runtimes
//!
//! [`Datagrams`] and [`Connection`] are readiness-based. Make the [`Prepared`] sockets and accepted streams
//! non-blocking, and submit polls (`PollFd` in compio) instead of reads and writes. A cancelled poll keeps its socket
//! open until it completes: wait for that before you drop the [`DriverGuard`].
//!
//! A runtime that cannot poll replaces `Datagrams` with [`Driven::poll_datagram`] and [`Driven::handle_datagram`], and
//! loses batching and source address selection.
//!
//! # Testing
//!
//! Add the repository's `tools/conformance` as a dev-dependency. In a test with `harness = false`, call
//! `conformance::run(conformance::Adapter::new(start))`, where `start` takes the [`Options`], starts a node and returns
//! its handle. `docs/recipes/driver.md` has the full setup, which also covers socket errors and swarms.
//!
//! # Locking
//!
//! No foreign code runs while the node is locked, because a log subscriber may block and a waker may drop a task that
//! uses the node. Log lines, metrics and wake-ups are collected under the lock and dispatched after it is released. The
//! closures passed to `read`, `until` and `watch` are the exception. They run under a shared lock, so they may read any
//! node but modify none, and must take no other lock.

mod backoff;
pub(crate) mod connection;
mod datagrams;
mod dialer;
mod served;

pub use self::backoff::Backoff;
pub use self::connection::Connection;
pub use self::datagrams::Datagrams;
pub use self::dialer::{Dial, Dialer};
pub use self::served::Served;
pub use crate::connections::admission::Closed;
pub use crate::connections::frame;
pub use crate::engine::Engine;
pub use crate::engine::driven::{Driven, DriverGuard};
pub use crate::node::options::Options;
pub use crate::node::prepare::{Prepared, PreparedStreams};
pub use crate::node::start::StartOver;
pub use crate::shared::link::Link;
pub use crate::swarm::engine::SwarmEngine;
