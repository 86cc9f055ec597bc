//! All messages that `publish` accepts reach the members that stay, on hosts that take time for datagrams.

use std::time::Duration;

use gossip_core::{CommandError, Config, Order, Topic};
use gossip_sim::{Latency, Network, Sim, SimConfig, local};

const MILLI: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// The largest payload of [`small_window`].
const LARGE: usize = 64 << 10;

fn topic() -> Topic {
    Topic::new("load")
}

/// Returns a configuration with windows that a test soon fills.
fn small_window() -> Config {
    Config::lan().with(|config| {
        config.broadcast.max_payload = LARGE;
        config.broadcast.window_bytes = 8 * LARGE;
    })
}

/// Returns a cluster of subscribers that has converged, with a configuration for each.
fn cluster(network: Network, configs: impl IntoIterator<Item = Config>) -> Sim {
    let setup = SimConfig { backlog: 277, ..SimConfig::new(1).network(network) };
    let mut sim = Sim::new(setup);
    for (node, config) in configs.into_iter().enumerate() {
        sim.add(local(node), config);
    }
    sim.join_all(Duration::ZERO);
    sim.run_until_all_know_all(60 * SECOND);
    sim.run_for(5 * SECOND);
    for node in 0..sim.len() {
        sim.set_datagram_time(node, Duration::from_micros(3));
        sim.subscribe(node, topic());
    }
    sim
}

fn equal_cluster(nodes: usize, config: &Config) -> Sim {
    cluster(Network::lan(), vec![config.clone(); nodes])
}

/// Lets each publisher publish this many payloads, as fast as they are accepted.
fn publish(sim: &mut Sim, publishers: usize, count: usize, bytes: usize) {
    let payload = vec![7; bytes];
    let mut left = vec![count; publishers];
    let mut waited = Duration::ZERO;
    while left.iter().any(|left| *left > 0) {
        for (node, left) in left.iter_mut().enumerate() {
            while *left > 0 {
                match sim.publish(node, topic(), &payload, Order::Fifo) {
                    Ok(_) => *left -= 1,
                    Err(CommandError::Busy) => break,
                    Err(error) => panic!("node {node}: {error}"),
                }
            }
        }
        sim.run_for(MILLI);
        waited += MILLI;
        assert!(waited < 120 * SECOND, "{left:?} messages were not accepted");
    }
}

/// Asserts that this many deliveries are expected, and that all are made within half a minute.
fn assert_delivered(sim: &mut Sim, expected: usize) {
    sim.run_for(30 * SECOND);
    assert_eq!(sim.check_deliveries(), Ok(expected));
}

#[test]
fn large_payloads_arrive_if_all_members_publish_at_once() {
    let mut sim = equal_cluster(20, &small_window());
    publish(&mut sim, 20, 1, LARGE);
    assert_delivered(&mut sim, 20 * 19);
}

#[test]
fn stream_larger_than_the_window_arrives() {
    let mut sim = equal_cluster(10, &small_window());
    publish(&mut sim, 1, 200, 10_000);
    assert_delivered(&mut sim, 200 * 9);
}

#[test]
fn messages_of_several_publishers_arrive() {
    let mut sim = equal_cluster(10, &small_window());
    publish(&mut sim, 5, 40, 10_000);
    assert_delivered(&mut sim, 5 * 40 * 9);
}

#[test]
fn small_messages_arrive_however_many_there_are() {
    let mut sim = equal_cluster(10, &small_window());
    publish(&mut sim, 10, 500, 100);
    assert_delivered(&mut sim, 10 * 500 * 9);
}

#[test]
fn message_arrives_though_its_origin_leaves() {
    for bytes in [10, 100_000, 1 << 20] {
        let mut sim = equal_cluster(5, &Config::lan());
        sim.publish(0, topic(), &vec![7; bytes], Order::Fifo).unwrap();
        sim.leave(0);
        sim.run_for(30 * SECOND);
        assert_eq!(sim.check_deliveries(), Ok(4), "{bytes} bytes");
    }
}

