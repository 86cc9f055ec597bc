//! Each fault has its documented effect, and a fault that does not apply has none.

use std::time::Duration;

use gossip_core::events::DetectorEvent;
use gossip_core::{Config, Delivery, Event, MessageEvent, Scope};
use gossip_sim::{Fault, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

fn cluster(seed: u64) -> Sim {
    let mut sim = Sim::formed_cluster(6, SimConfig::new(seed), &Config::lan());
    (0..6).for_each(|index| sim.set_seeds(index, [0, 1, 2]));
    sim.run_for(5 * SECOND);
    sim
}

/// Sends `payload` from node 1 to node 3, and returns whether it arrives within five seconds.
fn arrives(sim: &mut Sim, payload: &[u8], delivery: Delivery) -> bool {
    sim.record(|logged| matches!(logged.event, Event::Message(MessageEvent::Received { .. })));
    let to = sim.id(3);
    sim.command(1, |node, now| node.send(now, to, payload, delivery)).unwrap();
    sim.run_for(5 * SECOND);
    !sim.take_log().is_empty()
}

#[test]
fn a_partition_cuts_both_directions_until_healed() {
    let mut sim = cluster(70);
    sim.apply(&Fault::Partition(vec![0, 1]));
    assert!(sim.is_cut(0, 2) && sim.is_cut(5, 1) && !sim.is_cut(0, 1) && !sim.is_cut(4, 5));
    sim.apply(&Fault::OneWay { from: vec![4], to: vec![5] });
    assert!(sim.is_cut(0, 2) && sim.is_cut(4, 5) && !sim.is_cut(5, 4));
    sim.run_for(30 * SECOND);
    assert_eq!(sim.known_pairs(), 2 + 4 * 3, "the two sides have marked each other as dead");
    sim.apply(&Fault::Heal);
    assert!(!sim.is_cut(0, 2));
    sim.run_until_all_know_all(60 * SECOND);
}

#[test]
fn cut_requests_blocks_streams_but_not_datagrams() {
    let mut sim = cluster(71);
    sim.apply(&Fault::CutRequests(vec![3]));
    assert!(!arrives(&mut sim, b"hello", Delivery::Request));
    assert!(arrives(&mut sim, b"hello", Delivery::Datagram));
    sim.run_for(60 * SECOND);
    assert_eq!((sim.false_deaths(), sim.all_know_all()), (0, true));
}

#[test]
fn large_values_reach_a_node_whose_streams_are_blocked() {
    let mut sim = cluster(73);
    let whole = |sim: &Sim, node: usize, value: &[u8]| {
        sim.node(node).keys().get_shared(b"hosts").is_some_and(|found| found.value == value)
    };
    sim.apply(&Fault::CutRequests(vec![3]));
    sim.apply(&Fault::Loss(0.05));
    // It writes one itself, too.
    for (writer, len) in [(0, 2_000), (3, 100_000), (0, 1_000_000)] {
        let value: Vec<u8> =
            (0..len).map(|index: u32| index.to_le_bytes()[index as usize % 3]).collect();
        sim.command(writer, |node, now| node.set_key(now, Scope::Shared, b"hosts", &value, None))
            .unwrap();
        let limit = sim.now() + 120 * SECOND;
        while !sim.present().all(|node| whole(&sim, node, &value)) {
            assert!(sim.now() < limit, "{len} bytes of node {writer} have not arrived");
            sim.run_for(SECOND);
        }
    }
}

#[test]
fn large_datagrams_are_lost_and_small_ones_arrive() {
    let mut sim = cluster(72);
    sim.apply(&Fault::CutLarger(700));
    assert!(!arrives(&mut sim, &[7; 800], Delivery::Datagram));
    assert!(arrives(&mut sim, &[7; 400], Delivery::Datagram));
    assert!(arrives(&mut sim, &[7; 8_000], Delivery::Request));
    assert!(!sim.is_cut(1, 3));
}

#[test]
fn slow_link_delays_datagrams() {
    let mut sim = cluster(73);
    let delay = |sim: &mut Sim| {
        sim.record(|logged| matches!(logged.event, Event::Message(MessageEvent::Received { .. })));
        let to = sim.id(3);
        let begin = sim.now();
        sim.command(1, |node, now| node.send(now, to, b"x", Delivery::Datagram)).unwrap();
        sim.run_for(SECOND);
        sim.take_log()[0].at.saturating_duration_since(begin)
    };
    sim.apply(&Fault::Slow { from: 1, to: 3, by: Duration::from_millis(200) });
    assert!((200..=202).contains(&delay(&mut sim).as_millis()));
    sim.apply(&Fault::Slow { from: 1, to: 3, by: Duration::ZERO });
    assert!(delay(&mut sim) <= Duration::from_millis(2));
}

#[test]
fn clock_drift_causes_no_false_death() {
    let mut sim = cluster(74);
    sim.apply(&Fault::ClockRate { node: 1, rate: 1_200_000 });
    sim.apply(&Fault::ClockRate { node: 2, rate: 800_000 });
    let before = [1, 2].map(|index| sim.clock(index));
    sim.run_for(100 * SECOND);
    let ran = [0, 1].map(|i| sim.clock(i + 1).saturating_duration_since(before[i]));
    assert_eq!(ran, [120 * SECOND, 80 * SECOND]);
    assert_eq!((sim.false_deaths(), sim.all_know_all()), (0, true));
    // The faster node probes more often.
    let [fast, slow] = [1, 2].map(|index| sim.node(index).stats().detector.probes);
    assert!(fast * 10 > slow * 13, "{fast} and {slow}");
}

#[test]
fn clock_jump_counts_as_a_local_pause() {
    let mut sim = cluster(75);
    let before = sim.clock(4);
    sim.apply(&Fault::ClockJump { node: 4, by: 60 * SECOND });
    assert_eq!(sim.clock(4), before + 60 * SECOND);
    sim.run_for(30 * SECOND);
    assert_eq!(sim.node(4).stats().traffic.pauses, 1);
    assert_eq!((sim.false_deaths(), sim.all_know_all()), (0, true));
}

#[test]
fn sleep_drops_packets_and_stops_the_monotonic_clock() {
    let mut sim = cluster(79);
    sim.apply(&Fault::Sleep(4));
    let before = sim.clock(4);
    let traffic = sim.traffic(4);
    sim.run_for(600 * SECOND);
    assert_eq!((sim.clock(4), sim.traffic(4)), (before, traffic));
    assert_eq!(sim.listed_by(4), 0);
    sim.apply(&Fault::Resume(4));
    sim.run_until_all_know_all(60 * SECOND);
    assert!(sim.clock(4) <= before + 60 * SECOND);
    assert_eq!(sim.node(4).stats().traffic.pauses, 0, "it has not noticed");
}

#[test]
fn a_node_learns_the_wall_clock_of_its_host() {
    const HOUR: i64 = 3_600;
    let mut sim = cluster(80);
    // Writes of shared keys have the time in milliseconds in the upper 48 bits of their versions.
    let hours_ahead = |sim: &mut Sim| {
        let values = [1, 2].map(|node| {
            let key = [node as u8];
            let value = sim.now().as_micros().to_le_bytes();
            sim.command(node, |node, now| node.set_key(now, Scope::Shared, &key, &value, None))
                .unwrap();
            sim.node(node).keys().get_shared(&key).unwrap().version >> 16
        });
        (values[1] - values[0]).div_ceil(1_000) / HOUR as u64
    };
    assert_eq!(hours_ahead(&mut sim), 0);
    sim.apply(&Fault::WallClock { node: 2, ahead: 24 * HOUR });
    sim.run_for(5 * SECOND);
    assert_eq!(hours_ahead(&mut sim), 24);
    sim.restart(2);
    assert_eq!(hours_ahead(&mut sim), 24, "a restarted node gets the wall clock at startup");
}

#[test]
fn a_paused_node_learns_the_wall_clock_when_it_resumes() {
    let mut sim = cluster(81);
    sim.apply(&Fault::Pause(1));
    sim.run_for(60 * SECOND);
    sim.apply(&Fault::WallClock { node: 2, ahead: 5 });
    assert_eq!(sim.node(1).stats().traffic.pauses, 0, "it has not noticed yet");
    sim.run_for(60 * SECOND);
    sim.apply(&Fault::Resume(1));
    assert_eq!(sim.node(1).stats().traffic.pauses, 1);
}

#[test]
fn node_behind_a_nat_stays_live_at_its_advertised_address() {
    let mut sim = cluster(76);
    sim.apply(&Fault::Translate { node: 1, source: 500 });
    sim.run_for(60 * SECOND);
    assert_eq!((sim.false_deaths(), sim.all_know_all()), (0, true));
    assert_eq!(*sim.node(3).member(&sim.id(1)).unwrap().address(), 1);
    assert!(arrives(&mut sim, b"hello", Delivery::Request));
}

#[test]
fn inapplicable_fault_has_no_effect() {
    let mut sim = cluster(77);
    sim.apply(&Fault::Move { node: 1, address: 2 });
    sim.apply(&Fault::Translate { node: 1, source: 2 });
    assert_eq!((sim.address(1), sim.address(2)), (1, 2));
    sim.apply(&Fault::Crash(1));
    for fault in
        [Fault::Pause(1), Fault::Stall(1), Fault::Sleep(1), Fault::Resume(1), Fault::Leave(1)]
    {
        sim.apply(&fault);
        assert!(!sim.has_process(1), "{fault:?}");
    }
}

#[test]
fn cluster_converges_after_end_faults() {
    let mut sim = cluster(78);
    for fault in [
        Fault::Crash(0),
        Fault::Leave(1),
        Fault::Pause(2),
        Fault::WallClock { node: 2, ahead: -100 },
        Fault::Loss(0.9),
        Fault::Partition(vec![3]),
        Fault::ClockRate { node: 4, rate: 1_100_000 },
        Fault::Translate { node: 5, source: 500 },
    ] {
        sim.apply(&fault);
    }
    sim.run_for(60 * SECOND);
    sim.end_faults();
    sim.run_until_all_know_all(60 * SECOND);
    sim.run_until_converged(30 * SECOND);
}

#[test]
#[should_panic(expected = "node 9 was not added: the simulation has 6 nodes")]
fn fault_on_an_unknown_node_panics() {
    cluster(77).apply(&Fault::Crash(9));
}

#[test]
fn sleep_is_not_reported_as_clock_skew() {
    let mut sim = cluster(74);
    sim.apply(&Fault::WallClock { node: 0, ahead: 0 });
    sim.run_for(120 * SECOND);
    sim.record(|logged| {
        matches!(logged.event, Event::Detector(DetectorEvent::ClockDiffers { .. }))
    });
    sim.apply(&Fault::Sleep(2));
    sim.run_for(3_600 * SECOND);
    sim.apply(&Fault::Resume(2));
    sim.run_for(120 * SECOND);
    assert_eq!(sim.log(), []);
}

#[test]
fn corrected_clock_is_no_longer_reported_as_skewed() {
    let mut sim = cluster(75);
    sim.apply(&Fault::WallClock { node: 2, ahead: 300 });
    sim.run_for(120 * SECOND);
    assert_eq!(sim.node(2).clock_differences().count(), sim.len() - 1);
    assert_eq!(sim.node(0).clock_differences().count(), 1);
    sim.record(|logged| matches!(logged.event, Event::Detector(DetectorEvent::ClockAgrees { .. })));
    sim.apply(&Fault::WallClock { node: 2, ahead: 0 });
    sim.run_for(SECOND);
    assert!(sim.present().all(|node| sim.node(node).clock_differences().next().is_none()));
    assert!(
        sim.log().iter().any(|logged| logged.node == 2)
            && sim.log().iter().any(|logged| logged.node != 2)
    );
}

/// Returns a cluster in which the wall clock of node 2 has just been corrected. Once that node learns of the step, it
/// asks for its peers' clocks.
fn cluster_with_corrected_clock() -> Sim {
    let mut sim = cluster(82);
    sim.apply(&Fault::WallClock { node: 2, ahead: 300 });
    sim.run_for(120 * SECOND);
    assert_eq!(sim.node(2).clock_differences().count(), sim.len() - 1);
    sim.apply(&Fault::WallClock { node: 2, ahead: 0 });
    sim
}

#[test]
fn datagrams_after_a_clock_step_leave_when_the_host_resumes() {
    let mut sim = cluster_with_corrected_clock();
    let before = sim.traffic(2);
    // No input arrives during the pause, so nothing else drains the node.
    sim.apply(&Fault::Pause(2));
    sim.apply(&Fault::Resume(2));
    assert_ne!(sim.traffic(2), before);
}

#[test]
fn datagrams_after_a_clock_step_leave_when_the_host_wakes() {
    let mut sim = cluster_with_corrected_clock();
    let before = sim.traffic(2);
    // The host wakes to save its file, although no timer of the node is due.
    sim.keep_keys_files();
    sim.run_for(Duration::from_micros(1));
    assert_ne!(sim.traffic(2), before);
}
