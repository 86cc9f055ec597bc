//! Numbered nodes on an in-memory network.

use std::net::SocketAddr;

use futures_util::future::try_join_all;
use gossip_tokio::testing::Network;
use gossip_tokio::{Builder, Gossip};

pub(crate) fn address(number: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, number], 443))
}

/// Returns the builder of a node whose seed is node 1.
pub(crate) fn node(network: &Network, number: u8) -> Builder {
    network.bind(address(number)).cluster("memory").seeds([address(1)])
}

/// Like [`node`], but with UDP.
pub(crate) fn udp_node(network: &Network, number: u8) -> Builder {
    network.bind_udp(address(number)).cluster("memory").seeds([address(1)])
}

/// Starts nodes, and waits until they know each other.
pub(crate) async fn start_all(builders: impl IntoIterator<Item = Builder>) -> Vec<Gossip> {
    let nodes = try_join_all(builders.into_iter().map(Builder::start)).await.unwrap();
    crate::converge(&nodes).await;
    nodes
}

/// Starts nodes 1 to `size`, and waits until they know each other.
pub(crate) async fn cluster(network: &Network, size: u8) -> Vec<Gossip> {
    start_all((1..=size).map(|number| node(network, number))).await
}

/// Like [`cluster`], but with UDP.
pub(crate) async fn udp_cluster(network: &Network, size: u8) -> Vec<Gossip> {
    start_all((1..=size).map(|number| udp_node(network, number))).await
}
