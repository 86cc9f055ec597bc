//! Unit tests of joining and reconnecting.

use super::*;
use crate::membership::testing::{World, id};
use crate::transport::draft::Draft;

fn seeds(world: &World) -> Seeds<u32> {
    let mut seeds = Seeds::new(world.now, &world.config, &[3; 32]);
    seeds.on_ready(&world.table);
    seeds
}

fn welcome_from(nonce: u32, seed: u32, admitted: bool) -> Welcome {
    Welcome { nonce, id: id(seed), admitted, stamp: Default::default(), status: Default::default() }
}

fn admitted(nonce: u32, seed: u32) -> Effect<u32> {
    Effect::Admitted { welcome: welcome_from(nonce, seed, true), is_poll: false }
}

/// Takes the address and nonce of each queued join.
fn sent_joins(world: &mut World) -> Vec<(u32, u32)> {
    let join = |effect| match effect {
        Effect::SendTo { address, draft: Draft::Join(JoinDraft::Join { nonce }) } => {
            (address, nonce)
        }
        other => panic!("{other:?}"),
    };
    world.effects().into_iter().map(join).collect()
}

fn finished(id: JoinId, outcomes: &[(u32, Result<NodeId, JoinError>)]) -> Event<u32> {
    Event::Join(JoinEvent::Finished { id, outcomes: outcomes.into() })
}

/// Returns a ping's receiver, and the member whose record is attached.
fn pinged(effect: &Effect<u32>) -> Option<(NodeId, NodeId)> {
    match *effect {
        Effect::Ping { to, attach, .. } => Some((to, attach?)),
        _ => None,
    }
}

#[test]
fn join_contacts_silent_seeds_again() {
    let mut world = World::new(Config::lan(), 0);
    let mut seeds = seeds(&world);
    let join = seeds.join(&mut world.cx(), [7, 8].into());
    let first = sent_joins(&mut world);
    assert_eq!(first.iter().map(|(to, _)| *to).collect::<Vec<_>>(), [7, 8]);

    let welcome = welcome_from(first[0].1, 7, true);
    seeds.on_welcome(&mut world.cx(), &0, welcome);
    assert_eq!(world.effects(), [admitted(first[0].1, 7)]);

    world.now = seeds.next_timeout(&world).unwrap();
    seeds.on_timeout(&mut world);
    assert_eq!(sent_joins(&mut world), first[1..], "only the silent seed is retried");

    world.now = world.now + world.config.join.timeout;
    seeds.on_timeout(&mut world);
    let outcomes = [(7, Ok(id(7))), (8, Err(JoinError::NoAnswer))];
    assert_eq!(world.reported(), [finished(join, &outcomes)]);
    assert_eq!(sent_joins(&mut world), [(8, seeds.nonce_for(&world.table, &8))]);
    assert!(seeds.is_idle());
}

#[test]
fn many_silent_seeds_are_retried_in_batches() {
    let mut world = World::new(Config::lan(), 0);
    let mut seeds = seeds(&world);
    seeds.join(&mut world.cx(), (1..=20).collect());
    let mut round = || {
        let sent_joins = sent_joins(&mut world).into_iter().map(|(to, _)| to).collect::<Vec<_>>();
        world.now = world.now + world.config.detector.probe_timeout;
        seeds.try_joins(&mut world.cx());
        sent_joins
    };
    let rounds = [(); 4].map(|()| round());
    assert_eq!(rounds[0], Vec::from_iter(1..=20));
    assert_eq!(
        rounds[1..],
        [Vec::from_iter(1..=8), (9..=16).collect(), [17, 18, 19, 20, 1, 2, 3, 4].into()]
    );
}

#[test]
fn joining_own_address_succeeds_immediately() {
    let mut world = World::new(Config::lan(), 0);
    let mut seeds = seeds(&world);
    let join = seeds.join(&mut world.cx(), [0].into());
    assert_eq!(world.reported(), [finished(join, &[(0, Ok(id(0)))])]);
}

#[test]
fn refusal_is_reported_only_when_the_join_times_out() {
    let mut world = World::new(Config::lan(), 0);
    let mut seeds = seeds(&world);
    let join = seeds.join(&mut world.cx(), [7, 8].into());
    let first_joins = sent_joins(&mut world);
    let [(_, first), (_, second)] = first_joins[..] else { panic!("{first_joins:?}") };
    let forged = welcome_from(first.wrapping_add(1), 9, true);
    seeds.on_welcome(&mut world.cx(), &0, forged);
    for (nonce, index) in [(first, 7), (second, 8)] {
        let refusal = welcome_from(nonce, index, false);
        seeds.on_welcome(&mut world.cx(), &0, refusal);
    }
    assert_eq!(world.effects(), []);

    world.now = world.now + world.config.detector.probe_timeout;
    seeds.on_timeout(&mut world);
    assert_eq!(sent_joins(&mut world), first_joins, "both are asked again");
    seeds.on_welcome(&mut world.cx(), &0, welcome_from(first, 7, true));
    seeds.on_welcome(&mut world.cx(), &0, welcome_from(first, 7, false));
    assert_eq!(world.effects(), [admitted(first, 7)], "a late refusal is ignored");

    world.now = world.now + world.config.join.timeout;
    seeds.on_timeout(&mut world);
    let outcomes = [(7, Ok(id(7))), (8, Err(JoinError::Refused))];
    assert_eq!(world.reported(), [finished(join, &outcomes)]);
}

