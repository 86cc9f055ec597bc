//! The command line: options, trials and output.

mod plot;
mod summary;

use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use clap::{Parser, value_parser};
use gossip_lab::scenario::guarantees::Guarantees;
use gossip_lab::scenario::{Error, Outcome, Scenario, in_parallel, links, recovery, soak::Failure};
use indicatif::{ProgressBar, ProgressStyle};

use serde_json::Map;
use summary::Summary;

/// Measures the protocol in a deterministic simulated network, in virtual time.
#[derive(Parser)]
#[command(name = "gossip-lab", arg_required_else_help = false)]
pub(crate) struct Options {
    #[command(subcommand)]
    scenario: Scenario,
    /// Random seed. Additional trials use consecutive seeds.
    #[arg(long, global = true, default_value_t = 1)]
    seed: u64,
    /// Number of runs, each with a different seed.
    #[arg(long, global = true, default_value_t = 1, value_parser = value_parser!(u64).range(1..=1_000_000))]
    trials: u64,
    /// Print one JSON object instead of a table. With several trials, each figure is the mean, and `spread` contains
    /// its distribution.
    #[arg(long, global = true)]
    json: bool,
    /// Write an SVG plot of the result to this file.
    #[arg(long, global = true, value_name = "FILE")]
    svg: Option<PathBuf>,
}

/// Runs the command.
pub(crate) fn run(options: &Options) -> Result<(), Error> {
    match &options.scenario {
        Scenario::Soak(soak) => {
            let run = |done: OnProgress<'_>| soak.run(options.seed, cores(), done);
            return run_seeds(options, soak.seeds, "soak --seeds 1", run);
        }
        Scenario::Liar(liar) => {
            let run = |done: OnProgress<'_>| liar.run(options.seed, cores(), done);
            return run_seeds(options, liar.runs, "liar --runs 1", run);
        }
        Scenario::Lease(lease) => {
            let run = |done: OnProgress<'_>| lease.run(options.seed, cores(), done);
            return run_seeds(
                options,
                lease.runs + lease.samples,
                "lease --runs 1 --samples 0",
                run,
            );
        }
        Scenario::Links(scenario) => {
            let run = |done: OnProgress<'_>| {
                let runs = scenario.run(options.seed, cores(), done);
                if !options.json {
                    for run in &runs {
                        println!("{run}");
                    }
                }
                links::summarize(&runs)
            };
            return run_seeds(options, scenario.runs, "links --runs 1", run);
        }
        Scenario::Recovery(scenario) => {
            let run = |done: OnProgress<'_>| {
                let runs = scenario.run(options.seed, cores(), done);
                if !options.json {
                    for run in &runs {
                        println!("{run}");
                    }
                }
                recovery::summarize(&runs)
            };
            return run_seeds(options, scenario.runs, scenario.replay_arguments(), run);
        }
        Scenario::Guarantees(scenario) => return run_guarantees(options, scenario),
        _ => {}
    }
    let outcomes = trials(options)?;
    plot(options, &outcomes)?;
    print(options, &Summary::new(&outcomes, options.scenario.pooled(&outcomes)?))
}

fn run_guarantees(options: &Options, scenario: &Guarantees) -> Result<(), Error> {
    let mut problems = Vec::new();
    let run = |done: OnProgress<'_>| {
        let report = scenario.run(options.seed, cores(), done)?;
        if !options.json {
            if scenario.runs == 1 {
                println!("{}", scenario.describe(scenario.seeds(options.seed)?[0]));
            }
            for line in report.failures() {
                println!("{line}");
            }
            if let Some(explanation) = report.explain_first_failure() {
                println!("\n{explanation}\n");
            }
            println!("{}", report.coverage_table());
        }
        if scenario.gate {
            problems = report.gate_problems();
        }
        report.summarize(options.json)
    };
    let result = run_seeds(options, scenario.runs, &scenario.replay_arguments(), run);
    problems.extend(result.err());
    if problems.is_empty() { Ok(()) } else { Err(problems.join("; ")) }
}

