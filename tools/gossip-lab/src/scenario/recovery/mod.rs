//! A search for metastable failures: incidents after which a cluster does not return to its idle state.

mod bottleneck;
mod cluster;
mod load;
mod monitor;
mod plan;
mod run;

use std::fmt::{self, Display, Formatter};

use clap::{Args, value_parser};
use serde::Serialize;

use super::parallel::{CallOnDrop, in_parallel};
use super::soak::Failure;
use super::statistics::{mean, quantile};
use super::{Curve, Error, Outcome};
pub use load::Load;
use plan::Plan;
use run::Measured;

/// Runs clusters on shared links through an incident each, all drawn from the seed.
#[derive(Clone, Copy, Debug, Args)]
pub struct Recovery {
    /// Number of runs, with consecutive seeds starting at --seed.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u64).range(1..=1_000_000))]
    pub runs: u64,
    /// Application traffic to add. It extends the deadline by twice the time that its backlog needs on the link.
    #[arg(long)]
    pub load: Option<Load>,
}

/// One run. It displays as a line with its conditions and its result, and under load with details below.
pub struct Run {
    seed: u64,
    plan: Plan,
    /// An error if the run violated an invariant.
    result: Result<Measured, Error>,
}

#[derive(Serialize)]
struct Figures {
    runs: usize,
    failures: usize,
    recovered_s_median: f64,
    recovered_s_max: f64,
    traffic_ratio_max: f64,
    /// Means over the runs.
    false_deaths_per_member: f64,
    full_link_s: f64,
}

impl Recovery {
    /// Returns the arguments that repeat one run, without its seed.
    #[must_use]
    pub const fn replay_arguments(&self) -> &'static str {
        match self.load {
            None => "recovery --runs 1",
            Some(Load::Keys) => "recovery --load keys --runs 1",
            Some(Load::Topics) => "recovery --load topics --runs 1",
            Some(Load::All) => "recovery --load all --runs 1",
        }
    }

    /// Runs all seeds from `first` on in several threads. Calls `done` after each.
    pub fn run(&self, first: u64, threads: usize, done: impl Fn() + Sync) -> Vec<Run> {
        let results = in_parallel(self.runs, threads, |number| {
            let _done = CallOnDrop(&done);
            let seed = first.wrapping_add(number);
            Ok(run::measure(&Plan::draw(seed, self.load), seed))
        });
        let run = |(number, result)| {
            let seed = first.wrapping_add(number);
            Run { seed, plan: Plan::draw(seed, self.load), result }
        };
        (0..).zip(results).map(run).collect()
    }
}

impl Run {
    fn check(&self) -> Result<&Measured, Error> {
        let measured = self.result.as_ref()?;
        measured.check().map(|()| measured)
    }

    fn false_deaths_per_member(&self) -> Option<f64> {
        Some(self.result.as_ref().ok()?.false_deaths as f64 / self.plan.members as f64)
    }
}

/// Returns the figures of all runs together, and the first run that failed. The curve is the link load of that run, or
/// of the first run if none failed.
///
/// # Errors
///
/// The figures cannot be serialised.
pub fn summarize(runs: &[Run]) -> Result<(Outcome, Option<Failure>), Error> {
    let measured = || runs.iter().filter_map(|run| run.result.as_ref().ok());
    let seconds: Vec<_> = measured().map(|run| run.recovered.as_secs_f64()).collect();
    let deaths: Vec<_> = runs.iter().filter_map(Run::false_deaths_per_member).collect();
    let full_seconds: Vec<_> = measured().map(|run| run.full_seconds as f64).collect();
    let failed = |run: &Run| Some(Failure { seed: run.seed, what: run.check().err()? });
    let figures = Figures {
        runs: runs.len(),
        failures: runs.iter().filter_map(failed).count(),
        recovered_s_median: quantile(&seconds, 0.5),
        recovered_s_max: quantile(&seconds, 1.0),
        traffic_ratio_max: measured().map(|run| run.traffic_ratio).fold(0.0, f64::max),
        false_deaths_per_member: mean(&deaths),
        full_link_s: mean(&full_seconds),
    };
    let plotted = measured().find(|run| run.check().is_err()).or_else(|| measured().next());
    let loads = plotted.iter().flat_map(|run| &run.loads).copied();
    let points = (1..).map(f64::from).zip(loads).collect();
    let curve = Curve { label: "load of the busiest link in percent", points };
    Ok((Outcome::new(figures, curve)?, runs.iter().find_map(failed)))
}

impl Display for Run {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "seed {}: {}: ", self.seed, self.plan)?;
        match self.check() {
            Ok(measured) => write!(f, "recovered after {}s", measured.recovered.as_secs()),
            Err(error) => write!(f, "FAILED: {error}"),
        }?;
        if let Ok(Measured { false_deaths, full_seconds, .. }) = &self.result {
            write!(f, ", {false_deaths} false deaths, link full for {full_seconds}s")?;
        }
        if let Ok(measured) = &self.result {
            for line in &measured.details {
                write!(f, "\n    {line}")?;
            }
        }
        Ok(())
    }
}
