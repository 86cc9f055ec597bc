//! Publishers that wait whenever they are busy lose nothing and fill their links, whatever the message size.

use std::time::Duration;

use gossip_core::{Config, Order, Topic};
use gossip_sim::{Access, Fault, Link, Sim, SimConfig, local};

const SECOND: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(2);

fn uplink(mbit: f64) -> Access {
    Access::default().uplink(Link::mbit(mbit).queue(SECOND / 10))
}

fn cluster(nodes: usize, mbit: f64) -> Sim {
    seeded_cluster(nodes, mbit, 1)
}

fn seeded_cluster(nodes: usize, mbit: f64, seed: u64) -> Sim {
    let config = SimConfig { checks: false, ..SimConfig::new(seed) };
    let mut sim = Sim::formed_cluster(nodes, config, &Config::lan());
    for node in 0..nodes {
        sim.subscribe(node, Topic::new("bulk"));
        sim.set_access(node, uplink(mbit));
    }
    sim
}

/// Lets the first nodes publish as fast as they accept. Returns their total rate in Mbit/s.
fn saturate(sim: &mut Sim, publishers: usize, len: usize, time: Duration) -> f64 {
    let end = sim.now() + time;
    let payload = vec![7; len];
    let mut bits = 0;
    while sim.now() < end {
        for node in 0..publishers {
            while sim.publish(node, Topic::new("bulk"), &payload, Order::Fifo).is_ok() {
                bits += 8 * len;
            }
        }
        sim.run_for(STEP);
    }
    bits as f64 / 1e6 / time.as_secs_f64()
}

#[test]
fn several_publishers_of_small_messages_lose_nothing() {
    for publishers in [2, 5] {
        let mut sim = cluster(5, 2.0);
        saturate(&mut sim, publishers, 1_000, 25 * SECOND);
        sim.run_for(40 * SECOND);
        assert!(sim.check_deliveries().unwrap() > 15_000);
    }
}

#[test]
fn crash_of_one_subscriber_does_not_affect_the_other() {
    let mut sim = cluster(3, 1.0);
    saturate(&mut sim, 1, 1_000, 10 * SECOND);
    sim.crash(2);
    assert!(saturate(&mut sim, 1, 1_000, 10 * SECOND) > 0.6);
    sim.run_for(40 * SECOND);
    sim.check_deliveries().unwrap();
}

#[test]
fn unreachable_peer_does_not_lift_backpressure() {
    let mut sim = cluster(2, 1.0);
    saturate(&mut sim, 1, 1_000, 10 * SECOND);
    sim.crash(1);
    // The send buffer may take one more burst.
    let rate = saturate(&mut sim, 1, 1_000, 2 * SECOND);
    assert!(rate < 5.0, "{rate}");
}

#[test]
fn standing_queue_of_small_messages_is_uploaded_once_and_a_later_message_directly() {
    let mut sim = cluster(8, 20.0);
    saturate(&mut sim, 1, 1_000, SECOND);
    let rate = saturate(&mut sim, 1, 1_000, 3 * SECOND);
    assert!((14.0..22.0).contains(&rate), "{rate}");
    sim.run_for(3 * SECOND);
    let before = sim.access_stats(0).uplink.bytes;
    sim.publish(0, Topic::new("bulk"), &[7; 1_000], Order::Fifo).unwrap();
    sim.run_for(10 * STEP);
    assert_eq!((sim.access_stats(0).uplink.bytes - before) / 1_000, 5);
    sim.check_deliveries().unwrap();
}

#[test]
fn all_members_relay_about_one_copy() {
    let mut sim = seeded_cluster(30, 100.0, 3);
    for _ in 0..100 {
        sim.publish(0, Topic::new("bulk"), &[7; 20_000], Order::Fifo).unwrap();
        sim.run_for(10 * STEP);
    }
    for node in 0..30 {
        let copies = sim.access_stats(node).uplink.bytes as f64 / 2e6;
        assert!((0.6..1.6).contains(&copies), "node {node}: {copies}");
    }
}

