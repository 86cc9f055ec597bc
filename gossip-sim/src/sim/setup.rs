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
use crate::network::connection::{Connections, IdleConnections};
use crate::network::packets::PacketPool;
use crate::network::{Links, Network};
use crate::random::Random;
use crate::report::log::Log;
use crate::report::notes::Notes;
use crate::report::views::Views;
use crate::timeline::Timeline;

/// The configuration of a simulation. The same configuration and the same calls always produce an identical run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SimConfig {
    /// The seed for all random choices.
    pub seed: u64,
    /// The initial network conditions.
    pub network: Network,
    /// Whether to check the protocol's invariants after every event, and panic on a violation.
    ///
    /// - A member never reverts to an earlier incarnation, or returns in a generation that has ended.
    /// - A node's events are consistent with its member list.
    /// - No datagram, frame or queue exceeds its limit.
    /// - A version of a key never reappears on a node after it was replaced, removed or expired there.
    /// - No node reports a topic message twice, or both as a message and in a gap.
    /// - No two nodes hold the same lease, and fencing tokens increase.
    ///
    /// The checks use 40 bytes per pair of nodes, about 150 bytes per node for each key and each publisher, and a
    /// little more for each version of a key.
    pub checks: bool,
    /// The number of datagrams that are queued for a busy, paused or stalled node. Any more are dropped.
    pub backlog: usize,
}

impl SimConfig {
    /// Creates a configuration with [`Network::lan`], checks enabled, and a backlog of 1,024 datagrams.
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self { seed, network: Network::lan(), checks: true, backlog: 1_024 }
    }

    /// Sets the initial network conditions.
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
    /// Creates a simulation with no nodes, at time zero.
    ///
    /// # Panics
    ///
    /// Panics if a probability is not between 0 and 1. So do all other methods that accept a probability.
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
            clear_paths: None,
            lease_liveness: None,
            deliveries: Deliveries::default(),
            writes: Writes::default(),
            log: Log::default(),
            scheduled: Vec::new(),
            app_factory: None,
            properties: Vec::new(),
            notes: Notes::default(),
        }
    }

    /// Creates a simulation with `nodes` nodes that have not joined each other yet.
    ///
    /// Node `i` has id `i + 1`, address `i` and epoch 1.
    ///
    /// # Panics
    ///
    /// Panics if `config` is invalid.
    #[must_use]
    pub fn cluster(nodes: usize, sim: SimConfig, config: &Config) -> Self {
        let mut sim = Self::new(sim);
        for index in 0..nodes {
            sim.add(local(index), config.clone());
        }
        sim
    }

    /// Creates a cluster like [`Sim::cluster`], and runs it until all nodes know each other.
    ///
    /// # Panics
    ///
    /// Panics if `config` is invalid, or if the cluster has not formed after a minute of virtual time.
    #[must_use]
    pub fn formed_cluster(nodes: usize, sim: SimConfig, config: &Config) -> Self {
        let mut sim = Self::cluster(nodes, sim, config);
        sim.join_all(Duration::ZERO);
        sim.run_until_all_know_all(Duration::from_secs(60));
        sim
    }

    /// Creates a cluster like [`Sim::cluster`], with an [`App`] on every node.
    ///
    /// `make` creates the application whenever a node starts, including nodes that are added or restarted later.
    ///
    /// # Panics
    ///
    /// Panics if `config` is invalid.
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

    /// Adds and starts a node with all protocols, and returns its index.
    ///
    /// # Panics
    ///
    /// Panics if `config` is invalid, or if the address is in use or greater than 2^24.
    pub fn add(&mut self, local: Local<u32>, config: Config) -> usize {
        self.add_with(local, config, Protocols::ALL)
    }

    /// Like [`add`](Self::add), but attaches only the given protocols. The node keeps them across restarts.
    ///
    /// # Panics
    ///
    /// Panics in the same cases as `add`, and if the node has an encryption key but `protocols` excludes encryption.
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

    /// Sets the protocols that a node has from its next [restart](Self::restart) onwards.
    ///
    /// While a node has no key-value store, it neither reads nor writes its host's [keys file](Self::keep_keys_files).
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
        assert_eq!(self.routes[place], None, "address {address} is already in use");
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
        host.idle = IdleConnections::default();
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
        self.reset_clear_paths(index);
        self.start_leases(index);
        self.start_app(index);
        self.drain(index);
    }
}

/// Returns the [`Local`] that [`Sim::cluster`] uses for node `index`. Use it to add more nodes with [`Sim::add`].
#[must_use]
pub fn local(index: usize) -> Local<u32> {
    let epoch = Epoch::new(1).unwrap_or_default();
    Local::new(NodeId::from_u128(index as u128 + 1), epoch, index as u32)
}
