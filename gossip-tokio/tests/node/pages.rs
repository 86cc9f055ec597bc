//! Anti-entropy of a member list that exceeds one frame.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use gossip_core::{Config, Instant, Local, MAX_META, Node};
use gossip_driver::Gossip;
use gossip_driver::streams::{write_datagram, write_hello};
use gossip_tokio::Transport;
use tokio::io::AsyncWriteExt;

use crate::net::{CLUSTER, Net, epoch, id, probeless_config};
use crate::wait::{TIMEOUT, joins, until};

/// Number of members with full metadata that together take 16 MiB, without ids and addresses.
const MEMBERS: u32 = 32_768;

/// Number of members that the learner knows. A learner with a small member list asks by datagram.
const KNOWN: u32 = 80;

/// Returns a member that does not run.
fn forged(number: u32, config: &Config) -> Node {
    let address: SocketAddr = (Ipv4Addr::from_bits(0x0a40_0000 + number), 9).into();
    let local = Local::new(id(1_000 + u128::from(number)), epoch(1), address);
    let meta = vec![number as u8; MAX_META];
    Node::new(Instant::ORIGIN, local.cluster(CLUSTER).meta(meta), config.clone(), [7; 32]).unwrap()
}

/// Lets `count` members join, so that `node` knows all of them.
async fn join_forged_members(node: &Gossip, count: u32, net: &Net, config: &Config) {
    let source = net.free_address();
    let mut bytes = Vec::new();
    write_hello(&mut bytes, source);
    let mut buf = vec![0; config.datagram_budget];
    for number in 0..count {
        let mut joiner = forged(number, config);
        joiner.join(Instant::ORIGIN, [node.local_addr()]);
        while let Some(transmit) = joiner.poll_transmit(Instant::ORIGIN, &mut buf) {
            write_datagram(&mut bytes, transmit.bytes);
        }
    }
    let mut stream = net.listen(source).connect(node.local_addr()).await.unwrap();
    stream.write_all(&bytes).await.unwrap();
    until(node, move |node| node.live_peer_count() >= count as usize).await;
    assert_eq!(node.live_peer_count(), count as usize);
}

#[tokio::test(start_paused = true)]
async fn large_member_list_is_transferred_in_pages() {
    let net = Net::new();
    let mut config = probeless_config();
    config.requests.timeout = TIMEOUT;
    // These datagrams go to members that do not run.
    config.rumors.interval = Duration::from_secs(1);
    // The learner asks by request. On its own, the teacher would run anti-entropy over datagrams.
    config.repair.interval = Duration::from_hours(1);
    let teacher = net.node(1).config(config.clone()).start().await.unwrap();
    join_forged_members(&teacher, MEMBERS, &net, &config).await;

    // Waits until the learner meets the only member that runs.
    config.repair.interval = Duration::from_millis(10);
    let learner = net.node(2).config(config.clone()).start().await.unwrap();
    join_forged_members(&learner, KNOWN, &net, &config).await;
    joins(&learner, &teacher).await;
    until(&learner, |node| node.live_peer_count() == MEMBERS as usize + 1).await;
    let bytes: usize = learner.read(|node| node.members().map(|member| member.meta().len()).sum());
    assert_eq!(bytes, 16 << 20);

    // Requests brought all records except some that came with the comparisons.
    let stats = learner.stats();
    let pages = bytes / config.requests.max_frame / 2;
    assert!(stats.traffic.requests_sent >= pages as u64, "{} pages", stats.traffic.requests_sent);
    assert!(
        stats.traffic.frame_bytes_received > bytes as u64 / 2,
        "{}",
        stats.traffic.frame_bytes_received
    );
}
