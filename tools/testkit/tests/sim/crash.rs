//! Detection of single crashes and of mass crashes.

use std::time::Duration;

use gossip_core::{Config, Status};
use gossip_sim::{Fault, Latency, Network, Sim, SimConfig};

#[test]
fn all_nodes_detect_a_crash_without_false_deaths() {
    for seed in 0..5 {
        let mut sim = Sim::formed_cluster(40, SimConfig::new(seed), &Config::lan());
        sim.run_for(Duration::from_secs(5));
        let detection = sim.crash_and_watch(7, Duration::from_secs(40));
        let first = detection.first.expect("detected");
        let last = detection.last.expect("by all");
        assert!(first <= last && last - first < Duration::from_secs(3), "{detection:?}");

        sim.run_until_converged(Duration::from_secs(20));
        assert_eq!(sim.false_deaths(), 0);
        let dead = sim.node(3).member(&sim.id(7)).expect("remembered");
        assert_eq!(dead.status(), Status::Dead);
    }
}

#[test]
fn default_config_suits_low_and_high_latency() {
    let run = |millis| {
        let latency = Latency::Constant(Duration::from_millis(millis));
        let setup = SimConfig::new(3).network(Network { latency, ..Network::lan() });
        let mut sim = Sim::formed_cluster(30, setup, &Config::default());
        sim.run_for(Duration::from_secs(60));
        let before = sim.total_traffic();
        sim.run_for(Duration::from_secs(60));
        let idle = (sim.total_traffic() - before).bytes();
        let detected =
            sim.crash_and_watch(7, Duration::from_secs(40)).last.expect("detected by all");
        assert_eq!(sim.false_deaths(), 0);
        (idle, detected)
    };
    let (idle, detected) = run(1);
    assert!(detected < Duration::from_secs(4), "{detected:?}");
    for millis in [100, 300] {
        let (bytes, detected) = run(millis);
        assert!(bytes < idle * 21 / 20, "{millis} ms: {bytes} bytes, and {idle} nearby");
        assert!(detected < Duration::from_secs(8), "{millis} ms: {detected:?}");
    }
}

#[test]
fn pause_below_two_seconds_causes_no_death() {
    let mut sim = Sim::formed_cluster(100, SimConfig::new(4), &Config::default());
    for node in 0..30 {
        sim.run_for(Duration::from_millis(5_137));
        sim.pause(node);
        sim.run_for(Duration::from_millis(1_900));
        sim.resume(node);
    }
    sim.run_for(Duration::from_secs(5));
    assert!((0..100).all(|node| sim.node(node).stats().detector.deaths_declared == 0));
}

#[test]
fn killed_process_on_a_live_host_is_detected() {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(9), &Config::lan());
    sim.exit(5);
    sim.run_until(Duration::from_secs(40), |sim| sim.listed_by(5) == 0).expect("detected by all");
    sim.run_until_converged(Duration::from_secs(10));
}

#[test]
fn crash_detection_is_unaffected_by_timestamp_wraparound() {
    let mut sim = Sim::formed_cluster(100, SimConfig::new(1), &Config::lan());
    sim.run_for(Duration::from_secs(20));
    // On 19 January 2038, tenths of a second since 1970 wrap in 32 bits, and seconds in 31.
    let soon = Duration::from_secs((1 << 31) - 60);
    for node in 0..100 {
        let by = soon - Duration::from_micros(sim.clock(node).as_micros());
        sim.apply(&Fault::ClockJump { node, by });
    }
    sim.run_for(Duration::from_mins(3));
    let detected = sim.crash_and_watch(9, Duration::from_secs(60)).last.expect("detected by all");
    assert!(detected < Duration::from_secs(10), "{detected:?}");
}

#[test]
fn survivors_detect_a_mass_crash() {
    for (nodes, left) in [(6, 2), (12, 2), (12, 3), (40, 4)] {
        for seed in 0..25 {
            let mut sim = Sim::cluster(nodes, SimConfig::new(seed), &Config::lan());
            sim.join_all(Duration::from_millis(500));
            sim.run_until(Duration::from_secs(60), Sim::all_know_all).expect("the cluster forms");
            sim.run_for(Duration::from_secs(10));
            (left..nodes).for_each(|index| sim.crash(index));
            let found = survivors_are_alone(&mut sim, left, 60);
            assert!(found, "{left} of {nodes}, seed {seed}");
        }
    }
}

/// Runs until each of the first `left` nodes lists only the other survivors as live.
fn survivors_are_alone(sim: &mut Sim, left: usize, seconds: u64) -> bool {
    let all = |sim: &Sim| (0..left).all(|index| sim.node(index).live_peer_count() == left - 1);
    sim.run_until(Duration::from_secs(seconds), all).is_some()
}

#[test]
fn few_survivors_detect_the_crash_of_hundreds() {
    for (nodes, left, seconds) in [(100, 3, 60), (300, 5, 120)] {
        let mut sim = Sim::formed_cluster(nodes, SimConfig::new(1), &Config::lan());
        sim.run_for(Duration::from_secs(10));
        (left..nodes).for_each(|index| sim.crash(index));
        assert!(survivors_are_alone(&mut sim, left, seconds), "{left} of {nodes}");
    }
}

#[test]
fn node_that_cannot_receive_is_marked_as_dead_despite_metadata_updates() {
    let mut sim = Sim::formed_cluster(20, SimConfig::new(1), &Config::lan());
    sim.run_for(Duration::from_secs(5));
    sim.set_node_loss(7, 1.0, 0.0);
    for second in 0..60u32 {
        sim.command(7, |node, now| node.set_meta(now, &second.to_le_bytes())).unwrap();
        sim.run_for(Duration::from_secs(1));
    }
    assert_eq!(sim.listed_by(7), 0);
    sim.set_node_loss(7, 0.0, 0.0);
    let back = |sim: &Sim| {
        sim.node(0).member(&sim.id(7)).is_some_and(|member| member.meta() == 59u32.to_le_bytes())
    };
    assert!(sim.run_until(Duration::from_secs(60), back).is_some());
}

#[test]
fn each_node_makes_one_probe_per_interval() {
    for interval in [10, 60, 600].map(Duration::from_secs) {
        let config = Config::lan().with(|config| config.detector.probe_interval = interval);
        let mut sim = Sim::formed_cluster(10, SimConfig::new(1), &config);
        // Monitors find their slots in the first rounds.
        sim.run_for(interval * 20);
        let probes =
            |sim: &Sim| -> u64 { (0..10).map(|node| sim.node(node).stats().detector.probes).sum() };
        let before = probes(&sim);
        sim.run_for(interval * 100);
        let each = (probes(&sim) - before) / 10;
        assert!((90..125).contains(&each), "{each} probes in 100 intervals of {interval:?}");
    }
}
