//! Clusters whose members have different protocols. Each protocol runs among those that have it, as if they were alone.

mod encryption;
mod keys;
mod topics;

use std::time::Duration;

use gossip_core::{
    Config, Event, Identity, Local, MemberEvent, Order, QueryEvent, Scope, Targets, Topic,
};
use gossip_sim::{Network, Protocols, Sim, SimConfig, local};

const SECOND: Duration = Duration::from_secs(1);
const MILLI: Duration = Duration::from_millis(1);

const FULL: Protocols = Protocols::ALL;
const LIGHT: Protocols = Protocols::NONE;
const KEYS: Protocols = LIGHT.keys(true);
const TOPICS: Protocols = LIGHT.topics(true);

fn topic() -> Topic {
    Topic::new("news")
}

/// Returns `light` nodes with membership only, and then `full` ones.
fn mix(light: usize, full: usize) -> Vec<Protocols> {
    [vec![LIGHT; light], vec![FULL; full]].concat()
}

fn cluster(seed: u64, protocols: &[Protocols]) -> Sim {
    formed(Sim::new(SimConfig::new(seed)), protocols, local)
}

/// Adds nodes, which subscribe and join through node 0. From then on it records suspicions, and the ends of queries.
fn formed(mut sim: Sim, protocols: &[Protocols], describe: impl Fn(usize) -> Local<u32>) -> Sim {
    for (node, &protocols) in protocols.iter().enumerate() {
        sim.add_with(describe(node), Config::lan(), protocols);
        sim.subscribe(node, topic());
    }
    sim.join_all(Duration::ZERO);
    sim.run_until_all_know_all(30 * SECOND);
    sim.run_for(10 * SECOND);
    sim.record(|logged| {
        matches!(
            logged.event,
            Event::Member(MemberEvent::Suspected { .. })
                | Event::Query(QueryEvent::Finished { .. })
        )
    });
    sim
}

fn with_keys(sim: &Sim) -> Vec<usize> {
    sim.present().filter(|&node| sim.node(node).local().has_keys()).collect()
}

fn set(sim: &mut Sim, node: usize, key: &str, value: &str) {
    let key = key.as_bytes();
    let value = value.as_bytes();
    sim.command(node, |node, now| node.set_key(now, Scope::Shared, key, value, None)).unwrap();
}

fn get<'a>(sim: &'a Sim, node: usize, key: &str) -> Option<&'a [u8]> {
    sim.node(node).keys().get_shared(key.as_bytes()).map(|held| held.value)
}

/// Sets a new key. Returns the time until all members with keys have it.
fn spread_key(sim: &mut Sim, writer: usize) -> Duration {
    let key = sim.now().as_micros().to_string();
    let readers = with_keys(sim);
    set(sim, writer, &key, "");
    let have_it = |sim: &Sim| readers.iter().all(|&node| get(sim, node, &key).is_some());
    sim.run_until(30 * SECOND, have_it).expect("the key reaches all")
}

/// Publishes. Returns the time until all subscribers have the message.
fn spread_message(sim: &mut Sim, publisher: usize) -> Duration {
    sim.publish(publisher, topic(), b"news", Order::Fifo).unwrap();
    sim.run_until(30 * SECOND, |sim| sim.check_deliveries().is_ok()).expect("it reaches all")
}

/// Runs a query that nobody answers. Returns its time, and the number of members that declined. None may be silent.
fn query(sim: &mut Sim, asker: usize, targets: &Targets) -> (Duration, usize) {
    let ask = |node: &mut gossip_core::Node<u32>, now| {
        node.query(now, topic(), b"?", targets, 30 * SECOND)
    };
    let id = sim.command(asker, ask).unwrap();
    let end = |sim: &Sim| match &sim.log().last()?.event {
        Event::Query(QueryEvent::Finished { id: ended, declined, silent, .. }) if *ended == id => {
            Some((*declined, silent.len()))
        }
        _ => None,
    };
    let took = sim.run_until(31 * SECOND, |sim| end(sim).is_some()).unwrap();
    let (declined, silent) = end(sim).unwrap();
    assert_eq!(silent, 0, "silent members");
    (took, declined)
}

