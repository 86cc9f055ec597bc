//! TLS: certificates that are refused or replaced, and the move of a cluster from UDP.

use std::net::{SocketAddr, UdpSocket};

use gossip_tokio::error::TransportError;
use gossip_tokio::rustls::sign::CertifiedKey;
use gossip_tokio::{Builder, Gossip, NodeId, Scope, Tcp, Tls, UdpMode};
use rcgen::{CertificateParams, date_time_ymd};
use tokio::net::TcpStream;

use crate::certificates::{Authority, NAME};
use crate::{TIMEOUT, converge, done, metric, options, refusal};

fn bind() -> Builder {
    gossip_tokio::bind("127.0.0.1:0").cluster("tls")
}

fn tls(trusted: &Authority, own: &CertifiedKey) -> Tls {
    let (client, server) = trusted.configs(own);
    Tls::new(client, server, NAME)
}

fn valid(authority: &Authority) -> Tls {
    tls(authority, &authority.issue(NAME, |_| {}))
}

fn expire(params: &mut CertificateParams) {
    params.not_after = date_time_ymd(2001, 1, 1);
}

/// Lets one node dial another. Returns the reason for the refusal, as the dialer or the listener gives it.
async fn reason(dialer: Builder, listener: Builder, asks_dialer: bool) -> String {
    let dialer = dialer.start().await.unwrap();
    let listener = listener.start().await.unwrap();
    let mut events = if asks_dialer { dialer.events() } else { listener.events() };
    let _joining = dialer.join([listener.local_addr()]);
    let (_, reason) = refusal(&mut events).await;
    assert_eq!(listener.stats().traffic.datagrams_received, 0);
    reason
}

#[tokio::test]
async fn wrong_certificate_is_refused_with_its_reason() {
    let authority = Authority::new("orders");
    let cases = [
        (Authority::new("other").issue(NAME, |_| {}), "not signed by a CA"),
        (Authority::new("orders").issue(NAME, |_| {}), "not signed by a CA"),
        (authority.issue(NAME, expire), "certificate has expired"),
        (authority.issue("billing.internal", |_| {}), "not valid for name \"orders.internal\""),
    ];
    for (certificate, expected) in cases {
        let good = || bind().over(valid(&authority));
        let bad = || bind().over(tls(&authority, &certificate));
        for reason in [reason(bad(), good(), false).await, reason(good(), bad(), true).await] {
            assert!(reason.contains("peer") && reason.contains(expected), "{reason}");
        }
    }
}

#[tokio::test]
async fn node_learns_that_its_own_certificate_is_refused() {
    let authority = Authority::new("orders");
    let expired = bind().over(tls(&authority, &authority.issue(NAME, expire)));
    let reason = reason(expired, bind().over(valid(&authority)), true).await;
    assert!(reason.starts_with("this node's certificate has expired"), "{reason}");
}

#[tokio::test]
async fn server_that_asks_for_no_certificate_accepts_nobody() {
    let authority = Authority::new("orders");
    let (client, server) = authority.configs(&authority.issue(NAME, |_| {}));
    let builder = rustls::ServerConfig::builder_with_provider(server.crypto_provider().clone());
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let open = Tls::new(client, builder.with_cert_resolver(server.cert_resolver), NAME);
    let reason = reason(bind().over(valid(&authority)), bind().over(open), false).await;
    assert!(reason.contains("does not request one"), "{reason}");
}

#[tokio::test]
async fn tls_on_all_addresses_keeps_strangers_out() {
    let authority = Authority::new("orders");
    // `insecure` only permits plaintext, so it changes nothing here.
    for switch in [std::convert::identity, Builder::insecure] {
        let builder = gossip_tokio::bind("0.0.0.0:0").cluster("tls").advertise("127.0.0.1");
        let node = switch(builder).over(valid(&authority)).start().await.unwrap();
        let address = *node.local().address();
        let mut events = node.events();
        let _stranger = bind().over(Tcp::new()).seeds([address]).start().await.unwrap();
        assert_eq!(refusal(&mut events).await.1, "the peer does not use TLS");
        assert_eq!(node.stats().traffic.datagrams_received, 0);
        assert!(UdpSocket::bind(address).is_ok(), "the node has no UDP socket");
    }
}

