//! Unit tests of ranks.

use super::*;
use crate::wire::Protection;
use crate::wire::rank::{Rank, RankReply};
use crate::{SealKey, Suite};

const HIGHEST: Rank = Rank { tenure: u64::MAX, uptime: u64::MAX, nonce: 1 };

/// Gives `claim` a greater claim, and returns the nonce of its ping.
fn ping(claim: &mut OwnClaim<u32>, world: &mut World) -> u32 {
    hear(claim, world, generation(7), 9, None);
    claim.on_timeout(world);
    duplicate_ping(&world.effects()[0]).unwrap().2
}

/// Gives `claim` the highest rank. Returns whether the node stops.
fn stops(claim: &mut OwnClaim<u32>, world: &mut World, echo: u32, protection: Protection) -> bool {
    claim.on_rank(world, RankReply { echo, rank: HIGHEST }, protection);
    world.effects().contains(&Effect::Stop)
}

#[test]
fn rank_counts_only_in_reply_to_a_ping() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = member_for(&mut world, 1);
    assert!(!stops(&mut claim, &mut world, 0, Protection::Plain));
    let nonce = ping(&mut claim, &mut world);
    assert!(!stops(&mut claim, &mut world, nonce ^ 1, Protection::Plain));
    assert!(stops(&mut claim, &mut world, nonce, Protection::Plain));
}

#[test]
fn rank_from_before_a_pause_is_ignored() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = member_for(&mut world, 1);
    let nonce = ping(&mut claim, &mut world);
    claim.postpone(Duration::from_mins(2));
    assert!(!stops(&mut claim, &mut world, nonce, Protection::Plain));
}

#[test]
fn established_node_yields_only_to_a_trusted_rank() {
    let key = SealKey::new(Suite::default(), [7; 32]);
    for (on_conflict, protection, is_trusted) in [
        (OnConflict::Report, Protection::Plain, false),
        (OnConflict::Report, Protection::Sealed(key.id()), true),
        (OnConflict::Stop, Protection::Plain, true),
    ] {
        let mut world = World::new(Config::lan().with(|it| it.on_conflict = on_conflict), 3);
        let mut claim = member_for(&mut world, 60);
        let nonce = ping(&mut claim, &mut world);
        assert_eq!(stops(&mut claim, &mut world, nonce, protection), is_trusted);
    }
}

#[test]
fn old_process_without_peers_stops_only_if_its_transport_is_trusted() {
    for is_trusted in [false, true] {
        let mut world = World::new(Config::lan(), 3);
        let mut claim = member_for(&mut world, 60);
        claim.conflicts.trusts_senders = is_trusted;
        world.wait(600_000);
        let nonce = ping(&mut claim, &mut world);
        assert_eq!(stops(&mut claim, &mut world, nonce, Protection::Plain), is_trusted);
    }
}

#[test]
fn rank_does_not_decrease_during_a_contest() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = member_for(&mut world, 10);
    let first = claim.rank(&world);
    claim.set_address(&mut world, 50);
    world.wait(30_000);
    assert!(claim.rank(&world) >= first);
    world.wait(60_000);
    assert_eq!(claim.rank(&world).tenure, 0, "the contest is over");
}
