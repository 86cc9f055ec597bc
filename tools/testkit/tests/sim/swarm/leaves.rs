//! Members behind symmetric NAT, and the public members that serve them.

use gossip_core::swarm::{Config, ContactEvent, Event, PublishError};
use gossip_sim::Network;
use gossip_sim::swarm::{Machine, Nat, SEEDS, SwarmSim, member_at};

use super::{SECOND, events_of, outcome, payload, start, swarm_of, total};

/// Returns a swarm whose first members are public, and the others behind symmetric NAT.
fn with_leaves(public: usize, leaves: usize, config: Config) -> SwarmSim {
    swarm_of(public + leaves, config, |sim, member| {
        start(sim, (member >= public).then_some(Nat::SYMMETRIC))
    })
}

fn hubs_of(sim: &mut SwarmSim, leaf: usize) -> Vec<usize> {
    sim.command(leaf, |swarm, _| swarm.contacts().map(|hub| member_at(*hub.address())).collect())
}

#[test]
fn each_leaf_gets_one_pushed_copy() {
    for (public, judge) in [(3, false), (10, false), (10, true)] {
        let mut sim = with_leaves(public, 300, Config::default().with(|it| it.judge = judge));
        assert!(sim.members().all(|(member, swarm)| swarm.is_leaf() == (member >= public)));
        sim.run_for(120 * SECOND);
        for origin in [1, 200] {
            sim.publish(origin, b"hello").unwrap();
        }
        assert_eq!(outcome(&mut sim, SECOND / 50), (2 * (public + 299), 0, 0));
        sim.run_for(SECOND);
        assert_eq!(total(&sim, |stats| stats.broadcast.repeated + stats.contacts.lost), 0);
    }
}

#[test]
fn cone_nat_is_in_the_tree_and_symmetric_nat_is_not() {
    let nat = |member| match member {
        ..SEEDS => None,
        _ => Some([Nat::CONE, Nat::SYMMETRIC][member % 2]),
    };
    let mut sim = swarm_of(200, Config::default(), |sim, member| start(sim, nat(member)));
    assert!(sim.members().all(|(it, swarm)| swarm.is_leaf() == (nat(it) == Some(Nat::SYMMETRIC))));
    for origin in [100, 101] {
        sim.publish(origin, &payload(5_000)).unwrap();
    }
    assert_eq!(outcome(&mut sim, SECOND / 10), (2 * 199, 0, 0));
}

#[test]
fn single_seed_serves_leaves_and_joins_cone_nats_to_each_other() {
    let mut sim = SwarmSim::new(1, Network::lan(), Config::default());
    for member in 0..30 {
        start(&mut sim, (member >= SEEDS).then_some([Nat::CONE, Nat::SYMMETRIC][member % 2]));
        if (1..SEEDS).contains(&member) {
            sim.crash(member);
        }
        sim.run_for(SECOND);
    }
    sim.run_for(10 * SECOND);
    assert_eq!(sim.blind_spots(), 0);
    assert!(sim.members().all(|(member, swarm)| swarm.is_leaf() == (member % 2 == 1)));
    sim.publish(5, b"hello").unwrap();
    assert_eq!(outcome(&mut sim, SECOND / 50), (27, 0, 0));
}

#[test]
fn leaf_gets_a_message_while_one_hub_lives() {
    let mut sim = with_leaves(20, 100, Config::default());
    sim.run_for(60 * SECOND);
    sim.crash(10);
    sim.crash(11);
    sim.publish(0, b"hello").unwrap();
    assert_eq!(outcome(&mut sim, SECOND), (117, 0, 0));
    sim.run_for(10 * SECOND);
    sim.publish(0, b"again").unwrap();
    assert_eq!(outcome(&mut sim, SECOND / 50), (2 * 117, 0, 0));
}

#[test]
fn idle_leaf_that_loses_all_hubs_misses_nothing() {
    let mut sim = with_leaves(30, 60, Config::default());
    sim.run_for(60 * SECOND);
    let mut hubs_by_leaf = (30..90).map(|leaf| hubs_of(&mut sim, leaf));
    let hubs = hubs_by_leaf.find(|hubs| hubs.iter().all(|hub| *hub >= SEEDS)).unwrap();
    hubs.iter().for_each(|hub| sim.crash(*hub));
    sim.publish(0, b"hello").unwrap();
    assert_eq!(outcome(&mut sim, 28 * SECOND), (89 - hubs.len(), 0, 0));
}