#[tokio::test]
async fn tls_mismatch_between_peers_is_reported() {
    let authority = Authority::new("orders");
    let tls = || bind().over(valid(&authority));
    let tcp = || bind().over(Tcp::new());
    assert_eq!(reason(tcp(), tls(), false).await, "the peer does not use TLS");
    assert_eq!(reason(tls(), tcp(), false).await, "the peer uses TLS, and this node does not");
    let hasty = gossip_tokio::Config::local();
    assert!(reason(tls().config(hasty), bind(), true).await.contains("compare the transports"));
}

#[tokio::test]
async fn malformed_name_is_refused_at_the_start() {
    let authority = Authority::new("orders");
    let (client, server) = authority.configs(&authority.issue(NAME, |_| {}));
    let error = options::error(bind().over(Tls::new(client, server, "no name"))).await;
    assert_eq!(error, TransportError::ServerName("no name".to_owned()));
}

#[tokio::test]
async fn reload_takes_effect_in_a_running_node() {
    let old = Authority::new("old");
    let new = Authority::new("new");
    let rotating = valid(&old);
    let first = bind().over(rotating.clone()).start().await.unwrap();
    let second = bind().over(valid(&new)).start().await.unwrap();
    let mut events = second.events();
    second.set_seeds([first.local_addr()]).unwrap();
    refusal(&mut events).await;
    let (client, server) = new.configs(&new.issue(NAME, |_| {}));
    rotating.reload(client, server);
    converge(&[first, second]).await;
}

#[tokio::test]
async fn silent_connections_do_not_block_handshakes() {
    let authority = Authority::new("orders");
    let first = bind().over(valid(&authority)).start().await.unwrap();
    let _inbox = first.events();
    let mut silent = Vec::new();
    for _ in 0..300 {
        silent.push(TcpStream::connect(first.local_addr()).await.unwrap());
    }
    let second = bind().seeds([first.local_addr()]).over(valid(&authority)).start().await.unwrap();
    let nodes = [first, second];
    converge(&nodes).await;
    nodes[1].send_reliable(nodes[0].id(), "entry", TIMEOUT).await.unwrap();
    assert_eq!(nodes[1].stats().sent.direct.payload, 1);
    assert!(nodes[0].connection_stats().displaced > 0);
}

#[tokio::test]
async fn reload_closes_pooled_connections() {
    let old = Authority::new("old");
    let rotating = valid(&old);
    let first = bind().over(rotating.clone()).start().await.unwrap();
    let second = bind().seeds([first.local_addr()]).over(valid(&old)).start().await.unwrap();
    let nodes = [first, second];
    converge(&nodes).await;
    let _inboxes = nodes.each_ref().map(Gossip::events);
    let send = |from: usize| nodes[from].send_reliable(nodes[1 - from].id(), "entry", TIMEOUT);
    send(0).await.unwrap();
    send(1).await.unwrap();
    let new = Authority::new("new");
    let (client, server) = new.configs(&new.issue(NAME, |_| {}));
    rotating.reload(client, server);
    assert!(send(0).await.is_err());
    assert!(send(1).await.is_err() || send(1).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_moves_from_udp_to_tls_node_by_node() {
    let authority = Authority::new("orders");
    let mut nodes: Vec<Gossip> = Vec::new();
    for number in 0..3 {
        let builder = bind().id(NodeId::from_u128(number + 1));
        nodes.push(builder.seeds(nodes.first().map(Gossip::local_addr)).start().await.unwrap());
    }
    converge(&nodes).await;
    nodes[0].keys().set(Scope::Shared, "limit", "100").unwrap();
    let addresses: Vec<SocketAddr> = nodes.iter().map(Gossip::local_addr).collect();
    for mode in [UdpMode::Send, UdpMode::Receive, UdpMode::Off] {
        for index in 0..3 {
            done(nodes[index].leave()).await;
            let builder = gossip_tokio::bind(addresses[index]).cluster("tls").id(nodes[index].id());
            let builder = builder.seeds(&addresses).over(valid(&authority)).udp(mode);
            nodes[index] = builder.start().await.unwrap();
            nodes[index].ready(TIMEOUT).await.unwrap();
            converge(&nodes).await;
            assert_eq!(nodes[index].keys().get_shared("limit").unwrap().value, b"100");
            for (from, to) in [(index, (index + 1) % 3), ((index + 1) % 3, index)] {
                let _inbox = nodes[to].events();
                nodes[from].send_reliable(nodes[to].id(), "request", TIMEOUT).await.unwrap();
            }
            assert_eq!(metric(&nodes[index], "dialed") == 0, mode == UdpMode::Send);
            assert_eq!(UdpSocket::bind(addresses[index]).is_ok(), mode == UdpMode::Off);
        }
    }
}
