//! Staleness and traffic of key-value writes.

use std::time::Duration;

use clap::Args;
use gossip_core::{Event, Instant, KeyEvent, Scope};
use serde::Serialize;

use super::statistics::quantile;
use super::{Conditions, Curve, Error, Outcome, nodes};
use gossip_sim::{App, Cx, Sim};

/// Writes keys on different nodes in turn for a minute, and measures how long other nodes still read the old value.
///
/// The idle figures are measured in the preceding minute, without packet loss.
#[derive(Clone, Copy, Debug, Args)]
pub struct State {
    /// Number of nodes.
    #[arg(long, default_value_t = 1_000, value_parser = nodes)]
    pub nodes: usize,
    /// Writes per second across the cluster.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub updates: u32,
    /// Number of keys per node.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub keys: u32,
    /// The network during the changes.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// Duration of each of the two measurements.
const SPAN: Duration = Duration::from_secs(60);

/// Bytes of a value.
const VALUE: usize = 64;

/// The largest product of nodes and keys for which the invariants are checked.
const MAX_CHECKED_PAIRS: usize = 4_000_000;

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    keys: u32,
    updates: u32,
    /// Seconds from a change until another node reads the new value, over all changes and nodes.
    staleness_s_median: f64,
    staleness_s_p99: f64,
    staleness_s_max: f64,
    bytes_per_node_s: f64,
    /// The same before the changes.
    idle_bytes_per_node_s: f64,
}

impl State {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let mut sim = self.settled_cluster(seed)?;
        let idle = self.traffic(&mut sim, |sim| {
            sim.run_for(SPAN);
            Ok(())
        })?;
        sim.set_network(self.conditions.network());
        let mut written = Vec::new();
        let busy = self.traffic(&mut sim, |sim| self.change(sim, &mut written))?;
        sim.set_network(Conditions { loss: 0.0, ..self.conditions }.network());
        wait_until_equal(&mut sim)?;
        let staleness = staleness(&sim, &written)?;
        let at = |share| quantile(&staleness, share);
        let figures = Figures {
            nodes: self.nodes,
            keys: self.keys,
            updates: self.updates,
            staleness_s_median: at(0.5),
            staleness_s_p99: at(0.99),
            staleness_s_max: at(1.0),
            bytes_per_node_s: busy,
            idle_bytes_per_node_s: idle,
        };
        let points = (1..=100).map(|percent| (at(f64::from(percent) / 100.0), f64::from(percent)));
        let label = "readers with the new value, percent";
        Outcome::new(figures, Curve { label, points: points.collect() })
    }

    /// Returns a cluster in which all nodes hold all keys, which were set within a second.
    fn settled_cluster(&self, seed: u64) -> Result<Sim, Error> {
        let Self { nodes, keys, conditions, .. } = *self;
        let lossless = Conditions { loss: 0.0, ..conditions };
        let config = conditions.config();
        let total_keys = self.total_keys();
        let mut sim_config = lossless.sim(seed, nodes);
        sim_config.checks &= nodes * total_keys <= MAX_CHECKED_PAIRS;
        let reader = move |_: &mut Cx<'_>| Reader { total_keys, read: Vec::new() };
        let unjoined = Sim::with_apps(nodes, sim_config, &config, reader);
        let mut sim = lossless.settle(unjoined)?;
        let pause = Duration::from_secs(1) / (nodes as u32 * keys);
        for number in 0..nodes * keys as usize {
            set(&mut sim, number % nodes, number / nodes, INITIAL_NUMBER)?;
            sim.run_for(pause);
        }
        wait_until_equal(&mut sim)?;
        Ok(sim)
    }

    /// Returns the number of keys in the cluster.
    fn total_keys(&self) -> usize {
        self.nodes * self.keys as usize
    }

    /// Changes one key after another, and records the time of each change in `written`.
    fn change(&self, sim: &mut Sim, written: &mut Vec<Instant>) -> Result<(), Error> {
        let begin = sim.now();
        let count = self.updates * SPAN.as_secs() as u32;
        for number in 0..count {
            sim.run_to(begin + SPAN * number / count);
            let key = number as usize % self.total_keys();
            written.push(sim.now());
            set(sim, key % self.nodes, key / self.nodes, number)?;
        }
        sim.run_to(begin + SPAN);
        Ok(())
    }

    /// Returns the bytes per node and second that are sent during `act`, which must take [`SPAN`].
    fn traffic(
        &self,
        sim: &mut Sim,
        act: impl FnOnce(&mut Sim) -> Result<(), Error>,
    ) -> Result<f64, Error> {
        let before = sim.total_traffic();
        act(sim)?;
        let sent = sim.total_traffic() - before;
        Ok(sent.bytes() as f64 / self.nodes as f64 / SPAN.as_secs_f64())
    }
}

/// The number in the first value of each key.
const INITIAL_NUMBER: u32 = u32::MAX;

/// Sets a key to a value with this number.
fn set(sim: &mut Sim, owner: usize, key: usize, number: u32) -> Result<(), Error> {
    let mut value = [0; VALUE];
    value[..4].copy_from_slice(&number.to_le_bytes());
    let key = format!("state/{key}");
    sim.command(owner, |node, now| node.set_key(now, Scope::Own, key.as_bytes(), &value, None))
        .map_err(|error| error.to_string())
}

/// Runs until all nodes have equal keys.
fn wait_until_equal(sim: &mut Sim) -> Result<(), Error> {
    const LIMIT: usize = 300;
    for _ in 0..LIMIT {
        sim.run_for(Duration::from_secs(1));
        let first = sim.node(0).keys().fingerprint();
        if sim.present().all(|node| sim.node(node).keys().fingerprint() == first) {
            return Ok(());
        }
    }
    Err(format!("{LIMIT} s after the last change some nodes still have other keys"))
}

/// Returns the seconds from each change until each other node read it, or a later change of its key.
fn staleness(sim: &Sim, written: &[Instant]) -> Result<Vec<f64>, Error> {
    let mut staleness = Vec::with_capacity(written.len() * sim.len());
    for (node, reader) in sim.apps::<Reader>() {
        let own = |number: usize| number % reader.total_keys % sim.len() == node;
        for (number, &at) in written.iter().enumerate().filter(|(number, _)| !own(*number)) {
            let read = reader.read.get(number).copied().flatten();
            let read = read.ok_or_else(|| format!("node {node} never read change {number}"))?;
            staleness.push(read.saturating_duration_since(at).as_secs_f64());
        }
    }
    Ok(staleness)
}

/// A node that reads each key as soon as it changes.
struct Reader {
    /// Number of keys in the cluster. Changes whose numbers differ by a multiple of it affect the same key.
    total_keys: usize,
    /// For each change, when the node first read it or a later change of its key.
    read: Vec<Option<Instant>>,
}

impl App for Reader {
    fn on_event(&mut self, cx: &mut Cx<'_>, event: &Event<u32>) {
        let Event::Key(KeyEvent::Changed { owner: Some(owner), key }) = event else { return };
        let Some(value) = cx.node().keys().get(owner, key) else { return };
        let Some(&number) = value.value.first_chunk() else { return };
        let number = u32::from_le_bytes(number);
        if number == INITIAL_NUMBER {
            return;
        }
        let number = number as usize;
        if self.read.len() <= number {
            self.read.resize(number + 1, None);
        }
        for earlier in (0..=number).rev().step_by(self.total_keys) {
            if self.read[earlier].is_some() {
                break;
            }
            self.read[earlier] = Some(cx.now());
        }
    }
}
