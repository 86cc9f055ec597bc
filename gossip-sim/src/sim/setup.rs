//! Creates simulations, and starts their nodes.

use std::collections::HashMap;
use std::time::Duration;

use gossip_core::{Config, Epoch, Instant, Local, NodeId};

use super::{NodesWithId, Sim};
use crate::host::app::{App, Cx};
use crate::host::protocols::Protocols;
use crate::host::{Host, NEVER, State};
use crate::invariants::Checks;
use crate::invariants::deliveries::Deliveries;
use crate::invariants::writes::Writes;
use crate::network::connection::Connections;
use crate::network::packets::PacketPool;
use crate::network::{Links, Network};
use crate::random::Random;
use crate::report::log::Log;
use crate::report::notes::Notes;
use crate::report::views::Views;
use crate::timeline::Timeline;

/// Configuration of a simulation. Two simulations with equal configurations and equal calls are
/// equal in every byte.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SimConfig {
    /// The seed of all randomness.
    pub seed: u64,
    /// The initial network.
    pub network: Network,
    /// Whether to check the invariants of the protocol at every event. No member goes back to an earlier
    /// incarnation, or returns in a generation that ended. Events and table agree. No datagram, frame or
    /// queue exceeds its limit. No node shows a version of a key again that it showed and that was
    /// replaced or removed, or has ended. No node reports a message to all twice, or in a gap as well.
    /// No two nodes hold one lease, and its terms grow.
    /// The checks take 40 bytes per pair of nodes, about 150 bytes per node and key, or origin of
    /// messages, and some more for each version of a key.
    pub checks: bool,
    /// Number of datagrams that wait for a busy, paused or stalled node. Further ones are lost.
    pub backlog: usize,
}

impl SimConfig {
    /// Returns a local network with checks, and a backlog of about a socket's buffer.
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self { seed, network: Network::lan(), checks: true, backlog: 1_024 }
    }

    /// Sets the network.
    #[must_use]
    pub const fn network(self, network: Network) -> Self {
        Self { network, ..self }
    }
}

/// The largest address. Addresses are indices into a table.
const MAX_ADDRESS: u32 = 1 << 24;

/// The random stream of the entropy that drivers give to running nodes.
const ENTROPY: u64 = u64::MAX - 2;

/// Setup: create a simulation, and add nodes to it.
impl Sim {
    /// Creates a simulation without nodes, at the origin of time.
    ///
    /// # Panics
    ///
    /// Panics if a probability is not between 0 and 1, as do all methods that take one.
    #[must_use]
    pub fn new(config: SimConfig) -> Self {
        Self {
            config,
            now: Instant::ORIGIN,
            timeline: Timeline::default(),
            hosts: Vec::new(),
            routes: Vec::new(),
            nodes_by_id: HashMap::new(),
            links: Links::new(config.network, config.seed),
            syncs_wall_clocks: false,
            keeps_keys_files: false,
            entropy: Random::new(config.seed, ENTROPY),
            packets: PacketPool::default(),
            connections: Connections::default(),
            frame: Vec::new(),
            views: Views::default(),
            checks: config.checks.then(Checks::default),
            deliveries: Deliveries::default(),
            writes: Writes::default(),
            log: Log::default(),
            scheduled: Vec::new(),
            app_factory: None,
            properties: Vec::new(),
            notes: Notes::default(),
        }
    }

    /// Creates a simulation of `count` nodes with one configuration, which know no other yet. Node
    /// `i` has the id `i + 1`, the address `i` and the epoch 1.
    ///
    /// # Panics
    ///
    /// Panics if the configuration is invalid.
    #[must_use]
    pub fn cluster(nodes: usize, sim: SimConfig, config: &Config) -> Self {
        let mut sim = Self::new(sim);
        for index in 0..nodes {
            sim.add(local(index), config.clone());
        }
        sim
    }

    /// Creates a cluster in which all know all. Joining takes some seconds of virtual time.
    ///
    /// # Panics
    ///
    /// Panics if the nodes have not met after a minute.
    #[must_use]
    pub fn formed_cluster(nodes: usize, sim: SimConfig, config: &Config) -> Self {
        let mut sim = Self::cluster(nodes, sim, config);
        sim.join_all(Duration::ZERO);
        sim.run_until_all_know_all(Duration::from_secs(60));
        sim
    }

