//! Failure detection time for a single crash.

use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::{Conditions, Curve, Error, Outcome, nodes, seconds_or_timeout};
use gossip_sim::LoggedEvent;

/// Crashes one node in a converged cluster.
#[derive(Clone, Copy, Debug, Args)]
pub struct Crash {
    /// Number of nodes.
    #[arg(long, default_value_t = 100, value_parser = nodes)]
    pub nodes: usize,
    /// The network after the cluster has converged.
    #[command(flatten)]
    pub conditions: Conditions,
}

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    /// Seconds until the first node, and the last, no longer lists the victim as live.
    first_notice_s: f64,
    last_notice_s: f64,
}

impl Crash {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, conditions } = *self;
        let mut sim = conditions.settled_cluster(seed, nodes, &conditions.config())?;
        // The seed varies the time of the crash, and its victim.
        sim.run_for(Duration::from_millis(seed.wrapping_mul(37) % 4_000));
        let victim = (seed % (nodes as u64 - 1)) as usize + 1;
        let begin = super::seconds(&sim);
        let id = sim.id(victim);
        sim.record(move |logged| logged.failed().is_some_and(|member| member.id() == id));
        let notices = sim.crash_and_watch(victim, Duration::from_mins(5));
        let figures = Figures {
            nodes,
            first_notice_s: seconds_or_timeout(notices.first, "the first notice")?,
            last_notice_s: seconds_or_timeout(notices.last, "the last notice")?,
        };
        let share = |(rank, logged): (usize, LoggedEvent)| {
            let since = logged.at.as_micros() as f64 / 1e6 - begin;
            (since, 100.0 * (rank + 1) as f64 / (nodes - 1) as f64)
        };
        let points = sim.take_log().into_iter().enumerate().map(share).collect();
        let label = "nodes that know of the crash, %";
        Outcome::new(figures, Curve { label, points })
    }
}
