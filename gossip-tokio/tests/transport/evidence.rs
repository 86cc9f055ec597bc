//! Connection evidence from an application's transport, under a paused clock.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use gossip_tokio::{ConnectObserver, Transport};
use tokio::io::DuplexStream;
use tokio::time::timeout;

use crate::memory::{Network, Port, address};
use crate::{TIMEOUT, converge};

struct Observed(Port);

impl Transport for Observed {
    type Stream = DuplexStream;

    async fn connect(&self, to: SocketAddr) -> io::Result<DuplexStream> {
        self.0.connect(to).await
    }

    async fn connect_observed(
        &self,
        to: SocketAddr,
        observer: ConnectObserver,
    ) -> io::Result<DuplexStream> {
        let result = self.connect(to).await;
        observer.report(&result);
        result
    }

    async fn accept(&self) -> io::Result<(DuplexStream, SocketAddr)> {
        self.0.accept().await
    }
}

/// Returns whether a lone survivor with this transport drops peers that refuse connections.
async fn drops_crashed_peers<T: Transport>(transport: impl FnOnce(Port) -> T) -> bool {
    let network = Arc::new(Network::default());
    let mut nodes = network.cluster(2).await;
    let builder = gossip_tokio::unbound(address(3)).cluster("memory").seeds([address(1)]);
    nodes.push(builder.over(transport(Port::new(&network, address(3)))).start().await.unwrap());
    converge(&nodes).await;
    tokio::join!(nodes[0].shutdown(), nodes[1].shutdown());
    timeout(TIMEOUT, nodes[2].until(|node| node.live_peer_count() == 0)).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn refusals_count_only_if_the_transport_reports_them() {
    assert!(drops_crashed_peers(Observed).await);
    assert!(!drops_crashed_peers(|port| port).await);
}
