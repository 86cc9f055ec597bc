//! The documentation of each `Config` preset states the measured failure detection time.

use std::thread::available_parallelism;

use gossip_lab::scenario::crash::Crash;
use gossip_lab::scenario::{Conditions, Preset, Scenario, in_parallel};
use gossip_sim::Latency;

const SOURCE: &str = include_str!("../../../../gossip-core/src/config.rs");

/// Number of crashes per figure.
const TRIALS: u64 = 100;

#[test]
fn lan_states_its_detection_time() {
    compare("lan", Conditions::lan(0.0));
}

#[test]
fn wan_states_its_detection_time() {
    let latency = uniform(20_000, 150_000);
    compare("wan", Conditions { preset: Preset::Wan, latency, ..Conditions::lan(0.0) });
}

#[test]
fn local_states_its_detection_time() {
    let latency = uniform(20, 100);
    compare("local", Conditions { preset: Preset::Local, latency, ..Conditions::lan(0.0) });
}

/// Returns latencies between two numbers of microseconds.
fn uniform(min: u64, max: u64) -> Latency {
    let [min, max] = [min, max].map(std::time::Duration::from_micros);
    Latency::Uniform { min, max }
}

/// Compares the documentation of a preset with the simulator.
fn compare(preset: &str, conditions: Conditions) {
    let (before, _) = SOURCE.split_once(&format!("pub const fn {preset}() -> Self")).unwrap();
    let lines = before.lines().rev().skip_while(|line| !line.contains("///"));
    let documentation: Vec<_> = lines.take_while(|line| line.contains("///")).collect();
    for (nodes, end) in [(5, ';'), (20, '.')] {
        let mut times = times(nodes, conditions);
        times.sort_unstable_by(f64::total_cmp);
        let median = times[times.len() / 2];
        let worst = times[times.len() - 1];
        let expected =
            format!("/// - in a cluster of {nodes}: median {median:.1} s, worst {worst:.1} s{end}");
        assert!(
            documentation.iter().any(|line| line.trim() == expected),
            "the documentation of Config::{preset} should say `{expected}`"
        );
    }
}

/// Returns the seconds after which all members knew of a crash, for each trial.
fn times(nodes: usize, conditions: Conditions) -> Vec<f64> {
    let threads = available_parallelism().map_or(1, usize::from);
    let scenario = Scenario::Crash(Crash { nodes, conditions });
    let outcomes = in_parallel(TRIALS, threads, |trial| scenario.run(1 + trial));
    let last =
        outcomes.into_iter().map(|outcome| outcome.unwrap().figures["last_notice_s"].as_f64());
    last.map(Option::unwrap).collect()
}
