//! Numbered nodes on an in-memory network.

use std::cell::Cell;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use gossip_core::{Config, Epoch, NodeId};
use gossip_tokio::testing::{Endpoint, Network};
use gossip_tokio::{Builder, Gossip};

use crate::wait::{joins, until};

pub(crate) const CLUSTER: &str = "test";

/// A network that gives each node a new address.
pub(crate) struct Net {
    pub(crate) network: Network,
    hosts: Cell<u8>,
}

impl Net {
    pub(crate) fn new() -> Self {
        Self { network: Network::new(7), hosts: Cell::new(0) }
    }

    pub(crate) fn free_address(&self) -> SocketAddr {
        self.hosts.update(|hosts| hosts + 1);
        ([10, 0, 0, self.hosts.get()], 7946).into()
    }

    /// Returns a bare endpoint for raw connections.
    pub(crate) fn listen(&self, address: SocketAddr) -> Endpoint {
        self.network.listen(address).unwrap()
    }

    pub(crate) fn bind(&self, address: SocketAddr) -> Builder {
        self.network.bind(address).cluster(CLUSTER).config(base_config())
    }

    /// Returns the builder of a node with the default id and epoch.
    pub(crate) fn unnumbered(&self) -> Builder {
        self.bind(self.free_address())
    }

    /// Returns the builder of a numbered node in its first generation.
    pub(crate) fn node(&self, number: u128) -> Builder {
        self.unnumbered().id(id(number)).epoch(epoch(1))
    }

    /// Starts nodes 1 to `size`, and waits until they know each other.
    pub(crate) async fn cluster(&self, size: usize) -> Vec<Gossip> {
        self.cluster_with(size, base_config()).await
    }

    pub(crate) async fn cluster_with(&self, size: usize, config: Config) -> Vec<Gossip> {
        let mut nodes = Vec::new();
        for number in 1..=size {
            let node = self.node(number as u128).config(config.clone()).start().await.unwrap();
            if let Some(first) = nodes.first() {
                joins(&node, first).await;
            }
            nodes.push(node);
        }
        for node in &nodes {
            until(node, move |node| node.live_peer_count() == size - 1).await;
        }
        nodes
    }
}

/// Returns a configuration under which a crashed member stays suspect for most of a test.
pub(crate) fn base_config() -> Config {
    let mut config = Config::local();
    config.detector.suspicion_timeout = Duration::from_secs(50);
    config.requests.timeout = Duration::from_secs(10);
    config.leave_timeout = Duration::from_secs(20);
    config
}

/// Returns a configuration without probes, and so without suspicions.
pub(crate) fn probeless_config() -> Config {
    base_config().with(|config| config.detector.probe_interval = Duration::from_hours(1))
}

pub(crate) fn id(number: u128) -> NodeId {
    NodeId::from_u128(number)
}

pub(crate) fn epoch(number: u64) -> Epoch {
    Epoch::new(number).expect("it is small")
}

/// Returns an id that no other test uses, since all share one log.
pub(crate) fn own_id() -> NodeId {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    id(u128::from(NEXT.fetch_add(1, Ordering::Relaxed)) << 96)
}
