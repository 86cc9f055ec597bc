//! Many seeds of random faults, absences, churn and load, with all invariants checked.

use clap::Args;
use gossip_core::{Identity, Local};
use serde::Serialize;

use super::parallel::{CallOnDrop, in_parallel};
use super::{Curve, Error, Outcome};
use gossip_sim::{
    local, random_absences, random_churn, random_deliveries, random_faults, random_messages,
    random_partitions, swarm,
};

/// One seed in this many runs its churn, partitions and deliveries in signed mode, which takes longer.
const SIGNED: u64 = 8;

/// Runs many seeds of random faults ([`random_faults`], [`random_partitions`]), churn ([`random_churn`]), load
/// ([`random_messages`]), deliveries ([`random_deliveries`], also in a swarm) and absences
/// ([`random_absences`]) on all cores, with all invariants checked.
#[derive(Clone, Copy, Debug, Args)]
pub struct Soak {
    /// Number of consecutive seeds, starting at --seed.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
}

#[derive(Serialize)]
struct Figures {
    seeds: u64,
    failures: usize,
    /// Number of broadcast deliveries that were checked.
    deliveries: usize,
    /// Number of deleted keys that reappeared because no remaining node knew of the deletion.
    forgotten_removals: usize,
}

/// The first seed that failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The seed.
    pub seed: u64,
    /// The error.
    pub what: String,
}

impl Soak {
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
        let results = in_parallel(self.seeds, threads, |number| {
            let _done = CallOnDrop(&done);
            let seed = first.wrapping_add(number);
            random_faults(seed);
            let is_signed = seed.is_multiple_of(SIGNED);
            let node = if is_signed { signed } else { local };
            let peer = if is_signed { signed_peer } else { swarm::local };
            random_churn(seed, node);
            random_partitions(seed, node);
            let deliveries = random_messages(seed)
                + random_deliveries(seed, node).delivered
                + swarm::random_deliveries(seed, peer).delivered;
            Ok((deliveries, random_absences(seed)))
        });
        let failed = |(number, result): (u64, &Result<(usize, usize), Error>)| {
            let what = result.as_ref().err()?.clone();
            Some(Failure { seed: first.wrapping_add(number), what })
        };
        let failures = results.iter().filter(|result| result.is_err()).count();
        let deliveries = results.iter().flatten().map(|(deliveries, _)| deliveries).sum();
        let forgotten_removals = results.iter().flatten().map(|(_, forgotten)| forgotten).sum();
        let figures = Figures { seeds: self.seeds, failures, deliveries, forgotten_removals };
        let outcome = Outcome::new(figures, Curve::default())?;
        Ok((outcome, (0..).zip(&results).find_map(failed)))
    }
}

fn signed(index: usize) -> Local<u32> {
    local(index).signed(Identity::new([index as u8; 32]))
}

fn signed_peer(index: usize) -> gossip_core::swarm::Local {
    swarm::local(index).signed(Identity::new([index as u8; 32]))
}
