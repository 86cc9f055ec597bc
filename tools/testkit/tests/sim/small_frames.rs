//! Clusters at the minimum MTU, and the embedded preset on a slow bus.

use std::time::Duration;

use gossip_core::{
    CommandError, Config, Delivery, Event, Instant, MessageEvent, Node, Order, QueryEvent, Scope,
    SealKey, Suite, Targets, Topic, TopicEvent,
};
use gossip_sim::{Link, Network, Protocols, SharedLink, Sim, SimConfig, local};

const MINUTE: Duration = Duration::from_secs(60);

fn topic() -> Topic {
    Topic::new("readings")
}

fn lan(mtu: usize) -> Config {
    Config::lan().with(|config| {
        config.datagram_budget = mtu;
        config.requests.enabled = false;
    })
}

/// Returns nodes that have yet to join. They encrypt if their MTU allows it.
fn nodes(count: usize, seed: u64, config: &Config, protocols: Protocols) -> Sim {
    let mut sim = Sim::new(SimConfig::new(seed));
    for node in 0..count {
        let mut local = local(node);
        if config.datagram_budget >= 156 {
            local = local.key_ring(SealKey::new(Suite::default(), [7; 32]));
        }
        sim.add_with(local, config.clone(), protocols);
        sim.subscribe(node, topic());
    }
    sim
}

fn join(sim: &mut Sim) {
    sim.join_all(Duration::ZERO);
    sim.run_until_all_know_all(10 * MINUTE);
    sim.run_until_converged(10 * MINUTE);
}

/// Returns members with the embedded preset, on a bus of 38,400 baud with 5% loss.
fn bus(count: usize, seed: u64) -> Sim {
    let mut sim = nodes(count, seed, &Config::embedded(244), Protocols::ALL);
    sim.set_network(Network { loss: 0.05, ..Network::lan() });
    sim.set_shared_link(&SharedLink::bus(0..count), Some(Link::mbit(0.0384).queue(MINUTE / 6)));
    join(&mut sim);
    sim
}

/// Runs a command with the largest payload that it accepts, and returns that size.
fn largest<T>(
    sim: &mut Sim,
    node: usize,
    command: impl Fn(&mut Node<u32>, Instant, &[u8]) -> Result<T, CommandError>,
) -> usize {
    let mut run = |len| sim.command(node, |node, now| command(node, now, &vec![7; len]).err());
    let Some(CommandError::TooLarge { limit }) = run(2_000) else { panic!("no limit") };
    assert_eq!(run(limit + 1), Some(CommandError::TooLarge { limit }));
    assert_eq!(run(limit), None);
    limit
}

#[test]
fn membership_works_with_the_largest_records() {
    for (mtu, protocols) in [(116, Protocols::NONE), (156, Protocols::NONE.seal(true))] {
        let mut sim = nodes(24, 1, &lan(mtu), protocols);
        sim.set_network(Network { loss: 0.05, ..Network::lan() });
        for node in 0..sim.len() {
            assert_eq!(largest(&mut sim, node, Node::set_meta), 20);
        }
        join(&mut sim);

        sim.cut(|from, to| (from < 8) != (to < 8));
        sim.run_for(MINUTE);
        assert!(!sim.knows(0, 8) && !sim.knows(8, 0));
        sim.heal();
        sim.restart(3);
        sim.join(3, [0]);
        sim.run_until_all_know_all(2 * MINUTE);

        sim.crash(1);
        sim.leave(2);
        sim.run_until(MINUTE, |sim| sim.listed_by(1) + sim.listed_by(2) == 0).unwrap();
        sim.run_until_converged(MINUTE);
        assert!(sim.present().all(|node| sim.node(node).stats().members.records_oversize == 0));
    }
}

#[test]
fn two_hundred_members_join_at_the_minimum_mtu() {
    let config = lan(116);
    let mut sim = Sim::new(SimConfig::new(1));
    for node in 0..200 {
        sim.add_with(local(node), config.clone(), Protocols::NONE);
    }
    sim.join_all(MINUTE);
    sim.run_until_all_know_all(2 * MINUTE);
}

#[test]
fn largest_payloads_arrive() {
    let mut sim = nodes(4, 1, &Config::embedded(244), Protocols::ALL);
    join(&mut sim);
    sim.record(|_| true);
    sim.command(1, |node, _| node.accept_queries(topic()));
    let to = sim.id(1);

    let sent = largest(&mut sim, 0, |node, now, it| node.send(now, to, it, Delivery::Datagram));
    let value = largest(&mut sim, 0, |node, now, it| {
        node.set_key(now, Scope::Shared, b"k", it, Some(60 * MINUTE))
    });
    let asked =
        largest(&mut sim, 0, |node, now, it| node.query(now, topic(), it, &Targets::All, MINUTE));
    let meta = largest(&mut sim, 0, Node::set_meta);
    assert_eq!([sent, value, asked, meta], [162, 137, 94, 45]);
    sim.publish(0, topic(), &[7; 1_024], Order::Fifo).unwrap();
    sim.run_for(2 * MINUTE);

    let mut lengths: Vec<_> = sim
        .log()
        .iter()
        .filter_map(|logged| match &logged.event {
            Event::Message(MessageEvent::Received { payload, .. })
            | Event::Query(QueryEvent::Asked { payload, .. }) => Some(payload.len()),
            _ => None,
        })
        .collect();
    lengths.sort_unstable();
    assert_eq!(lengths, [asked, sent]);
    assert_eq!(sim.node(1).keys().get_shared(b"k").unwrap().value.len(), value);
    assert!(sim.check_deliveries().unwrap() >= 3);
    sim.assert_converged();
}