fn plot(options: &Options, outcomes: &[Outcome]) -> Result<(), Error> {
    let Some(path) = &options.svg else { return Ok(()) };
    let curves: Vec<_> = outcomes.iter().flat_map(|outcome| &outcome.curves).collect();
    plot::write(path, name(&options.scenario), &curves)
}

fn print(options: &Options, summary: &Summary) -> Result<(), Error> {
    let Options { scenario, seed, trials, json, .. } = options;
    if *json {
        println!("{}", summary.json(name(scenario), *seed, *trials));
    } else {
        println!("{}", summary.tables());
    }
    Ok(())
}

fn trials(options: &Options) -> Result<Vec<Outcome>, Error> {
    let Options { scenario, seed, trials, .. } = options;
    let threads = if scenario.is_alone() { 1 } else { cores() };
    let bar = progress(*trials);
    let results = in_parallel(*trials, threads, |trial| {
        let seed = seed.wrapping_add(trial);
        let result = scenario.run(seed).map_err(|error| format!("seed {seed}: {error}"));
        bar.inc(1);
        result
    });
    bar.finish_and_clear();
    results.into_iter().collect()
}

/// The callback that a multi-seed scenario calls after each seed.
type OnProgress<'a> = &'a (dyn Fn() + Sync);

/// Runs a multi-seed scenario. If a seed fails, the error includes the arguments that reproduce it.
fn run_seeds(
    options: &Options,
    seeds: u64,
    replay_arguments: &str,
    run: impl FnOnce(OnProgress<'_>) -> Result<(Outcome, Option<Failure>), Error>,
) -> Result<(), Error> {
    if options.trials > 1 {
        return Err("this scenario runs many seeds and does not support --trials".into());
    }
    if options.svg.is_some() && !matches!(options.scenario, Scenario::Recovery(_)) {
        return Err("this scenario runs many seeds and does not support --svg".into());
    }
    let bar = progress(seeds);
    let (outcome, failure) = run(&|| bar.inc(1))?;
    bar.finish_and_clear();
    let outcomes = [outcome];
    print(options, &Summary::new(&outcomes, Map::new()))?;
    plot(options, &outcomes)?;
    let Some(Failure { seed, what }) = failure else { return Ok(()) };
    Err(format!(
        "{what}; to reproduce: cargo run --release -p gossip-lab -- {replay_arguments} --seed {seed}"
    ))
}

fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Returns a progress bar, shown on a terminal only.
fn progress(length: u64) -> ProgressBar {
    let bar = ProgressBar::new(length);
    if let Ok(style) = ProgressStyle::with_template("{bar:40} {pos}/{len}, {elapsed}, {eta} to go")
    {
        bar.set_style(style);
    }
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}

fn name(scenario: &Scenario) -> &'static str {
    match scenario {
        Scenario::Join(_) => "join",
        Scenario::Spread(_) => "spread",
        Scenario::Broadcast(_) => "broadcast",
        Scenario::Query(_) => "query",
        Scenario::Flow(_) => "flow",
        Scenario::Delivery(_) => "delivery",
        Scenario::Reconcile(_) => "reconcile",
        Scenario::Partition(_) => "partition",
        Scenario::Churn(_) => "churn",
        Scenario::Crash(_) => "crash",
        Scenario::MassCrash(_) => "mass-crash",
        Scenario::Loss(_) => "loss",
        Scenario::Scale(_) => "scale",
        Scenario::Trace(_) => "trace",
        Scenario::Soak(_) => "soak",
        Scenario::State(_) => "state",
        Scenario::Store(_) => "store",
        Scenario::Zombie(_) => "zombie",
        Scenario::Seal(_) => "seal",
        Scenario::Liar(_) => "liar",
        Scenario::Lease(_) => "lease",
        Scenario::Links(_) => "links",
        Scenario::Recovery(_) => "recovery",
        Scenario::Guarantees(_) => "guarantees",
        Scenario::Swarm(_) => "swarm",
        Scenario::Zones(_) => "zones",
    }
}
