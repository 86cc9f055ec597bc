//! What an adapter needs, and applications do not: the node to drive, its sockets and its requests.
//!
//! The README of this crate tells how to write an adapter, and `gossip-tokio` is the shortest one to read.

pub use crate::builder::Options;
pub use crate::driven::{Driven, DriverGuard};
pub use crate::engine::Engine;
pub use crate::link::Link;
pub use crate::prepare::Prepared;
pub use crate::requests::admission::Closed;
pub use crate::requests::{Served, frame};
pub use crate::sockets::backoff::Backoff;
pub use crate::sockets::datagrams::Datagrams;
pub use crate::swarm::engine::SwarmEngine;
