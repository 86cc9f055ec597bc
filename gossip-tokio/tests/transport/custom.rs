//! An application's transport on the in-memory network. It reports no connection evidence.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use gossip_tokio::testing::{Endpoint, Network};
use gossip_tokio::{Builder, Transport};
use tokio::io::DuplexStream;

use crate::nodes::{address, node};

#[derive(Clone, Copy, Default)]
pub(crate) struct Custom {
    /// The source of all connections, if a proxy hides the true ones.
    proxy: Option<SocketAddr>,
    dial_time: Duration,
}

impl Custom {
    pub(crate) fn proxied() -> Self {
        Self { proxy: Some(([127, 0, 0, 6], 1).into()), ..Self::default() }
    }

    pub(crate) fn with_dial_time(dial_time: Duration) -> Self {
        Self { dial_time, ..Self::default() }
    }

    pub(crate) fn node(self, network: &Network, number: u8) -> Builder {
        node(network, number).over(self.port(network, number, |to| to))
    }

    /// Returns the transport of a node, on which `route` rewrites the destination of each connection.
    pub(crate) fn port(
        self,
        network: &Network,
        number: u8,
        route: impl Fn(SocketAddr) -> SocketAddr + Send + Sync + 'static,
    ) -> Port {
        let endpoint = network.listen(address(number)).unwrap();
        Port { custom: self, endpoint, route: Box::new(route) }
    }
}

pub(crate) struct Port {
    custom: Custom,
    endpoint: Endpoint,
    route: Box<dyn Fn(SocketAddr) -> SocketAddr + Send + Sync>,
}

impl Transport for Port {
    type Stream = DuplexStream;

    async fn connect(&self, to: SocketAddr) -> io::Result<DuplexStream> {
        tokio::time::sleep(self.custom.dial_time).await;
        self.endpoint.connect((self.route)(to)).await
    }

    async fn accept(&self) -> io::Result<(DuplexStream, SocketAddr)> {
        let (stream, source) = self.endpoint.accept().await?;
        Ok((stream, self.custom.proxy.unwrap_or(source)))
    }

    fn is_behind_proxy(&self) -> bool {
        self.custom.proxy.is_some()
    }
}
