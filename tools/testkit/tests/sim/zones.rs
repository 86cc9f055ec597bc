//! Members in zones: RTTs, cross-zone traffic, and the evidence for failures.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use gossip_core::events::DetectorEvent;
use gossip_core::{CommandError, Config, Event, MemberEvent, Order, Scope, Topic};
use gossip_sim::{Fault, Latency, Network, PacketTap, Place, Sim, SimConfig, local};

const SECOND: Duration = Duration::from_secs(1);
const MILLI: Duration = Duration::from_millis(1);

/// Nodes are assigned to these zones round-robin.
const ZONES: [&str; 4] = ["eu/a", "eu/b", "us/a", "asia"];

/// The one-way delay between each pair of zones in milliseconds, in addition to the latency of 1 ms.
const DISTANCES: [[u32; 4]; 4] = [[0, 1, 39, 99], [1, 0, 39, 99], [39, 39, 0, 74], [99, 99, 74, 0]];

const NODES: usize = 40;

/// What each message consists of.
const MARK: [u8; 16] = *b"it has crossed! ";

fn distance(from: usize, to: usize) -> Duration {
    MILLI * DISTANCES[from % 4][to % 4]
}

fn true_rtt(one: usize, other: usize) -> Duration {
    if one == other { Duration::ZERO } else { 2 * (MILLI + distance(one, other)) }
}

/// Returns a cluster that has had the time to measure, with these tags.
fn tagged(seed: u64, zone: impl Fn(usize) -> Option<&'static str>) -> Sim {
    let network = Network { latency: Latency::Constant(MILLI), ..Network::lan() };
    let mut sim = Sim::new(SimConfig::new(seed).network(network));
    for index in 0..NODES {
        sim.add(local(index).tags(zone(index).map(|zone| ("zone", zone))), Config::default());
    }
    sim.set_distances(distance);
    sim.join_all(Duration::ZERO);
    sim.run_until_all_know_all(30 * SECOND);
    sim.run_for(20 * SECOND);
    (0..NODES).for_each(|node| sim.subscribe(node, Topic::new("news")));
    sim
}

fn cluster(seed: u64) -> Sim {
    tagged(seed, |index| Some(ZONES[index % 4]))
}

fn rtt(sim: &Sim, asked: usize, one: usize, other: usize) -> Option<Duration> {
    sim.node(asked).rtt(&sim.id(one), &sim.id(other))
}

fn assert_all_rtts(sim: &Sim) {
    for asked in sim.present().step_by(7) {
        for (one, other) in sim.present().flat_map(|one| sim.present().map(move |it| (one, it))) {
            let reported = rtt(sim, asked, one, other);
            assert_eq!(reported, Some(true_rtt(one, other)), "{one} to {other}, at {asked}");
        }
    }
}

/// Counts the datagrams with copies that arrive from another zone.
fn count_crossing(sim: &mut Sim) -> Arc<AtomicUsize> {
    let crossing = Arc::new(AtomicUsize::new(0));
    let mut senders = HashMap::new();
    let counter = Arc::clone(&crossing);
    sim.tap(move |PacketTap { node, place, bytes, .. }: PacketTap<'_>| {
        let sender = bytes[5..9].to_vec();
        if place == Place::Departure {
            senders.insert(sender, node);
        } else if senders.get(&sender).is_some_and(|from| from % 4 != node % 4) {
            let is_copy = bytes.windows(MARK.len()).any(|window| window == MARK);
            counter.fetch_add(is_copy.into(), Ordering::Relaxed);
        }
    });
    crossing
}

fn publish(sim: &mut Sim, origin: usize, payload: &[u8]) {
    sim.publish(origin, Topic::new("news"), payload, Order::Fifo).unwrap();
}

#[test]
fn each_node_knows_all_rtts_from_one_key_per_region() {
    let mut sim = cluster(1);
    assert_all_rtts(&sim);
    sim.run_for(Duration::from_secs(4_000));
    let keys = sim.node(5).keys();
    assert_eq!((keys.records(), keys.iter().count()), (3, 0));
    let set = sim.command(5, |node, now| node.set_key(now, Scope::Own, b"\0zones", b"", None));
    assert_eq!(set, Err(CommandError::KeyReserved));
}

#[test]
fn rtts_outlive_the_members_that_measured_them() {
    let mut sim = cluster(2);
    // Members depart one by one, including each member that measures RTTs.
    for node in 0..NODES - 8 {
        if node % 3 == 0 {
            sim.leave(node);
        } else {
            sim.crash(node);
        }
        sim.run_for(25 * SECOND);
        assert_all_rtts(&sim);
    }
    assert!(sim.node(NODES - 1).keys().records() > 3, "the keys of the dead stay");
}

#[test]
fn member_that_is_alone_in_its_zone_does_not_measure_for_its_region() {
    for [lone, other] in [["eu/a", "eu/b"], ["eu/b", "eu/a"]] {
        let sim = tagged(10, |index| match index % 4 {
            0 => Some(other),
            _ => (index == 1).then_some(lone),
        });
        assert_eq!([4, 1].map(|to| rtt(&sim, 2, 0, to)), [4, 1].map(|to| Some(true_rtt(0, to))));
    }
}

#[test]
fn lost_copy_for_the_members_without_a_zone_is_soon_retransmitted() {
    let mut sim = tagged(11, |index| (index == 0).then_some("eu/a"));
    sim.set_distances(|_, _| Duration::ZERO);
    sim.run_for(120 * SECOND);
    sim.set_node_loss(0, 0.0, 1.0);
    publish(&mut sim, 0, &MARK);
    sim.run_for(MILLI);
    sim.set_node_loss(0, 0.0, 0.0);
    sim.run_for(50 * MILLI);
    assert_eq!(sim.check_deliveries(), Ok(NODES - 1));
}

