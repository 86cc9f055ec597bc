//! Message loss and goodput of bulk transfers over random links.

mod draw;

use std::fmt::{self, Display, Formatter};

use clap::{Args, Parser, value_parser};
use serde::{Deserialize, Serialize};

use super::parallel::{CallOnDrop, in_parallel};
use super::soak::Failure;
use super::statistics::quantile;
use super::{Curve, Error, Outcome, Scenario};

/// Runs `flow` and `swarm` with options generated from each seed.
#[derive(Clone, Copy, Debug, Args)]
pub struct Links {
    /// Number of runs, with consecutive seeds starting at --seed.
    #[arg(long, default_value_t = 300, value_parser = value_parser!(u64).range(1..))]
    pub runs: u64,
}

/// One run. It displays as a line with its figures and the arguments that repeat it.
#[derive(Clone, Debug)]
pub struct Run {
    seed: u64,
    result: Result<Measured, Error>,
}

/// The drawn arguments of a run.
#[derive(Parser)]
struct Drawn {
    #[command(subcommand)]
    scenario: Scenario,
    #[arg(long, global = true, default_value_t = 1)]
    seed: u64,
}

/// The figures of one run.
#[derive(Clone, Copy, Debug, Deserialize)]
struct Measured {
    owed: u64,
    heard: u64,
    goodput_share: f64,
    /// Absent if nothing arrived.
    copies: Option<f64>,
}

#[derive(Serialize)]
struct Figures {
    runs: usize,
    /// Number of runs that ended with an error. The other figures exclude them.
    errors: usize,
    owed: u64,
    /// Expected deliveries that were not made, and the number of runs with any.
    lost: u64,
    runs_with_lost: usize,
    goodput_share_median: f64,
    goodput_share_min: f64,
    /// The seed of the run with the lowest share.
    worst_seed: Option<u64>,
    copies_max: f64,
}

impl Links {
    /// Runs all seeds from `first` on in several threads. Calls `done` after each.
    pub fn run(&self, first: u64, threads: usize, done: impl Fn() + Sync) -> Vec<Run> {
        let results = in_parallel(self.runs, threads, |number| {
            let _done = CallOnDrop(&done);
            measure(first.wrapping_add(number))
        });
        let run = |(number, result)| Run { seed: first.wrapping_add(number), result };
        (0..).zip(results).map(run).collect()
    }
}

fn measure(seed: u64) -> Result<Measured, Error> {
    let command = format!("gossip-lab {}", draw::arguments(seed));
    let drawn = Drawn::try_parse_from(command.split(' ')).map_err(|error| error.to_string())?;
    let outcome = drawn.scenario.run(drawn.seed)?;
    serde_json::from_value(outcome.figures.into()).map_err(|error| error.to_string())
}

/// Returns the figures of all runs together, and the first run that ended with an error.
///
/// # Errors
///
/// The figures cannot be serialised.
pub fn summarize(runs: &[Run]) -> Result<(Outcome, Option<Failure>), Error> {
    let measured = || runs.iter().filter_map(|run| Some((run.seed, *run.result.as_ref().ok()?)));
    let lost = || measured().map(|(_, run)| run.owed - run.heard);
    let shares: Vec<f64> = measured().map(|(_, run)| run.goodput_share).collect();
    let worst = measured().min_by(|(_, a), (_, b)| a.goodput_share.total_cmp(&b.goodput_share));
    let figures = Figures {
        runs: runs.len(),
        errors: runs.len() - shares.len(),
        owed: measured().map(|(_, run)| run.owed).sum(),
        lost: lost().sum(),
        runs_with_lost: lost().filter(|&lost| lost > 0).count(),
        goodput_share_median: quantile(&shares, 0.5),
        goodput_share_min: quantile(&shares, 0.0),
        worst_seed: worst.map(|(seed, _)| seed),
        copies_max: measured().filter_map(|(_, run)| run.copies).fold(0.0, f64::max),
    };
    let failure = runs
        .iter()
        .find_map(|run| Some(Failure { seed: run.seed, what: run.result.clone().err()? }));
    Ok((Outcome::new(figures, Curve::default())?, failure))
}

impl Display for Run {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.result {
            Ok(Measured { owed, heard, goodput_share, copies }) => {
                let lost = owed - heard;
                let copies = copies.unwrap_or_default();
                write!(
                    f,
                    "goodput {goodput_share:.2}  lost {lost:4} of {owed:4}  copies {copies:.2}"
                )?;
            }
            Err(error) => write!(f, "error: {error}")?,
        }
        write!(f, "  {}", draw::arguments(self.seed))
    }
}
