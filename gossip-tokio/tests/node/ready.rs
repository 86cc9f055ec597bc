//! Readiness after a join.

use std::time::Duration;

use gossip_core::Scope;
use tokio::time::sleep;

use crate::net::Net;
use crate::wait::{TIMEOUT, done};

#[tokio::test(start_paused = true)]
async fn ready_has_all_keys_beside_busy_writers() {
    let net = Net::new();
    let mut nodes = net.cluster(3).await;
    for number in 0..500 {
        nodes[0].keys().set(Scope::Shared, format!("old/{number}"), [7; 200]).unwrap();
    }
    nodes.push(net.node(4).seeds([nodes[0].local_addr()]).start().await.unwrap());
    let joiner = nodes[3].clone();
    tokio::spawn(async move {
        for step in 0_u64.. {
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
