//! Searches for a sequence of faults that leaves a job with no owner or with two.

use std::cell::Cell;
use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Fault, Sim, SimConfig};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestError, TestRng, TestRunner};

use crate::machine::{Follow, JOBS, Scheduler};

const NODES: usize = 5;
/// The number of fault sequences to try.
pub(crate) const CASES: u32 = 200;

/// Faults, each with the delay after which it is applied.
pub(crate) type Faults = Vec<(Duration, Fault)>;

/// A property violation.
#[derive(Debug, PartialEq)]
pub(crate) struct Found {
    /// The number of sequences tried, including the failing one.
    pub(crate) cases: u32,
    /// The failing sequence, after shrinking.
    pub(crate) faults: Faults,
    /// The simulator's failure report.
    pub(crate) report: String,
}

/// Tries [`CASES`] fault sequences, which are the same on every call.
pub(crate) fn hunt(follow: Follow) -> Option<Found> {
    let config = ProptestConfig { cases: CASES, failure_persistence: None, ..Default::default() };
    let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let cases = Cell::new(0);
    let has_failed = Cell::new(false);
    let outcome = TestRunner::new_with_rng(config, random).run(&faults(), |faults| {
        // Runs after the first failure only shrink the sequence, so they are not counted.
        if !has_failed.get() {
            cases.set(cases.get() + 1);
        }
        // A failing run panics, which leaves the flag set.
        has_failed.set(true);
        run(follow, faults);
        has_failed.set(false);
        Ok(())
    });
    match outcome {
        Ok(()) => None,
        Err(TestError::Fail(report, faults)) => {
            Some(Found { cases: cases.get(), faults, report: report.to_string() })
        }
        Err(TestError::Abort(reason)) => panic!("{reason}"),
    }
}

/// Generates fewer than twelve faults within one minute.
fn faults() -> impl Strategy<Value = Faults> {
    let node = || 0..NODES;
    let fault = prop_oneof![
        node().prop_map(Fault::Crash),
        node().prop_map(Fault::Restart),
        node().prop_map(Fault::Pause),
        node().prop_map(Fault::Resume),
        vec(node(), 1..3).prop_map(Fault::Partition),
        Just(Fault::Heal),
    ];
    let after = (0_u64..60_000).prop_map(Duration::from_millis);
    vec((after, fault), 0..12)
}

/// Runs the schedulers through these faults.
///
/// # Panics
///
/// Panics if a job has no owner, or two, for a minute.
fn run(follow: Follow, faults: Faults) {
    let setup = SimConfig::new(1);
    let mut sim =
        Sim::with_apps(NODES, setup, &Config::lan(), move |cx| Scheduler::new(follow, cx));
    for node in 0..NODES {
        sim.set_seeds(node, 0..NODES);
    }
    sim.run_until_all_know_all(Duration::from_secs(30));
    sim.always(each_job_has_one_owner, Duration::from_secs(60));
    for (after, fault) in faults {
        sim.schedule(after, fault);
    }
    sim.run_for(Duration::from_mins(3));
}

/// Checks that each job has an owner, and only one among nodes that can reach each other. An isolated node marks no
/// member as dead, so it does not have to take over other nodes' jobs.
fn each_job_has_one_owner(sim: &Sim) -> Result<(), String> {
    let running: Vec<_> = sim.apps().filter(|(node, _)| sim.is_running(*node)).collect();
    if connected_pair(sim, running.iter().map(|(node, _)| *node)).is_none() {
        return Ok(());
    }
    for job in 0..JOBS {
        let runs_it = |(_, app): &&(usize, &Scheduler)| app.jobs.contains(&job);
        let owners = running.iter().filter(runs_it).map(|(node, _)| *node);
        if owners.clone().next().is_none() {
            return Err(format!("job {job} has no owner"));
        }
        if let Some((one, other)) = connected_pair(sim, owners) {
            return Err(format!("job {job} runs on nodes {one} and {other}"));
        }
    }
    Ok(())
}

/// Returns two of these nodes that can reach each other.
fn connected_pair(sim: &Sim, nodes: impl Iterator<Item = usize> + Clone) -> Option<(usize, usize)> {
    let mut pairs = nodes.clone().flat_map(|one| nodes.clone().map(move |other| (one, other)));
    pairs.find(|&(one, other)| one < other && !sim.is_cut(one, other) && !sim.is_cut(other, one))
}