#[test]
fn publisher_bypasses_a_few_relays_with_slow_uplinks() {
    let mut sim = cluster(5, 0.5);
    sim.set_access(0, uplink(20.0));
    saturate(&mut sim, 1, 1_000, 10 * SECOND);
    // Relaying some of this must not end the bypass.
    sim.publish(1, Topic::new("bulk"), &[7; 20_000], Order::Fifo).unwrap();
    saturate(&mut sim, 1, 1_000, 5 * SECOND);
    let rate = saturate(&mut sim, 1, 1_000, 5 * SECOND);
    assert!(rate > 4.0, "{rate}");
}

#[test]
fn slow_relays_are_bypassed_within_two_seconds() {
    let mut sim = cluster(5, 2.0);
    sim.set_access(0, uplink(100.0));
    saturate(&mut sim, 1, 1_000, 2 * SECOND);
    let rate = saturate(&mut sim, 1, 1_000, 2 * SECOND);
    assert!(rate > 15.0, "{rate}");
}

/// The relays' backlog soon ends, because their late acks shrink the publisher's congestion window.
#[test]
fn slow_relays_without_a_lasting_backlog_are_bypassed() {
    let mut sim = cluster(3, 0.5);
    sim.set_access(0, uplink(20.0));
    saturate(&mut sim, 1, 1_000, 4 * SECOND);
    let rate = saturate(&mut sim, 1, 1_000, 2 * SECOND);
    assert!(rate > 7.0, "{rate}");
}

#[test]
fn old_queue_for_a_slow_member_does_not_delay_the_bypass() {
    let mut sim = cluster(5, 0.5);
    sim.set_access(0, uplink(20.0));
    sim.set_access(4, uplink(0.5).downlink(Link::mbit(0.2).queue(SECOND / 10)));
    for _ in 0..600 {
        sim.publish(0, Topic::new("bulk"), &[7; 1_000], Order::Fifo).unwrap();
        sim.run_for(SECOND / 30);
    }
    // The relays need several seconds for what they received before the bypass.
    saturate(&mut sim, 1, 1_000, 8 * SECOND);
    let rate = saturate(&mut sim, 1, 1_000, 8 * SECOND);
    // They carry less than a quarter of this.
    assert!(rate > 3.0, "{rate}");
}

#[test]
fn publisher_whose_own_uplink_slows_down_keeps_using_relays() {
    let mut sim = cluster(5, 20.0);
    saturate(&mut sim, 1, 1_000, SECOND);
    sim.set_access(0, uplink(2.0));
    saturate(&mut sim, 1, 1_000, 20 * SECOND);
    let rate = saturate(&mut sim, 1, 1_000, 5 * SECOND);
    assert!(rate > 1.4, "{rate}");
}

#[test]
fn later_backlog_at_the_relays_is_not_blamed_for_a_slow_uplink() {
    let mut sim = cluster(5, 20.0);
    saturate(&mut sim, 1, 1_000, SECOND);
    sim.set_access(0, uplink(2.0));
    saturate(&mut sim, 1, 1_000, 20 * SECOND);
    for node in 1..5 {
        sim.publish(node, Topic::new("bulk"), &[7; 200_000], Order::Fifo).unwrap();
    }
    saturate(&mut sim, 1, 1_000, 5 * SECOND);
    let rate = saturate(&mut sim, 1, 1_000, 5 * SECOND);
    assert!(rate > 1.4, "{rate}");
}

/// Copies then reach the relays late, but the relays have no backlog.
#[test]
fn publisher_whose_own_uplink_collapses_keeps_using_relays() {
    let mut sim = cluster(5, 20.0);
    saturate(&mut sim, 1, 1_000, SECOND);
    sim.set_access(0, uplink(0.2));
    saturate(&mut sim, 1, 1_000, 50 * SECOND);
    let before = sim.node(1).stats().broadcast.learned;
    saturate(&mut sim, 1, 1_000, 10 * SECOND);
    let received = sim.node(1).stats().broadcast.learned - before;
    assert!(received > 120, "{received}");
}

