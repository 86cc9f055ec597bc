//! What an adapter needs, and applications do not: the node to drive, its sockets and its requests.
//!
//! The README of this crate tells how to write an adapter, and `gossip-tokio` is the shortest one to read.
//! [`streams`](crate::streams) has the parts for a transport.

pub(crate) mod driven;
pub(crate) mod link;

pub use crate::adapter::driven::{Driven, DriverGuard};
pub use crate::adapter::link::Link;
pub use crate::node::engine::Engine;
pub use crate::node::options::Options;
pub use crate::node::prepare::{Prepared, PreparedStreams};
pub use crate::node::start::StartOver;
pub use crate::requests::admission::Closed;
pub use crate::requests::{Served, frame};
pub use crate::sockets::backoff::Backoff;
pub use crate::sockets::datagrams::Datagrams;
pub use crate::swarm::engine::SwarmEngine;