/// Returns the time that a node takes to leave.
fn leave(sim: &mut Sim, node: usize) -> Duration {
    sim.leave(node);
    sim.run_until(30 * SECOND, |sim| sim.node(node).is_stopped()).unwrap()
}

fn assert_keys_converge(sim: &mut Sim) {
    let nodes = with_keys(sim);
    let is_settled = |sim: &Sim| nodes.iter().all(|&node| sim.node(node).keys().is_settled());
    sim.run_until(20 * SECOND, is_settled).expect("keys converge");
    for _ in 0..10 {
        sim.run_for(SECOND);
        assert!(is_settled(sim), "keys stay converged");
    }
}

fn assert_nobody_was_suspected(sim: &Sim) {
    assert_eq!(sim.log().iter().find(|logged| matches!(logged.event, Event::Member(_))), None);
}

/// Returns the numbers of messages of keys, and of topics, that a node has received.
fn received(sim: &Sim, node: usize) -> [u64; 2] {
    let mut counts = [0; 2];
    sim.node(node).stats().received.each(|group, name, count| match group {
        "store" => counts[0] += count,
        "rumor" | "repair" if name.starts_with("key") => counts[0] += count,
        "broadcast" | "query" => counts[1] += count,
        _ => {}
    });
    counts
}

/// Returns the mean times of a key, a message, a query to all and a publisher's leave.
fn times(light: usize, full: usize, loss: f64) -> [Duration; 4] {
    const SEEDS: u32 = 8;
    const ROUNDS: u32 = 5;
    let mut times = [Duration::ZERO; 4];
    for seed in 0..SEEDS {
        let mut sim = cluster(seed.into(), &mix(light, full));
        sim.set_network(Network::lan().loss(loss));
        for node in (light..).take(ROUNDS as usize) {
            times[0] += spread_key(&mut sim, node) / ROUNDS;
            times[1] += spread_message(&mut sim, node) / ROUNDS;
            times[2] += query(&mut sim, node, &Targets::All).0 / ROUNDS;
            sim.run_for(2 * SECOND);
        }
        assert_keys_converge(&mut sim);
        sim.publish(light, topic(), b"bye", Order::Fifo).unwrap();
        times[3] += leave(&mut sim, light);
        sim.run_until_converged(10 * SECOND);
        sim.check_deliveries().unwrap();
    }
    times.map(|sum| sum / SEEDS)
}

/// Asserts that each time is at most one and a half times that of the full nodes alone, and this much more.
fn assert_as_fast_as_alone(loss: f64, noise: Duration) {
    for light in [1, 10, 25] {
        let mixed = times(light, 30 - light, loss);
        let alone = times(0, 30 - light, loss);
        let is_as_fast = mixed.iter().zip(alone).all(|(&it, alone)| it <= alone * 3 / 2 + noise);
        assert!(is_as_fast, "{light} light nodes: {mixed:?}, and without them {alone:?}");
    }
}

#[test]
fn light_nodes_do_not_slow_down_full_nodes() {
    assert_as_fast_as_alone(0.0, 5 * MILLI);
}

#[test]
fn light_nodes_do_not_slow_down_full_nodes_under_loss() {
    assert_as_fast_as_alone(0.05, 50 * MILLI);
}

#[test]
fn single_full_node_waits_for_nobody() {
    for (protocols, node) in [(mix(9, 1), 9), ([mix(0, 1), mix(9, 0)].concat(), 0)] {
        let mut sim = cluster(1, &protocols);
        set(&mut sim, node, "key", "");
        let barrier = sim.command(node, |node, now| node.keys_barrier(now));
        let keys = sim.node(node).keys();
        assert!(keys.has_passed(barrier) && keys.is_caught_up());
        assert_keys_converge(&mut sim);
        assert_eq!(query(&mut sim, node, &Targets::All), (Duration::ZERO, 10));
        assert_eq!(spread_message(&mut sim, node), Duration::ZERO);
        assert!(leave(&mut sim, node) < SECOND);
        assert_nobody_was_suspected(&sim);
    }
}