#[test]
fn rtt_is_republished_when_it_changes_by_a_quarter() {
    let mut sim = cluster(3);
    let mut after = |percent: u32| {
        sim.set_distances(move |from, to| distance(from, to) * percent / 100);
        sim.run_for(75 * SECOND);
        rtt(&sim, 0, 2, 3).unwrap().as_millis()
    };
    assert_eq!([after(120), after(150)], [150, 224]);
}

#[test]
fn nearest_sorts_by_zone_and_then_by_rtt() {
    let sim = cluster(4);
    let nearest = |asked: usize| -> Vec<usize> {
        let members = sim.node(asked).nearest(|member| *member.address() != 8);
        members.into_iter().map(|member| *member.address() as usize).collect()
    };
    for asked in [0, 1, 2, 3] {
        let members = nearest(asked);
        assert_eq!((members[0], members.len()), (asked, NODES - 1));
        assert!(members.iter().map(|member| true_rtt(asked, *member)).is_sorted(), "{members:?}");
    }
    let last = |asked| *nearest(asked).last().unwrap();
    assert!((4..NODES).step_by(4).any(|asked| last(asked) != last(0)), "ties spread");
}

#[test]
fn without_zones_only_probed_members_have_rtts() {
    let sim = tagged(5, |_| None);
    let known = (1..NODES).filter(|&other| rtt(&sim, 0, 0, other) == Some(true_rtt(0, other)));
    let unknown = (1..NODES).filter(|&other| rtt(&sim, 0, 0, other).is_none()).count();
    assert!((NODES - 9..NODES - 4).contains(&unknown), "{unknown}");
    assert_eq!(known.count() + unknown, NODES - 1);
    assert_eq!((rtt(&sim, 0, 1, 2), sim.node(0).keys().records()), (None, 0));
}

#[test]
fn each_message_of_a_steady_flow_enters_each_zone_once() {
    let mut sim = cluster(6);
    let crossing = count_crossing(&mut sim);
    for number in 0..400 {
        publish(&mut sim, number % 5, &MARK);
        sim.run_for(5 * MILLI);
    }
    sim.run_for(2 * SECOND);
    assert_eq!(sim.check_deliveries(), Ok(400 * (NODES - 1)));
    let crossing = crossing.load(Ordering::Relaxed);
    assert!((1_150..=1_200).contains(&crossing), "{crossing}, of which few share a datagram");
}

#[test]
fn each_fragment_enters_each_zone_once() {
    let mut sim = cluster(7);
    let crossing = count_crossing(&mut sim);
    publish(&mut sim, 3, &MARK.repeat(6_500));
    sim.run_for(5 * SECOND);
    assert_eq!(sim.check_deliveries(), Ok(NODES - 1));
    let crossing = crossing.load(Ordering::Relaxed);
    assert!((290..400).contains(&crossing), "{crossing} for a hundred fragments");
}

#[test]
fn messages_arrive_despite_loss_zone_changes_and_a_zone_outage() {
    for seed in 0..4 {
        let mut sim = tagged(seed, |index| (index % 7 != 0).then_some(ZONES[index % 4]));
        sim.apply(&Fault::Loss(0.05));
        for number in 0..60 {
            let zone = ["eu/a", "", "mars/1"][number % 3];
            sim.command(number % 10 * 4, |node, now| node.set_tag(now, "zone", zone)).unwrap();
            if number == 30 {
                (2..NODES).step_by(4).for_each(|node| sim.crash(node));
            }
            publish(&mut sim, number % 2 * 5, &MARK.repeat(1 + number % 4 * 50));
            sim.run_for(400 * MILLI);
        }
        sim.run_for(20 * SECOND);
        assert_eq!(sim.check_deliveries().err(), None);
    }
}

#[test]
fn failure_evidence_distinguishes_a_dead_member_from_a_broken_link() {
    let evidence = |fault: Fault, stretch: u32| {
        let mut sim = cluster(8);
        sim.set_distances(move |from, to| distance(from, to) * stretch);
        sim.run_for(200 * SECOND);
        sim.record(|logged| logged.failed().is_some_and(|member| *member.address() == 6));
        sim.apply(&fault);
        sim.run_for(60 * SECOND);
        let answers = sim.log().iter().filter_map(|logged| match &logged.event {
            Event::Member(MemberEvent::Failed { why, .. }) => why.probe?.zone_answered,
            _ => None,
        });
        let mut answers: Vec<_> = answers.collect();
        answers.dedup();
        answers
    };
    for stretch in [1, 3] {
        assert_eq!(evidence(Fault::Crash(6), stretch), [true]);
        assert_eq!(evidence(Fault::Partition((2..NODES).step_by(4).collect()), stretch), [false]);
    }
}

#[test]
fn node_reports_its_own_wrong_zone_tag() {
    let mut sim = cluster(9);
    sim.record(|logged| matches!(logged.event, Event::Detector(DetectorEvent::ZoneDiffers { .. })));
    sim.run_for(300 * SECOND);
    assert_eq!(sim.log().len(), 0);
    sim.command(3, |node, now| node.set_tag(now, "zone", "eu/a")).unwrap();
    sim.run_for(300 * SECOND);
    assert_eq!(sim.log().iter().map(|logged| logged.node).collect::<Vec<_>>(), [3]);
}
