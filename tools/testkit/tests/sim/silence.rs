//! Key rotation when members with a single encryption key do not announce their keyrings.

use gossip_core::security::{SealError, SealMode};
use gossip_core::{Config, KeyRing, Scope};
use gossip_sim::{Sim, SimConfig};

use crate::seal::{cluster, describe, key, on_all, publish, seconds};

/// Returns how many announcements of others each node has learned. They are the only keys.
fn announcements(sim: &Sim) -> Vec<u64> {
    sim.present().map(|index| sim.node(index).stats().keys.learned).collect()
}

/// Returns how many members lack each key of a node.
fn missing(sim: &Sim, index: usize) -> Vec<usize> {
    sim.node(index).seal_keys().iter().map(|status| status.missing.len()).collect()
}

fn add(sim: &mut Sim, index: usize) {
    sim.command(index, |node, now| node.add_seal_key(now, key(2))).unwrap();
}

fn join(sim: &mut Sim, keyring: &KeyRing) -> usize {
    let newcomer = sim.len();
    sim.add(describe(newcomer, keyring), Config::lan());
    sim.join(newcomer, [0]);
    sim.run_for(seconds(20));
    assert!(sim.all_know_all());
    newcomer
}

#[test]
fn keyrings_are_announced_only_once_a_member_has_a_second_key() {
    let mut sim = cluster(10, 7, &key(1).into());
    sim.run_for(seconds(20));
    assert_eq!((announcements(&sim), missing(&sim, 0)), (vec![0; 10], vec![0]));
    add(&mut sim, 0);
    assert_eq!(missing(&sim, 0), [0, 9], "a member without an announcement has only the old key");
    sim.run_for(seconds(2));
    assert_eq!((announcements(&sim), missing(&sim, 0)), (vec![9; 10], vec![0, 9]));
}

#[test]
fn key_that_was_added_by_mistake_is_removed_at_once() {
    let mut sim = cluster(5, 7, &key(1).into());
    add(&mut sim, 0);
    assert_eq!(sim.command(0, |node, now| node.remove_seal_key(now, key(2).id(), false)), Ok(()));
}

#[test]
fn members_without_announcements_can_decrypt_a_node_after_a_forced_promotion() {
    let mut sim = cluster(20, 8, &key(1).into());
    add(&mut sim, 0);
    sim.command(0, |node, now| node.promote_seal_key(now, key(2).id(), true)).unwrap();
    publish(&mut sim, 0);
    assert!(sim.present().all(|index| sim.node(index).stats().rejected.unknown_key == 0));
}

#[test]
fn paused_member_without_an_announcement_blocks_a_promotion() {
    let mut sim = cluster(5, 9, &key(1).into());
    sim.pause(4);
    (0..4).for_each(|index| add(&mut sim, index));
    sim.run_for(seconds(1));
    let refused = sim.command(0, |node, now| node.promote_seal_key(now, key(2).id(), false));
    assert_eq!(refused, Err(SealError::NotAccepted { members: 1, first: sim.id(4) }));
}

#[test]
fn newcomer_announces_during_a_rotation_and_not_after_it() {
    let old = key(1);
    let new = key(2);
    let mut sim = cluster(10, 10, &old.clone().into());
    (0..10).for_each(|index| add(&mut sim, index));
    sim.run_for(seconds(5));
    join(&mut sim, &new.clone().into());
    assert_eq!(missing(&sim, 0), [1, 0], "it has only the new key");
    on_all(&mut sim, |node, now| node.promote_seal_key(now, new.id(), false));
    for index in 0..10 {
        sim.command(index, |node, now| node.remove_seal_key(now, old.id(), false)).unwrap();
    }
    sim.run_for(seconds(5));
    let before = announcements(&sim)[0];
    let newcomer = join(&mut sim, &new.into());
    assert_eq!(announcements(&sim)[0], before);
    assert_eq!([missing(&sim, 0), missing(&sim, newcomer)], [[0], [0]]);
    assert_eq!(sim.log(), []);
}

#[test]
fn newcomer_with_two_keys_or_optional_encryption_triggers_announcements() {
    let two_keys = KeyRing::new([key(2), key(1)]).unwrap();
    for keyring in [two_keys, KeyRing::from(key(1)).mode(SealMode::Prefer)] {
        let mut sim = cluster(10, 11, &key(1).into());
        let newcomer = join(&mut sim, &keyring);
        assert_eq!(announcements(&sim), [10; 11]);
        assert_eq!(missing(&sim, newcomer).last(), Some(&0));
        publish(&mut sim, newcomer);
        assert_eq!(sim.log(), []);
    }
}

#[test]
fn keyrings_are_announced_although_the_store_is_full() {
    let config = Config::lan().with(|config| {
        config.keys.max = 32;
        config.keys.max_per_member = 16;
    });
    let mut sim = Sim::new(SimConfig::new(12));
    (0..3).for_each(|index| _ = sim.add(describe(index, &key(1).into()), config.clone()));
    sim.join_all(seconds(0));
    sim.run_until_all_know_all(seconds(10));
    for (index, name) in (0..32).map(|name| (usize::from(name % 2), [name])) {
        sim.command(index, |node, now| node.set_key(now, Scope::Own, &name, b"", None)).unwrap();
    }
    sim.run_for(seconds(5));
    (0..3).for_each(|index| add(&mut sim, index));
    sim.run_for(seconds(5));
    assert_eq!([0, 1, 2].map(|index| missing(&sim, index)), [[0, 0]; 3]);
}
