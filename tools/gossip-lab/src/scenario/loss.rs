//! False positives and idle traffic under packet loss.

use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::statistics::poisson_upper95;
use super::{Conditions, Curve, Error, OnOff, Outcome, Samples, nodes};
use gossip_sim::{LoggedEvent, Sim};

/// Drops packets while no node fails, and counts suspicions and false positives.
#[derive(Clone, Copy, Debug, Args)]
pub struct Loss {
    /// Number of nodes.
    #[arg(long, default_value_t = 100, value_parser = nodes)]
    pub nodes: usize,
    /// Duration in minutes.
    #[arg(long, default_value_t = 60, conflicts_with = "hours")]
    pub minutes: u64,
    /// Duration in hours.
    #[arg(long)]
    pub hours: Option<u64>,
    /// The network after the cluster has converged.
    #[command(flatten)]
    pub conditions: Conditions,
}

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    loss: f64,
    requests: &'static str,
    hours: f64,
    #[serde(flatten)]
    pooled: Pooled,
    /// Incarnations that a node marked as dead.
    false_deaths: usize,
    /// Number of events that reported them.
    false_deaths_told: u64,
    suspicions: u64,
    datagrams_per_node_and_second: f64,
    bytes_per_node_and_second: f64,
}

/// Figures computed from the samples of all trials.
#[derive(Serialize)]
pub(super) struct Pooled {
    false_deaths_per_member_hour: f64,
    /// Upper bound of the rate at 95% confidence.
    upper95: f64,
}

impl Pooled {
    pub(super) fn new(samples: &Samples) -> Self {
        let [deaths, hours] =
            ["deaths", "hours"].map(|name| samples.get(name).into_iter().flatten().sum::<f64>());
        Self {
            false_deaths_per_member_hour: deaths / hours,
            upper95: poisson_upper95(deaths as u64) / hours,
        }
    }
}

impl Loss {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, minutes, hours, conditions } = *self;
        let minutes = hours.map_or(minutes, |hours| 60 * hours);
        let mut sim = conditions.settled_cluster(seed, nodes, &conditions.config())?;
        let suspicions = |sim: &Sim| {
            (0..nodes).map(|i| sim.node(i).stats().detector.suspicions_raised).sum::<u64>()
        };
        let suspicions_before = suspicions(&sim);
        let deaths_before = sim.false_deaths();
        let begin = super::seconds(&sim);
        let before = sim.total_traffic();
        sim.record(|logged| logged.failed().is_some());
        let mut points = Vec::new();
        let mut suspicions_so_far = suspicions_before;
        for minute in 1..=minutes {
            sim.run_for(Duration::from_secs(60));
            let total = suspicions(&sim);
            points.push((60.0 * minute as f64, (total - suspicions_so_far) as f64));
            suspicions_so_far = total;
        }
        let log = sim.take_log();
        let victims = log.iter().filter_map(LoggedEvent::failed);
        let mut victims: Vec<_> =
            victims.map(|member| (member.id(), member.incarnation())).collect();
        victims.sort_unstable();
        victims.dedup();
        let hours = minutes as f64 / 60.0;
        let samples = Samples::from([
            ("deaths", vec![victims.len() as f64]),
            ("hours", vec![nodes as f64 * hours]),
        ]);
        let sent = sim.total_traffic() - before;
        let rate = |total: u64| total as f64 / nodes as f64 / (super::seconds(&sim) - begin);
        let figures = Figures {
            nodes,
            loss: conditions.loss,
            requests: if conditions.requests == OnOff::On { "on" } else { "off" },
            hours,
            pooled: Pooled::new(&samples),
            false_deaths: victims.len(),
            false_deaths_told: sim.false_deaths() - deaths_before,
            suspicions: suspicions_so_far - suspicions_before,
            datagrams_per_node_and_second: rate(sent.datagrams),
            bytes_per_node_and_second: rate(sent.bytes()),
        };
        let label = "suspicions in the minute before";
        let curve = Curve { label, points };
        Ok(Outcome { samples, ..Outcome::new(figures, curve)? })
    }
}
