//! Plain TCP: the port, and the address in the hello.

use std::net::SocketAddr;

use gossip_core::{Epoch, Instant, KeyRing, Local, SealKey, Suite};
use gossip_driver::streams::{write_datagram, write_hello};
use gossip_tokio::{Config, Gossip, Node, NodeId, Tcp};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::{done, refusal};

async fn start(tcp: Tcp, keys: KeyRing) -> Gossip {
    let builder = gossip_tokio::bind("127.0.0.1:0").cluster("hello").key_ring(keys);
    builder.over(tcp).start().await.unwrap()
}

/// Joins a node from 127.0.0.1, with a hello that claims another address.
async fn join_as(claimed: SocketAddr, node: &Gossip, keys: KeyRing) -> TcpStream {
    let local = Local::new(NodeId::from_u128(1), Epoch::default(), claimed);
    let local = local.cluster("hello").key_ring(keys);
    let mut joiner = Node::new(Instant::ORIGIN, local, Config::lan(), [1; 32]).unwrap();
    joiner.join(Instant::ORIGIN, [node.local_addr()]);
    let mut bytes = Vec::new();
    let mut buf = [0; 1_500];
    write_hello(&mut bytes, claimed);
    write_datagram(&mut bytes, joiner.poll_transmit(Instant::ORIGIN, &mut buf).unwrap().bytes);
    let mut stream = TcpStream::connect(node.local_addr()).await.unwrap();
    stream.write_all(&bytes).await.unwrap();
    stream
}

/// Returns a listener at another address of this host. Only Linux has one without setup.
async fn third_party() -> Option<(TcpListener, SocketAddr)> {
    let listener = TcpListener::bind("127.0.0.2:0").await.ok()?;
    let address = listener.local_addr().unwrap();
    Some((listener, address))
}

#[tokio::test]
async fn spoofed_hello_is_refused_before_its_datagrams() {
    let Some((_listener, claimed)) = third_party().await else { return };
    let node = start(Tcp::new(), KeyRing::default()).await;
    let mut events = node.events();
    let mut stream = join_as(claimed, &node, KeyRing::default()).await;
    let (peer, reason) = refusal(&mut events).await;
    assert_eq!(peer, stream.local_addr().unwrap());
    assert!(reason.contains(&claimed.to_string()) && reason.contains("behind a proxy"), "{reason}");
    assert_eq!(done(stream.read(&mut [0])).await.unwrap_or(0), 0);
    assert_eq!(node.stats().traffic.datagrams_received, 0);
}

#[tokio::test]
async fn hello_is_trusted_behind_a_proxy_or_with_encryption() {
    let encrypted = KeyRing::from(SealKey::new(Suite::default(), [7; 32]));
    for (tcp, keys) in [(Tcp::new().behind_proxy(), KeyRing::default()), (Tcp::new(), encrypted)] {
        let Some((listener, claimed)) = third_party().await else { return };
        let node = start(tcp, keys.clone()).await;
        let _stream = join_as(claimed, &node, keys).await;
        let (mut answer, _) = done(listener.accept()).await.unwrap();
        let mut expected = Vec::new();
        write_hello(&mut expected, node.local_addr());
        let mut hello = vec![0; expected.len()];
        done(answer.read_exact(&mut hello)).await.unwrap();
        assert_eq!(hello, expected);
    }
}

#[tokio::test]
async fn stream_of_a_later_version_causes_a_warning() {
    let node = start(Tcp::new(), KeyRing::default()).await;
    let mut events = node.events();
    let mut stream = TcpStream::connect(node.local_addr()).await.unwrap();
    stream.write_all(b"\xff\x02\x06").await.unwrap();
    assert_eq!(refusal(&mut events).await.1, "stream version 2 is not supported");
}