#[test]
fn late_publishers_of_small_messages_keep_the_links_busy() {
    for publishers in 2..=5 {
        let mut sim = cluster(5, 2.0);
        saturate(&mut sim, 1, 1_000, 2 * SECOND);
        saturate(&mut sim, publishers, 1_000, 30 * SECOND);
        let rate = saturate(&mut sim, publishers, 1_000, 10 * SECOND);
        assert!(rate > 1.6, "{publishers} publishers: {rate}");
    }
}

#[test]
fn relays_that_slow_down_after_a_long_time_are_bypassed() {
    let mut sim = cluster(6, 2.0);
    saturate(&mut sim, 1, 1_000, 90 * SECOND);
    (1..6).for_each(|node| sim.set_access(node, uplink(0.1)));
    saturate(&mut sim, 1, 1_000, 120 * SECOND);
    let rate = saturate(&mut sim, 1, 1_000, 60 * SECOND);
    assert!(rate > 0.2, "{rate}");
}

#[test]
fn lone_publisher_on_equal_links_with_deep_queues_keeps_using_relays() {
    let mut sim = cluster(3, 1.4);
    let deep = Link::mbit(1.4).queue(3 * SECOND / 10);
    (0..3).for_each(|node| sim.set_access(node, Access::default().uplink(deep).downlink(deep)));
    saturate(&mut sim, 1, 180, 15 * SECOND);
    let rate = saturate(&mut sim, 1, 180, 10 * SECOND);
    assert!(rate > 0.8, "{rate}");
}

#[test]
fn publisher_that_speeds_up_slowly_keeps_using_relays() {
    for (nodes, len) in [(4, 350), (5, 350), (4, 1_000), (6, 1_000)] {
        let mut sim = cluster(nodes, 2.0);
        sim.set_distances(|_, _| STEP);
        for bytes_per_second in (20_000..200_000).step_by(len as usize / 4) {
            sim.publish(0, Topic::new("bulk"), &vec![7; len as usize], Order::Fifo).unwrap();
            sim.run_for(len * SECOND / bytes_per_second);
        }
        saturate(&mut sim, 1, len as usize, 15 * SECOND);
        let rate = saturate(&mut sim, 1, len as usize, 5 * SECOND);
        assert!(rate > 1.0, "{nodes} nodes, {len} B: {rate}");
    }
}

#[test]
fn small_messages_that_bypass_the_relays_do_not_starve_a_large_one() {
    // With six more members, direct copies no longer reach all, so the bypass ends.
    for (joiners, min_rate) in [(0, 0.8), (6, 3.0)] {
        let mut sim = cluster(5, 0.1);
        sim.set_access(0, uplink(4.0));
        saturate(&mut sim, 1, 1_000, 12 * SECOND);
        (1..5).for_each(|node| sim.set_access(node, uplink(20.0)));
        for node in 5..5 + joiners {
            sim.add(local(node), Config::lan());
            sim.set_seeds(node, [0]);
        }
        saturate(&mut sim, 1, 1_000, 5 * SECOND);
        (0..5).for_each(|node| sim.subscribe(node, Topic::new("large")));
        while sim.publish(0, Topic::new("large"), &[7; 20_000], Order::Fifo).is_err() {
            sim.run_for(STEP);
        }
        let rate = saturate(&mut sim, 1, 1_000, 35 * SECOND);
        assert!(rate > min_rate, "{rate}");
        sim.run_for(10 * SECOND);
        sim.check_deliveries().unwrap();
    }
}

#[test]
fn publishers_on_equal_lossy_links_keep_using_relays() {
    for seed in 1..=4 {
        let mut sim = seeded_cluster(5, 1.0, seed);
        sim.set_distances(|_, _| Duration::from_millis(19));
        let shallow = Link::mbit(1.0).queue(Duration::from_millis(39));
        (0..5).for_each(|node| sim.set_access(node, Access::default().uplink(shallow)));
        sim.apply(&Fault::Loss(0.16));
        sim.run_for(10 * SECOND);
        saturate(&mut sim, 4, 440, 25 * SECOND);
        let rate = saturate(&mut sim, 4, 440, 10 * SECOND);
        assert!(rate > 0.6, "seed {seed}: {rate}");
    }
}

