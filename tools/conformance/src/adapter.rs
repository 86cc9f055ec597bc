//! The adapter under test, and small clusters of its nodes.

use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use gossip_core::{Config, Epoch, NodeId};
use gossip_driver::{Error, Gossip, Options};

use crate::peer::Network;
use crate::ports::{own_port, with_own_port};
use crate::wait::{TIMEOUT, joins, until};

/// Builder of a node on the adapter under test.
pub type Builder = gossip_driver::Builder<Result<Gossip, Error>>;

/// The adapter under test.
#[derive(Clone, Copy, Debug)]
pub struct Adapter {
    start: fn(Options) -> Result<Gossip, Error>,
    cluster: &'static str,
    /// Identifies the adapter to a child process.
    #[cfg_attr(not(unix), allow(dead_code))]
    pub(crate) group: &'static str,
    pub(crate) network: Network,
}

impl Adapter {
    /// Describes an adapter by the function that starts a node.
    ///
    /// Several threads call it, outside any runtime. It must return once the node has started, and leave the driver
    /// running on another thread, without keeping a clone of the handle.
    #[must_use]
    pub const fn new(start: fn(Options) -> Result<Gossip, Error>) -> Self {
        Self { start, cluster: "", group: "", network: Network::Udp }
    }

    /// Declares that the function starts its nodes over this network.
    #[must_use]
    pub const fn over(self, network: Network) -> Self {
        Self { network, ..self }
    }

    pub(crate) const fn in_group(self, group: &'static str) -> Self {
        Self { group, ..self }
    }

    /// Gives the nodes of a scenario a cluster of their own. Another process may use the same ports.
    pub(crate) const fn in_cluster(self, cluster: &'static str) -> Self {
        Self { cluster, ..self }
    }

    /// Returns the builder of a node at this address.
    pub(crate) fn bind(self, address: impl ToString) -> Builder {
        Builder::new(address, self.start).cluster(self.cluster).config(tolerant_config())
    }

    /// Returns the builder of a numbered node in its first generation, on a free port.
    pub(crate) fn node(self, number: u128) -> Builder {
        self.bind(with_own_port("127.0.0.1")).id(id(number)).epoch(epoch(1))
    }

    /// Starts nodes 1 to `size`, and waits until they know each other.
    pub(crate) fn cluster(self, size: usize) -> Vec<Gossip> {
        cluster(size, tolerant_config(), |_| self)
    }

    /// Like [`cluster`](Self::cluster), with this configuration.
    pub(crate) fn cluster_with(self, size: usize, config: Config) -> Vec<Gossip> {
        cluster(size, config, |_| self)
    }
}

/// Starts nodes 1 to `size` of these adapters, and waits until they know each other.
pub(crate) fn cluster(
    size: usize,
    config: Config,
    adapter: impl Fn(usize) -> Adapter,
) -> Vec<Gossip> {
    let mut nodes: Vec<Gossip> = Vec::new();
    for number in 1..=size {
        let builder = adapter(number).node(number as u128).config(config.clone());
        let node = builder.start().expect("a node starts");
        if let Some(first) = nodes.first() {
            joins(&node, first);
        }
        nodes.push(node);
    }
    for node in &nodes {
        until(node, move |node| node.live_peer_count() == size - 1);
    }
    nodes
}

/// Returns a quick configuration with long timeouts: even on a busy machine no live node is
/// declared dead, and no operation times out.
pub(crate) fn tolerant_config() -> Config {
    let mut config = Config::local();
    config.detector.probe_interval = Duration::from_millis(500);
    config.detector.suspicion_timeout = Duration::from_secs(50);
    config.detector.probe_timeout = Duration::from_millis(50);
    config.rumors.interval = Duration::from_millis(20);
    config.repair.interval = Duration::from_millis(20);
    config.join.reconnect_interval = Duration::from_millis(100);
    config.requests.timeout = TIMEOUT;
    config.join.timeout = TIMEOUT;
    config.leave_timeout = TIMEOUT;
    config
}

/// Returns a configuration for a join with a failing seed, which lasts for its whole timeout.
pub(crate) fn short_join_config() -> Config {
    tolerant_config().with(|config| config.join.timeout = Duration::from_secs(1))
}

/// Returns a configuration without probes, and so without suspicions.
pub(crate) fn probeless_config() -> Config {
    let mut config = tolerant_config();
    config.detector.probe_interval = Duration::from_hours(1);
    config
}

/// Returns a configuration that detects failures quickly, at the risk of false positives.
pub(crate) fn fast_detection_config() -> Config {
    let mut config = tolerant_config();
    config.detector.probe_interval = Duration::from_millis(100);
    config.detector.suspicion_timeout = Duration::from_millis(200);
    config.detector.suspicion_max_mult = 2;
    config
}

pub(crate) fn id(number: u128) -> NodeId {
    NodeId::from_u128(number)
}

pub(crate) fn epoch(number: u64) -> Epoch {
    Epoch::new(number).expect("it is small")
}

/// Returns an id that no other scenario uses.
pub(crate) fn own_id() -> NodeId {
    NodeId::from_u128(u128::from(RandomState::new().hash_one(0)) << 64 | 1)
}

/// Returns an address that no other test uses, to bind it more than once.
pub(crate) fn own_address() -> SocketAddrV4 {
    // On Linux all of 127.0.0.0/8 is this host, and no other process uses a random address in it.
    let [a, b, c, ..] = RandomState::new().hash_one(0).to_le_bytes();
    let random = Ipv4Addr::new(127, a.clamp(1, 254), b, c.clamp(1, 254));
    let ip = if cfg!(target_os = "linux") { random } else { Ipv4Addr::LOCALHOST };
    SocketAddrV4::new(ip, own_port())
}

/// Returns a name for that address: a text that only the system's resolver understands as an
/// address.
pub(crate) fn name_of(address: SocketAddrV4) -> String {
    format!("{:#x}:{}", address.ip().to_bits(), address.port())
}
