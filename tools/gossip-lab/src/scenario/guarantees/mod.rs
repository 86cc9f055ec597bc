//! Random tests of `docs/guarantees.md` on the whole stack: real `Gossip` handles on an in-memory network.
//!
//! A seed gives a `Plan`. The cluster carries it out in virtual time, while an application beside each node records a
//! `History`. Each [`Check`] then evaluates the two, and a plan that breaks one is shrunk.

mod app;
mod check;
mod cluster;
mod gate;
mod history;
mod panics;
mod plan;
mod report;
#[cfg(test)]
mod tests;

use clap::{Args, ValueEnum, value_parser};

pub use self::check::Check;
use self::check::{Run, Verdict};
use self::plan::Plan;
pub use self::report::{Coverage, Report};
use super::Error;
use super::parallel::{CallOnDrop, in_parallel};

/// Runs clusters, loads and faults that are drawn from each seed, and checks the guarantees.
#[derive(Clone, Debug, Args)]
pub struct Guarantees {
    /// The subject whose checks apply, and which each run exercises.
    #[arg(long, default_value = "all")]
    pub of: Subject,
    /// Number of runs, with consecutive seeds starting at --seed.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u64).range(1..=1_000_000))]
    pub runs: u64,
    /// Apply only this check, such as keys/ready-early. The runs stay the same.
    #[arg(long, value_name = "NAME")]
    pub check: Option<String>,
    /// Skip seeds until --runs of them overload a link, without a fault and at a moderate cost. Few others do.
    #[arg(long, conflicts_with = "gate")]
    pub overloaded: bool,
    /// Succeed if exactly the checks that are known to fail do so, no more often than known, and each check applies in
    /// ten runs.
    #[arg(long, conflicts_with = "check")]
    pub gate: bool,
}

/// A section of the guarantees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Subject {
    /// Deaths, detection and member lists.
    Members,
    /// Readiness, barriers and replication.
    Keys,
    /// Publishing and subscribing.
    Topics,
    /// Calls and reliable sends.
    Calls,
    /// Leases and fencing tokens.
    Leases,
    /// All checks. Each run exercises a random subject.
    All,
}

impl Subject {
    const EACH: [Self; 5] = [Self::Members, Self::Keys, Self::Topics, Self::Calls, Self::Leases];

    fn includes(self, other: Self) -> bool {
        self == Self::All || self == other
    }
}

/// The result of each check on one run, or the message of a panic.
type Verdicts = Result<Vec<Verdict>, Error>;

impl Guarantees {
    /// Returns the arguments that repeat one run, without its seed.
    #[must_use]
    pub fn replay_arguments(&self) -> String {
        let subject = self.of.to_possible_value().expect("no variant is skipped");
        let check = self.check.as_ref().map(|name| format!(" --check {name}")).unwrap_or_default();
        format!("guarantees --of {}{check} --runs 1", subject.get_name())
    }

    /// Describes the cluster, the loads and the faults that a seed selects.
    #[must_use]
    pub fn describe(&self, seed: u64) -> String {
        format!("Seed {seed} runs:\n{}", Plan::draw(seed, self.of))
    }

    /// Runs all seeds from `first` on in several threads. Calls `done` after each.
    ///
    /// # Errors
    ///
    /// The subject has no check of the given name.
    pub fn run(&self, first: u64, threads: usize, done: impl Fn() + Sync) -> Result<Report, Error> {
        let is_chosen = |check: &&Check| self.check.as_ref().is_none_or(|name| name == check.name);
        let checks: Vec<_> = Check::of(self.of).filter(is_chosen).collect();
        if checks.is_empty() {
            let names: Vec<_> = Check::of(self.of).map(|check| check.name).collect();
            return Err(format!("--check must be one of {}", names.join(", ")));
        }
        let seeds = self.seeds(first)?;
        let verdicts = in_parallel(self.runs, threads, |number| {
            let _done = CallOnDrop(&done);
            evaluate(&Plan::draw(seeds[number as usize], self.of), &checks)
        });
        let tolerated = if self.gate { gate::FAILING } else { &[] };
        Ok(Report {
            subject: self.of,
            checks,
            tolerated,
            runs: seeds.into_iter().zip(verdicts).collect(),
        })
    }

    /// Returns the seeds of all runs.
    ///
    /// # Errors
    ///
    /// The subject has too few overloaded runs.
    pub fn seeds(&self, first: u64) -> Result<Vec<u64>, Error> {
        /// The seeds to try for each overloaded run.
        const MAX_TRIES: u64 = 1_000;
        let tried = (0..self.runs * MAX_TRIES).map(|number| first.wrapping_add(number));
        let chosen =
            tried.filter(|&seed| !self.overloaded || Plan::draw(seed, self.of).is_overloaded());
        let seeds: Vec<_> = chosen.take(self.runs as usize).collect();
        if seeds.len() as u64 == self.runs {
            Ok(seeds)
        } else {
            Err("too few runs of this subject overload a link: use --of calls or --of topics"
                .to_owned())
        }
    }
}

fn evaluate(plan: &Plan, checks: &[&Check]) -> Verdicts {
    panics::catch(|| {
        let history = cluster::run(plan);
        let run = Run::new(plan, &history);
        checks.iter().map(|check| (check.evaluate)(&run)).collect()
    })
}
