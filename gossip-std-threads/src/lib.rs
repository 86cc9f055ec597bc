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
//! The [gossip-tokio](https://docs.rs/gossip-tokio) documentation covers consistency and encryption, which work the
//! same way here.
//!
//! # Blocking and threads
//!
//! The examples in this documentation are async. Replace `.await` with [`.wait()`](Pending::wait), and loop over a
//! subscription with [`iter()`](Events::iter) instead of `next().await`.
//!
//! The node runs on one thread named `gossip`, which serves all its connections with [mio](https://docs.rs/mio). DNS
//! lookups and file writes run on short-lived threads.
//!
//! A node needs one port for both UDP and TCP. Only `gossip-tokio` can run over TCP or TLS alone.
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

mod driver;
mod readiness;
mod requests;
mod tasks;

use std::sync::Arc;
use std::thread;

use gossip_driver::adapter::{Driven, Prepared};
pub use gossip_driver::{
    CommandError, Config, Delivery, DetectorEvent, Error, Event, Events, Fence, Gossip, JoinEvent,
    KeyRing, Keys, Member, MemberEvent, MessageEvent, Node, NodeId, Options, Pending, Query,
    Readiness, Report, Scope, Seal, SealKey, SearchCause, Status, Subscription, Suite, Swarm, Tags,
    TopicHandle, TopicUpdate, Update, Warning, Watch, config, direct, error, events, fence, files,
    generate_key, keys, lease, members, metrics, queries, seal, seeds, swarm, topics,
};

/// A builder for a node that runs on its own thread.
///
/// See [`gossip_driver::Builder`] for the options. Its [`start`](gossip_driver::Builder::start) method returns
/// [`Starting`].
pub type Builder = gossip_driver::Builder<Starting>;

/// The result of starting a node.
pub type Starting = Result<Gossip, Error>;

/// Returns a builder for a node that listens on `address`, over both UDP and TCP.
///
/// `address` is `host:port`. The port defaults to 7946, and port 0 picks a free port. Any host other than loopback
/// needs a [`key_ring`](gossip_driver::Builder::key_ring).
///
/// With `0.0.0.0` or `::`, the node advertises the local address that routes to its peers. Behind a NAT, or with a
/// link-local IPv6 address, set [`advertise`](gossip_driver::Builder::advertise).
pub fn bind(address: impl ToString) -> Builder {
    Builder::new(address, start)
}

/// Starts a node from options collected by another builder, for choosing the adapter at run time.
///
/// # Errors
///
/// Returns the same errors as [`Builder::start`](gossip_driver::Builder::start).
pub fn start(options: Options) -> Starting {
    spawn(options.prepare().wait()?)
}

/// The result of starting a swarm member.
pub type StartingSwarm = Result<Swarm, Error>;

/// Returns a builder for a [swarm](mod@swarm) member that listens on `address`, over UDP only.
///
/// `address` is `host:port`. The port defaults to 7946, and port 0 picks a free port. Any host other than loopback
/// needs a [`key_ring`](swarm::Builder::key_ring) or an `identity`.
pub fn swarm(address: impl ToString) -> swarm::Builder<StartingSwarm> {
    swarm::Builder::new(address, start_swarm)
}

/// Starts a swarm member from options collected by another builder.
///
/// # Errors
///
/// Returns the same errors as [`swarm::Builder::start`].
pub fn start_swarm(options: swarm::Options) -> StartingSwarm {
    spawn(options.prepare().wait()?)
}

/// Starts the thread that drives an engine. Returns its handle.
fn spawn<H, E: Driven>(prepared: Prepared<H, E>) -> Result<H, Error> {
    let Prepared { handle, guard, udp, tcp } = prepared;
    let link = Arc::clone(guard.engine().link());
    let driver = driver::Driver::new(guard, udp, tcp).map_err(Error::System)?;
    let thread = thread::Builder::new().name("gossip".into()).spawn(|| driver.run());
    link.set_thread(thread.map_err(Error::System)?);
    Ok(handle)
}
