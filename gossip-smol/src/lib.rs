#![doc = include_str!("../README.md")]
//!
//! # Where to look
//!
//! - [`bind`] returns the [`Builder`] with the options; [`Config`] holds the protocol's settings.
//! - [`Driver`] is the future that the application spawns.
//! - [`Gossip`] is the handle of a running node, with all methods.
//! - [`swarm()`] starts a member of a [`Swarm`] instead, whose members each know only a few others.
//! - Each module has all that belongs to its subject: [`events`] or [`keys`], for instance.
//! - The page of [`gossip_driver`] lists the log levels and the features, which this crate has under the same names.

mod driver;
mod stream;
mod tasks;
mod timer;

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use gossip_driver::adapter::{Driven, Prepared};
#[doc(hidden)]
pub use gossip_driver::api::*;
// By name, because rustdoc shows even the hidden names of a glob from another crate.
pub use gossip_driver::prelude::{
    CommandError, Config, Delivery, Error, Event, Events, Gossip, Keys, Member, Node, NodeId,
    Pending, Query, Report, Scope, Seal, Status, Swarm, Tags, TopicHandle, Update, Watch, config,
    direct, error, events, fence, files, keys, lease, members, metrics, queries, seal, seeds,
    swarm, topics,
};

/// Builder of a node for any executor. The page of [`gossip_driver::Builder`] has all options;
/// [`start`](gossip_driver::Builder::start) returns [`Starting`].
pub type Builder = gossip_driver::Builder<Starting>;

/// A future that completes with the node and its driver, or with the reason why it cannot run.
pub type Starting = Pin<Box<dyn Future<Output = Result<(Gossip, Driver), Error>> + Send>>;

/// Prepares a node bound to `address`, given as `host:port`. Port 0 takes any free port, and a host
/// alone port 7946.
///
/// With `0.0.0.0` or `::` the node advertises the address of this host from which it reaches others. Link-local
/// IPv6 addresses need [`advertise`](gossip_driver::Builder::advertise).
pub fn bind(address: impl ToString) -> Builder {
    Builder::new(address, start)
}

/// Prepares a node with options that another adapter's builder collected: for a choice of adapters
/// at run time.
pub fn start(options: Options) -> Starting {
    Box::pin(async { with_driver(options.prepare().await?) })
}

/// As [`Starting`], for a member of a swarm. Its driver also drives each [`Swarm::sibling`].
pub type StartingSwarm = Pin<Box<dyn Future<Output = Result<(Swarm, Driver), Error>> + Send>>;

/// Prepares a member of a [swarm](mod@swarm), bound in UDP to `address`, given as `host:port`. Port 0 takes any free
/// port, and a host alone port 7946.
pub fn swarm(address: impl ToString) -> swarm::Builder<StartingSwarm> {
    swarm::Builder::new(address, start_swarm)
}

/// Starts a member of a swarm with options that another adapter's builder collected.
pub fn start_swarm(options: swarm::Options) -> StartingSwarm {
    Box::pin(async { with_driver(options.prepare().await?) })
}

/// Returns the handle of an engine, and the future that drives it.
fn with_driver<H, E: Driven>(prepared: Prepared<H, E>) -> Result<(H, Driver), Error> {
    let Prepared { handle, guard, udp, tcp } = prepared;
    let udp = udp.try_into().map_err(Error::System)?;
    let tcp = tcp.map(TryInto::try_into).transpose().map_err(Error::System)?;
    let timer = timer::DeadlineTimer::new().map_err(Error::System)?;
    let link = Arc::clone(guard.engine().link());
    let driver = link.watch_driver(driver::drive(udp, tcp, timer, guard));
    Ok((handle, Driver(driver)))
}

/// The future that drives a node, or the swarms on a socket. The application spawns it on its executor.
///
/// It completes when the node has stopped. If it is dropped before, the node stops as if it had
/// crashed.
#[must_use = "nothing happens before it is polled"]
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
