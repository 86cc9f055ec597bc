//! Unit tests of refutations, conflicts and leaving.

mod ranks;

use alloc::vec;
use alloc::vec::Vec;

use super::*;
use crate::member::{Level, Status};
use crate::membership::testing::{World, claim, id};
use crate::transport::draft::{ClaimDraft, DetectorDraft, Draft};
use crate::{Config, Epoch, Event, LocalEvent, NodeId, OnConflict};

/// The condition of a healthy node.
const HEALTHY: LocalCondition = LocalCondition { is_degraded: false, is_cut_off: false };

fn own(world: &World) -> Incarnation {
    own_incarnation(world)
}

fn accused(dead: bool) -> Event<u32> {
    Event::Local(LocalEvent::Accused { dead })
}

fn conflict() -> Event<u32> {
    Event::Local(LocalEvent::Conflict { address: 9 })
}

/// Returns the address, the target tag and the nonce of a ping to an address.
fn duplicate_ping(effect: &Effect<u32>) -> Option<(u32, u32, u32)> {
    match effect {
        Effect::SendTo {
            address,
            draft: Draft::Detector(DetectorDraft::Ping { target_tag, nonce, .. }),
        } => Some((*address, *target_tag, *nonce)),
        _ => None,
    }
}

/// Gives `own` a claim for this node with this incarnation and address.
fn hear(
    own: &mut OwnClaim<u32>,
    world: &mut World,
    incarnation: Incarnation,
    address: u32,
    accusation: Option<&Accusation>,
) -> bool {
    let Claim { phase, versions, .. } = claim(0, 0);
    let claim = Claim { incarnation, phase, versions, address, meta: &[][..] };
    own.on_record(world, &claim, accusation, HEALTHY)
}

fn accusation(incarnation: Incarnation, level: Level) -> Accusation {
    Accusation::new(incarnation, level, crate::id::ShortId(1))
}

#[test]
fn accusation_is_refuted_once() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    let before = own(&world);
    let suspect = accusation(before, Level::Suspect);
    assert!(hear(&mut claim, &mut world, before, 0, Some(&suspect)));
    assert_eq!(world.effects(), [Effect::SpreadOwn]);
    assert_eq!(world.timing.health.score(), 1);
    assert_eq!(world.reported(), [accused(false)]);
    assert_eq!(own(&world).number, before.number + 1);
    // The sender that repeats it has missed the refutation.
    assert!(hear(&mut claim, &mut world, before, 0, Some(&suspect)));
    assert_eq!(world.effects(), []);
    assert_eq!(world.stats.local.refutations, 1);
}

#[test]
fn accusations_are_reported_once_per_interval() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    let mut reports = Vec::new();
    for level in [Level::Suspect, Level::Dead, Level::Dead, Level::Suspect] {
        let accused = own(&world);
        hear(&mut claim, &mut world, accused, 0, Some(&accusation(accused, level)));
        reports.push(world.reported());
        world.wait(world.config.detector.probe_interval.as_millis() as u64 / 2);
    }
    assert_eq!(reports, [vec![accused(false)], vec![], vec![accused(true)], vec![]]);
    assert_eq!(world.stats.local.accusations, 4);
}

#[test]
fn larger_claim_of_this_generation_is_superseded() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    let larger = Incarnation { number: 41, ..own(&world) };
    assert!(hear(&mut claim, &mut world, larger, 9, None));
    assert_eq!(world.effects(), [Effect::SpreadOwn]);
    assert_eq!(own(&world), Incarnation { number: 42, ..larger });
}

#[test]
fn earlier_generation_at_own_address_is_superseded() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    let earlier = Incarnation { epoch: Epoch::new(7).unwrap(), nonce: 5, number: 3 };
    assert!(hear(&mut claim, &mut world, earlier, 0, None));
    assert_eq!(own(&world).epoch, Epoch::new(8).unwrap());
    assert_eq!(own(&world).nonce, 0, "the node keeps its nonce");
}

/// Runs timeouts until nothing is left to do. Answers each ping to a duplicate if `answers`.
fn run_conflict(claim: &mut OwnClaim<u32>, world: &mut World, answers: bool) -> Vec<Effect<u32>> {
    let mut done = world.effects();
    while let Some(at) = claim.next_timeout() {
        world.now = at;
        claim.on_timeout(world);
        for effect in world.effects() {
            if let Some((.., nonce)) = duplicate_ping(&effect) {
                assert!(!claim.on_duplicate_ack(world, nonce ^ 1));
                assert!(!answers || claim.on_duplicate_ack(world, nonce));
            }
            done.push(effect);
        }
        done.extend(world.effects());
    }
    done
}

