#![doc = include_str!("../README.md")]
//!
//! # Getting started
//!
//! 1. Call [`bind`] and set options on the [`Builder`](gossip_driver::Builder): the cluster name, the seeds and a
//!    keyring. The default [`Config`] suits most networks.
//! 2. Call `start` to get a [`Gossip`] handle, which is cheap to clone.
//! 3. Wait for [`Gossip::ready`], because a node that has just started knows only itself.
//! 4. Call [`Gossip::leave`] before exiting. Otherwise peers see a crash.
//!
//! | To | Use |
//! | --- | --- |
//! | List the members | [`Gossip::live_members`] |
//! | React to joins and failures | [`Gossip::events`], [`Gossip::watch`] |
//! | Advertise a service or role | [`Gossip::set_tag`] |
//! | Replicate small amounts of state | [`Keys`] |
//! | Broadcast messages | [`TopicHandle`] |
//! | Collect responses from many members | [`Query`] |
//! | Call or send to one member | [`Gossip::call`], [`Gossip::send_reliable`] |
//! | Shard work | [`Gossip::owner_of`] |
//! | Run a job on only one member | [`lease`] |
//! | Broadcast among very many peers, or behind NATs | [`swarm`](mod@swarm) |
//!
//! # Consistency
//!
//! The member list and the key-value store are eventually consistent. Once changes stop, nodes that can reach each
//! other converge, but until then they may disagree. Both sides of a partition keep running, and merge automatically
//! when it heals. For mutual exclusion use a [`lease`], never the member list or a key.
//!
//! # Encryption
//!
//! A node binds or advertises an address other than loopback only with a keyring or TLS. Create an encryption key as
//! shown above or with [`seal::generate_key`], and give it to every node:
//!
//! ```no_run
//! use gossip_tokio::KeyRing;
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let ring: KeyRing = std::fs::read_to_string("gossip.key")?.parse()?;
//! let gossip = gossip_tokio::bind("0.0.0.0").cluster("orders").key_ring(ring).start().await?;
//! # Ok(())
//! # }
//! ```
//!
//! On a network that you trust, [`insecure`](gossip_driver::Builder::insecure) permits plaintext instead.
//!
//! # Networking
//!
//! A node uses one port, 7946 by default: UDP for gossip, and TCP for data that does not fit in a datagram. Every
//! member must be able to reach every other. Where UDP is blocked, run the node [`over`](gossip_driver::Builder::over)
//! [`Tcp`], `Tls` or your own [`Transport`].
//!
//! # Runtime
//!
//! The node is a task on the runtime that starts it, which needs I/O and time enabled. It spawns one task for each
//! TCP connection. By default it has at most 256 requests in flight, which share pooled connections, and serves at most
//! 576 incoming request connections. A node with a [transport](gossip_driver::Builder::over) also has a task for each
//! datagram stream, of which it keeps up to 512 in each direction. No task blocks, because DNS lookups and file writes
//! run on short-lived threads.
//!
//! The node uses tokio's clock, so `#[tokio::test(start_paused = true)]` works. While the clock is paused, lookups and
//! file access block the runtime instead, so that they take no virtual time. Shutting down the runtime stops the node
//! without leaving.
//!
//! # Testing
//!
//! Bind to port 0, and wait for a condition instead of sleeping:
//!
//! ```
//! use gossip_tokio::Status;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), gossip_tokio::Error> {
//!     let node = || gossip_tokio::bind("127.0.0.1:0").cluster("leave test");
//!     let first = node().start().await?;
//!     let second = node().seeds([first.local_addr()]).start().await?;
//!     first.until(|node| node.live_peer_count() == 1).await;
//!
//!     let id = second.id();
//!     second.leave().await; // `shutdown` would simulate a crash
//!     assert!(first.until(move |node| node.member(&id).is_some_and(|it| it.status() == Status::Left)).await);
//!     Ok(())
//! }
//! ```
//!
//! # Errors and logging
//!
//! Socket and file errors do not stop a running node. It logs them with [tracing](https://docs.rs/tracing), at the
//! [levels listed here](gossip_driver#logging), and reports problems that need an operator as [`Update::Warning`]. Use
//! [`Report`] to print an error with its causes.
//!
//! # Feature flags
//!
//! `seal-ring` and `signal` are enabled by default.
//!
//! - `signal`: `Gossip::leave_on_signal`, which leaves on SIGTERM or Ctrl-C.
//! - `metrics`: publishes the node's [`metrics`] through version 0.25 of the crate of the same name.
//! - `stream`: implements `Stream` for [`Events`] and the other subscriptions.
//! - `typed`: topics that carry serde values.
//! - `srv`: seeds from DNS SRV records (not on Windows).
//! - `mdns`: `Builder::discover`, which finds seeds on the LAN.
//! - `seal-aes`: AES-256-GCM-SIV encryption keys, in addition to XChaCha20-Poly1305.
//! - `seal-ring`: faster XChaCha20-Poly1305 with identical output. It uses `ring`, which needs a C compiler.
//!   Without one, set `default-features = false, features = ["signal"]` to get the portable cipher.
//! - `signed`: signed mode, in which members sign their updates and messages.
//! - `tls`: the `Tls` transport, using rustls.
//! - `test-util`: `testing::Network`, an in-memory network for repeatable tests. It enables tokio's `test-util`.

