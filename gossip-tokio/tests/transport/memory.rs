//! A network of streams in memory, with faults. Under a paused clock its hours take moments.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossip_tokio::{Builder, Gossip, Transport};
use tokio::io::{DuplexStream, copy_bidirectional, duplex};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

/// Bytes that wait on each side of a connection.
const BUFFER: usize = 32 << 10;

type Accepted = (DuplexStream, SocketAddr);

pub(crate) fn address(number: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, number], 443))
}

#[derive(Default)]
pub(crate) struct Network {
    listeners: Mutex<HashMap<SocketAddr, mpsc::UnboundedSender<Accepted>>>,
    /// A task for each connection, which moves its bytes.
    connections: Mutex<JoinSet<()>>,
    /// The node whose connections move no bytes, without an error.
    isolated: watch::Sender<Option<SocketAddr>>,
    /// The source of all connections, if a proxy hides the true ones.
    proxy: Option<SocketAddr>,
    dial_time: Duration,
}

impl Network {
    pub(crate) fn behind_proxy() -> Self {
        Self { proxy: Some(([127, 0, 0, 6], 1).into()), ..Self::default() }
    }

    pub(crate) fn with_dial_time(dial_time: Duration) -> Self {
        Self { dial_time, ..Self::default() }
    }

    /// Returns the builder of a numbered node, whose seed is node 1.
    pub(crate) fn node(self: &Arc<Self>, number: u8) -> Builder {
        let port = Port::new(self, address(number));
        gossip_tokio::unbound(port.local).cluster("memory").seeds([address(1)]).over(port)
    }

    /// Starts nodes 1 to `size`, and waits until they know each other.
    pub(crate) async fn cluster(self: &Arc<Self>, size: u8) -> Vec<Gossip> {
        let mut nodes = Vec::new();
        for number in 1..=size {
            nodes.push(self.node(number).start().await.unwrap());
        }
        crate::converge(&nodes).await;
        nodes
    }

    /// Stops all bytes from and to one node, or lets them move again.
    pub(crate) fn isolate(&self, node: Option<SocketAddr>) {
        self.isolated.send_replace(node);
    }

    pub(crate) fn open_connections(&self) -> usize {
        let mut connections = self.connections.lock().unwrap();
        while connections.try_join_next().is_some() {}
        connections.len()
    }

    /// Closes all connections.
    pub(crate) fn reset(&self) {
        self.connections.lock().unwrap().abort_all();
    }
}

/// The transport of one node.
pub(crate) struct Port {
    network: Arc<Network>,
    local: SocketAddr,
    backlog: tokio::sync::Mutex<mpsc::UnboundedReceiver<Accepted>>,
}

impl Port {
    pub(crate) fn new(network: &Arc<Network>, local: SocketAddr) -> Self {
        let (listener, backlog) = mpsc::unbounded_channel();
        network.listeners.lock().unwrap().insert(local, listener);
        Self { network: Arc::clone(network), local, backlog: backlog.into() }
    }
}

impl Transport for Port {
    type Stream = DuplexStream;

    async fn connect(&self, to: SocketAddr) -> io::Result<DuplexStream> {
        let (network, ends) = (&self.network, [Some(self.local), Some(to)]);
        let is_cut = move |isolated: &Option<SocketAddr>| ends.contains(isolated);
        tokio::time::sleep(network.dial_time).await;
        let mut isolated = network.isolated.subscribe();
        isolated.wait_for(|isolated| !is_cut(isolated)).await.map_err(io::Error::other)?;

        let ((dialed, mut near), (mut far, accepted)) = (duplex(BUFFER), duplex(BUFFER));
        let listener = network.listeners.lock().unwrap().get(&to).cloned();
        let source = network.proxy.unwrap_or(self.local);
        let sent = listener.and_then(|listener| listener.send((accepted, source)).ok());
        sent.ok_or(io::ErrorKind::ConnectionRefused)?;
        network.connections.lock().unwrap().spawn(async move {
            tokio::select! {
                _ = copy_bidirectional(&mut near, &mut far) => return,
                _ = isolated.wait_for(is_cut) => {}
            }
            // As with TCP's longest backoff, it stays open and silent even after the cut.
            std::future::pending::<()>().await;
        });
        Ok(dialed)
    }

    async fn accept(&self) -> io::Result<Accepted> {
        self.backlog.lock().await.recv().await.ok_or(io::ErrorKind::NotConnected.into())
    }

    fn is_behind_proxy(&self) -> bool {
        self.network.proxy.is_some()
    }
}
