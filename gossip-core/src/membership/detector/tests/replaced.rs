//! Tests of a new member that responds at an old member's address.

use super::*;
use crate::member::Level;
use crate::membership::testing::claim;

/// Adds a member at the address of member 3, and lets it answer there.
fn replace(world: &mut World, detector: &mut FailureDetector, newcomer: u32) {
    let mut claim = claim(newcomer, 0);
    claim.address = 3;
    let now = world.now;
    world.table.merge(now, id(newcomer), &claim, None, Duration::ZERO);
    assert!(world.table.verify(now, &id(newcomer), &3));
    detector.on_verified(&mut world.cx(), &id(newcomer));
}

#[test]
fn ack_from_new_member_makes_its_predecessor_suspect() {
    let mut world = World::new(Config::lan(), 6);
    let mut detector = detector(&world);
    world.wait(100);
    replace(&mut world, &mut detector, 9);
    let effects = world.effects();
    let incarnation = world.table.get(&id(3)).unwrap().member.incarnation();
    let accusation = Accusation::new(incarnation, Level::Suspect, world.table.local().short);
    let Effect::Ping { nonce, .. } = effects[1] else { panic!("{effects:?}") };
    assert_eq!(
        effects,
        [
            Effect::Accuse { id: id(3), accusation },
            Effect::Ping { to: id(3), nonce, attach: None, ring: None },
        ]
    );
    assert_eq!(world.stats.detector.members_replaced, 1);

    // An ack withdraws the evidence, as it does after a failed probe.
    assert_eq!(detector.on_ack(&mut world.cx(), nonce, false, None), Some(id(3)));
    assert!(detector.suspicions.get(&id(3)).is_none_or(|known| known.evidence.is_none()));
}

#[test]
fn newcomer_at_dead_members_address_raises_no_suspicion() {
    let mut world = World::new(Config::lan(), 6);
    let mut detector = detector(&world);
    world.accuse(3, Level::Dead, 9);
    replace(&mut world, &mut detector, 9);
    assert_eq!(world.effects(), []);
}
