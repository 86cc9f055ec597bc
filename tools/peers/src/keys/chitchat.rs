//! Nodes of chitchat over its own UDP transport, each with a listener for all keys.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use chitchat::transport::{RecvOutcome, SendOutcome, Socket, Transport, UdpTransport};
use chitchat::{
    ChitchatConfig, ChitchatEnvelope, ChitchatHandle, ChitchatId, FailureDetectorConfig,
    ProtocolVersion, spawn_chitchat,
};
use tokio::runtime::Runtime;

use super::readers::{PREFIX, Readers};
use super::run::KeyCluster;
use crate::Error;
use crate::runtime::tokio;

pub(super) struct ChitchatCluster {
    nodes: Vec<ChitchatHandle>,
    transport: Counting,
    tokio: Runtime,
}

impl ChitchatCluster {
    /// Starts the nodes, which join through the first.
    pub(super) fn start(readers: &Arc<Readers>, interval: Duration) -> Result<Self, Error> {
        let tokio = tokio()?;
        let transport = Counting::default();
        let addresses = free_addresses(readers.nodes())?;
        let mut nodes = Vec::with_capacity(addresses.len());
        for (index, &address) in addresses.iter().enumerate() {
            let config = ChitchatConfig {
                chitchat_id: ChitchatId::new(format!("node-{index}"), 1, address),
                cluster_id: "peers".to_owned(),
                gossip_interval: interval,
                listen_addr: address,
                seed_nodes: vec![addresses[0].to_string()],
                failure_detector_config: FailureDetectorConfig::default(),
                marked_for_deletion_grace_period: Duration::from_hours(1),
                catchup_callback: None,
                extra_liveness_predicate: None,
                // The one with short digests.
                protocol_version: ProtocolVersion::V1,
            };
            let readers = Arc::clone(readers);
            let node = tokio.block_on(async {
                let node = spawn_chitchat(config, Vec::new(), &transport).await?;
                node.with_chitchat(|chitchat| {
                    let readers = Arc::clone(&readers);
                    let record = move |event: chitchat::KeyChangeEvent<'_>| {
                        readers.record(index, event.value);
                    };
                    chitchat.subscribe_event(PREFIX, record).forever();
                })
                .await;
                anyhow::Ok(node)
            })?;
            nodes.push(node);
        }
        Ok(Self { nodes, transport, tokio })
    }
}

impl KeyCluster for ChitchatCluster {
    fn set(&self, node: usize, key: &str, value: &str) -> Result<(), Error> {
        let set = self.nodes[node].with_chitchat(|chitchat| {
            chitchat.self_node_state().set(key, value);
        });
        self.tokio.block_on(set);
        Ok(())
    }

    fn bytes(&self) -> u64 {
        self.transport.sent.load(Relaxed)
    }
}

/// Returns addresses on loopback that were free a moment ago. A node names its address before it binds.
fn free_addresses(count: usize) -> Result<Vec<SocketAddr>, Error> {
    let bind = |_| UdpSocket::bind((Ipv4Addr::LOCALHOST, 0));
    let sockets = (0..count).map(bind).collect::<Result<Vec<_>, _>>()?;
    Ok(sockets.iter().map(UdpSocket::local_addr).collect::<Result<_, _>>()?)
}

/// The UDP transport of chitchat, which counts the bytes that all nodes send.
#[derive(Clone, Default)]
struct Counting {
    sent: Arc<AtomicU64>,
}

#[async_trait]
impl Transport for Counting {
    async fn open(&self, address: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        let socket = UdpTransport.open(address).await?;
        Ok(Box::new(CountingSocket { socket, sent: Arc::clone(&self.sent) }))
    }
}

struct CountingSocket {
    socket: Box<dyn Socket>,
    sent: Arc<AtomicU64>,
}

#[async_trait]
impl Socket for CountingSocket {
    fn local_addr(&self) -> anyhow::Result<SocketAddr> {
        self.socket.local_addr()
    }

    async fn send(
        &mut self,
        to: SocketAddr,
        envelope: ChitchatEnvelope,
    ) -> anyhow::Result<SendOutcome> {
        let outcome = self.socket.send(to, envelope).await?;
        self.sent.fetch_add(outcome.num_bytes_sent as u64, Relaxed);
        Ok(outcome)
    }

    async fn recv(&mut self) -> anyhow::Result<RecvOutcome> {
        self.socket.recv().await
    }
}
