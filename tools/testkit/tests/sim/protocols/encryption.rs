//! Encrypted clusters with members that have no replicated keys, and so cannot announce their keyrings.

use gossip_core::security::{SealError, SealMode};
use gossip_core::{Instant, KeyRing, Node};
use gossip_sim::{Protocols, Sim, SimConfig};

use super::{
    FULL, LIGHT, SECOND, assert_keys_converge, assert_nobody_was_suspected, formed, spread_key,
    spread_message,
};
use crate::seal::{describe, key};

const ENCRYPTED: Protocols = LIGHT.seal(true);

fn cluster(seed: u64, protocols: &[Protocols], keyring: &KeyRing) -> Sim {
    formed(Sim::new(SimConfig::new(seed)), protocols, |node| describe(node, keyring))
}

/// Runs a command on one node after the other, as slowly as an operator, while node 1 writes and publishes.
fn roll_out(sim: &mut Sim, command: impl Fn(&mut Node<u32>, Instant) -> Result<(), SealError>) {
    for node in 0..sim.len() {
        sim.command(node, &command).unwrap_or_else(|error| panic!("node {node}: {error}"));
        spread_key(sim, 1);
        spread_message(sim, 1);
        sim.run_for(5 * SECOND);
    }
}

fn assert_nothing_was_refused(sim: &mut Sim) {
    assert_keys_converge(sim);
    sim.assert_converged();
    assert_nobody_was_suspected(sim);
    for node in 0..sim.len() {
        let rejected = sim.node(node).stats().rejected;
        assert_eq!((rejected.unknown_key, rejected.unsealed), (0, 0), "node {node}");
    }
}

#[test]
fn member_without_a_key_value_store_blocks_a_promotion() {
    let mut sim = cluster(1, &[FULL, FULL, ENCRYPTED, FULL], &key(1).into());
    roll_out(&mut sim, |node, now| node.add_seal_key(now, key(2)));
    let refused = sim.command(0, |node, now| node.promote_seal_key(now, key(2).id(), false));
    assert_eq!(refused, Err(SealError::NotAccepted { members: 1, first: sim.id(2) }));
    assert_eq!(sim.node(0).seal_keys()[1].missing, [sim.id(2)]);
}

#[test]
fn member_without_a_key_value_store_blocks_an_automatic_promotion() {
    let keyring = KeyRing::from(key(1)).automatic().learning();
    let mut sim = cluster(1, &[FULL, FULL, ENCRYPTED, FULL], &keyring);
    sim.command(0, |node, now| node.add_seal_key(now, key(2).shareable())).unwrap();
    sim.run_for(60 * SECOND);
    assert!((0..4).all(|node| sim.node(node).seal_keys()[0].key == key(1)));
    assert_nothing_was_refused(&mut sim);
}

#[test]
fn manual_rotation_loses_no_member() {
    for seed in 0..4 {
        let mut sim = cluster(seed, &[ENCRYPTED, FULL].repeat(4), &key(1).into());
        roll_out(&mut sim, |node, now| node.add_seal_key(now, key(2)));
        roll_out(&mut sim, |node, now| node.promote_seal_key(now, key(2).id(), true));
        roll_out(&mut sim, |node, now| node.remove_seal_key(now, key(1).id(), true));
        assert_nothing_was_refused(&mut sim);
    }
}

#[test]
fn move_from_plain_to_required_encryption_loses_no_member() {
    for seed in 0..4 {
        let mut sim = cluster(seed, &[ENCRYPTED, FULL].repeat(4), &KeyRing::default());
        roll_out(&mut sim, |node, now| node.add_seal_key(now, key(1)));
        // Without announcements no member knows whether all can decrypt.
        for (node, unknown) in [(0, 7), (1, 4)] {
            let refused =
                sim.command(node, |node, now| node.set_seal_mode(now, SealMode::Prefer, false));
            assert!(
                matches!(refused, Err(SealError::NotAccepted { members, .. }) if members == unknown),
                "{refused:?}"
            );
        }
        roll_out(&mut sim, |node, now| node.set_seal_mode(now, SealMode::Prefer, true));
        let refused = sim.command(1, |node, now| node.set_seal_mode(now, SealMode::Require, false));
        assert!(matches!(refused, Err(SealError::NotSealing { members: 4, .. })), "{refused:?}");
        roll_out(&mut sim, |node, now| node.set_seal_mode(now, SealMode::Require, true));
        assert_nothing_was_refused(&mut sim);
    }
}
