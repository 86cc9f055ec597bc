//! Application traffic. A [`Workload`] is part of the plan, and its [`Generator`] runs it on a cluster.

mod calls;
mod keys;
mod lease;
mod process;
#[cfg(test)]
mod testing;
mod topics;

use std::fmt::{Debug, Display};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use gossip_core::Instant;
use gossip_sim::Sim;
use gossip_sim::raw::Random;

use crate::scenario::Error;
use calls::Calls;
use keys::Keys;
use lease::Lease;
pub(super) use process::Process;
use topics::Topics;

/// The time between two calls of [`Generator::tick`].
pub(super) const TICK: Duration = Duration::from_millis(10);

/// What the application does during a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Load {
    /// Steady writes, and a batch with large values.
    Keys,
    /// A few steady publishers, with messages of up to 20 kB.
    Topics,
    /// Topics, keys, steady calls and a contended lease together.
    All,
}

impl Load {
    pub(super) fn draw(self, random: &mut Random, members: usize) -> Vec<Arc<dyn Workload>> {
        match self {
            Self::Keys => vec![Arc::new(Keys::draw(random))],
            Self::Topics => vec![Arc::new(Topics::draw(random, members))],
            Self::All => vec![
                Arc::new(Topics::draw(random, members)),
                Arc::new(Keys::draw(random)),
                Arc::new(Calls::draw(random)),
                Arc::new(Lease::draw(random, members)),
            ],
        }
    }
}

/// How data for all members should cross a link.
#[derive(Clone, Copy)]
pub(super) struct Crossing {
    /// The size of the cluster.
    pub(super) members: usize,
    pub(super) is_between_zones: bool,
    /// The most copies in one direction.
    pub(super) copies: usize,
}

/// The parameters of one kind of traffic.
pub(super) trait Workload: Debug + Display + Send + Sync {
    /// Returns the bytes per second that the steady traffic should need on a link.
    fn budget(&self, crossing: Crossing) -> f64;

    /// Returns the lowest rate for one copy of the incident's batch, in bytes per second.
    fn batch_rate(&self) -> f64 {
        0.0
    }

    fn start(&self, seed: u64) -> Box<dyn Generator>;
}

/// A sign that the cluster has not recovered.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Symptom {
    pub(super) what: Error,
    /// How long ago the affected operation began, or zero for a symptom of the current state.
    pub(super) age: Duration,
}

impl Symptom {
    fn current(what: impl Into<Error>) -> Self {
        Self { what: what.into(), age: Duration::ZERO }
    }
}

/// Generates one kind of traffic, and checks its results.
pub(super) trait Generator {
    /// Names the symptoms in the details of a run, as in "keys missing".
    fn label(&self) -> &'static str;

    /// Starts the steady operations that are due at this time of the run.
    fn tick(&mut self, sim: &mut Sim, elapsed: Duration);

    /// Returns the latest symptom since the previous sample.
    fn sample(&mut self, sim: &Sim) -> Option<Symptom>;

    /// Adds the traffic that comes with the incident.
    fn write_batch(&mut self, _sim: &mut Sim) {}

    /// Stops expecting the data that was lost with the members that have just stopped.
    fn forget_lost(&mut self, _sim: &Sim) {}

    fn begin_recovery(&mut self, _now: Instant) {}

    /// Returns the bytes that must cross a link to reach the members of `site`, with at most `copies` of each item.
    fn backlog(&self, _sim: &Sim, _site: &Range<usize>, _copies: usize) -> usize {
        0
    }

    /// Checks the results of the whole run, at the deadline and at the end.
    fn check(&self, _sim: &Sim) -> Result<(), Error> {
        Ok(())
    }

    /// Returns a line for the details of a run.
    fn details(&self, _sim: &Sim) -> Option<String> {
        None
    }
}

/// Returns a random running member, if there is one.
fn draw_member(sim: &Sim, random: &mut Random) -> Option<usize> {
    let rank = random.below(sim.present().count().max(1) as u64);
    sim.present().nth(rank as usize)
}