/// Uses both protocols in a cluster of all four kinds of nodes. No node gets a message of a protocol that it lacks.
fn assert_protocols_stay_apart(describe: fn(usize) -> Local<u32>) {
    let protocols = [LIGHT, KEYS, TOPICS, FULL].repeat(4);
    let mut sim = formed(Sim::new(SimConfig::new(1)), &protocols, describe);
    let before: Vec<_> = sim.present().map(|node| received(&sim, node)).collect();
    for (writer, publisher) in [(1, 2), (3, 3)] {
        assert!(spread_key(&mut sim, writer) < SECOND / 2);
        assert!(spread_message(&mut sim, publisher) < 20 * MILLI);
        assert_eq!(query(&mut sim, publisher, &Targets::All).1, 16);
    }
    assert_keys_converge(&mut sim);
    assert_eq!(sim.check_deliveries(), Ok(2 * 7));
    for (node, before) in before.into_iter().enumerate() {
        let now = received(&sim, node);
        let member = sim.node(0).member(&sim.id(node)).unwrap();
        let expected = [node % 2 == 1, node % 4 >= 2];
        assert_eq!([member.has_keys(), member.has_topics()], expected, "node {node}");
        assert_eq!([now[0] > before[0], now[1] > before[1]], expected, "node {node}");
    }
    sim.assert_converged();
    assert_nobody_was_suspected(&sim);
}

#[test]
fn each_member_gets_the_messages_of_its_protocols_only() {
    assert_protocols_stay_apart(local);
}

#[test]
fn each_signing_member_gets_the_messages_of_its_protocols_only() {
    assert_protocols_stay_apart(|node| local(node).signed(Identity::new([node as u8; 32])));
}

#[test]
fn member_restarts_with_other_protocols() {
    let mut sim = cluster(1, &mix(3, 3));
    set(&mut sim, 5, "early", "");
    for (node, protocols) in [(1, FULL), (4, LIGHT)] {
        sim.set_protocols(node, protocols);
        sim.set_seeds(node, [0]);
        sim.restart(node);
        sim.subscribe(node, topic());
    }
    sim.run_until_all_know_all(10 * SECOND);
    assert_keys_converge(&mut sim);
    assert_eq!((with_keys(&sim), get(&sim, 1, "early")), (vec![1, 3, 5], Some(&b""[..])));
    spread_message(&mut sim, 3);
    assert_eq!(sim.check_deliveries(), Ok(2));
    assert!(query(&mut sim, 3, &Targets::All).0 < 10 * MILLI);
}

#[test]
fn full_nodes_compare_digests_although_their_neighbours_have_none() {
    let mut sim = cluster(1, &mix(100, 2));
    let pings = |sim: &Sim| sim.node(100).stats().received.detector.ping;
    let before = pings(&sim);
    sim.run_for(30 * SECOND);
    // One in each probe interval is a probe, and another comes from the other full node.
    assert!(pings(&sim) - before >= 50, "{} pings", pings(&sim) - before);
}

#[test]
fn five_full_nodes_find_each_other_among_two_thousand() {
    let mut sim =
        formed(Sim::new(SimConfig { checks: false, ..SimConfig::new(1) }), &mix(2_000, 5), local);
    assert!(spread_key(&mut sim, 2_000) < 100 * MILLI);
    assert!(spread_message(&mut sim, 2_001) < 5 * MILLI);
    let (took, declined) = query(&mut sim, 2_002, &Targets::All);
    assert!(took < 10 * MILLI && declined == 2_005, "{took:?}, {declined}");

    // A node misses a rumour.
    sim.set_node_loss(2_004, 1.0, 0.0);
    set(&mut sim, 2_003, "missed", "");
    sim.run_for(900 * MILLI);
    sim.set_node_loss(2_004, 0.0, 0.0);
    sim.run_until(5 * SECOND, |sim| get(sim, 2_004, "missed").is_some()).expect("it is repaired");
    assert_keys_converge(&mut sim);
}