/// Returns the claim of a node that members have answered for this many seconds.
fn member_for(world: &mut World, seconds: u32) -> OwnClaim<u32> {
    let mut claim = OwnClaim::new(world.now, &[1; 32]);
    for _ in 0..seconds {
        claim.on_ack(world);
        world.wait(1_000);
    }
    claim
}

fn acks_duplicate(claim: &mut OwnClaim<u32>, world: &World) -> bool {
    matches!(claim.on_duplicate_ping(world, 1), Some(ClaimDraft::Rank { with_ack: true, .. }))
}

fn generation(epoch: u64) -> Incarnation {
    Incarnation { epoch: Epoch::new(epoch).unwrap(), nonce: 5, number: 3 }
}

#[test]
fn silent_duplicate_is_superseded() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    assert!(!hear(&mut claim, &mut world, generation(7), 9, None));
    let done = run_conflict(&mut claim, &mut world, false);
    let target_tag = world.table.target_tag(&id(0), generation(7));
    let pings = done[..4].iter().filter_map(duplicate_ping);
    assert_eq!(pings.map(|(to, tag, _)| (to, tag)).collect::<Vec<_>>(), [(9, target_tag); 4]);
    assert_eq!(done[4..], [Effect::SpreadOwn]);
    assert!(own(&world) > generation(7));
}

#[test]
fn duplicate_without_a_rank_is_reported_hourly_and_superseded() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = member_for(&mut world, 1);
    let mut reports = Vec::new();
    let start = world.now;
    for epoch in (7..).step_by(5).take(200) {
        let asked = world.now;
        hear(&mut claim, &mut world, generation(epoch), 9, None);
        let done = run_conflict(&mut claim, &mut world, true);
        assert_eq!(done.last(), Some(&Effect::SpreadOwn));
        assert!(world.now.saturating_duration_since(asked) <= Duration::from_secs(64));
        reports.extend(world.reported().contains(&conflict()).then_some(asked));
    }
    let hours = world.now.saturating_duration_since(start).as_secs().div_ceil(3_600);
    assert_eq!(reports.len() as u64, hours);
    assert!(hours > 2, "consecutive rounds back off");
}

#[test]
fn member_does_not_stop_for_a_duplicate_without_a_rank() {
    let config = Config::lan().with(|config| config.on_conflict = OnConflict::Stop);
    let mut world = World::new(config, 3);
    let mut claim = member_for(&mut world, 1);
    hear(&mut claim, &mut world, generation(7), 9, None);
    let done = run_conflict(&mut claim, &mut world, true);
    assert_eq!((done.last(), world.reported()), (Some(&Effect::SpreadOwn), vec![conflict()]));
    assert!(acks_duplicate(&mut claim, &world), "the ack lets the duplicate stop");
}

#[test]
fn newcomer_stops_once_a_duplicate_without_a_rank_has_outlived_its_round() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = member_for(&mut world, 1);
    let before = own(&world);
    assert!(!acks_duplicate(&mut claim, &world), "an ack could stop the duplicate");
    let heard = world.now;
    hear(&mut claim, &mut world, generation(7), 9, None);
    let done = run_conflict(&mut claim, &mut world, true);
    assert_eq!((done.last(), world.reported()), (Some(&Effect::Stop), vec![conflict()]));
    assert_eq!(world.now, heard + world.config.detector.probe_timeout * 5);
    assert_eq!((own(&world), claim.conflict_winner()), (before, Some(&9)));
}

#[test]
fn newcomer_keeps_the_id_of_a_duplicate_without_a_rank_that_stops() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = member_for(&mut world, 0);
    hear(&mut claim, &mut world, generation(7), 9, None);
    claim.on_timeout(&mut world);
    let (.., nonce) = duplicate_ping(&world.effects()[0]).unwrap();
    assert!(claim.on_duplicate_ack(&mut world, nonce));
    let done = run_conflict(&mut claim, &mut world, false);
    assert_eq!((done.last(), world.reported()), (Some(&Effect::SpreadOwn), vec![]));
}

