//! Members that were away, and publishers that the swarm has evicted.

use std::time::Duration;

use gossip_core::swarm::{Config, Event};

use super::{SECOND, events_of, outcome, swarm, total};

#[test]
fn expired_messages_do_not_block_retained_ones() {
    let mut sim = swarm(3, Config::default());
    sim.split(|member| member == 2);
    for _ in 0..2_500 {
        sim.publish(0, b"news").unwrap();
        sim.run_for(SECOND / 100);
    }
    sim.run_for(8 * SECOND);
    let events = events_of(&mut sim, 2);
    sim.heal();
    assert_eq!(outcome(&mut sim, 15 * SECOND).2, 0);
    let gaps = events.try_iter().filter(|event| matches!(event, Event::Gap { .. }));
    assert!(gaps.count() <= 2);
    assert!(sim.reach().gaps < 1_400, "{} messages in gaps", sim.reach().gaps);
}

#[test]
fn member_that_slept_for_minutes_reports_what_it_missed() {
    let mut sim = swarm(5, Config::default());
    sim.sleep(4);
    (0..3).for_each(|publisher| _ = sim.publish(publisher, b"news").unwrap());
    sim.run_for(300 * SECOND);
    sim.resume(4);
    assert_eq!(outcome(&mut sim, 15 * SECOND), (3 * 3, 3, 0));
}

#[test]
fn message_of_an_evicted_publisher_is_delivered_without_a_request() {
    let mut sim = swarm(30, Config::default().with(|config| config.broadcast.max_origins = 4));
    for publisher in 0..12 {
        sim.publish(publisher, b"first").unwrap();
        sim.run_for(40 * SECOND);
    }
    let lost = total(&sim, |stats| stats.broadcast.lost);
    sim.publish(0, b"second").unwrap();
    assert_eq!(outcome(&mut sim, Duration::from_millis(20)), (13 * 29, 0, 0));
    assert_eq!(total(&sim, |stats| stats.broadcast.lost), lost);
}
