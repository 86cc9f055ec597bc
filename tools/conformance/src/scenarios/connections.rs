use std::net::TcpListener;
use std::time::Duration;

use gossip_core::{Config, ConnectionOutcome, Status};
use gossip_driver::{Gossip, Node};

use crate::Adapter;
use crate::adapter::{id, own_address, tolerant_config};
use crate::wait::{TIMEOUT, done, joins, sees, until};

/// Returns a configuration whose suspicion timeout is a third of the time that a stalled member gets.
fn short_suspicion_config() -> Config {
    let mut config = tolerant_config();
    config.detector.suspicion_timeout = Duration::from_secs(1);
    config.detector.suspicion_max_mult = 1;
    config
}

/// Starts a node whose port no other scenario takes after it has stopped.
fn peer(adapter: Adapter, number: u128, observer: &Gossip) -> Gossip {
    let peer = adapter.bind(own_address()).id(id(number)).start().unwrap();
    joins(observer, &peer);
    sees(observer, peer.id(), Status::Up);
    peer
}

fn connection(observer: &Gossip, peer: &Gossip) -> Option<ConnectionOutcome> {
    observer.why(&peer.id())?.probe?.connection
}

pub(super) fn refused_connection_is_evidence(adapter: Adapter) {
    let observer = adapter.node(1).config(short_suspicion_config()).start().unwrap();
    let crashed = peer(adapter, 2, &observer);
    done(crashed.shutdown());
    sees(&observer, crashed.id(), Status::Dead);
    assert_eq!(connection(&observer, &crashed), Some(ConnectionOutcome::Refused));
}

pub(super) fn stalled_member_stays_suspect_for_longer(adapter: Adapter) {
    let observer = adapter.node(1).config(short_suspicion_config()).start().unwrap();
    let stalled = peer(adapter, 2, &observer);
    let stalled_at = observer.now();
    done(stalled.shutdown());
    // As for a stopped process, the kernel accepts connections that nothing reads.
    let _listener = TcpListener::bind(stalled.local_addr()).unwrap();
    sees(&observer, stalled.id(), Status::Dead);
    assert_eq!(connection(&observer, &stalled), Some(ConnectionOutcome::Accepted));
    let tolerated = observer.now().saturating_duration_since(stalled_at);
    assert!(tolerated > Duration::from_millis(2_500), "{tolerated:?}");
}

pub(super) fn lone_survivor_drops_crashed_peers(adapter: Adapter) {
    let survivor = adapter.node(1).start().unwrap();
    let peers = [2, 3].map(|number| peer(adapter, number, &survivor));
    done(survivor.ready(TIMEOUT)).unwrap();
    for peer in &peers {
        done(peer.shutdown());
    }
    until(&survivor, |node| node.live_peer_count() == 0);
    for peer in &peers {
        assert!(survivor.why(&peer.id()).unwrap().presumed);
        assert_eq!(connection(&survivor, peer), Some(ConnectionOutcome::Refused));
    }
    assert!(survivor.read(Node::is_isolated) && survivor.is_ready());
    assert_eq!(done(survivor.ready(Duration::ZERO)), Ok(()));

    let restarted = adapter.bind(peers[0].local_addr()).id(peers[0].id()).start().unwrap();
    joins(&restarted, &survivor);
    sees(&survivor, restarted.id(), Status::Up);
}
