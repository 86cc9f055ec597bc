//! A node whose socket is busy does not starve the other tasks of its thread.

use std::net::UdpSocket;

use gossip_driver::adapter::Engine;
use tokio::task::yield_now;

#[tokio::test]
async fn other_tasks_run_between_batches() {
    const SENT: u64 = 3 * Engine::BATCH as u64;
    let gossip = gossip_tokio::bind("127.0.0.1:0").start().await.unwrap();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for _ in 0..SENT {
        socket.send_to(&[0], gossip.local_addr()).unwrap();
    }
    let read = || gossip.read(|node| node.stats().rejected.too_short);
    while read() == 0 {
        yield_now().await;
    }
    assert!(read() < SENT, "the node has read all datagrams in one turn");
}
