//! The cluster simulation. Each file adds the methods for one subject to [`Sim`].

// Rustdoc shows the `impl` blocks in the order of these declarations. Blank lines keep rustfmt from sorting them.
mod setup;
mod time;

mod nodes;

mod apps;
mod false_deaths;
mod faults;
mod network;

mod keys_files;
mod lease_liveness;
mod leases;
mod membership;
mod messages;
mod properties;

mod observe;

// Private methods only.
mod event_loop;
mod events;
mod requests;
mod wall_clocks;

use std::collections::HashMap;

use gossip_core::{Instant, NodeId};

use false_deaths::ClearPaths;
pub use faults::DetectionTimes;
use lease_liveness::LeaseLiveness;
use properties::Property;
pub use setup::{SimConfig, local};

use crate::fault::Fault;
use crate::host::Host;
use crate::host::app::AppFactory;
use crate::invariants::Checks;
use crate::invariants::deliveries::Deliveries;
use crate::invariants::writes::Writes;
use crate::network::Links;
use crate::network::connection::{ConnectionId, Connections};
use crate::network::packets::{PacketPool, Slot};
use crate::random::Random;
use crate::report::log::Log;
use crate::report::notes::Notes;
use crate::report::views::Views;
use crate::timeline::Timeline;

/// The nodes that share an id. There is more than one only in tests of id conflicts.
#[derive(Clone, Copy)]
pub(crate) struct NodesWithId {
    /// The index that represents this id in the invariant checks.
    first: usize,
    /// The node that an entry with this id is taken to refer to.
    pub(crate) last: usize,
}

/// An entry of the timeline.
enum Entry {
    /// The node's timer.
    Wake(u32),
    /// A datagram reaches the shared links on its path.
    InTransit(Slot),
    /// A datagram reaches the downlink of its host.
    Packet(Slot),
    /// A datagram has crossed a limited downlink.
    Received(Slot),
    /// A step of a connection.
    Segments(ConnectionId),
    /// The deadline of a connection.
    Deadline(ConnectionId),
    /// A fault of [`Sim::scheduled`].
    Fault(u32),
}

/// A deterministic simulation of a cluster and its network, running on one thread in virtual time.
///
/// A run depends only on the seed and on the methods that you call. Nodes are identified by their index, in the order
/// in which they were added. If the simulation panics, or a test panics while it owns one, the seed and the virtual
/// time are printed.
///
/// See the [crate documentation](crate) for an overview and examples.
pub struct Sim {
    config: SimConfig,
    now: Instant,
    timeline: Timeline<Entry>,
    hosts: Vec<Host>,
    /// The node at each address.
    routes: Vec<Option<usize>>,
    pub(crate) nodes_by_id: HashMap<NodeId, NodesWithId>,
    links: Links,
    /// Whether drivers give their nodes the wall clock.
    syncs_wall_clocks: bool,
    /// Whether hosts keep keys files.
    keeps_keys_files: bool,
    entropy: Random,
    packets: PacketPool,
    connections: Connections,
    /// The buffer of the next request.
    frame: Vec<u8>,
    views: Views,
    checks: Option<Checks>,
    clear_paths: Option<ClearPaths>,
    lease_liveness: Option<LeaseLiveness>,
    deliveries: Deliveries,
    writes: Writes,
    log: Log,
    /// The scheduled faults, which timeline entries refer to by index.
    scheduled: Vec<Fault>,
    app_factory: Option<AppFactory>,
    properties: Vec<Property>,
    notes: Notes,
}
