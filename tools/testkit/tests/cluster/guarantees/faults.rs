//! What a cluster guarantees under loss, pauses, full stores and slow members.

use std::time::Duration;

use gossip_core::{Config, Event, KeyEvent, Order, QueryEvent, Scope, TopicEvent};
use gossip_sim::{Access, Fault, Link, Sim, SimConfig};

use super::{MIB, SECOND, cluster, topic};

fn deaths(sim: &Sim) -> u64 {
    sim.present().map(|node| sim.node(node).stats().detector.deaths_declared).sum()
}

#[test]
fn thirty_percent_loss_causes_no_false_positive() {
    let mut sim = cluster(20, &Config::lan());
    sim.apply(&Fault::Loss(0.3));
    sim.run_for(1_800 * SECOND);
    assert_eq!(deaths(&sim), 0);
}

#[test]
fn longer_suspicion_timeout_tolerates_a_pause_of_that_length() {
    let pause = 20 * SECOND;
    for (timeout, survives) in [(Config::lan().detector.suspicion_timeout, false), (pause, true)] {
        let mut sim =
            cluster(10, &Config::lan().with(|it| it.detector.suspicion_timeout = timeout));
        sim.pause(3);
        sim.run_for(pause);
        sim.resume(3);
        sim.run_until_all_know_all(5 * SECOND);
        assert_eq!(deaths(&sim) == 0, survives, "{timeout:?}");
    }
}

/// Lets both sides of a partition write shared keys to a store with a capacity of 80, and heals it.
fn merged_store(keys_per_side: u8) -> Sim {
    let mut sim = cluster(4, &Config::lan().with(|config| config.keys.max = 80));
    sim.record(|logged| logged.event == Event::Key(KeyEvent::StoreFull));
    sim.apply(&Fault::Partition(vec![0, 1]));
    for writer in [0, 2] {
        for number in 0..keys_per_side {
            let key = [b'a' + writer as u8, number];
            sim.command(writer, |node, now| node.set_key(now, Scope::Shared, &key, b"", None))
                .unwrap();
        }
    }
    sim.run_for(SECOND);
    sim.heal();
    sim.run_for(30 * SECOND);
    sim
}

fn key_counts(sim: &Sim) -> [usize; 4] {
    [0, 1, 2, 3].map(|node| sim.node(node).keys().iter().count())
}

#[test]
fn concurrent_writes_fit_into_the_headroom() {
    let sim = merged_store(45);
    assert_eq!((key_counts(&sim), sim.log().len()), ([90; 4], 0));
}

#[test]
fn full_store_fetches_the_missing_keys_once_it_has_capacity() {
    let mut sim = merged_store(60);
    assert_eq!(key_counts(&sim), [90; 4]);
    assert!((0..4).all(|node| sim.log().iter().any(|logged| logged.node == node)));
    let barrier = sim.command(0, |node, now| node.keys_barrier(now));
    let passed = sim.run_until(30 * SECOND, |sim| sim.node(0).keys().has_passed(barrier));
    assert_eq!(passed, None, "the barrier waits while the local store is full");

    for number in 0..60 {
        let removed =
            sim.command(0, |node, now| node.remove_key(now, Scope::Shared, &[b'a', number]));
        assert_eq!(removed, Ok(true));
    }
    let took = sim.run_until(60 * SECOND, |sim| sim.node(0).keys().has_passed(barrier)).unwrap();
    assert_eq!(key_counts(&sim)[0], 60, "the barrier waits for the missing keys");
    sim.run_for(60 * SECOND - took);
    assert_eq!(key_counts(&sim), [60; 4]);
}

#[test]
fn call_fails_before_its_timeout_if_the_callee_departs() {
    for depart in [Sim::crash, Sim::leave] {
        let mut sim = cluster(4, &Config::lan());
        sim.command(1, |node, _| node.accept_queries(topic()));
        sim.record(|logged| matches!(logged.event, Event::Query(QueryEvent::Finished { .. })));
        let to = sim.id(1);
        sim.command(0, |node, now| node.call(now, to, topic(), b"", 3_600 * SECOND)).unwrap();
        sim.run_for(SECOND);
        assert_eq!(sim.log(), []);
        depart(&mut sim, 1);
        sim.run_for(15 * SECOND);
        let [end] = sim.log() else { panic!("{:?}", sim.log()) };
        assert!(matches!(end.event, Event::Query(QueryEvent::Finished { answered: 0, .. })));
    }
}

/// Publishes 48 MiB as fast as possible while one member has a downlink of `mbit`. Checks that the publisher waits
/// about 5 s at a time at most and averages 0.8 MB/s, and returns whether the slow member got a gap.
fn publish_past_a_slow_member(seed: u64, mbit: f64) -> bool {
    const MESSAGES: usize = 192;
    const SLOW: usize = 4;
    let sim_config = SimConfig { checks: false, ..SimConfig::new(seed) };
    let mut sim = Sim::formed_cluster(5, sim_config, &Config::lan());
    sim.run_for(10 * SECOND);
    sim.set_access(SLOW, Access::default().downlink(Link::mbit(mbit)));
    for node in [1, SLOW] {
        sim.subscribe(node, topic());
    }
    sim.record(|logged| matches!(logged.event, Event::Topic(_)));

    let start = sim.now();
    let payload = vec![7; MIB / 4];
    for _ in 0..MESSAGES {
        let deadline = sim.now() + Duration::from_millis(5_500);
        while sim.command(0, |node, now| node.publish(now, topic(), &payload, Order::Fifo)).is_err()
        {
            assert!(sim.now() < deadline, "stalled at {mbit} Mbit/s");
            sim.run_for(Duration::from_millis(10));
        }
    }
    let took = sim.now().saturating_duration_since(start);
    let rate = (MESSAGES * payload.len()) as f64 / took.as_secs_f64();
    assert!(rate > 800_000.0, "{rate} bytes/s at {mbit} Mbit/s");

    sim.run_for(90 * SECOND);
    let is_gap = |node| {
        let events = sim.log().iter().filter(move |logged| logged.node == node);
        events.map(|logged| matches!(logged.event, Event::Topic(TopicEvent::Gap { .. })))
    };
    assert_eq!(is_gap(1).collect::<Vec<_>>(), [false; MESSAGES]);
    is_gap(SLOW).any(|is_gap| is_gap)
}

#[test]
fn slow_subscriber_throttles_the_publisher_only_down_to_a_limit() {
    for seed in 2..=3 {
        assert!(publish_past_a_slow_member(seed, 1.0), "a much slower member is left behind");
        // Near the limit, the member just keeps up, which slows the publisher most.
        publish_past_a_slow_member(seed, 7.0);
        assert!(!publish_past_a_slow_member(seed, 12.0), "a faster member is waited for");
    }
}
