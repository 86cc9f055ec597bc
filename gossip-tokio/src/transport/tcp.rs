//! Gossip over plain TCP.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use gossip_driver::adapter::{Engine, Options, PreparedStreams, StartOver};
use gossip_driver::error::TransportError;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::{Tokio, Transport, node};
use crate::{ConnectObserver, Error, Starting, requests};

/// A plain TCP transport, for networks and service meshes that block UDP.
///
/// Pass it to [`over`](gossip_driver::Builder::over), which also lists the limits of stream transports. All traffic
/// uses the node's single TCP port. As over UDP, any address other than loopback needs a keyring or
/// [`insecure`](gossip_driver::Builder::insecure).
///
/// Without [encryption](gossip_driver::Builder::key_ring) or [`behind_proxy`](Self::behind_proxy), a peer must connect
/// from the IP address that it advertises, so all members and seeds must use the same IP family.
///
/// # Examples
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
    /// Creates a transport for a node that peers connect to directly.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Declares that a sidecar, proxy or NAT hides the source addresses of connections.
    ///
    /// The node then applies no per-source limit and trusts the address that each peer advertises.
    ///
    /// If the node is [`insecure`](gossip_driver::Builder::insecure), anyone who can connect and knows the cluster name
    /// can then make it dial any address, so have the proxy authenticate peers.
    ///
    /// Each member needs an address that routes only to it, such as its pod IP, so a load balancer can only be a seed.
    /// The proxy must treat the port as opaque TCP, and must not add a PROXY protocol header.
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
        requests::connect(&self.engine, to).await
    }

    async fn connect_observed(
        &self,
        to: SocketAddr,
        observer: ConnectObserver,
    ) -> io::Result<TcpStream> {
        requests::connect_observed(to, observer).await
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
