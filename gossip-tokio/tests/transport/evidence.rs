//! Connection evidence from an application's transport, under a paused clock.

use gossip_tokio::Builder;
use gossip_tokio::testing::Network;
use tokio::time::timeout;

use crate::TIMEOUT;
use crate::custom::Custom;
use crate::nodes::{node, start_all};

/// Returns whether the lone survivor of such nodes drops peers that refuse connections.
async fn drops_crashed_peers(node: fn(&Network, u8) -> Builder) -> bool {
    let network = Network::new(1);
    let nodes = start_all((1..=3).map(|number| node(&network, number))).await;
    tokio::join!(nodes[0].shutdown(), nodes[1].shutdown());
    timeout(TIMEOUT, nodes[2].until(|node| node.live_peer_count() == 0)).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn refusals_count_only_if_the_transport_reports_them() {
    assert!(drops_crashed_peers(node).await);
    assert!(!drops_crashed_peers(|network, number| Custom::default().node(network, number)).await);
}
