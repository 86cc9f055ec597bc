//! A joining node downloads each key about once, in about the time that its link needs.

use std::time::Duration;

use gossip_core::{Config, Instant, Node, Scope};
use gossip_sim::{Access, Fault, Link, Sim, SimConfig, local};
use testkit::driven::Input;
use testkit::net::{Net, id};

const SECOND: Duration = Duration::from_secs(1);

/// The one-way latency of all links.
const LATENCY: Duration = Duration::from_millis(5);

/// Returns a converged cluster whose first node has written `keys` values of `len` bytes.
fn cluster(nodes: usize, keys: usize, len: usize) -> Sim {
    let mut sim = Sim::formed_cluster(nodes, SimConfig::new(1), &Config::lan());
    sim.set_distances(|_, _| LATENCY);
    sim.run_for(5 * SECOND);
    sim.command(0, |node, now| write_keys(node, now, keys, len));
    sim.run_until(60 * SECOND, |sim| (0..nodes).all(|node| has(node, keys)(sim))).unwrap();
    sim.run_for(15 * SECOND);
    sim
}

fn write_keys(node: &mut Node<u32>, now: Instant, keys: usize, len: usize) {
    for key in 0..keys {
        node.set_key(now, Scope::Shared, key.to_string().as_bytes(), &vec![7; len], None).unwrap();
    }
}

/// Lets a node join behind a downlink. Returns its index.
fn join_behind(sim: &mut Sim, mbit: f64) -> usize {
    let newcomer = sim.add(local(sim.len()), Config::lan());
    sim.set_access(newcomer, Access::default().downlink(Link::mbit(mbit)));
    sim.join(newcomer, [0]);
    newcomer
}

fn has(node: usize, keys: usize) -> impl Fn(&Sim) -> bool {
    move |sim| sim.node(node).keys().records() >= keys
}

/// Lets a node join over a link, and checks the time and the bytes that its keys take.
#[track_caller]
fn assert_downloaded_once(nodes: usize, keys: usize, len: usize, mbit: f64) {
    let mut sim = cluster(nodes, keys, len);
    let newcomer = join_behind(&mut sim, mbit);
    let needed = Duration::from_secs_f64((8 * keys * len) as f64 / (mbit * 1e6));
    let took = sim.run_until(10 * needed, has(newcomer, keys)).unwrap();
    sim.run_until(10 * SECOND, |sim| sim.node(newcomer).keys().is_caught_up()).unwrap();
    sim.run_for(10 * SECOND);
    let carried = sim.access_stats(newcomer).downlink.bytes as usize;
    let outcome = format!("{nodes} nodes, {mbit} Mbit/s: {carried} bytes in {took:?}");
    assert!(took <= needed * 5 / 4 + SECOND, "{outcome}");
    assert!(carried < keys * len * 3 / 2, "{outcome}");
}

#[test]
fn large_values_are_downloaded_once() {
    for (nodes, mbit) in [(3, 20.0), (3, 8.0), (3, 4.0), (1, 2.0), (8, 2.0)] {
        assert_downloaded_once(nodes, 1_000, 4_000, mbit);
    }
}

#[test]
fn values_that_fit_into_datagrams_are_downloaded_once() {
    for (nodes, mbit) in [(3, 4.0), (1, 1.0)] {
        assert_downloaded_once(nodes, 1_000, 1_000, mbit);
    }
}

#[test]
fn few_very_large_values_are_downloaded_once() {
    assert_downloaded_once(3, 40, 100_000, 2.0);
}

/// The result depends on the seed: on a link this slow, about a quarter of them exceed the bounds.
#[test]
fn values_are_downloaded_once_if_a_full_frame_would_time_out() {
    assert_downloaded_once(3, 1_000, 4_000, 0.25);
}

#[test]
fn fast_link_gets_keys_within_a_second() {
    let mut sim = cluster(3, 1_000, 4_000);
    let newcomer = join_behind(&mut sim, 1_000.0);
    sim.run_until(SECOND, has(newcomer, 1_000)).unwrap();
}

