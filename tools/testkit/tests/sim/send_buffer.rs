//! The send buffer of nodes and swarms: a burst is accepted, and congestion control only paces it.

use std::time::Duration;

use gossip_core::{Config, Event, Order, Topic, TopicEvent, swarm};
use gossip_sim::swarm::{Machine, SwarmSim};
use gossip_sim::{Access, Link, Network, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

/// Numbers and sizes of messages that fill the send buffer of the guarantees: 768 small messages and another 32 KiB of
/// them, or 768 fragments.
const BURSTS: [(usize, usize); 5] =
    [(768 + 800, 0), (768 + 240, 100), (768 + 32, 1_000), (768 / 4, 4_000), (768 / 18, 20_000)];
const SWARM_BURSTS: [(usize, usize); 4] = [(205, 0), (43, 1_000), (11, 4_000), (3, 20_000)];

fn uplink(mbit: f64) -> Access {
    Access::default().uplink(Link::mbit(mbit).queue(SECOND / 3))
}

fn cluster(mbit: f64) -> Sim {
    let mut sim = Sim::formed_cluster(5, SimConfig::new(1), &Config::lan());
    for node in 0..5 {
        sim.subscribe(node, Topic::new("bulk"));
        sim.subscribe(node, Topic::new("alerts"));
    }
    sim.check_order(Topic::new("bulk"));
    sim.set_access(0, uplink(mbit));
    sim
}

fn swarm(mbit: f64) -> SwarmSim {
    let mut sim = SwarmSim::new(1, Network::lan(), swarm::Config::default());
    (0..5).for_each(|_| _ = sim.start(Machine::default()));
    sim.run_for(10 * SECOND);
    sim.set_access(0, uplink(mbit));
    sim
}

fn publish(sim: &mut Sim, (count, len): (usize, usize)) {
    for _ in 0..count {
        sim.publish(0, Topic::new("bulk"), &vec![7; len], Order::Fifo).unwrap();
    }
}

#[test]
fn idle_publisher_accepts_each_burst() {
    let mut cluster = cluster(100.0);
    let mut swarm = swarm(100.0);
    for burst in BURSTS {
        publish(&mut cluster, burst);
        cluster.run_for(2 * SECOND);
        cluster.check_deliveries().unwrap();
    }
    for (count, len) in SWARM_BURSTS {
        (0..count).for_each(|_| _ = swarm.publish(0, &vec![7; len]).unwrap());
        swarm.run_for(2 * SECOND);
        assert_eq!((swarm.reach().gaps, swarm.reach().missing), (0, 0));
    }
}

#[test]
fn buffered_small_messages_do_not_refuse_a_large_one_below_three_quarters_of_the_window() {
    let config = Config::lan().with(|config| {
        config.broadcast.max_payload = 20_000;
        config.broadcast.window_bytes = 128 << 10;
    });
    let mut sim = Sim::formed_cluster(5, SimConfig::new(1), &config);
    publish(&mut sim, (70, 1_000));
    assert_eq!(sim.publish(0, Topic::new("bulk"), &[7; 4_000], Order::Fifo).err(), None);
}

#[test]
fn leave_waits_for_a_burst_that_takes_longer_than_the_window() {
    let mut cluster = cluster(0.128);
    publish(&mut cluster, (27, 20_000));
    cluster.command(0, |node, now| node.leave(now));
    cluster.run_for(60 * SECOND);
    cluster.check_deliveries().unwrap();
    assert!(!cluster.is_present(0));

    let mut swarm = swarm(0.128);
    (0..10).for_each(|_| _ = swarm.publish(0, &[7; 20_000]).unwrap());
    swarm.command(0, |member, now| member.leave(now));
    swarm.run_for(60 * SECOND);
    assert_eq!(swarm.reach().delays.len(), 4 * 10);
}

#[test]
fn leave_times_out_if_the_buffer_cannot_drain() {
    let mut sim = cluster(1.0);
    sim.cut(|from, _| from == 0);
    publish(&mut sim, (27, 20_000));
    sim.command(0, |node, now| node.leave(now));
    sim.run_for(Config::lan().leave_timeout + SECOND / 10);
    assert!(!sim.is_running(0) || sim.node(0).is_stopped());
}

#[test]
fn small_message_overtakes_buffered_payloads_on_another_topic() {
    let mut sim = cluster(1.0);
    sim.record(|logged| {
        matches!(&logged.event, Event::Topic(TopicEvent::Published { payload, .. }) if payload.len() == 4)
    });
    publish(&mut sim, (27, 20_000));
    sim.publish(0, Topic::new("alerts"), b"fire", Order::Fifo).unwrap();
    sim.run_for(SECOND / 2);
    assert_eq!(sim.log().len(), 5);
    sim.run_for(6 * SECOND);
    sim.check_deliveries().unwrap();
}

#[test]
fn leave_waits_for_a_burst_that_a_small_message_has_overtaken() {
    let mut sim = cluster(0.7);
    publish(&mut sim, (27, 20_000));
    sim.publish(0, Topic::new("alerts"), b"bye", Order::Fifo).unwrap();
    sim.run_for(SECOND);
    sim.command(0, |node, now| node.leave(now));
    sim.run_for(15 * SECOND);
    sim.check_deliveries().unwrap();
}

#[test]
fn messages_after_leave_do_not_prolong_it() {
    let mut sim = cluster(1.0);
    publish(&mut sim, (5, 20_000));
    sim.command(0, |node, now| node.leave(now));
    let mut results = (0..40).map(|_| {
        sim.run_for(SECOND / 6);
        sim.publish(0, Topic::new("bulk"), &[7; 20_000], Order::Fifo)
    });
    assert!(results.any(|result| result == Err(gossip_core::CommandError::Stopped)));
}

#[test]
fn messages_count_as_unsent_once_if_they_expire_without_an_ack() {
    let mut sim = cluster(10.0);
    publish(&mut sim, (3, 5_000));
    sim.run_for(SECOND);
    sim.cut(|from, _| from == 0);
    publish(&mut sim, (2, 5_000));
    publish(&mut sim, (700, 1_000));
    sim.run_for(90 * SECOND);
    assert_eq!(sim.node(0).stats().broadcast.unsent, 702);

    let mut alone = Sim::formed_cluster(1, SimConfig::new(1), &Config::lan());
    publish(&mut alone, (2, 10));
    alone.run_for(60 * SECOND);
    assert_eq!(alone.node(0).stats().broadcast.unsent, 0);
}

#[test]
fn swarm_counts_a_payload_that_leave_cuts_off() {
    for (mbit, unsent) in [(0.5, 1), (100.0, 0)] {
        let mut swarm = swarm(mbit);
        swarm.publish(0, &vec![7; 1 << 20]).unwrap();
        swarm.command(0, |member, now| member.leave(now));
        swarm.run_for(10 * SECOND);
        assert_eq!(swarm.command(0, |member, _| member.stats().broadcast.unsent), unsent);
    }
}
