//! The keys of a cluster cross a newcomer's link about once, in about the time that the link needs.

mod network;

use std::time::Duration;

use gossip_core::{Config, Scope};
use network::Network;

const SECOND: Duration = Duration::from_secs(1);

/// Bytes per second in 1 Mbit/s.
const MBIT: usize = 125_000;

/// Returns a converged cluster whose first node has written `keys` values of `len` bytes.
fn cluster(nodes: usize, keys: usize, len: usize) -> Network {
    let mut network = Network::new(nodes);
    (0..keys).for_each(|key| write(&mut network, 0, &format!("{key}"), len));
    network.run_until(60 * SECOND, |it| it.nodes.iter().all(|node| node.keys().records() == keys));
    network.run_for(15 * SECOND);
    network
}

fn write(network: &mut Network, node: usize, key: &str, len: usize) {
    let (now, value) = (network.now, vec![7; len]);
    network.nodes[node].set_key(now, Scope::Shared, key.as_bytes(), &value, None).unwrap();
}

fn has(node: usize, keys: usize) -> impl Fn(&mut Network) -> bool {
    move |network| network.nodes[node].keys().records() >= keys
}

/// Lets a node join over a link, and checks the time and the bytes that its keys take.
#[track_caller]
fn assert_crosses_once(nodes: usize, keys: usize, len: usize, bytes_per_second: usize) {
    let mut network = cluster(nodes, keys, len);
    let newcomer = network.add_behind(bytes_per_second);
    let needed = SECOND * (keys * len) as u32 / bytes_per_second as u32;
    network.run_until(needed * 5 / 4 + SECOND, has(newcomer, keys));
    network.run_until(10 * SECOND, |it| it.nodes[newcomer].keys().is_caught_up());
    network.run_for(10 * SECOND);
    assert!(network.carried < keys * len * 5 / 4, "{} bytes", network.carried);
}

#[test]
fn large_values_cross_once() {
    for (nodes, mbit) in [(3, 20), (3, 8), (3, 4), (1, 2), (8, 2)] {
        assert_crosses_once(nodes, 1_000, 4_000, mbit * MBIT);
    }
}

#[test]
fn values_that_fit_into_datagrams_cross_once() {
    for (nodes, mbit) in [(3, 4), (1, 1)] {
        assert_crosses_once(nodes, 1_000, 1_000, mbit * MBIT);
    }
}

#[test]
fn few_very_large_values_cross_once() {
    assert_crosses_once(3, 40, 100_000, 2 * MBIT);
}

#[test]
fn link_that_carries_no_full_frame_within_the_timeout_gets_keys_once() {
    assert_crosses_once(3, 1_000, 4_000, MBIT / 4);
}

#[test]
fn fast_link_gets_keys_within_a_second() {
    let mut network = cluster(3, 1_000, 4_000);
    let newcomer = network.add_behind(1_000 * MBIT);
    network.run_until(SECOND, has(newcomer, 1_000));
}

#[test]
fn new_write_overtakes_the_transfer() {
    let mut network = cluster(3, 1_000, 4_000);
    let newcomer = network.add_behind(2 * MBIT);
    network.run_for(3 * SECOND);
    write(&mut network, 1, "news", 4_000);
    network.run_until(SECOND, |it| it.nodes[newcomer].keys().get_shared(b"news").is_some());
}

#[test]
fn source_that_stalls_costs_one_timeout() {
    for stalled in 0..3 {
        let mut network = cluster(3, 1_000, 4_000);
        let newcomer = network.add_behind(4 * MBIT);
        network.run_until(5 * SECOND, has(newcomer, 50));
        network.hangs = Box::new(move |client, server| [client, server].contains(&stalled));
        network.run_until(Config::lan().requests.timeout + 10 * SECOND, has(newcomer, 1_000));
    }
}

#[test]
fn keys_come_by_datagram_if_streams_hang() {
    let mut network = cluster(3, 1_000, 1_000);
    network.hangs = Box::new(|_, _| true);
    let newcomer = network.add_behind(1_000 * MBIT);
    network.run_until(3 * SECOND, has(newcomer, 1_000));
}

#[test]
fn peers_push_keys_to_a_node_that_cannot_connect() {
    let mut network = cluster(3, 1_000, 4_000);
    let newcomer = network.add_behind(20 * MBIT);
    network.hangs = Box::new(move |client, _| client == newcomer);
    network.run_until(8 * SECOND, has(newcomer, 1_000));
}
