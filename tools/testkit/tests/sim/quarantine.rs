//! Keys files without a history, as 0.1.0 wrote them, bring no removed key back and lose no other.

use std::time::Duration;

use gossip_core::{Config, Event, KeyEvent, Scope};
use gossip_sim::{Sim, SimConfig};

const MINUTE: Duration = Duration::from_secs(60);

/// The wall clock of the tests, and an hour of it, which is the grace period.
const NOW: u64 = 1_800_000_000_000;
const HOUR: u64 = 3_600_000;

fn nodes(count: usize) -> Sim {
    let mut sim = Sim::cluster(count, SimConfig::new(count as u64), &Config::lan());
    (0..count).for_each(|node| sim.command(node, |node, now| node.set_wall_clock(now, NOW)));
    sim.record(|logged| matches!(logged.event, Event::Key(_)));
    sim
}

/// Returns a file without a history. Each letter is a key, which has the same version in all files.
fn file(keys: &str) -> Vec<u8> {
    let entry = |key: u8| {
        let head = [255, 0, 1];
        let writer = [7; 4];
        let stamp = u64::from(key).to_le_bytes();
        let record = [&head[..], &writer, &stamp, &[1, key], &[1, b'1']].concat();
        [&(record.len() as u32).to_le_bytes()[..], &record].concat()
    };
    keys.bytes().flat_map(entry).collect()
}

/// Starts a node from a file that is some hours old. Returns whether its keys are in quarantine.
fn restore(sim: &mut Sim, node: usize, keys: &str, hours: u64) -> bool {
    let bytes = file(keys);
    let is_quarantined = sim.command(node, |node, now| {
        assert_eq!(node.restore_shared_keys(now, &bytes, Duration::ZERO), Ok(keys.len()));
        hours > 0 && node.quarantine_shared_keys(now, &bytes, NOW - hours * HOUR)
    });
    assert_eq!(shown(sim, node), keys, "all keys of the file are visible");
    is_quarantined
}

fn set(sim: &mut Sim, node: usize, key: &str) {
    sim.command(node, |node, now| node.set_key(now, Scope::Shared, key.as_bytes(), b"1", None))
        .unwrap();
}

fn shown(sim: &Sim, node: usize) -> String {
    let mut keys: Vec<_> = sim.node(node).keys().iter().map(|value| value.key).collect();
    keys.sort_unstable();
    String::from_utf8(keys.concat()).unwrap()
}

/// Joins some nodes, and checks that all of them end with these keys. Returns the events meanwhile.
#[track_caller]
fn join(sim: &mut Sim, nodes: &[usize], keys: &str) -> Vec<(usize, KeyEvent)> {
    sim.take_log();
    for &node in &nodes[1..] {
        sim.join(node, [nodes[0]]);
    }
    sim.run_for(MINUTE);
    for &node in nodes {
        assert_eq!(shown(sim, node), keys, "node {node}");
        assert!(sim.node(node).keys().is_settled() && !sim.node(node).keys().has_quarantine());
    }
    let events = sim.take_log().into_iter().filter_map(|logged| match logged.event {
        Event::Key(event) => Some((logged.node, event)),
        _ => None,
    });
    events.collect()
}

#[test]
fn quarantined_key_that_a_running_cluster_lacks_is_dropped_without_spreading() {
    let mut sim = nodes(5);
    restore(&mut sim, 0, "ab", 0);
    join(&mut sim, &[0, 1, 2, 3], "ab");
    assert!(restore(&mut sim, 4, "abx", 2));
    sim.run_for(MINUTE);
    assert_eq!(shown(&sim, 4), "abx", "it is alone");
    let dropped = KeyEvent::Dropped { keys: vec![b"x"[..].into()] };
    let removed = KeyEvent::Removed { owner: None, key: b"x"[..].into() };
    assert_eq!(join(&mut sim, &[0, 1, 2, 3, 4], "ab"), [(4, dropped), (4, removed)]);
}

#[test]
fn no_key_is_dropped_in_a_cluster_that_started_empty() {
    let mut sim = nodes(3);
    set(&mut sim, 0, "a");
    set(&mut sim, 0, "c");
    assert!(restore(&mut sim, 2, "ab", 2));
    join(&mut sim, &[0, 1, 2], "abc");
}

