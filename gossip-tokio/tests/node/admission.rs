//! The time limits of incoming connections.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::try_join_all;
use gossip_tokio::{Delivery, Transport};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{Instant, timeout};

use crate::net::{Net, id};
use crate::wait::message;

/// Limit for a request of a member: far below the timeout of requests.
const MEMBER_REQUEST_LIMIT: Duration = Duration::from_secs(2);

/// Time for the first bytes of a request.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn silent_connections_keep_no_member_out() {
    for (is_member, count) in [(false, 64), (false, 600), (true, 64)] {
        let net = Net::new();
        let nodes = net.cluster(2).await;
        let mut events = nodes[0].events();
        let source = if is_member { nodes[1].local_addr() } else { net.free_address() }.ip();
        let host = net.listen(SocketAddr::new(source, 1));
        let _silent =
            try_join_all((0..count).map(|_| host.connect(nodes[0].local_addr()))).await.unwrap();
        let begin = Instant::now();
        nodes[1].send(id(1), b"by TCP", Delivery::Request).unwrap();
        assert_eq!(message(&mut events).await, (id(2), b"by TCP".to_vec()));
        let took = begin.elapsed();
        assert!(took < MEMBER_REQUEST_LIMIT, "{took:?} with {count} connections from {source}");
        let stats = nodes[0].connection_stats();
        assert!(stats.displaced + stats.too_slow > 0, "{stats:?}");
    }
}

async fn closes_soon(stream: &mut DuplexStream) -> bool {
    matches!(timeout(Duration::from_millis(100), stream.read(&mut [0])).await, Ok(Ok(0)))
}

#[tokio::test(start_paused = true)]
async fn trickling_stream_is_cut_off() {
    let net = Net::new();
    let node = net.node(1).start().await.unwrap();
    let host = net.listen(net.free_address());
    let begin = Instant::now();
    let mut silent = host.connect(node.local_addr()).await.unwrap();
    let mut stalled = host.connect(node.local_addr()).await.unwrap();
    let mut trickling = host.connect(node.local_addr()).await.unwrap();
    stalled.write_all(b"\0\0\xff\xffnever").await.unwrap();
    trickling.write_all(b"\0\0\xff\xff").await.unwrap();
    while !closes_soon(&mut trickling).await {
        assert!(begin.elapsed() < 2 * FIRST_BYTE_TIMEOUT);
        trickling.write_all(b"x").await.unwrap();
    }
    assert!(begin.elapsed() >= FIRST_BYTE_TIMEOUT);
    assert!(closes_soon(&mut silent).await);
    assert!(closes_soon(&mut stalled).await);
    assert_eq!(node.connection_stats().too_slow, 3);
}
