//! A seed that is an alias of a member, such as a load balancer, and passes only UDP or only TCP.

use super::*;
use crate::error::NotReadyCause;
use crate::testing::logged::capture_warnings;

const ALIAS: &str = "192.0.2.100:7946";

fn founder() -> Nodes {
    founder_with(Config::lan())
}

/// Starts the founder. Its seed probes wait for the test, and open no socket.
fn founder_with(config: Config) -> Nodes {
    let (_, node) = start("192.0.2.1:7946", |builder| builder.config(config).seeds([ALIAS]));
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
fn founder_without_tcp_waits_and_says_why() {
    let nodes = founder();
    let ((), warnings) = capture_warnings(|| run_with(&nodes, Duration::from_secs(200), only_udp));
    let about_tcp = warnings.iter().filter(|it| it.contains("forwards TCP") && it.contains(ALIAS));
    assert_eq!(about_tcp.count(), 1, "{warnings:?}");
    assert!(!gossip(&nodes, 0).is_ready());
    run_with(&nodes, Duration::from_secs(9), udp_and_tcp);
    assert!(gossip(&nodes, 0).is_ready());
}

#[test]
fn removed_load_balancer_is_no_longer_awaited() {
    let nodes = founder();
    run_with(&nodes, Duration::from_secs(20), only_udp);
    gossip(&nodes, 0).set_seeds(["192.0.2.1:7946"]).unwrap();
    run_with(&nodes, Duration::from_secs(6), only_udp);
    assert!(gossip(&nodes, 0).is_ready());
}

#[test]
fn seed_that_turns_out_to_be_a_member_is_not_awaited_as_a_load_balancer() {
    let addresses = ["192.0.2.1:7946", "192.0.2.2:7946", "192.0.2.3:7946"];
    let start = |address| {
        let node = start(address, |builder| builder.seeds(addresses));
        node.1.guard.engine().shared.lock().seed_probes.delegate();
        node
    };
    let mut nodes = vec![start(addresses[0]), start(addresses[1])];
    run_with(&nodes, Duration::from_secs(6), deliver_datagrams);
    // The third seed replies to a probe before its first datagram arrives.
    assert!(finish_probe(nodes[0].1.guard.engine(), |_| Some(vec![0])));
    let late = addresses[2].parse().unwrap();
    assert_eq!(gossip(&nodes, 0).why_not_ready(), Some(NotReadyCause::LoadBalancer(late)));
    nodes.push(start(addresses[2]));
    run_with(&nodes, Duration::from_secs(15), deliver_datagrams);
    assert!(gossip(&nodes, 0).is_ready());
}

#[test]
fn founder_behind_a_load_balancer_needs_only_the_founding_delay() {
    let nodes = founder();
    let ((), warnings) = capture_warnings(|| run_with(&nodes, Duration::from_secs(5), udp_and_tcp));
    assert!(gossip(&nodes, 0).is_ready());
    assert!(warnings.iter().all(|it| !it.contains(ALIAS)), "{warnings:?}");
}

#[test]
fn founder_is_ready_if_tcp_works_before_udp() {
    let nodes = founder();
    run_with(&nodes, Duration::from_secs(20), only_tcp);
    let cause = NotReadyCause::UdpBlocked(ALIAS.parse().unwrap());
    assert_eq!(gossip(&nodes, 0).why_not_ready(), Some(cause));
    // The next retry takes up to 1.5 s, each of the eight backends a step, and the founding delay 5 s.
    run_with(&nodes, Duration::from_secs(8), udp_and_tcp);
    assert!(gossip(&nodes, 0).is_ready());
}

#[test]
fn founder_is_ready_if_tcp_works_before_udp_and_join_events_are_lost() {
    let nodes = founder_with(with_short_queue());
    // These joins time out together, which overflows the event queue.
    nodes[0].1.guard.engine().shared.command(|state, now| {
        for _ in 0..=state.node.config().queues.max_events {
            state.begin_join(now, vec![ALIAS.parse().unwrap()]);
        }
    });
    run_with(&nodes, Duration::from_secs(59), only_tcp);
    assert!(!gossip(&nodes, 0).is_ready());
    run_with(&nodes, Duration::from_secs(8), udp_and_tcp);
    assert!(gossip(&nodes, 0).is_ready());
}

#[test]
fn newcomer_with_a_peer_tries_the_backends_before_it_is_ready() {
    let established = start("192.0.2.2:7946", |builder| builder);
    established.1.handle.keys().set(Scope::Shared, "limit", "100").unwrap();
    let pod = "192.0.2.1:7946";
    let mut nodes = founder();
    nodes[0].0 = pod.parse().unwrap();
    nodes.extend([established, start("192.0.2.3:7946", |builder| builder.seeds([pod]))]);
    nodes.iter().for_each(|(_, node)| node.guard.engine().shared.lock().seed_probes.delegate());
    // The pod's datagrams to the load balancer are lost, and its connections reach the established member.
    run_with(&nodes, Duration::from_secs(9), |from, engine, nodes| {
        let backend = nodes[1].1.guard.engine();
        deliver_output(from, engine, nodes)
            | finish_probe(engine, |frame| backend.handle_request(from, frame))
    });
    assert!(gossip(&nodes, 0).keys().get_shared("limit").is_some());
}
