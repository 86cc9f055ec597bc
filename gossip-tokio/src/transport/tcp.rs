//! Gossip over plain TCP.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use gossip_driver::adapter::{Engine, Options, PreparedStreams, StartOver};
use gossip_driver::error::TransportError;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::{Tokio, Transport, node};
use crate::{Error, Starting, requests};

/// Plain TCP on the node's one port, for [`over`](gossip_driver::Builder::over): for networks that pass no UDP.
///
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), gossip_tokio::Error> {
/// use gossip_tokio::Tcp;
///
/// let gossip = gossip_tokio::bind("127.0.0.1:0").cluster("orders").over(Tcp::new()).start().await?;
/// # gossip.leave().await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct Tcp {
    is_behind_proxy: bool,
}

impl Tcp {
    /// Creates the transport of a node that others connect to directly.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Declares that a sidecar, a proxy or a NAT hides the sources of connections.
    ///
    /// The node then sets no limit of connections per source, and believes the address that a peer advertises. Whoever
    /// can connect and knows the cluster's name can make it dial any address, so let the proxy authenticate the peers,
    /// or use [encryption](gossip_driver::Builder::key_ring).
    #[must_use]
    pub fn behind_proxy(self) -> Self {
        Self { is_behind_proxy: true }
    }

    /// Takes the listener of a node.
    pub(super) fn open(&self, prepared: &mut PreparedStreams) -> Result<BoundTcp, Error> {
        let listener = prepared.tcp.take().ok_or(TransportError::NeedsSocket)?;
        Ok(BoundTcp {
            listener: requests::listener(listener).map_err(Error::System)?,
            engine: Arc::clone(prepared.guard.engine()),
            is_behind_proxy: self.is_behind_proxy,
        })
    }
}

impl StartOver<Tokio, Tcp> for Starting {
    fn start_over(options: Options, tcp: Tcp) -> Self {
        Box::pin(node::spawn(options, move |prepared| tcp.open(prepared)))
    }
}

/// The TCP sockets of a running node.
pub(super) struct BoundTcp {
    listener: TcpListener,
    engine: Arc<Engine>,
    is_behind_proxy: bool,
}

impl Transport for BoundTcp {
    type Stream = TcpStream;

    async fn connect(&self, to: SocketAddr) -> io::Result<TcpStream> {
        requests::connect(to).await
    }

    async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        requests::accept(&self.listener).await
    }

    async fn connect_datagrams(&self, to: SocketAddr) -> io::Result<TcpStream> {
        TcpSocket::from_std_stream(self.engine.stream_socket(to)?).connect(to).await
    }

    fn is_behind_proxy(&self) -> bool {
        self.is_behind_proxy
    }
}
