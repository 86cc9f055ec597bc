//! Swarms with few messages, whose members ping less while the sums of their heads agree.

use std::time::Duration;

use gossip_core::swarm::Config;
use gossip_sim::Network;
use gossip_sim::swarm::{Machine, SEEDS, SwarmSim};

use super::{NATS, SECOND, outcome, seeded_swarm, start, swarm, swarm_of, total};

/// Lets the first members publish one message each.
fn publish_series(sim: &mut SwarmSim, count: usize, interval: Duration) {
    for member in 0..count {
        sim.publish(member, b"hello").unwrap();
        sim.run_for(interval);
    }
}

/// Returns the datagrams that a member sends during an action, on average.
fn datagrams(sim: &mut SwarmSim, action: impl FnOnce(&mut SwarmSim)) -> f64 {
    let before = total(sim, |stats| stats.datagrams.sent);
    action(sim);
    let sent = total(sim, |stats| stats.datagrams.sent) - before;
    sent as f64 / sim.members().count() as f64
}

#[test]
fn message_costs_a_member_about_three_datagrams() {
    let mut sim = swarm(200, Config::default());
    for (interval, limit) in [(SECOND, 3.2), (SECOND / 10, 2.6)] {
        sim.run_for(120 * SECOND);
        let idle = datagrams(&mut sim, |sim| sim.run_for(40 * interval));
        let busy = datagrams(&mut sim, |sim| publish_series(sim, 40, interval));
        let cost = (busy - idle) / 40.0;
        assert!(cost <= limit, "{interval:?}: {cost}");
    }
    assert_eq!(outcome(&mut sim, Duration::ZERO), (80 * 199, 0, 0));
}

#[test]
fn members_ping_faster_only_while_datagrams_are_lost() {
    let mut sim = swarm(100, Config::default());
    sim.run_for(120 * SECOND);
    for (loss, expected) in [(0.2, 4.0..8.0), (0.0, 0.9..1.3)] {
        sim.set_network(Network::lan().loss(loss));
        publish_series(&mut sim, 15, SECOND);
        let rate = datagrams(&mut sim, |sim| sim.run_for(10 * SECOND)) / 10.0;
        assert!(expected.contains(&rate), "loss {loss}: {rate}");
    }
    assert_eq!(outcome(&mut sim, Duration::ZERO), (30 * 99, 0, 0));
}

/// No ack is missed, and no later message reveals the loss.
#[test]
fn single_message_gets_past_members_that_ack_and_drop_it() {
    for seed in 0..4 {
        let mut sim = seeded_swarm(seed, 100, Config::default(), |sim, member| {
            sim.start(Machine { is_hostile: member >= 60, ..Machine::default() })
        });
        sim.run_for(120 * SECOND);
        sim.publish(7, b"hello").unwrap();
        assert_eq!(outcome(&mut sim, 5 * SECOND), (59, 0, 0), "seed {seed}");
    }
}

#[test]
fn short_window_keeps_the_full_ping_rate() {
    let mut sim = swarm(20, Config::default().with(|it| it.broadcast.window = 8 * SECOND));
    sim.run_for(120 * SECOND);
    publish_series(&mut sim, 1, SECOND);
    let rate = datagrams(&mut sim, |sim| sim.run_for(5 * SECOND)) / 5.0;
    assert!(rate >= 3.9, "{rate}");
}

#[test]
fn member_that_was_cut_off_catches_up_on_the_last_message() {
    for (nat, cut) in NATS.into_iter().flat_map(|nat| [1, 3, 10, 24].map(|cut| (nat, cut))) {
        let mut sim = swarm_of(30, Config::default(), |sim, it| start(sim, nat.filter(|_| it > 9)));
        sim.run_for(120 * SECOND);
        publish_series(&mut sim, 5, SECOND);
        sim.split(|member| member == 29);
        publish_series(&mut sim, 1, cut * SECOND);
        sim.heal();
        assert_eq!(outcome(&mut sim, 3 * SECOND), (6 * 29, 0, 0), "{nat:?}, {cut} s");
    }
}

#[test]
fn member_that_moves_without_a_hint_catches_up_with_its_next_ping() {
    for (from, to) in NATS.into_iter().flat_map(|from| NATS.map(|to| (from, to))) {
        let mut sim =
            swarm_of(30, Config::default(), |sim, it| start(sim, from.filter(|_| it >= SEEDS)));
        sim.run_for(120 * SECOND);
        publish_series(&mut sim, 5, SECOND);
        sim.change_network(29, to);
        sim.publish(0, b"hello").unwrap();
        assert_eq!(outcome(&mut sim, 3 * SECOND), (6 * 29, 0, 0), "{from:?} to {to:?}");
    }
}
