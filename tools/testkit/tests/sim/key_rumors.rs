//! The traffic and latency of key writes, in small clusters and across zones.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossip_core::{Config, Scope};
use gossip_sim::{Access, Fault, Link, PacketTap, Place, SharedLink, Sim, SimConfig, local};

const SECOND: Duration = Duration::from_secs(1);
const MILLI: Duration = Duration::from_millis(1);

/// The start of each value.
const MARK: [u8; 8] = *b"a value!";

/// Returns a cluster whose nodes are in the zones in turn, 10 ms apart. The first zone has no tag.
fn cluster(nodes: usize, zones: usize) -> Sim {
    let mut sim = Sim::new(SimConfig::new(1));
    for index in 0..nodes {
        let zone = index % zones;
        let tag = (zone > 0).then(|| ("zone", format!("eu/{zone}")));
        sim.add(local(index).tags(tag), Config::lan());
    }
    sim.set_distances(move |from, to| 10 * MILLI * u32::from(from % zones != to % zones));
    sim.join_all(Duration::ZERO);
    sim.run_until_all_know_all(30 * SECOND);
    sim.run_for(20 * SECOND);
    sim
}

/// The copies of values that have arrived in datagrams.
#[derive(Clone, Copy, Debug, Default)]
struct Copies {
    all: usize,
    across_zones: usize,
}

fn count_copies(sim: &mut Sim, zones: usize, act: impl FnOnce(&mut Sim)) -> Copies {
    let copies = Arc::new(Mutex::new(Copies::default()));
    let counter = copies.clone();
    let mut senders = HashMap::new();
    sim.tap(move |PacketTap { node, place, bytes, .. }: PacketTap<'_>| {
        let sender = bytes[5..9].to_vec();
        if place == Place::Departure {
            senders.insert(sender, node);
        } else if let Some(from) = senders.get(&sender) {
            let count = bytes.windows(MARK.len()).filter(|window| *window == MARK).count();
            let mut copies = counter.lock().unwrap();
            copies.all += count;
            if from % zones != node % zones {
                copies.across_zones += count;
            }
        }
    });
    act(sim);
    *copies.lock().unwrap()
}

fn write(sim: &mut Sim, writer: usize, key: usize, len: usize) {
    let mut value = [MARK, sim.now().as_micros().to_le_bytes()].concat();
    value.resize(len, 0);
    let key = format!("k/{key:05}");
    sim.command(writer, |node, now| node.set_key(now, Scope::Own, key.as_bytes(), &value, None))
        .unwrap();
}

/// Returns the time until all nodes have equal keys.
fn converge(sim: &mut Sim) -> Duration {
    let is_equal = |sim: &Sim| {
        let mut fingerprints = sim.present().map(|node| sim.node(node).keys().fingerprint());
        let first = fingerprints.next();
        fingerprints.all(|other| Some(other) == first)
    };
    let mut took = Duration::ZERO;
    while !is_equal(sim) {
        assert!(took < 60 * SECOND, "the keys still differ");
        sim.run_for(MILLI);
        took += MILLI;
    }
    took
}

/// Writes 100 keys on four nodes, with a pause after each has reached all nodes. Returns the sorted latencies.
fn write_in_turn(sim: &mut Sim, len: usize, pause: Duration) -> Vec<Duration> {
    let mut latencies = Vec::new();
    for key in 0..100 {
        write(sim, key % 4, key, len);
        latencies.push(converge(sim));
        sim.run_for(pause);
    }
    latencies.sort();
    latencies
}

#[test]
fn write_reaches_each_member_of_a_small_cluster_once() {
    for nodes in [4, 10, 64] {
        let mut sim = cluster(nodes, 1);
        let before = sim.total_traffic();
        let copies = count_copies(&mut sim, 1, |sim| {
            let slowest = write_in_turn(sim, 64, 93 * MILLI)[99];
            assert!(slowest <= 10 * MILLI, "{nodes} nodes: {slowest:?}");
        });
        let deliveries = 100 * (nodes - 1);
        let bytes = (sim.total_traffic() - before).bytes() / deliveries as u64;
        assert!(copies.all <= deliveries * 11 / 10, "{nodes} nodes: {copies:?}");
        assert!(bytes <= 260, "{nodes} nodes: {bytes} bytes");
    }
}