#[test]
fn new_write_overtakes_the_transfer() {
    let mut sim = cluster(3, 1_000, 4_000);
    let newcomer = join_behind(&mut sim, 2.0);
    sim.run_for(3 * SECOND);
    sim.command(1, |node, now| node.set_key(now, Scope::Shared, b"new", &[7; 4_000], None))
        .unwrap();
    sim.run_until(SECOND, |sim| sim.node(newcomer).keys().get_shared(b"new").is_some()).unwrap();
}

#[test]
fn source_that_stalls_costs_one_timeout() {
    for stalled in 0..3 {
        let mut sim = cluster(3, 1_000, 4_000);
        let newcomer = join_behind(&mut sim, 4.0);
        sim.run_until(5 * SECOND, has(newcomer, 50)).unwrap();
        sim.apply(&Fault::CutRequests(vec![stalled]));
        sim.run_until(Config::lan().requests.timeout + 10 * SECOND, has(newcomer, 1_000)).unwrap();
    }
}

#[test]
fn source_that_stalls_does_not_hold_up_the_others() {
    for stalled in 0..3 {
        let mut sim = cluster(3, 1_000, 4_000);
        let newcomer = join_behind(&mut sim, 100.0);
        sim.run_until(5 * SECOND, has(newcomer, 50)).unwrap();
        sim.apply(&Fault::CutRequests(vec![stalled]));
        sim.run_until(6 * SECOND, has(newcomer, 1_000)).unwrap();
    }
}

#[test]
fn batch_of_writes_crosses_a_slow_link_about_once() {
    for (keys, len) in [(4_000, 1_000), (2_000, 2_000)] {
        let config = Config::lan().with(|config| config.keys.max_per_member = 10_000);
        let mut sim = Sim::formed_cluster(2, SimConfig::new(1), &config);
        sim.set_distances(|_, _| LATENCY);
        sim.set_access(0, Access::default().uplink(Link::mbit(2.0)));
        sim.run_for(5 * SECOND);
        sim.command(0, |node, now| write_keys(node, now, keys, len));
        let took = sim.run_until(60 * SECOND, has(1, keys)).unwrap();
        let traffic = sim.node(0).stats().traffic;
        let sent = (traffic.datagram_bytes_sent + traffic.frame_bytes_sent) as usize;
        let outcome = format!("{sent} bytes and {} datagrams in {took:?}", traffic.datagrams_sent);
        assert!(sent < keys * len * 3 / 2 && traffic.datagrams_sent < keys as u64, "{outcome}");
    }
}

#[test]
fn keys_come_by_datagram_if_streams_hang() {
    let mut sim = cluster(3, 1_000, 1_000);
    sim.apply(&Fault::CutRequests(vec![0, 1, 2]));
    let newcomer = join_behind(&mut sim, 1_000.0);
    sim.run_until(3 * SECOND, has(newcomer, 1_000)).unwrap();
}

/// Runs on [`Net`], because the simulator blocks connections only in both directions.
#[test]
fn peers_push_keys_to_a_node_that_cannot_connect() {
    const NEWCOMER: usize = 3;
    let mut net = Net::new(&[0, 1, 2, NEWCOMER].map(id), 3, &Config::lan());
    write_keys(&mut net.hosts[0].driven.node, net.now, 1_000, 4_000);
    for host in 0..=NEWCOMER {
        net.run_for(20 * SECOND, true);
        net.apply(host, &Input::Join { seeds: vec![0] });
    }
    net.hosts[NEWCOMER].driven.log = Some(Vec::new());
    let deadline = net.now + 8 * SECOND;
    while net.nodes().any(|node| node.keys().records() < 1_000) {
        net.requests.retain(|request| request.to() == NEWCOMER as u32);
        net.step(true);
        assert!(net.now <= deadline);
    }
    // `Net` has no bandwidth limit, so add the time that a downlink of 20 Mbit/s would take.
    let inputs = net.hosts[NEWCOMER].driven.log.iter().flatten();
    let bytes: usize = inputs.map(|(_, input)| input.received_bytes()).sum();
    let done = net.now + Duration::from_secs_f64(8.0 * bytes as f64 / 20e6);
    assert!(done <= deadline, "{bytes} bytes arrive by {done:?}, not by {deadline:?}");
}
