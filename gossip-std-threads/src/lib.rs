#![doc = include_str!("../README.md")]
//!
//! # Where to look
//!
//! - [`bind`] returns the [`Builder`] with the options; [`Config`] holds the protocol's settings.
//! - [`Gossip`] is the handle of a running node, with all methods.
//! - [`swarm()`] starts a member of a [`Swarm`] instead, whose members each know only a few others.
//! - Each module has all that belongs to its subject: [`events`] or [`keys`], for instance.
//! - The page of [`gossip_driver`] lists the log levels and the features, which this crate has under the same names.

mod driver;
mod readiness;
mod stream;
mod streams;

use std::sync::Arc;
use std::thread;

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

/// Builder of a node on a thread. The page of [`gossip_driver::Builder`] has all options;
/// [`start`](gossip_driver::Builder::start) returns [`Starting`].
pub type Builder = gossip_driver::Builder<Starting>;

/// The running node, or the reason why it cannot run.
pub type Starting = Result<Gossip, Error>;

/// Prepares a node bound to `address`, given as `host:port`. Port 0 takes any free port, and a host
/// alone port 7946.
///
/// With `0.0.0.0` or `::` the node advertises the address of this host from which it reaches others. Link-local
/// IPv6 addresses need [`advertise`](gossip_driver::Builder::advertise).
pub fn bind(address: impl ToString) -> Builder {
    Builder::new(address, start)
}

/// Starts a node with options that another adapter's builder collected: for a choice of adapters
/// at run time.
///
/// # Errors
///
/// As for [`Builder::start`](gossip_driver::Builder::start).
pub fn start(options: Options) -> Starting {
    spawn(options.prepare().wait()?)
}

/// The running member of a swarm, or the reason why it cannot run.
pub type StartingSwarm = Result<Swarm, Error>;

/// Prepares a member of a [swarm](mod@swarm), bound in UDP to `address`, given as `host:port`. Port 0 takes any free
/// port, and a host alone port 7946.
pub fn swarm(address: impl ToString) -> swarm::Builder<StartingSwarm> {
    swarm::Builder::new(address, start_swarm)
}

/// Starts a member of a swarm with options that another adapter's builder collected.
///
/// # Errors
///
/// As for [`swarm::Builder::start`].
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
