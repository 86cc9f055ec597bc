#![doc = include_str!("../README.md")]
//!
//! # Getting started
//!
//! 1. Call [`bind`] and set options on the [`Builder`](gossip_driver::Builder): the cluster name, the seeds and a
//!    keyring. The default [`Config`] suits most networks.
//! 2. Call `start` to get a [`Gossip`] handle, which is cheap to clone. It also returns the [`Driver`], which you
//!    spawn.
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
//! # Runtime
//!
//! The whole node is one future, which runs on any executor or in `smol::block_on`. Its I/O uses the
//! [async-io](https://docs.rs/async-io) reactor, which has its own thread. DNS lookups and file writes run on
//! short-lived threads.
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
mod requests;
mod tasks;
mod timer;

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use gossip_driver::adapter::{Driven, Prepared};
pub use gossip_driver::{
    CommandError, Config, Delivery, DetectorEvent, Error, Event, Events, Fence, Gossip, JoinEvent,
    KeyRing, Keys, Member, MemberEvent, MessageEvent, Node, NodeId, Options, Pending, Query,
    Readiness, Report, Scope, Seal, SealKey, SearchCause, Status, Subscription, Suite, Swarm, Tags,
    TopicHandle, TopicUpdate, Update, Warning, Watch, config, direct, error, events, fence, files,
    generate_key, keys, lease, members, metrics, queries, seal, seeds, swarm, topics,
};

/// A builder for a node that runs on any executor.
///
/// See [`gossip_driver::Builder`] for the options. Its [`start`](gossip_driver::Builder::start) method returns
/// [`Starting`].
pub type Builder = gossip_driver::Builder<Starting>;

/// A future that creates a node and resolves to its handle and the [`Driver`] that you must spawn.
pub type Starting = Pin<Box<dyn Future<Output = Result<(Gossip, Driver), Error>> + Send>>;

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
pub fn start(options: Options) -> Starting {
    Box::pin(async { with_driver(options.prepare().await?) })
}

/// Like [`Starting`], but for a swarm member. Its driver also runs each [`Swarm::sibling`].
pub type StartingSwarm = Pin<Box<dyn Future<Output = Result<(Swarm, Driver), Error>> + Send>>;

/// Returns a builder for a [swarm](mod@swarm) member that listens on `address`, over UDP only.
///
/// `address` is `host:port`. The port defaults to 7946, and port 0 picks a free port. Any host other than loopback
/// needs a [`key_ring`](swarm::Builder::key_ring) or an `identity`.
pub fn swarm(address: impl ToString) -> swarm::Builder<StartingSwarm> {
    swarm::Builder::new(address, start_swarm)
}

/// Starts a swarm member from options collected by another builder.
pub fn start_swarm(options: swarm::Options) -> StartingSwarm {
    Box::pin(async { with_driver(options.prepare().await?) })
}

/// Returns the handle of an engine, and the future that drives it.
fn with_driver<H, E: Driven>(prepared: Prepared<H, E>) -> Result<(H, Driver), Error> {
    let Prepared { handle, guard, udp, tcp } = prepared;
    let udp = udp.try_into().map_err(Error::System)?;
    let tcp = tcp.map(TryInto::try_into).transpose().map_err(Error::System)?;
    let link = Arc::clone(guard.engine().link());
    let driver = link.watch_driver(driver::drive(udp, tcp, guard));
    Ok((handle, Driver(driver)))
}

/// The future that runs a node, or all swarm members on one socket. Spawn it on your executor.
///
/// It completes when the node has stopped. Dropping it earlier stops the node without leaving, so keep it running until
/// [`Gossip::leave`] has resolved.
#[must_use = "the node does not run unless you spawn or poll this future"]
pub struct Driver(Pin<Box<dyn Future<Output = ()> + Send>>);

impl Future for Driver {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(cx)
    }
}

impl fmt::Debug for Driver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Driver").finish_non_exhaustive()
    }
}