#[test]
fn unreachable_duplicates_are_reported() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    for epoch in [7, 9, 11, 13] {
        hear(&mut claim, &mut world, generation(epoch), 9, None);
        run_conflict(&mut claim, &mut world, false);
    }
    assert_eq!(world.reported(), [conflict()]);
}

#[test]
fn copy_of_this_process_is_reported() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    let before = own(&world);
    assert!(hear(&mut claim, &mut world, Incarnation { number: 7, ..before }, 9, None));
    let done = run_conflict(&mut claim, &mut world, true);
    assert!(world.reported() == [conflict()] && !done.contains(&Effect::Stop));
    assert_eq!(own(&world).number, 8);
}

#[test]
fn claim_at_former_address_is_not_a_conflict() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    claim.set_address(&mut world, 50);
    assert_eq!(world.effects(), [Effect::SpreadOwn]);
    let before = own(&world);
    hear(&mut claim, &mut world, Incarnation { number: 41, ..before }, 0, None);
    let done = run_conflict(&mut claim, &mut world, false);
    assert_eq!((&done[0], own(&world).number), (&Effect::SpreadOwn, 42));
    assert_eq!(world.reported(), []);
}

#[test]
fn ping_that_loops_back_ends_the_conflict() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    hear(&mut claim, &mut world, generation(7), 9, None);
    claim.on_timeout(&mut world);
    let (.., nonce) = duplicate_ping(&world.effects()[0]).unwrap();
    assert!(claim.on_ping(&mut world, nonce));
    assert_eq!(world.effects(), [Effect::SpreadOwn]);
    assert!(own(&world) > generation(7));
}

#[test]
fn implausible_standing_changes_nothing() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    let before = own(&world);
    let incarnation = Incarnation { epoch: Epoch::from_wire((1 << 48) - 1).unwrap(), ..before };
    let left = Standing { incarnation, left: true, accused: None };
    assert!(!claim.on_standing(&mut world, left, HEALTHY));
    assert_eq!((own(&world), world.stats.members.implausible), (before, 1));
}

#[test]
fn leaver_waits_for_acks_of_both_stages() {
    let mut world = World::new(Config::lan(), 30);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    claim.leave(&mut world, false);
    for (status, last) in [(Status::Leaving, false), (Status::Left, true)] {
        assert_eq!(world.table.local().member.status(), status);
        let begun = world.effects();
        assert_eq!(begun[0], Effect::SpreadOwn);
        for (index, ping) in (1..).zip(&begun[1..4]) {
            let &Effect::Ping { to, nonce, .. } = ping else { panic!("{ping:?}") };
            claim.on_leave_ack(&mut world, to, nonce ^ 1);
            claim.on_leave_ack(&mut world, to, nonce);
            assert!(index == 3 || world.effects.is_empty());
        }
        assert_eq!(world.effects.back() == Some(&Effect::Leave), last);
    }
}

/// Acks the pings among a leaving node's effects. Returns their receivers.
fn acknowledge(
    claim: &mut OwnClaim<u32>,
    world: &mut World,
    effects: &[Effect<u32>],
) -> Vec<NodeId> {
    let pings = effects.iter().filter_map(|effect| match *effect {
        Effect::Ping { to, nonce, .. } => Some((to, nonce)),
        _ => None,
    });
    pings.inspect(|(to, nonce)| claim.on_leave_ack(world, *to, *nonce)).map(|(to, _)| to).collect()
}

#[test]
fn acks_of_other_leavers_do_not_count() {
    let mut world = World::new(Config::lan(), 60);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    claim.leave(&mut world, false);
    let pings = world.effects();
    world.leave((1..=60).filter(|index| index % 15 != 0));
    acknowledge(&mut claim, &mut world, &pings);
    assert_eq!(
        world.table.local().member.status(),
        Status::Leaving,
        "the acks came from leaving members"
    );

    let mut done = Vec::new();
    while !done.contains(&Effect::Leave) {
        world.now = claim.next_timeout().unwrap();
        claim.on_timeout(&mut world);
        done = world.effects();
        let notified = acknowledge(&mut claim, &mut world, &done);
        assert!(
            notified.iter().all(|to| (1..5).any(|index| *to == id(15 * index))),
            "{notified:?}"
        );
        done.extend(world.effects.iter().cloned());
    }
    // After the second round of the first stage, and after the update has spread.
    let interval = world.config.rumors.interval;
    assert_eq!(world.now, Instant::ORIGIN + interval * 2);
}