#[test]
fn leaf_catches_up_only_from_a_hub_that_ran_when_the_message_was_published() {
    for (restarted, expected) in [(SEEDS - 1, (2, 0, 0)), (SEEDS, (0, 1, 0))] {
        let mut sim = with_leaves(SEEDS, 2, Config::default());
        sim.sleep(4);
        sim.publish(3, b"hello").unwrap();
        for hub in 0..restarted {
            sim.run_for(2 * SECOND);
            sim.restart(hub);
        }
        sim.run_for(2 * SECOND);
        sim.resume(4);
        assert_eq!(outcome(&mut sim, 40 * SECOND), expected, "{restarted} hubs restarted");
    }
}

#[test]
fn leaf_backs_off_while_all_hubs_are_full() {
    let mut sim = SwarmSim::new(1, Network::lan(), Config::default().with(|it| it.max_leaves = 10));
    for member in 0..10 + 100 {
        start(&mut sim, (member >= 10).then_some(Nat::SYMMETRIC));
        sim.run_for(SECOND / 10);
    }
    sim.run_for(600 * SECOND);
    assert_eq!(sim.blind_spots(), 0);

    let late = start(&mut sim, Some(Nat::SYMMETRIC));
    let events = events_of(&mut sim, late);
    sim.run_for(600 * SECOND);
    assert!(events.try_iter().any(|it| matches!(it, Event::Contact(ContactEvent::Full { .. }))));
    assert_eq!(sim.publish(late, b"hello"), Err(PublishError::NoContact));
    let sent = |sim: &mut SwarmSim| sim.command(late, |it, _| it.stats().datagrams.bytes_sent);
    let before = sent(&mut sim);
    sim.run_for(1_000 * SECOND);
    let bytes_per_second = (sent(&mut sim) - before) / 1_000;
    assert!(bytes_per_second < 15, "{bytes_per_second}");

    sim.start(Machine::default());
    assert!(sim.run_until(600 * SECOND, |sim| sim.blind_spots() == 0).is_some());
}

#[test]
fn idle_hub_drops_crashed_leaves() {
    let mut sim = with_leaves(SEEDS, 200, Config::default());
    sim.run_for(60 * SECOND);
    (SEEDS..SEEDS + 200).for_each(|leaf| sim.crash(leaf));
    sim.run_for(50 * SECOND);
    assert!(sim.members().all(|(_, hub)| hub.contacts().len() == SEEDS - 1));
}

#[test]
fn last_payload_of_a_member_that_leaves_reaches_the_leaves() {
    for origin in [1, 7] {
        let mut sim = with_leaves(SEEDS, 10, Config::default());
        sim.publish(origin, &payload(100_000)).unwrap();
        sim.command(origin, |swarm, now| swarm.leave(now));
        assert_eq!((outcome(&mut sim, 2 * SECOND), sim.members().count()), ((12, 0, 0), 12));
    }
}

#[test]
fn hub_of_a_thousand_leaves_uploads_nine_megabits_for_a_kilobyte_per_second() {
    let mut sim = with_leaves(1, 1_000, Config::default());
    let uploaded = |sim: &mut SwarmSim| {
        let sent = sim.command(0, |hub, _| hub.stats().datagrams);
        // With the UDP and IPv4 headers.
        8 * (sent.bytes_sent + 28 * sent.sent)
    };
    sim.run_for(20 * SECOND);
    let before = uploaded(&mut sim);
    for _ in 0..10 {
        sim.publish(0, &payload(1_000)).unwrap();
        sim.run_for(SECOND);
    }
    let rate = (uploaded(&mut sim) - before) / 10;
    assert_eq!(outcome(&mut sim, SECOND), (10 * 1_000, 0, 0));
    assert!((8_500_000..9_500_000).contains(&rate), "{rate}");
}