#[test]
fn seed_in_another_cluster_is_reported_and_retried() {
    let mut world = World::new(Config::lan(), 0);
    let mut seeds = seeds(&world);
    let join = seeds.join(&mut world.cx(), [7, 8, 9].into());
    let nonces: Vec<_> = sent_joins(&mut world).into_iter().map(|(_, nonce)| nonce).collect();
    (7..=9).for_each(|address| seeds.on_foreign(&address));
    // A spoofed datagram cannot override the seed's real response.
    seeds.on_welcome(&mut world.cx(), &0, welcome_from(nonces[1], 8, true));
    seeds.on_welcome(&mut world.cx(), &0, welcome_from(nonces[2], 9, false));
    seeds.on_foreign(&9);
    assert_eq!(world.effects(), [admitted(nonces[1], 8)]);

    world.now = world.now + world.config.join.timeout;
    seeds.on_timeout(&mut world);
    let foreign = (7, Err(JoinError::OtherCluster));
    let outcomes = [foreign, (8, Ok(id(8))), (9, Err(JoinError::Refused))];
    assert_eq!(world.reported(), [finished(join, &outcomes)]);
    assert_eq!(sent_joins(&mut world), [(7, seeds.nonce_for(&world.table, &7))]);
}

#[test]
fn reconnect_alternates_between_dead_and_absent_seeds() {
    let mut world = World::new(Config::lan(), 3);
    let mut seeds = seeds(&world);
    seeds.set(&mut world.cx(), [2, 50].into());
    // A hint gets no calls.
    seeds.hints = [50].into();
    world.accuse(1, crate::member::Level::Dead, 9);
    let mut dead = 0;
    let mut absent = 0;
    for _ in 0..40 {
        world.now = seeds.next_timeout(&world).unwrap();
        seeds.on_timeout(&mut world);
        if let Some(pinged) = world.effects.front().and_then(pinged) {
            assert_eq!(pinged, (id(1), id(1)), "the ping carries the record to refute");
            dead += 1;
            world.effects.clear();
        }
        for (to, nonce) in sent_joins(&mut world) {
            assert_eq!(
                (to, nonce),
                (50, seeds.nonce_for(&world.table, &50)),
                "a live member is at 2"
            );
            absent += 1;
        }
    }
    assert!(dead > 10 && absent > 10, "{dead} {absent}");
    assert_eq!(dead + absent, 40);
}

#[test]
fn silent_seeds_of_joins_are_contacted_later() {
    let mut world = World::new(Config::lan(), 0);
    let mut seeds = seeds(&world);
    for first in [100, 110] {
        seeds.join(&mut world.cx(), (first..first + 40).collect());
        let nonce = sent_joins(&mut world)[0].1;
        let welcome = welcome_from(nonce, first, true);
        seeds.on_welcome(&mut world.cx(), &0, welcome);
        world.now = world.now + world.config.join.timeout;
        seeds.on_timeout(&mut world);
        world.effects();
    }
    seeds.set(&mut world.cx(), [200].into());
    seeds.set(&mut world.cx(), [201].into());
    // A hint gets no calls.
    seeds.hints = [201].into();
    world.effects();
    let mut contacted = Vec::new();
    for _ in 0..50 {
        world.now = seeds.next_timeout(&world).unwrap();
        seeds.on_timeout(&mut world);
        contacted.extend(sent_joins(&mut world).iter().map(|(to, _)| *to));
    }
    contacted.sort_unstable();
    // Seed 110 was silent in the first join, and answered in the second.
    assert_eq!(contacted, (101..150).chain([201]).collect::<Vec<_>>());
}

#[test]
fn forgotten_seeds_are_not_contacted_later() {
    let mut world = World::new(Config::lan(), 0);
    let mut seeds = seeds(&world);
    seeds.join(&mut world.cx(), [7, 8, 9].into());
    seeds.forget(&7);
    world.now = world.now + world.config.join.timeout;
    seeds.on_timeout(&mut world);
    seeds.forget(&8);
    assert_eq!(seeds.remembered, [9]);
}

