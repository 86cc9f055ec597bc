//! Convergence after a malicious member goes silent.

use clap::{Args, value_parser};
use serde::Serialize;

use super::parallel::{CallOnDrop, in_parallel};
use super::soak::Failure;
use super::statistics::mean;
use super::{Curve, Error, Outcome};
use gossip_sim::raw::Random;
use testkit::liar::{self, ENOUGH, Outcome as End};

/// Runs the `liar` fuzz target on random input. A member with full knowledge of the cluster sends forged messages to
/// the honest nodes, and then goes silent. The honest nodes must converge.
#[derive(Clone, Copy, Debug, Args)]
pub struct Liar {
    /// Number of runs, with consecutive seeds starting at --seed.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u64).range(1..))]
    pub runs: u64,
}

/// A random stream that no node uses.
const STREAM: u64 = u64::MAX - 3;

/// Maximum number of failed seeds that are listed.
const MAX_LISTED_FAILURES: usize = 5;

#[derive(Default, Serialize)]
struct Figures {
    runs: u64,
    /// Number of runs in which the honest nodes did not converge, in which one stopped, and in which one panicked.
    disagreements: usize,
    silent: usize,
    panics: usize,
    /// Seeds of the first failures.
    failures: Vec<u64>,
    /// Seconds from the last forged packet until the honest nodes converged.
    agreed_s_mean: f64,
    agreed_s_max: f64,
}

impl Liar {
    /// Runs all seeds from `first` on in several threads. Calls `done` after each.
    ///
    /// # Errors
    ///
    /// The figures cannot be serialised.
    pub fn run(
        &self,
        first: u64,
        threads: usize,
        done: impl Fn() + Sync,
    ) -> Result<(Outcome, Option<Failure>), Error> {
        let results = in_parallel(self.runs, threads, |number| {
            let _done = CallOnDrop(&done);
            Ok(liar::liar(&input(first.wrapping_add(number))).0)
        });
        let mut figures = Figures { runs: self.runs, ..Figures::default() };
        let mut agreed = Vec::new();
        let mut failure = None;
        for (number, result) in (0..).zip(results) {
            let what = match result {
                Ok(End::Agreement(after)) => {
                    agreed.push(after.as_secs_f64());
                    continue;
                }
                Ok(End::Disagreement(difference)) => {
                    figures.disagreements += 1;
                    difference
                }
                Ok(End::Silence(host)) => {
                    figures.silent += 1;
                    format!("host {host} has stopped")
                }
                Err(panic) => {
                    figures.panics += 1;
                    panic
                }
            };
            let seed = first.wrapping_add(number);
            if figures.failures.len() < MAX_LISTED_FAILURES {
                figures.failures.push(seed);
            }
            failure.get_or_insert(Failure { seed, what });
        }
        figures.agreed_s_mean = mean(&agreed);
        figures.agreed_s_max = agreed.iter().copied().fold(0.0, f64::max);
        Ok((Outcome::new(figures, Curve::default())?, failure))
    }
}

/// Returns the fuzz input of a run.
fn input(seed: u64) -> Vec<u8> {
    let mut random = Random::new(seed, STREAM);
    (0..ENOUGH / 32).flat_map(|_| random.bytes()).collect()
}
