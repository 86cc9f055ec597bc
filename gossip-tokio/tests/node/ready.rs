//! Readiness after a join.

use std::time::Duration;

use gossip_core::{Config, Scope, Status};
use gossip_tokio::error::{NotReady, NotReadyCause};
use gossip_tokio::testing::Network;
use tokio::time::sleep;

use crate::net::Net;
use crate::wait::{TIMEOUT, done, sees};

#[tokio::test(start_paused = true)]
async fn ready_node_has_all_keys_despite_busy_writers() {
    let net = Net::new();
    let mut nodes = net.cluster(3).await;
    for number in 0..500 {
        nodes[0].keys().set(Scope::Shared, format!("old/{number}"), [7; 200]).unwrap();
    }
    nodes.push(net.node(4).seeds([nodes[0].local_addr()]).start().await.unwrap());
    let joiner = nodes[3].clone();
    tokio::spawn(async move {
        for step in 0..=u64::MAX {
            for node in &nodes {
                node.keys().set(Scope::Own, "load", step.to_le_bytes()).unwrap();
            }
            sleep(Duration::from_millis(1)).await;
        }
    });
    assert_eq!(done(joiner.ready(TIMEOUT)).await, Ok(()));
    let keys = joiner.keys().all();
    assert_eq!(keys.iter().filter(|key| key.owner.is_none()).count(), 500);
    assert!(joiner.is_ready() && joiner.live_peer_count() == 3);
}

/// Far less than the join timeout, which a node would spend on an unresponsive seed.
const PROMPTLY: Duration = Duration::from_secs(3);

#[tokio::test(start_paused = true)]
async fn cluster_scales_to_zero_and_back_on_new_addresses() {
    let net = Net::new();
    let folder = tempfile::tempdir().unwrap();
    // The later cycles start from snapshots with the stale addresses of all earlier ones.
    for cycle in 0..3 {
        let seed = net.free_address();
        let mut nodes = Vec::new();
        for number in 0..4 {
            let builder = if number == 0 { net.bind(seed) } else { net.unnumbered() };
            let file = |name: &str| folder.path().join(format!("{name}-{number}"));
            let builder = builder.snapshot(file("snapshot")).keys_file(file("keys"));
            let node = builder.config(Config::lan()).seeds([seed]).start().await.unwrap();
            if (cycle, number) == (0, 0) {
                node.bootstrap();
            }
            assert_eq!(node.ready(PROMPTLY).await, Ok(()), "cycle {cycle}, node {number}");
            assert_eq!(node.keys().all().len(), 4 * cycle + number);
            node.keys().set(Scope::Shared, format!("{cycle}/{number}"), "1").unwrap();
            assert!(done(node.keys().settled()).await);
            nodes.push(node);
        }
        sleep(Duration::from_secs(6)).await;
        for node in nodes.iter().rev() {
            done(node.leave()).await;
            sleep(Duration::from_secs(1)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn last_member_still_contacts_the_peers_that_left_but_waits_for_a_dead_one() {
    for has_left in [true, false] {
        let net = Net::new();
        let folder = tempfile::tempdir().unwrap();
        let last =
            || net.unnumbered().config(Config::lan()).snapshot(folder.path().join("snapshot"));
        let address = net.free_address();
        let peer = net.bind(address).start().await.unwrap();
        let node = last().seeds([address]).start().await.unwrap();
        sleep(Duration::from_secs(6)).await;
        if has_left {
            done(peer.leave()).await;
        }
        done(peer.shutdown()).await;
        sees(&node, peer.id(), if has_left { Status::Left } else { Status::Dead }).await;
        done(node.shutdown()).await;

        let node = last().start().await.unwrap();
        let expected = if has_left { Ok(()) } else { Err(NotReady::NoMember) };
        assert_eq!(node.ready(TIMEOUT).await, expected);
        let peer = net.bind(address).start().await.unwrap();
        sees(&node, peer.id(), Status::Up).await;
    }
}

#[tokio::test(start_paused = true)]
async fn seed_that_only_streams_reach_is_reported_as_blocked_udp() {
    let network = Network::new(1);
    let seed = network.bind("10.0.0.1:7946").start().await.unwrap();
    let builder = network.bind_udp("10.0.0.2:7946").seeds([seed.local_addr()]);
    let node = builder.start().await.unwrap();
    assert_eq!(node.ready(Duration::from_secs(11)).await, Err(NotReady::NoMember));
    assert_eq!(node.why_not_ready(), Some(NotReadyCause::UdpBlocked(seed.local_addr())));
}