#[test]
fn lone_node_contacts_new_seeds_at_once() {
    let mut world = World::new(Config::lan(), 0);
    let mut seeds = seeds(&world);
    seeds.join(&mut world.cx(), [9].into());
    world.effects();
    let mut set = |addresses: &[u32]| {
        seeds.set(&mut world.cx(), addresses.into());
        sent_joins(&mut world).into_iter().map(|(to, _)| to).collect::<Vec<_>>()
    };
    assert_eq!(set(&[0, 7, 8, 9]), [7, 8], "neither its own address nor the seed of a join");
    assert_eq!(set(&[6, 7, 8]), [6]);
    assert!(
        seeds.next_reconnect <= world.now + world.config.detector.probe_interval,
        "it retries soon"
    );
}

#[test]
fn node_with_peers_defers_new_seeds() {
    let mut world = World::new(Config::lan(), 1);
    seeds(&world).set(&mut world.cx(), [7, 8].into());
    assert_eq!(sent_joins(&mut world), []);
}

#[test]
fn newest_silent_seeds_are_kept() {
    let mut silent = Vec::new();
    for seed in (0..100).chain([40]) {
        remember_seed(&mut silent, &seed);
    }
    assert_eq!(silent, (36..40).chain(41..100).chain([40]).collect::<Vec<u32>>());
}

/// Runs until a dead member is pinged, from a random moment on. Returns the time in milliseconds.
fn time_until_tried(run: u8) -> u64 {
    let mut world = World::new(Config::lan(), 4);
    let mut seeds = Seeds::<u32>::new(world.now, &world.config, &[run; 32]);
    seeds.on_ready(&world.table);
    for index in [1, 2] {
        world.accuse(index, crate::member::Level::Dead, 9);
        seeds.on_dead(&world.table, &id(index));
    }
    let moment = seeds.rng.within(Duration::from_mins(10));
    let begin = world.now + moment;
    loop {
        world.now = seeds.next_timeout(&world).unwrap();
        seeds.on_timeout(&mut world);
        let tried = world.effects().iter().filter_map(pinged).any(|(to, _)| to == id(1));
        if tried && world.now >= begin {
            return world.now.saturating_duration_since(begin).as_millis() as u64;
        }
    }
}

#[test]
fn reconnect_tries_each_dead_member_once_per_round() {
    let interval = Config::lan().join.reconnect_interval.as_millis() as u64;
    let mut times: Vec<_> = (0..250).map(time_until_tried).collect();
    times.sort_unstable();
    // Independent random draws would take more than three intervals.
    assert!(times[225] < interval * 5 / 2, "90 %: {} ms", times[225]);
    assert!(times[249] <= 3 * interval, "all: {} ms", times[249]);
}

#[test]
fn newly_dead_member_enters_the_current_round() {
    let mut world = World::new(Config::lan(), 40);
    let mut seeds = seeds(&world);
    let mut tried = Vec::new();
    for index in 1..=30 {
        world.accuse(index, crate::member::Level::Dead, 9);
        if index > 20 {
            seeds.on_dead(&world.table, &id(index));
        }
        if index == 20 || index > 25 {
            world.now = seeds.next_timeout(&world).unwrap();
            seeds.on_timeout(&mut world);
            tried.extend(world.effects().iter().filter_map(pinged));
        }
    }
    while tried.len() < 30 {
        world.now = seeds.next_timeout(&world).unwrap();
        seeds.on_timeout(&mut world);
        tried.extend(world.effects().iter().filter_map(pinged));
    }
    let mut members: Vec<_> = tried.iter().map(|(to, _)| *to).collect();
    members.sort_unstable();
    assert_eq!(members, (1..=30).map(id).collect::<Vec<_>>());
}

#[test]
fn stopping_ends_all_joins() {
    let mut world = World::new(Config::lan(), 0);
    let mut seeds = seeds(&world);
    for seed in [7, 8] {
        seeds.join(&mut world.cx(), [seed].into());
    }
    seeds.stop(&mut world.cx());
    assert_eq!(world.reported().len(), 2);
}

#[test]
fn seed_is_silent_unless_this_node_or_a_live_member_has_responded_there() {
    let mut world = World::new(Config::lan(), 2);
    let mut seeds = Seeds::new(world.now, &world.config, &[3; 32]);
    seeds.set(&mut world.cx(), [2, 7, 8, 9].into());
    let nonces = sent_joins(&mut world);
    for (index, member) in [(1, 0), (2, 1)] {
        // The response comes from another address.
        seeds.on_welcome(&mut world.cx(), &50, welcome_from(nonces[index].1, member, true));
    }
    assert!(seeds.silent(&world.table).eq(&[9]));
    assert!(seeds.include_this_node(&world.table) && seeds.has_majority(&world.table));
    world.accuse(1, crate::member::Level::Dead, 9);
    assert!(seeds.silent(&world.table).eq(&[8, 9]));
    assert!(!seeds.has_majority(&world.table));
}