#[test]
fn write_enters_each_zone_once() {
    for (nodes, zones) in [(4, 4), (40, 2), (40, 8)] {
        let copies = count_copies(&mut cluster(nodes, zones), zones, |sim| {
            let p98 = write_in_turn(sim, 1_000, 230 * MILLI)[97];
            assert!(p98 <= 25 * MILLI, "{nodes} in {zones}: {p98:?}");
        });
        assert!(copies.across_zones <= 130 * (zones - 1), "{nodes} in {zones}: {copies:?}");
    }
}

#[test]
fn write_enters_a_large_zone_at_most_twice() {
    let copies = count_copies(&mut cluster(132, 2), 2, |sim| {
        let median = write_in_turn(sim, 64, 230 * MILLI)[50];
        assert!(median <= 150 * MILLI, "{median:?}");
    });
    assert!(copies.across_zones <= 200, "{copies:?}");
}

#[test]
fn writes_leave_a_shared_link_mostly_free() {
    let mut sim = cluster(40, 2);
    let wan = SharedLink::between((0..40).step_by(2), (1..40).step_by(2));
    sim.set_shared_link(&wan, Some(Link::mbit(2.0).queue(100 * MILLI)));
    write_in_turn(&mut sim, 1_000, 310 * MILLI);
    let stats = sim.shared_link_stats(&wan);
    let per_write = (stats.forward.bytes + stats.reverse.bytes) / 100;
    assert!(per_write <= 4_000, "{per_write} bytes, probes included");
}

#[test]
fn key_that_changes_often_enters_a_zone_about_once_per_round() {
    let copies = count_copies(&mut cluster(40, 2), 2, |sim| {
        for _ in 0..1_000 {
            sim.run_for(10 * MILLI);
            write(sim, 0, 0, 64);
        }
        let took = converge(sim);
        assert!(took <= 150 * MILLI, "{took:?}");
    });
    assert!(copies.across_zones <= 200 && copies.all <= 200 * 39, "{copies:?}");
}

#[test]
fn write_enters_a_zone_whose_gateway_has_just_crashed() {
    for crashed in (1..12).step_by(2) {
        let mut sim = cluster(12, 2);
        sim.crash(crashed);
        write(&mut sim, 0, 0, 1_000);
        let took = converge(&mut sim);
        assert!(took <= 500 * MILLI, "without {crashed}: {took:?}");
    }
}

#[test]
fn adverts_repair_lost_pushes() {
    for zones in [1, 2] {
        for (loss, millis) in [(0.01, 300), (0.2, 500)] {
            let mut sim = cluster(40, zones);
            sim.apply(&Fault::Loss(loss));
            let latencies = write_in_turn(&mut sim, 64, SECOND);
            let slowest = &latencies[94..];
            assert!(slowest[0] <= millis * MILLI, "{zones} zones, loss {loss}: {slowest:?}");
        }
    }
}

#[test]
fn members_share_the_work_of_a_burst_or_a_large_value() {
    for (zones, keys, len) in [(1, 100, 200), (1, 1, 20_000), (60, 100, 200)] {
        let mut sim = cluster(60, zones);
        let before = sim.traffic(0);
        (0..keys).for_each(|key| write(&mut sim, 0, key, len));
        let took = converge(&mut sim);
        let copies = (sim.traffic(0) - before).bytes() / 20_000;
        assert!(copies <= 25, "{zones} zones, {keys} keys: {copies} copies in {took:?}");
    }
}

#[test]
fn slow_uplink_keeps_up_with_steady_writes() {
    for len in [64, 200, 400, 700] {
        let mut sim = cluster(40, 1);
        sim.set_access(0, Access::default().uplink(Link::mbit(1.0).queue(200 * MILLI)));
        for key in 0..200 {
            sim.run_for(100 * MILLI);
            write(&mut sim, 0, key, len);
        }
        let took = converge(&mut sim);
        let dropped = sim.access_stats(0).uplink.dropped;
        assert!(took <= 300 * MILLI && dropped == 0, "{len} bytes: {took:?}, {dropped} dropped");
    }
}
