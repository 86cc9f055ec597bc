//! Floods of incoming connections, and their time limit.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures_util::future::try_join_all;
use gossip_tokio::{Delivery, Transport};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{Instant, sleep, timeout};

use crate::net::{Net, id};
use crate::wait::message;

/// Limit for a request of a member: far below the timeout of requests.
const MEMBER_REQUEST_LIMIT: Duration = Duration::from_secs(2);

/// Six times the timeout of requests.
const TIME_LIMIT: Duration = Duration::from_secs(60);

#[tokio::test(start_paused = true)]
async fn silent_connections_do_not_block_members() {
    for (is_member, count) in [(false, 300), (false, 600), (true, 600)] {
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
        assert!(nodes[0].connection_stats().displaced >= count - 256);
    }
}

#[tokio::test(start_paused = true)]
async fn continuous_flood_fails_no_attempt() {
    for sources in [1, 400] {
        let net = Net::new();
        let nodes = net.cluster(2).await;
        let _inbox = nodes[0].events();
        let source = |number: u32| (Ipv4Addr::from_bits(0xc000_0000 + number), 1).into();
        let hosts = Vec::from_iter((0..sources).map(|number| net.listen(source(number))));
        let to = nodes[0].local_addr();
        let flood = tokio::spawn(async move {
            let mut silent = Vec::new();
            for host in hosts.iter().cycle() {
                silent.push(host.connect(to).await.unwrap());
                sleep(Duration::from_millis(1)).await;
            }
        });
        sleep(Duration::from_secs(1)).await;
        // A retry would hide an eviction, so the attempts are counted.
        let before = nodes[1].stats().traffic.requests_sent;
        let sends = (0..100).map(|_| nodes[1].send_reliable(id(1), "job", MEMBER_REQUEST_LIMIT));
        try_join_all(sends).await.unwrap();
        assert_eq!(nodes[1].stats().traffic.requests_sent - before, 100);
        assert!(nodes[0].connection_stats().displaced > 0);
        flood.abort();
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
        assert!(begin.elapsed() < TIME_LIMIT + Duration::from_secs(1));
        // The node checks the header after 64 bytes.
        if begin.elapsed().as_millis().is_multiple_of(2_000) {
            trickling.write_all(b"x").await.unwrap();
        }
    }
    assert!(begin.elapsed() >= TIME_LIMIT, "{:?}", begin.elapsed());
    assert!(closes_soon(&mut silent).await);
    assert!(closes_soon(&mut stalled).await);
    assert_eq!(node.connection_stats().too_slow, 3);
}
