//! gossip's nodes, each with a watch of all keys.

use std::sync::Arc;

use gossip_tokio::keys::KeyChange;
use gossip_tokio::{Config, Gossip, Scope};
use tokio::runtime::Runtime;

use super::readers::{PREFIX, Readers};
use super::run::KeyCluster;
use crate::Error;
use crate::runtime::tokio;

pub(super) struct GossipCluster {
    nodes: Vec<Gossip>,
    _tokio: Runtime,
}

impl GossipCluster {
    /// Starts the nodes, which join through the first.
    pub(super) fn start(readers: &Arc<Readers>) -> Result<Self, Error> {
        let tokio = tokio()?;
        let mut nodes: Vec<Gossip> = Vec::with_capacity(readers.nodes());
        for index in 0..readers.nodes() {
            let starting = gossip_tokio::bind("127.0.0.1:0").config(Config::lan()).start();
            let node = tokio.block_on(starting)?;
            if let Some(first) = nodes.first() {
                // The join goes on in the background. The readers show the outcome.
                drop(node.join([first.local_addr()]));
            }
            let mut watch = node.keys().watch(PREFIX);
            let readers = Arc::clone(readers);
            tokio.spawn(async move {
                while let Some(change) = watch.next().await {
                    if let KeyChange::Set(key) = change {
                        readers.record(index, &String::from_utf8_lossy(&key.value));
                    }
                }
            });
            nodes.push(node);
        }
        Ok(Self { nodes, _tokio: tokio })
    }
}

impl KeyCluster for GossipCluster {
    fn set(&self, node: usize, key: &str, value: &str) -> Result<(), Error> {
        Ok(self.nodes[node].keys().set(Scope::Own, key, value)?)
    }

    fn bytes(&self) -> u64 {
        let traffic = self.nodes.iter().map(|node| node.stats().traffic);
        traffic.map(|traffic| traffic.datagram_bytes_sent + traffic.frame_bytes_sent).sum()
    }
}
