//! A founder whose seed is another address of itself, such as a load balancer with one backend.

use super::*;
use crate::NotReadyCause;
use crate::testing::logged::capture_warnings;

const ALIAS: &str = "192.0.2.100:7946";

/// Starts the founder. Its seed probes wait for the test, and open no socket.
fn founder() -> Nodes {
    let (_, node) = start("192.0.2.1:7946", |builder| builder.seeds([ALIAS]));
    node.guard.engine().shared.lock().seed_probes.delegate();
    vec![(ALIAS.parse().unwrap(), node)]
}

/// Finishes one probe with the result of `reply`. Returns whether there was one.
fn finish_probe(engine: &Engine, reply: impl Fn(&mut [u8]) -> Option<Vec<u8>>) -> bool {
    let Some((seed, frame)) = engine.shared.lock().seed_probes.take_delegated() else {
        return false;
    };
    engine.finish_seed_probe(seed, &frame, reply(&mut frame.clone()));
    true
}

fn only_udp(from: SocketAddr, engine: &Engine, nodes: &[(SocketAddr, Prepared)]) -> bool {
    deliver_datagrams(from, engine, nodes) | finish_probe(engine, |_| None)
}

fn only_tcp(from: SocketAddr, engine: &Engine, _: &[(SocketAddr, Prepared)]) -> bool {
    deliver_datagrams(from, engine, &[])
        | finish_probe(engine, |frame| engine.handle_request(from, frame))
}

fn udp_and_tcp(from: SocketAddr, engine: &Engine, nodes: &[(SocketAddr, Prepared)]) -> bool {
    deliver_datagrams(from, engine, nodes) || only_tcp(from, engine, nodes)
}

#[test]
fn founder_without_tcp_is_ready_within_two_seconds_and_warns_once() {
    let nodes = founder();
    let ((), warnings) = capture_warnings(|| {
        run_with(&nodes, Duration::from_secs(2), only_udp);
        assert!(gossip(&nodes, 0).is_ready());
        run_with(&nodes, Duration::from_secs(200), only_udp);
    });
    let about_tcp = warnings.iter().filter(|it| it.contains("forward TCP") && it.contains(ALIAS));
    assert_eq!(about_tcp.count(), 1, "{warnings:?}");
}

#[test]
fn founder_is_ready_if_tcp_works_before_udp() {
    let nodes = founder();
    run_with(&nodes, Duration::from_secs(20), only_tcp);
    let cause = NotReadyCause::UdpBlocked(ALIAS.parse().unwrap());
    assert_eq!(gossip(&nodes, 0).why_not_ready(), Some(cause));
    run_with(&nodes, Duration::from_secs(60), udp_and_tcp);
    assert!(gossip(&nodes, 0).is_ready());
}
