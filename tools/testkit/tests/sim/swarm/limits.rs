//! Limits that bind the members of an open swarm, whatever their own configuration.

use gossip_core::swarm::{Config, PublishError};
use gossip_sim::swarm::{Machine, SwarmSim};

use super::{SECOND, outcome, payload, swarm, total};

/// Returns a swarm with a configuration, and one more member with the default one.
fn with_stranger(members: usize, config: Config) -> (SwarmSim, usize) {
    let mut sim = swarm(members, config);
    sim.set_config(Config::default());
    let stranger = sim.start(Machine::default());
    sim.run_for(SECOND);
    (sim, stranger)
}

#[test]
fn payload_above_the_limit_is_a_gap_at_once() {
    for (judge, max) in [(false, 1_024), (false, 10_000), (true, 10_000)] {
        let config = Config::default().with(|config| {
            config.judge = judge;
            config.broadcast.max_payload = max;
        });
        let (mut sim, stranger) = with_stranger(1, config);
        sim.judge_with(move |_, message| {
            assert!(message.payload.len() <= max);
            gossip_core::swarm::Verdict::Accept
        });
        for len in [max, max + 1, 500_000, max] {
            sim.publish(stranger, &payload(len)).unwrap();
            sim.run_for(SECOND);
        }
        assert_eq!(outcome(&mut sim, SECOND), (2, 2, 0));
        assert!(sim.command(stranger, |swarm, _| swarm.is_heard()));
        assert_eq!(total(&sim, |stats| stats.broadcast.repeated), 0);
    }
}

#[test]
fn payload_above_the_limit_is_dropped_at_the_first_hop() {
    let (mut sim, stranger) =
        with_stranger(30, Config::default().with(|config| config.broadcast.max_payload = 1_024));
    sim.publish(stranger, &payload(500_000)).unwrap();
    assert_eq!(outcome(&mut sim, 70 * SECOND), (0, 30, 0));
    let relayed = sim.members().take(30).map(|(_, swarm)| swarm.stats().datagrams.bytes_sent);
    assert!(relayed.max() < Some(250_000));
}

/// Lets an outsider publish 100 kB per second for a minute, and member 0 once a second. Returns the most that a member
/// has accepted from the outsider, in bytes per second.
fn flood(members: usize, config: Config) -> u64 {
    let (mut sim, stranger) = with_stranger(members, config);
    for step in 0..6_000 {
        sim.command(stranger, |swarm, now| _ = swarm.publish(now, &[0; 744], Default::default()));
        if step % 100 == 0 {
            sim.publish(0, b"honest").unwrap();
        }
        sim.run_for(SECOND / 100);
    }
    let (delivered, ..) = outcome(&mut sim, SECOND / 100);
    assert_eq!(delivered, 60 * members, "honest messages do not wait");
    let learned = sim.members().take(members).map(|(_, swarm)| swarm.stats().broadcast.learned);
    learned.max().unwrap() * 1_000 / 60
}

#[test]
fn origin_is_held_to_its_rate_limit() {
    let accepted = flood(10, Config::default().with(|it| it.max_origin_rate = Some(10_000)));
    assert!((10_000..17_000).contains(&accepted), "{accepted}");
}

#[test]
fn peer_is_held_to_its_rate_limit() {
    let accepted = flood(1, Config::default().with(|it| it.max_peer_rate = Some(10_000)));
    assert!((2_000..11_000).contains(&accepted), "{accepted}");
}

#[test]
fn publisher_keeps_to_the_rate_limits_of_its_own_configuration() {
    let by_origin = Config::default().with(|it| it.max_origin_rate = Some(4_096));
    let by_peer = Config::default().with(|it| it.max_peer_rate = Some(4_096));
    for config in [by_origin, by_peer] {
        let mut sim = swarm(4, config);
        assert!(matches!(sim.publish(0, &payload(200_000)), Err(PublishError::TooLarge { .. })));
        sim.publish(0, &payload(40_000)).unwrap();
        assert_eq!(outcome(&mut sim, 5 * SECOND), (0, 0, 3));
        assert_eq!(outcome(&mut sim, 15 * SECOND), (3, 0, 0));
    }
}