#[test]
fn acks_of_leavers_count_if_all_members_leave() {
    let mut world = World::new(Config::lan(), 4);
    world.leave(1..=4);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    claim.leave(&mut world, false);
    let pings = world.effects();
    acknowledge(&mut claim, &mut world, &pings);
    assert_eq!(world.table.local().member.status(), Status::Left);
}

#[test]
fn leaver_gives_up_after_its_timeout() {
    for (is_draining, first_stage) in [(false, 3_000), (true, 4_600)] {
        let mut world = World::new(Config::lan(), 30);
        let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
        let start = world.now;
        claim.leave(&mut world, is_draining);
        while world.table.local().member.claim.phase == Phase::Leaving {
            world.now = claim.next_timeout().unwrap();
            claim.on_timeout(&mut world);
        }
        assert_eq!(world.now, start + Duration::from_millis(first_stage));
        while !world.effects().contains(&Effect::Leave) {
            world.now = claim.next_timeout().unwrap();
            claim.on_timeout(&mut world);
        }
        assert_eq!(world.now, start + world.config.leave_timeout);
    }
}

#[test]
fn standing_is_answered_like_a_record() {
    let dead = |incarnation| Standing { incarnation, left: false, accused: Some(Level::Dead) };
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    let first = own(&world);
    assert!(claim.on_standing(&mut world, dead(first), HEALTHY));
    assert_eq!(world.effects(), [Effect::SpreadOwn]);
    assert_eq!(world.timing.health.score(), 1);
    assert_eq!(world.reported(), [accused(true)]);
    assert!(
        claim.on_standing(&mut world, dead(first), HEALTHY),
        "the sender missed the refutation"
    );
    assert_eq!(world.effects(), []);
    let larger = Incarnation { number: 41, ..first };
    assert!(claim.on_standing(&mut world, dead(larger), HEALTHY));
    assert_eq!(own(&world).number, 42);
    let other = Incarnation { epoch: Epoch::new(9).unwrap(), ..first };
    assert!(claim.on_standing(&mut world, dead(other), HEALTHY), "the sender returns its record");
    assert_eq!(own(&world).number, 42);
    let left = Standing { incarnation: other, left: true, accused: None };
    world.wait(1_000);
    assert!(claim.on_standing(&mut world, left, HEALTHY));
    assert_eq!(own(&world).epoch, Epoch::new(10).unwrap());
}

#[test]
fn metadata_change_is_deferred_while_cut_off() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    let before = own(&world);
    let cut_off = LocalCondition { is_cut_off: true, ..HEALTHY };
    claim.set_meta(&mut world, b"one", cut_off);
    claim.set_meta(&mut world, b"two", cut_off);
    assert_eq!((own(&world), claim.has_pending_meta()), (before, true));
    claim.claim_meta(&mut world, HEALTHY);
    assert_eq!((own(&world).number, claim.has_pending_meta()), (before.number + 1, false));
    assert_eq!(world.table.local().member.meta(), b"two");
    claim.set_meta(&mut world, b"two", HEALTHY);
    assert_eq!(own(&world).number, before.number + 1, "nothing changed");
}

#[test]
fn healthy_node_never_delays_refutations() {
    let mut world = World::new(Config::lan(), 3);
    let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
    for _ in 0..20 {
        let dead = accusation(own(&world), Level::Dead);
        let accused = own(&world);
        assert!(hear(&mut claim, &mut world, accused, 0, Some(&dead)));
    }
    assert_eq!(world.stats.local.refutations, 20);
}

#[test]
fn death_after_losing_the_last_peer_is_no_flap() {
    let refutations = |has_lost_its_peer, peers| {
        let mut world = World::new(Config::lan(), peers);
        let mut claim = OwnClaim::new(Instant::ORIGIN, &[1; 32]);
        if has_lost_its_peer {
            claim.on_last_peer_lost();
        }
        for _ in 0..5 {
            let mut death = Accusation::anonymous(own(&world), Level::Dead);
            for peer in 1..=peers {
                death.merge(&Accusation::new(
                    own(&world),
                    Level::Dead,
                    world.table.short(&id(peer)),
                ));
            }
            claim.on_accusation(
                &mut world,
                &death,
                LocalCondition { is_degraded: true, ..HEALTHY },
            );
        }
        world.stats.local.refutations
    };
    assert_eq!(refutations(false, 1), 1);
    assert_eq!(refutations(true, 1), 2);
    assert_eq!(refutations(true, 2), 1, "the cluster has grown since");
}