/// The two earlier publishers fill the downlink through which its acks arrive.
#[test]
fn late_publisher_gets_a_quarter_of_its_share() {
    for mbit in [4.0, 10.0] {
        let mut sim = cluster(3, mbit);
        let link = Link::mbit(mbit).queue(SECOND / 10);
        (0..3).for_each(|node| sim.set_access(node, uplink(mbit).downlink(link)));
        saturate(&mut sim, 2, 40_000, 2 * SECOND);
        saturate(&mut sim, 3, 40_000, 6 * SECOND);
        let published = |sim: &Sim, node| sim.node(node).stats().broadcast.published;
        let before = [0, 1, 2].map(|node| published(&sim, node));
        saturate(&mut sim, 3, 40_000, 6 * SECOND);
        let counts = [0, 1, 2].map(|node| published(&sim, node) - before[node]);
        assert!(counts.iter().all(|count| 4 * 3 * count > counts.iter().sum()), "{counts:?}");
    }
}

#[test]
fn batches_avoid_a_slow_member_that_is_the_only_relay_in_the_zone() {
    let mut sim = Sim::new(SimConfig { checks: false, ..SimConfig::new(1) });
    for (node, zone) in ["a", "a", "b", "b", "c", "c", "d", "d"].into_iter().enumerate() {
        sim.add(local(node).tags([("zone", zone)]), Config::lan());
        sim.set_seeds(node, [0]);
        sim.set_access(node, uplink(if node == 1 { 0.5 } else { 10.0 }));
    }
    sim.run_for(20 * SECOND);
    saturate(&mut sim, 1, 1_000, 3 * SECOND);
    let rate = saturate(&mut sim, 1, 1_000, 3 * SECOND);
    assert!(rate > 2.0, "{rate}");
}

/// The small message can only overtake the payloads in the congestion controller's queues, where they age for seconds.
#[test]
fn publisher_resumes_as_soon_as_late_payloads_have_arrived() {
    let mut sim = cluster(3, 2.0);
    for _ in 0..30 {
        sim.publish(0, Topic::new("bulk"), &[7; 20_000], Order::Fifo).unwrap();
    }
    sim.publish(0, Topic::new("small"), &[7; 100], Order::Fifo).unwrap();
    for second in 0..8 {
        let before = sim.access_stats(0).uplink.bytes;
        saturate(&mut sim, 1, 20_000, SECOND);
        let sent = sim.access_stats(0).uplink.bytes - before;
        assert!(sent > 100_000, "second {second}: {sent} bytes");
    }
}

/// The slower member delays stability checks, and each other publisher lowers the limit on unconfirmed fragments.
#[test]
fn small_messages_do_not_use_up_the_flow_control_credit_of_large_ones() {
    let mut sim = cluster(3, 20.0);
    sim.set_access(2, uplink(20.0).downlink(Link::mbit(8.0).queue(SECOND / 10)));
    let mut bytes = [0, 0];
    for step in 0..7_500 {
        let mut before = None;
        while before != Some(bytes) {
            before = Some(bytes);
            for (index, (topic, len)) in
                [("large", 20_000), ("bulk", 1_000)].into_iter().enumerate()
            {
                if sim.publish(0, Topic::new(topic), &vec![7; len], Order::Fifo).is_ok() {
                    bytes[index] += len;
                }
            }
        }
        // Both topics get their share at first.
        if step == 1_000 {
            bytes = [0, 0];
        }
        if step % 25 == 0 {
            for node in 1..3 {
                sim.publish(node, Topic::new("large"), &[7; 2_000], Order::Fifo).unwrap();
            }
        }
        sim.run_for(STEP);
    }
    let [large, small] = bytes;
    assert!(large > (large + small) / 8, "{bytes:?}");
}

#[test]
fn slow_member_does_not_hold_back_small_messages() {
    for slow in 1..5 {
        let mut sim = cluster(5, 10.0);
        sim.set_access(slow, uplink(0.5).downlink(Link::mbit(0.5).queue(SECOND / 10)));
        saturate(&mut sim, 1, 1_000, 8 * SECOND);
        let rate = saturate(&mut sim, 1, 1_000, 12 * SECOND);
        assert!(rate > 2.0, "node {slow}: {rate}");
    }
}