#[test]
fn newest_of_several_old_files_wins() {
    for order in [[0, 1, 2], [1, 2, 0], [2, 0, 1]] {
        let mut sim = nodes(3);
        restore(&mut sim, 0, "anx", 9);
        restore(&mut sim, 1, "an", 5);
        restore(&mut sim, 2, "axy", 30);
        join(&mut sim, &order, "an");
    }
}

#[test]
fn no_key_is_dropped_in_a_cluster_that_started_from_an_older_or_equally_old_file() {
    for hours in [30, 5] {
        let mut sim = nodes(3);
        restore(&mut sim, 0, "a", hours);
        join(&mut sim, &[0, 1], "a");
        restore(&mut sim, 2, "an", 5);
        join(&mut sim, &[1, 2, 0], "an");
    }
}

#[test]
fn keys_of_the_latest_file_arrive_before_the_others_decide() {
    let mut sim = nodes(60);
    restore(&mut sim, 59, "an", 2);
    (1..20).for_each(|node| assert!(restore(&mut sim, node, "ax", 9)));
    join(&mut sim, &Vec::from_iter(0..60), "an");
}

#[test]
fn member_whose_keys_were_all_replaced_does_not_change_the_cluster_age() {
    let mut sim = nodes(3);
    restore(&mut sim, 0, "a", 0);
    set(&mut sim, 0, "b");
    restore(&mut sim, 1, "b", 30);
    join(&mut sim, &[0, 1], "ab");
    restore(&mut sim, 2, "ax", 5);
    join(&mut sim, &[0, 1, 2], "ab");
}

#[test]
fn cluster_keeps_its_age_when_the_member_that_restored_it_dies() {
    let mut sim = nodes(4);
    restore(&mut sim, 0, "a", 5);
    join(&mut sim, &[0, 1, 2], "a");
    sim.crash(0);
    sim.run_for(MINUTE);
    restore(&mut sim, 3, "an", 5);
    join(&mut sim, &[1, 2, 3], "an");
}

#[test]
fn quarantine_ends_despite_a_busy_writer() {
    let mut sim = nodes(5);
    restore(&mut sim, 0, "a", 0);
    restore(&mut sim, 4, "ax", 2);
    (1..5).for_each(|node| _ = sim.join(node, [0]));
    for count in 0..600u32 {
        let value = count.to_le_bytes();
        sim.command(1, |node, now| node.set_key(now, Scope::Own, b"c", &value, None)).unwrap();
        sim.run_for(MINUTE / 600);
    }
    assert!((0..5).all(|node| shown(&sim, node) == "ac"));
}

#[test]
fn burst_of_joins_does_not_end_a_quarantine() {
    let mut sim = nodes(40);
    restore(&mut sim, 0, "a", 0);
    restore(&mut sim, 39, "ax", 2);
    (1..40).for_each(|node| _ = sim.join(node, [0]));
    sim.run_for(Duration::from_secs(3));
    assert_eq!(shown(&sim, 39), "ax", "its peers may be catching up");
    sim.run_for(MINUTE);
    assert_eq!(shown(&sim, 39), "a");
}

#[test]
fn earlier_version_at_a_peer_releases_a_key() {
    let mut sim = nodes(2);
    let mut earlier = file("a");
    earlier[11] -= 1; // the lowest byte of the version
    sim.command(0, |node, now| node.restore_shared_keys(now, &earlier, Duration::ZERO)).unwrap();
    restore(&mut sim, 1, "an", 2);
    join(&mut sim, &[0, 1], "an");
    assert_eq!(sim.node(0).keys().get_shared(b"a").unwrap().version, b'a'.into());
}

#[test]
fn key_that_is_set_again_leaves_the_quarantine() {
    let mut sim = nodes(2);
    restore(&mut sim, 0, "a", 0);
    restore(&mut sim, 1, "axy", 2);
    set(&mut sim, 1, "x");
    join(&mut sim, &[0, 1], "ax");
}

#[test]
fn file_with_a_history_needs_no_quarantine() {
    let mut sim = nodes(1);
    set(&mut sim, 0, "a");
    let is_quarantined = sim.command(0, |node, now| {
        let mut bytes = Vec::new();
        node.export_shared_keys(now, &mut bytes);
        node.quarantine_shared_keys(now, &bytes, NOW - 2 * HOUR)
    });
    assert!(!is_quarantined);
}