#[test]
fn members_with_different_datagram_budgets_receive_all_messages() {
    let configs = [1_200, 512, 1_400, 512, 1_200, 512, 1_400, 512]
        .map(|bytes| Config::lan().with(|config| config.datagram_budget = bytes));
    let mut sim = cluster(Network::lan(), configs);
    publish(&mut sim, 8, 2, 10_000);
    assert_delivered(&mut sim, 8 * 2 * 7);
}

#[test]
fn paused_member_causes_no_loss_for_the_others() {
    let mut sim = equal_cluster(10, &small_window());
    publish(&mut sim, 1, 40, 10_000);
    sim.pause(7);
    publish(&mut sim, 1, 40, 10_000);
    sim.run_for(10 * SECOND);
    sim.resume(7);
    sim.run_for(30 * SECOND);
    assert!(sim.check_deliveries().unwrap() >= 80 * 8);
}

#[test]
fn crashed_member_causes_no_loss_for_the_others() {
    let mut sim = equal_cluster(10, &small_window());
    publish(&mut sim, 3, 15, 10_000);
    sim.crash(7);
    publish(&mut sim, 3, 15, 10_000);
    sim.run_for(30 * SECOND);
    assert!(sim.check_deliveries().unwrap() >= 3 * 30 * 8);
}

#[test]
fn payload_arrives_though_flow_control_stalls_it_for_longer_than_the_window() {
    // The publisher runs out of space within a payload, and its stability check waits 25 s for the crashed member.
    let config = Config::wan().with(|config| {
        config.broadcast = small_window().broadcast;
        config.broadcast.window = 10 * SECOND;
    });
    let mut sim = equal_cluster(5, &config);
    sim.crash(4);
    let began = sim.now();
    publish(&mut sim, 1, 8, LARGE);
    assert!(sim.now() > began + config.broadcast.window);
    assert_delivered(&mut sim, 8 * 3);
}

#[test]
fn large_payloads_arrive_with_each_preset() {
    let latency = |min, max| {
        let [min, max] = [min, max].map(Duration::from_micros);
        Network { latency: Latency::Uniform { min, max }, ..Network::lan().loss(0.01) }
    };
    for (name, config, network) in [
        ("lan", Config::lan(), latency(500, 2_000)),
        ("wan", Config::wan(), latency(30_000, 100_000)),
        ("local", Config::local(), latency(20, 100)),
    ] {
        let mut sim = cluster(network, vec![config; 5]);
        publish(&mut sim, 3, 2, 300_000);
        sim.run_for(60 * SECOND);
        assert_eq!(sim.check_deliveries(), Ok(3 * 2 * 4), "{name}");
    }
}

#[test]
fn burst_waits_for_members_that_have_never_answered_a_ping() {
    let mut sim = equal_cluster(100, &Config::lan());
    publish(&mut sim, 1, 200, 64);
    assert_delivered(&mut sim, 200 * 99);
    let stats = (0..100).map(|node| sim.node(node).stats().broadcast);
    assert_eq!(stats.map(|stats| stats.handed_over + stats.repeated).sum::<u64>(), 0);
}

#[test]
fn burst_arrives_though_unverified_members_are_dead_and_pings_get_lost() {
    let mut sim = equal_cluster(60, &Config::lan());
    (40..60).for_each(|node| sim.crash(node));
    sim.set_network(Network::lan().loss(0.1));
    publish(&mut sim, 1, 300, 64);
    assert_delivered(&mut sim, 300 * 39);
}

#[test]
fn congestion_window_grows_with_the_rtt() {
    let latency = Latency::Uniform { min: 49 * MILLI, max: 51 * MILLI };
    let mut sim = cluster(Network { latency, ..Network::lan() }, vec![Config::wan(); 6]);
    let began = sim.now();
    publish(&mut sim, 1, 10_000, 64);
    // The minimum congestion window would take 20 s.
    let took = sim.now().saturating_duration_since(began);
    assert!(took < 3 * SECOND, "{took:?}");
    assert_delivered(&mut sim, 10_000 * 5);
}