#[test]
fn preset_limits_open_queries_in_both_directions() {
    let mut sim = nodes(4, 1, &Config::embedded(244), Protocols::ALL);
    join(&mut sim);
    sim.record(|logged| matches!(logged.event, Event::Query(QueryEvent::Asked { .. })));
    sim.command(0, |node, _| node.accept_queries(topic()));
    for node in 1..4 {
        let mut ask = || {
            sim.command(node, |node, now| node.query(now, topic(), b"", &Targets::All, 2 * MINUTE))
        };
        assert!((0..16).all(|_| ask().is_ok()));
        assert_eq!(ask(), Err(CommandError::Busy));
    }
    sim.run_for(MINUTE);
    assert_eq!(sim.log().len(), 16);
}

/// Nine members are the most that all probe a suspect at once.
#[test]
fn crash_on_a_slow_bus_harms_no_other_member() {
    for seed in 0..3 {
        let mut sim = bus(9, seed);
        assert!(sim.crash_and_watch(4, 2 * MINUTE).last.is_some(), "seed {seed}");
        sim.run_for(MINUTE);
        assert_eq!(sim.false_deaths(), 0, "seed {seed}");
        assert!(sim.present().all(|node| sim.node(node).backoff_level() == 0), "seed {seed}");
    }
}

#[test]
fn bursts_on_a_slow_bus_cause_few_retransmissions() {
    for seed in 0..3 {
        let mut sim = bus(16, seed);
        for _ in 0..20 {
            for node in 0..16 {
                sim.publish(node, topic(), &[7; 32], Order::Fifo).unwrap();
            }
            sim.run_for(MINUTE);
        }
        sim.run_for(2 * MINUTE);
        let stats = || (0..16).map(|node| &sim.node(node).stats().broadcast);
        let received: u64 = stats().map(|it| it.learned).sum();
        let duplicates: u64 = stats().map(|it| it.repeated).sum();
        assert_eq!((received, sim.false_deaths()), (20 * 16 * 15, 0), "seed {seed}");
        assert!(duplicates < received / 4, "seed {seed}: {duplicates} duplicates");
        sim.check_deliveries().unwrap();
    }
}

/// Asserts that each of three bursts reaches all members of the bus. `burst` returns the number of its messages.
fn assert_bursts_arrive(burst: impl Fn(&mut Sim) -> usize) {
    for seed in 0..3 {
        let mut sim = bus(16, seed);
        sim.record(|logged| matches!(logged.event, Event::Topic(TopicEvent::Published { .. })));
        for _ in 0..3 {
            sim.run_for(5 * MINUTE);
            let published = burst(&mut sim);
            sim.run_for(10 * MINUTE);
            assert_eq!(sim.take_log().len(), 16 * published, "seed {seed}");
        }
    }
}

#[test]
fn preset_delivers_four_largest_messages_at_once() {
    assert_bursts_arrive(|sim| {
        for node in 0..4 {
            sim.publish(node, topic(), &[7; 1_024], Order::Fifo).unwrap();
        }
        4
    });
}

#[test]
fn preset_delivers_two_small_messages_from_every_member_at_once() {
    assert_bursts_arrive(|sim| {
        for node in (0..16).cycle().take(32) {
            sim.publish(node, topic(), &[7; 32], Order::Fifo).unwrap();
        }
        32
    });
}

#[test]
fn preset_delivers_all_small_messages_that_one_publisher_accepts() {
    assert_bursts_arrive(|sim| {
        let accepted = (0..).take_while(|_| sim.publish(0, topic(), &[7], Order::Fifo).is_ok());
        let accepted = accepted.count();
        assert!(accepted > 100, "only {accepted} messages were accepted");
        accepted
    });
}

#[test]
fn publisher_sleeps_while_it_waits_for_credit() {
    let mut sim = bus(16, 0);
    sim.run_for(5 * MINUTE);
    while sim.publish(0, topic(), &[7], Order::Fifo).is_ok() {}
    let is_polling = |_: &u32| {
        sim.run_for(Duration::from_secs(1));
        sim.node(0).poll_timeout() <= Some(sim.clock(0) + Duration::from_millis(5))
    };
    let seconds = (0..600).filter(is_polling).count();
    assert!(seconds < 120, "it polled for {seconds} s");
}

#[test]
fn low_repair_rate_does_not_shrink_a_large_window() {
    let config = Config::lan().with(|config| config.repair.bytes_per_second = 512 << 10);
    let mut sim = nodes(5, 1, &config, Protocols::ALL);
    join(&mut sim);
    // Until its death, no message is confirmed.
    sim.crash(4);
    for _ in 0..15_000 {
        sim.publish(0, topic(), &[7; 100], Order::Fifo).unwrap();
        sim.run_for(Duration::from_micros(66));
    }
}
