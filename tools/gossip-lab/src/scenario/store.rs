//! Replication of a very large key-value store to a new node.

use std::time::{Duration, Instant as Clock};

use clap::Args;
use gossip_core::{Config, Scope};
use serde::Serialize;

use super::statistics::quantile;
use super::{Conditions, Curve, Error, Outcome, run_and_sample, seconds_or_timeout};
use gossip_sim::{Sim, SimConfig, local};

/// Fills one node with keys, then joins a second node that replicates them. Also times the first node's API calls.
#[derive(Clone, Copy, Debug, Args)]
pub struct Store {
    /// Number of keys.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..=MAX_KEYS))]
    pub keys: u32,
    /// The network.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// The most keys that one member may own.
const MAX_KEYS: i64 = 1 << 20;

/// Time between two keys.
const WRITE_INTERVAL: Duration = Duration::from_micros(3);

/// Number of final writes that are timed for `one_more_us`.
const TIMED_KEYS: usize = 1_000;

/// The figures. `joined_s` is virtual time, and the other times are wall-clock times.
#[derive(Serialize)]
struct Figures {
    keys: u32,
    /// Seconds in which the node sets all keys.
    fill_s: f64,
    /// Median microseconds of a call that sets one more key.
    one_more_us: f64,
    /// Milliseconds of the longest call that sets a key, or that handles one input and its outputs during the join.
    longest_pause_ms: f64,
    /// Seconds until the joiner has all keys.
    joined_s: f64,
    /// Bytes that both nodes sent until then, per key.
    bytes_per_key: f64,
    /// Deaths that either node declared, and probes without an ack.
    deaths: u64,
    missed_probes: u64,
}

impl Store {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let config = self.conditions.config().with(|config| {
            config.keys.max = 2 * MAX_KEYS as u32;
            config.keys.max_per_member = MAX_KEYS as u32;
            config.keys.max_bytes_per_member = config.keys.max_bytes;
        });
        let sim_config = SimConfig { checks: false, ..self.conditions.sim(seed, 2) };
        let mut sim = Sim::new(sim_config);
        sim.add(local(0), config.clone());
        let begin = Clock::now();
        let calls = self.fill(&mut sim)?;
        let fill_s = begin.elapsed().as_secs_f64();
        let (joined_s, longest_input, curve) = join(&mut sim, config)?;
        let longest = calls.iter().copied().fold(longest_input, f64::max);
        let mut last = calls[calls.len().saturating_sub(TIMED_KEYS)..].to_vec();
        last.sort_by(f64::total_cmp);
        let stats = [0, 1].map(|node| sim.node(node).stats().detector);
        let figures = Figures {
            keys: self.keys,
            fill_s,
            one_more_us: 1e6 * quantile(&last, 0.5),
            longest_pause_ms: 1e3 * longest,
            joined_s,
            bytes_per_key: sim.total_traffic().bytes() as f64 / f64::from(self.keys),
            deaths: stats.iter().map(|stats| stats.deaths_declared).sum(),
            missed_probes: stats.iter().map(|stats| stats.probes_failed).sum(),
        };
        Outcome::new(figures, curve)
    }

    /// Sets all keys. Returns the seconds of each call.
    fn fill(&self, sim: &mut Sim) -> Result<Vec<f64>, Error> {
        let mut calls = Vec::with_capacity(self.keys as usize);
        for number in 0..self.keys {
            let key = format!("store/{number}");
            let set = sim.command(0, |node, now| {
                let begin = Clock::now();
                let set =
                    node.set_key(now, Scope::Own, key.as_bytes(), &number.to_le_bytes(), None);
                calls.push(begin.elapsed().as_secs_f64());
                set
            });
            set.map_err(|error| error.to_string())?;
            sim.run_for(WRITE_INTERVAL);
        }
        Ok(calls)
    }
}

/// Joins another node. Returns the seconds until it has all keys, the seconds that the slowest input took, and the
/// curve of its key count.
fn join(sim: &mut Sim, config: Config) -> Result<(f64, f64, Curve), Error> {
    let joiner = sim.add(local(1), config);
    sim.join(joiner, [0]);
    let mut longest = 0.0;
    let mut last = Clock::now();
    let limit = Duration::from_mins(10);
    let label = "keys of the joiner";
    let held = |sim: &Sim| sim.node(joiner).stats().keys.learned as f64;
    let (took, curve) = run_and_sample(sim, limit, label, held, |sim| {
        longest = f64::max(longest, last.elapsed().as_secs_f64());
        last = Clock::now();
        sim.node(joiner).keys().fingerprint() == sim.node(0).keys().fingerprint()
    });
    Ok((seconds_or_timeout(took, "the joiner has all keys")?, longest, curve))
}
