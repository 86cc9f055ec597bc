//! Hosts keep the shared keys of their nodes, as the drivers do.

use std::time::Duration;

use gossip_core::{Config, Scope};
use gossip_sim::{Fault, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

/// Returns a cluster of three whose hosts keep files.
fn cluster(seed: u64) -> Sim {
    let mut sim = Sim::formed_cluster(3, SimConfig::new(seed), &Config::lan());
    (0..3).for_each(|node| sim.set_seeds(node, [0, 1, 2]));
    sim.keep_keys_files();
    sim
}

fn set(sim: &mut Sim, node: usize, value: &[u8]) {
    sim.command(node, |node, now| node.set_key(now, Scope::Shared, b"key", value, None)).unwrap();
}

fn value(sim: &Sim, node: usize) -> Option<&[u8]> {
    sim.node(node).keys().get_shared(b"key").map(|shared| shared.value)
}

#[test]
fn shared_keys_outlive_all_processes() {
    let mut sim = cluster(90);
    set(&mut sim, 1, b"kept");
    sim.run_for(6 * SECOND);
    (0..3).for_each(|node| sim.crash(node));
    sim.run_for(60 * SECOND);
    (0..3).for_each(|node| sim.restart(node));
    assert!((0..3).all(|node| value(&sim, node) == Some(b"kept")));
    sim.run_until_all_know_all(20 * SECOND);
    sim.run_until_converged(20 * SECOND);
}

/// Returns a cluster whose files hold a key with a TTL of ten minutes.
fn cluster_with_ttl(seed: u64) -> Sim {
    let mut sim = cluster(seed);
    let ttl = Some(600 * SECOND);
    sim.command(1, |node, now| node.set_key(now, Scope::Shared, b"key", b"on", ttl)).unwrap();
    sim.run_for(6 * SECOND);
    sim
}

#[test]
fn a_key_expires_while_all_processes_are_down() {
    let mut sim = cluster_with_ttl(93);
    (0..3).for_each(|node| sim.crash(node));
    sim.run_for(600 * SECOND);
    (0..3).for_each(|node| sim.restart(node));
    assert!((0..3).all(|node| value(&sim, node).is_none()));
}

#[test]
fn a_restart_with_a_clock_far_ahead_removes_no_key_from_the_others() {
    let mut sim = cluster_with_ttl(94);
    sim.crash(2);
    sim.apply(&Fault::WallClock { node: 2, ahead: 86_400 });
    sim.restart(2);
    assert_eq!(value(&sim, 2), None);
    sim.run_for(60 * SECOND);
    assert!((0..3).all(|node| value(&sim, node) == Some(b"on")));
}

#[test]
fn a_file_can_be_lost_or_replaced_by_a_backup() {
    let mut sim = cluster(91);
    set(&mut sim, 1, b"early");
    sim.run_for(6 * SECOND);
    let backup = sim.keys_file(1).cloned();
    set(&mut sim, 1, b"late");
    sim.run_for(6 * SECOND);
    assert_ne!(sim.keys_file(1), backup.as_ref());
    sim.apply(&Fault::Partition(vec![1]));
    for (file, expected) in [(backup, Some(&b"early"[..])), (None, None)] {
        sim.crash(1);
        sim.set_keys_file(1, file);
        sim.restart(1);
        assert_eq!(value(&sim, 1), expected);
    }
    sim.heal();
    sim.run_until_all_know_all(60 * SECOND);
    sim.run_until_converged(20 * SECOND);
    assert_eq!(value(&sim, 1), Some(&b"late"[..]));
}

#[test]
fn restarted_member_does_not_remove_the_keys_of_a_dead_owner() {
    let mut sim = cluster(92);
    sim.command(0, |node, now| node.set_key(now, Scope::Own, b"owned", b"kept", None)).unwrap();
    // The keys file changes only with a shared key.
    sim.run_for(SECOND);
    set(&mut sim, 1, b"shared");
    sim.run_for(6 * SECOND);
    sim.crash(0);
    sim.run_for(30 * SECOND);
    sim.restart(1);
    sim.run_for(30 * SECOND);
    let owner = sim.id(0);
    for node in [1, 2] {
        let owned = sim.node(node).keys().get(&owner, b"owned").map(|owned| owned.value);
        assert_eq!(owned, Some(&b"kept"[..]), "node {node}");
    }
}
