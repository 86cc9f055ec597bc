//! Connection outcomes as evidence for the failure detector.

use std::time::Duration;

use gossip_core::events::ConnectionOutcome;
use gossip_core::{Config, Status};
use gossip_driver::{Gossip, Node};

use crate::net::{Net, base_config, id};
use crate::wait::{TIMEOUT, done, joins, sees, until};

/// Returns a configuration whose suspicion timeout is a third of the time that a stalled member gets.
fn short_suspicion_config() -> Config {
    let mut config = base_config();
    config.detector.suspicion_timeout = Duration::from_secs(1);
    config.detector.suspicion_max_mult = 1;
    config
}

/// Starts a node that the observer knows.
async fn peer(net: &Net, number: u128, observer: &Gossip) -> Gossip {
    let peer = net.unnumbered().id(id(number)).start().await.unwrap();
    joins(observer, &peer).await;
    sees(observer, peer.id(), Status::Up).await;
    peer
}

fn connection(observer: &Gossip, peer: &Gossip) -> Option<ConnectionOutcome> {
    observer.why(&peer.id())?.probe?.connection
}

#[tokio::test(start_paused = true)]
async fn refused_connection_is_evidence() {
    let net = Net::new();
    let observer = net.node(1).config(short_suspicion_config()).start().await.unwrap();
    let crashed = peer(&net, 2, &observer).await;
    done(crashed.shutdown()).await;
    sees(&observer, crashed.id(), Status::Dead).await;
    assert_eq!(connection(&observer, &crashed), Some(ConnectionOutcome::Refused));
}

#[tokio::test(start_paused = true)]
async fn stalled_member_stays_suspect_for_longer() {
    let net = Net::new();
    let observer = net.node(1).config(short_suspicion_config()).start().await.unwrap();
    let stalled = peer(&net, 2, &observer).await;
    let stalled_at = observer.now();
    done(stalled.shutdown()).await;
    // As for a stopped process, the host accepts connections that nothing reads.
    let _listener = net.listen(stalled.local_addr());
    sees(&observer, stalled.id(), Status::Dead).await;
    assert_eq!(connection(&observer, &stalled), Some(ConnectionOutcome::Accepted));
    let tolerated = observer.now().saturating_duration_since(stalled_at);
    assert!(tolerated > Duration::from_millis(2_500), "{tolerated:?}");
}

#[tokio::test(start_paused = true)]
async fn lone_survivor_drops_crashed_peers() {
    let net = Net::new();
    let survivor = net.node(1).start().await.unwrap();
    let peers = [peer(&net, 2, &survivor).await, peer(&net, 3, &survivor).await];
    done(survivor.ready(TIMEOUT)).await.unwrap();
    for peer in &peers {
        done(peer.shutdown()).await;
    }
    until(&survivor, |node| node.live_peer_count() == 0).await;
    for peer in &peers {
        assert!(survivor.why(&peer.id()).unwrap().presumed);
        assert_eq!(connection(&survivor, peer), Some(ConnectionOutcome::Refused));
    }
    assert!(survivor.read(Node::is_isolated) && survivor.is_ready());
    assert_eq!(done(survivor.ready(Duration::ZERO)).await, Ok(()));

    let restarted = net.bind(peers[0].local_addr()).id(peers[0].id()).start().await.unwrap();
    joins(&restarted, &survivor).await;
    sees(&survivor, restarted.id(), Status::Up).await;
}