    /// Creates a cluster like [`Sim::cluster`] in which each node runs an application. `make` makes
    /// it whenever a node starts, also one that is added or restarted later.
    ///
    /// # Panics
    ///
    /// Panics if the configuration is invalid.
    #[must_use]
    pub fn with_apps<A: App>(
        nodes: usize,
        sim: SimConfig,
        config: &Config,
        mut make: impl FnMut(&mut Cx<'_>) -> A + Send + 'static,
    ) -> Self {
        let mut sim = Self::new(sim);
        sim.app_factory = Some(Box::new(move |cx| Box::new(make(cx))));
        for index in 0..nodes {
            sim.add(local(index), config.clone());
        }
        sim
    }

    /// Starts a node with all protocols. Returns its number.
    ///
    /// # Panics
    ///
    /// Panics if the configuration is invalid, or if the address is in use or larger than 2^24.
    pub fn add(&mut self, local: Local<u32>, config: Config) -> usize {
        self.add_with(local, config, Protocols::ALL)
    }

    /// Starts a node like [`add`](Self::add), but with these protocols, which it keeps across restarts.
    ///
    /// # Panics
    ///
    /// Also panics if the node has an encryption key, but no encryption.
    pub fn add_with(&mut self, local: Local<u32>, config: Config, protocols: Protocols) -> usize {
        let index = self.hosts.len();
        self.bind_address(local.address, index);
        self.hosts.push(Host::new(local, config, protocols));
        self.views.add();
        let first_and_last = NodesWithId { first: index, last: index };
        let nodes = self.nodes_by_id.entry(self.hosts[index].local.id).or_insert(first_and_last);
        self.views.clear_column(nodes.last);
        nodes.last = index;
        self.start(index);
        index
    }

    /// Sets the protocols that a node has from its next [restart](Self::restart) on. A generation without keys neither
    /// reads nor writes the [keys file](Self::keep_keys_files) of its host.
    pub fn set_protocols(&mut self, index: usize, protocols: Protocols) {
        self.hosts[index].protocols = protocols;
    }

    /// Returns the configuration of the simulation.
    #[must_use]
    pub const fn config(&self) -> &SimConfig {
        &self.config
    }

    pub(super) fn bind_address(&mut self, address: u32, index: usize) {
        assert!(address <= MAX_ADDRESS, "address {address} is too large");
        let place = address as usize;
        if self.routes.len() <= place {
            self.routes.resize(place + 1, None);
        }
        assert_eq!(self.routes[place], None, "address {address} is taken");
        self.routes[place] = Some(index);
    }

    /// Starts the process of a host without one.
    pub(super) fn start(&mut self, index: usize) {
        let seeds = self.seeds(index);
        let host = &mut self.hosts[index];
        // The links use the first two streams.
        let stream = 2 + ((index as u64) << 32 | u64::from(host.generation));
        let seed = Random::new(self.config.seed, stream).bytes();
        let now = host.clock.read(self.now);
        let node = host.protocols.builder(host.local.clone(), host.config.clone()).build(now, seed);
        let node = node.unwrap_or_else(|error| panic!("node {index}: {error}"));
        host.node = Some(node);
        host.state = State::Running;
        host.wake_at = NEVER;
        host.pauses = 0;
        host.wall_clock.restart();
        self.sync_wall_clock(index);
        self.restore_keys(index);
        self.hosts[index].save_keys(self.now);
        if let Some(node) = &mut self.hosts[index].node {
            node.set_seeds(now, seeds);
        }
        if let Some(checks) = &mut self.checks {
            checks.reset(index);
            checks.topics.on_start(self.hosts[index].local.id);
        }
        self.start_leases(index);
        self.start_app(index);
        self.drain(index);
    }
}

/// Returns the description of node `index` of a [`Sim::cluster`], to add further nodes in the same
/// way.
#[must_use]
pub fn local(index: usize) -> Local<u32> {
    let epoch = Epoch::new(1).unwrap_or_default();
    Local::new(NodeId::from_u128(index as u128 + 1), epoch, index as u32)
}
