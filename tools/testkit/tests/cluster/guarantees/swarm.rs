//! What a swarm guarantees at its limits, and after long partitions.

use std::collections::BTreeSet;
use std::time::Duration;

use gossip_core::Order;
use gossip_core::swarm::{Config, Event, PublishError};
use gossip_sim::swarm::{Machine, Nat, SEEDS, SwarmSim};
use gossip_sim::{Access, Link, Network};
use testkit::swarm::security::Security;
use testkit::swarm::{FakePeer, Net};

use super::{MIB, SECOND};

const HOUR: Duration = Duration::from_hours(1);

fn swarm(members: usize, config: Config) -> SwarmSim {
    let mut sim = SwarmSim::new(1, Network::lan(), config);
    for _ in 0..members {
        sim.start(Machine::default());
    }
    sim.run_for(10 * SECOND);
    sim
}

/// Returns the numbers of deliveries, of gaps, and of messages that are still missing.
fn outcome(sim: &SwarmSim) -> (usize, usize, usize) {
    let reach = sim.reach();
    (reach.delays.len(), reach.gaps, reach.missing)
}

/// Returns whether two members reconnect after a partition of this length.
fn reconnects_after(partition: Duration, with_seed: bool) -> bool {
    let mut net = Net::joined(2, Security::default(), &Config::default());
    if !with_seed {
        for member in 0..2 {
            net.call(member, |swarm, now| swarm.set_seeds(now, []));
        }
    }
    net.blackholed = 0b11;
    net.run_for(partition);
    net.blackholed = 0;
    net.run_for(600 * SECOND);
    net.members.iter().all(|member| member.contacts().len() == 1)
}

#[test]
fn lost_peers_are_retried_for_a_day_and_seeds_indefinitely() {
    assert!(reconnects_after(23 * HOUR, false));
    assert!(!reconnects_after(25 * HOUR, false));
    assert!(reconnects_after(72 * HOUR, true));
}

#[test]
fn only_the_last_eight_lost_peers_are_retried() {
    let mut net = Net::joined(1, Security::default(), &Config::default());
    // Each peer falls silent after its handshake.
    for address in 101..=112 {
        assert!(net.handshake(FakePeer { name: u64::from(address) << 56, address }, 0));
        net.run_for(60 * SECOND);
    }
    net.run_for(HOUR);
    net.outside.clear();
    net.run_for(HOUR);
    let retried: BTreeSet<_> = net.outside.iter().map(|packet| packet.to).collect();
    assert_eq!(retried, (105..=112).collect());
}

#[test]
fn message_without_a_validation_result_becomes_a_gap_after_30_seconds() {
    let mut net =
        Net::joined(2, Security::default(), &Config::default().with(|it| it.judge = true));
    net.call(0, |swarm, now| swarm.publish(now, b"news", Order::Fifo)).unwrap();
    let has_gap = |net: &Net| net.events.iter().any(|it| matches!(it, (1, Event::Gap { .. })));
    net.run_for(29 * SECOND);
    assert!(net.events.iter().any(|it| matches!(it, (1, Event::Pending { .. }))) && !has_gap(&net));
    net.run_for(3 * SECOND);
    assert!(has_gap(&net));
}

#[test]
fn payload_must_leave_within_15_seconds() {
    let limit = |config| match swarm(2, config).publish(0, &vec![7; 2 * MIB]) {
        Err(PublishError::TooLarge { limit }) => limit,
        other => panic!("{other:?}"),
    };
    assert_eq!(limit(Config::default()), MIB);
    // Each datagram counts with 256 bytes of overhead.
    let slow = limit(Config::default().with(|config| config.bytes_per_second = 10_000));
    assert!((110_000..=150_000).contains(&slow), "{slow}");
}

/// Returns the time that member 0 takes to publish 16 MiB.
fn publish_bulk(sim: &mut SwarmSim) -> Duration {
    let start = sim.now();
    let payload = vec![7; MIB / 4];
    for _ in 0..64 {
        while sim.publish(0, &payload).is_err() {
            sim.run_for(SECOND / 100);
        }
    }
    sim.now().saturating_duration_since(start)
}

#[test]
fn slow_member_gets_gaps_and_does_not_delay_the_publisher() {
    let mut sim = swarm(6, Config::default());
    sim.set_access(5, Access::default().downlink(Link::mbit(0.5)));
    // At 1 MiB/s with overhead this takes 20 s. The slow link would need 270 s.
    let took = publish_bulk(&mut sim);
    assert!((16 * SECOND..23 * SECOND).contains(&took), "{took:?}");
    sim.run_for(90 * SECOND);
    let (delivered, gaps, missing) = outcome(&sim);
    assert!(delivered >= 4 * 64 && gaps > 0 && missing == 0, "{:?}", outcome(&sim));
}

#[test]
fn leaf_gets_a_gap_for_messages_from_before_its_hubs_started() {
    let mut sim = swarm(SEEDS, Config::default());
    let [leaf, publisher] = [(); 2].map(|()| sim.start_behind(Nat::SYMMETRIC, Machine::default()));
    sim.run_for(30 * SECOND);
    assert!(sim.command(leaf, |swarm, _| swarm.is_leaf()));
    sim.split(move |member| member == leaf);
    sim.publish(publisher, b"news").unwrap();
    sim.run_for(5 * SECOND);
    for hub in 0..SEEDS {
        sim.restart(hub);
    }
    sim.heal();
    sim.run_for(120 * SECOND);
    let (_, gaps, missing) = outcome(&sim);
    assert_eq!((gaps, missing), (1, 0));
}