mod driver;
mod requests;
mod task;
#[cfg(feature = "test-util")]
pub mod testing;
mod transport;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use gossip_driver::adapter::{Driven, Prepared};
pub use gossip_driver::config::UdpMode;
pub use gossip_driver::{
    CommandError, Config, Delivery, DetectorEvent, Error, Event, Events, Fence, Gossip, JoinEvent,
    KeyRing, Keys, Member, MemberEvent, MessageEvent, Node, NodeId, Options, Pending, Query,
    Readiness, Report, Scope, Seal, SealKey, SearchCause, Status, Subscription, Suite, Swarm, Tags,
    TopicHandle, TopicUpdate, Update, Warning, Watch, config, direct, error, events, fence, files,
    generate_key, keys, lease, members, metrics, queries, seal, seeds, swarm, topics,
};
/// The version of rustls that [`Tls`] uses.
#[cfg(feature = "tls")]
#[doc(no_inline)]
pub use rustls;
use tokio::runtime::Handle;

pub use crate::requests::ConnectObserver;
#[cfg(feature = "tls")]
pub use crate::transport::Tls;
#[doc(hidden)]
pub use crate::transport::Tokio;
pub use crate::transport::{Tcp, Transport};

/// A builder for a node that runs on tokio.
///
/// See [`gossip_driver::Builder`] for the options. Its [`start`](gossip_driver::Builder::start) method returns
/// [`Starting`].
pub type Builder = gossip_driver::Builder<Starting>;

/// A future that starts a node and resolves to its handle.
///
/// It resolves to [`Error::NoRuntime`] if it is polled outside a tokio runtime.
///
/// # Panics
///
/// Panics if the runtime does not have both I/O and time enabled. See
/// [`enable_all`](tokio::runtime::Builder::enable_all).
pub type Starting = Pin<Box<dyn Future<Output = Result<Gossip, Error>> + Send>>;

/// Returns a builder for a node that listens on `address`, over both UDP and TCP.
///
/// `address` is `host:port`. The port defaults to 7946, and port 0 picks a free port. Any host other than loopback
/// needs a [`key_ring`](gossip_driver::Builder::key_ring) or TLS.
///
/// With `0.0.0.0` or `::`, the node advertises the local address that routes to its peers. Behind a NAT, or with a
/// link-local IPv6 address, set [`advertise`](gossip_driver::Builder::advertise).
pub fn bind(address: impl ToString) -> Builder {
    Builder::new(address, start)
}

/// Returns a builder for a node that opens no socket and runs [`over`](gossip_driver::Builder::over) your own
/// [`Transport`].
///
/// `address`, given as `host:port`, is what other nodes pass to their transports to reach this one. As with [`bind`], a
/// wildcard IP is replaced with the local address that routes to the node's peers.
pub fn unbound(address: impl ToString) -> Builder {
    Builder::unbound(address, start)
}

/// Starts a node from options collected by another builder, for choosing the adapter at run time.
pub fn start(options: Options) -> Starting {
    Box::pin(spawn(|| options.time(now).pausable(is_paused).prepare()))
}

/// Like [`Starting`], but for a swarm member.
pub type StartingSwarm = Pin<Box<dyn Future<Output = Result<Swarm, Error>> + Send>>;

/// Returns a builder for a [swarm](mod@swarm) member that listens on `address`, over UDP only.
///
/// `address` is `host:port`. The port defaults to 7946, and port 0 picks a free port. Any host other than loopback
/// needs a [`key_ring`](swarm::Builder::key_ring) or an `identity`.
pub fn swarm(address: impl ToString) -> swarm::Builder<StartingSwarm> {
    swarm::Builder::new(address, start_swarm)
}

/// Starts a swarm member from options collected by another builder.
pub fn start_swarm(options: swarm::Options) -> StartingSwarm {
    Box::pin(spawn(|| options.time(now).pausable(is_paused).prepare()))
}

/// Prepares an engine and spawns its driver. Returns its handle.
async fn spawn<H, E: Driven>(
    prepare: impl FnOnce() -> Pending<Result<Prepared<H, E>, Error>>,
) -> Result<H, Error> {
    check_runtime()?;
    let Prepared { handle, guard, udp, tcp } = prepare().await?;
    let udp = driver::Udp::new(guard.engine(), udp).map_err(Error::System)?;
    let tcp = tcp.map(requests::listener).transpose().map_err(Error::System)?;
    let link = Arc::clone(guard.engine().link());
    tokio::spawn(link.watch_driver(driver::drive(udp, tcp, guard)));
    Ok(handle)
}

fn check_runtime() -> Result<(), Error> {
    Handle::try_current().map_err(|_| Error::NoRuntime)?;
    // Panics in a runtime without time, before there is a node.
    drop(tokio::time::sleep(Duration::ZERO));
    Ok(())
}

fn now() -> std::time::Instant {
    tokio::time::Instant::now().into_std()
}

/// Returns whether tokio's clock is paused, which it has no method for.
fn is_paused() -> bool {
    let before = now();
    let system = std::time::Instant::now();
    // A coarse clock can also give two equal readings, but then the reading between them is the same.
    now() == before && system != before
}
