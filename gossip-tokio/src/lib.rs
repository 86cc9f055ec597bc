#![doc = include_str!("../README.md")]
//!
//! # Where to look
//!
//! - [`bind`] returns the [`Builder`] with the options; [`Config`] holds the protocol's settings.
//! - [`Gossip`] is the handle of a running node, with all methods.
//! - [`Tcp`], `Tls` and a [`Transport`] of your own carry the traffic [`over`](gossip_driver::Builder::over)
//!   connections instead of UDP. `Tls` needs the feature `tls`.
//! - [`swarm()`] starts a member of a [`Swarm`] instead, whose members each know only a few others.
//! - Each module has all that belongs to its subject: [`events`] or [`keys`], for instance.
//! - The page of [`gossip_driver`] lists the log levels and the features, which this crate has under the same names.

mod driver;
mod requests;
mod transport;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use gossip_driver::adapter::{Driven, Prepared};
#[doc(hidden)]
pub use gossip_driver::api::*;
// By name, because rustdoc shows even the hidden names of a glob from another crate.
pub use gossip_driver::config::UdpMode;
pub use gossip_driver::prelude::{
    CommandError, Config, Delivery, Error, Event, Events, Gossip, Keys, Member, Node, NodeId,
    Pending, Query, Report, Scope, Seal, Status, Swarm, Tags, TopicHandle, Update, Watch, config,
    direct, error, events, fence, files, keys, lease, members, metrics, queries, seal, seeds,
    swarm, topics,
};
/// The version of rustls that [`Tls`] takes.
#[cfg(feature = "tls")]
#[doc(no_inline)]
pub use rustls;
use tokio::runtime::Handle;

#[cfg(feature = "tls")]
pub use crate::transport::Tls;
#[doc(hidden)]
pub use crate::transport::Tokio;
pub use crate::transport::{Tcp, Transport};

/// Builder of a node on tokio. The page of [`gossip_driver::Builder`] has all options;
/// [`start`](gossip_driver::Builder::start) returns [`Starting`].
pub type Builder = gossip_driver::Builder<Starting>;

/// A future that completes with the running node, or with the reason why it cannot run:
/// [`Error::NoRuntime`] outside of a tokio runtime.
///
/// # Panics
///
/// The runtime drives no I/O or no time; see [`enable_all`](tokio::runtime::Builder::enable_all).
pub type Starting = Pin<Box<dyn Future<Output = Result<Gossip, Error>> + Send>>;

/// Prepares a node bound to `address`, given as `host:port`. Port 0 takes any free port, and a host
/// alone port 7946.
///
/// With `0.0.0.0` or `::` the node advertises the address of this host from which it reaches others. Link-local
/// IPv6 addresses need [`advertise`](gossip_driver::Builder::advertise).
pub fn bind(address: impl ToString) -> Builder {
    Builder::new(address, start)
}

/// Prepares a node that opens no socket, and runs [`over`](gossip_driver::Builder::over) a [`Transport`] of the
/// application. Other nodes pass `address`, given as `host:port`, to their transports to reach it. As with [`bind`],
/// `0.0.0.0` and `::` stand for the address of this host from which it reaches others.
pub fn unbound(address: impl ToString) -> Builder {
    Builder::unbound(address, start)
}

/// Starts a node with options that another adapter's builder collected: for a choice of adapters
/// at run time.
pub fn start(options: Options) -> Starting {
    Box::pin(spawn(|| options.time(now).prepare()))
}

/// As [`Starting`], for a member of a swarm.
pub type StartingSwarm = Pin<Box<dyn Future<Output = Result<Swarm, Error>> + Send>>;

/// Prepares a member of a [swarm](mod@swarm), bound in UDP to `address`, given as `host:port`. Port 0 takes any free
/// port, and a host alone port 7946.
pub fn swarm(address: impl ToString) -> swarm::Builder<StartingSwarm> {
    swarm::Builder::new(address, start_swarm)
}

/// Starts a member of a swarm with options that another adapter's builder collected.
pub fn start_swarm(options: swarm::Options) -> StartingSwarm {
    Box::pin(spawn(|| options.time(now).prepare()))
}

/// Prepares an engine and spawns its driver. Returns its handle.
async fn spawn<H, E: Driven>(
    prepare: impl FnOnce() -> Pending<Result<Prepared<H, E>, Error>>,
) -> Result<H, Error> {
    let runtime = runtime()?;
    let Prepared { handle, guard, udp, tcp } = prepare().await?;
    let udp = driver::Udp::new(guard.engine(), udp).map_err(Error::System)?;
    let tcp = tcp.map(requests::listener).transpose().map_err(Error::System)?;
    let link = Arc::clone(guard.engine().link());
    runtime.spawn(link.watch_driver(driver::drive(udp, tcp, guard)));
    Ok(handle)
}

fn runtime() -> Result<Handle, Error> {
    let runtime = Handle::try_current().map_err(|_| Error::NoRuntime)?;
    // Panics in a runtime without time, before there is a node.
    drop(tokio::time::sleep(Duration::ZERO));
    Ok(runtime)
}

fn now() -> std::time::Instant {
    tokio::time::Instant::now().into_std()
}
