//! The distribution of failure detection times over many crashes.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clap::{Args, value_parser};
use gossip_core::{Config, Epoch, Instant};
use serde::Serialize;

use super::statistics::{mean, quantile};
use super::{Conditions, Curve, Error, Outcome, Samples, nodes, percent, seconds_or_timeout};
use crate::wire::{self, kind};
use gossip_sim::raw::Random;
use gossip_sim::{LoggedEvent, PacketTap, Place, Sim, local};

/// Crashes many nodes, a few at a time, and restarts them. Measures the time until a crashed node is first probed, and
/// until all nodes have marked it as dead. Nodes that crash together do not monitor each other, so the crashes are
/// independent.
#[derive(Clone, Copy, Debug, Args)]
pub struct Detect {
    /// Number of nodes.
    #[arg(long, default_value_t = 1_000, value_parser = nodes)]
    pub nodes: usize,
    /// Number of crashes.
    #[arg(long, default_value_t = 2_000, value_parser = value_parser!(u32).range(1..))]
    pub crashes: u32,
    /// Percentage of nodes replaced per minute. Half of them leave and half crash. These crashes are not measured.
    #[arg(long, default_value_t = 0.0, value_parser = percent)]
    pub churn: f64,
    /// The network after the cluster has converged.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// Time without faults after the victims have restarted.
const SETTLE: Duration = Duration::from_secs(10);

/// Time within which every node must detect a crash.
const LIMIT: Duration = Duration::from_mins(5);

/// The names of the samples. Pings are measured in probe intervals, and the rest in seconds.
const PINGS: &str = "the first ping";
const DEATHS: &str = "the first verdict";
const KNOWN: &str = "all know";

/// A random stream that no node uses.
const STREAM: u64 = u64::MAX - 1;

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    crashes: u32,
    churn_percent_per_minute: f64,
    #[serde(flatten)]
    pooled: Pooled,
}

/// Figures computed from the samples of all trials.
#[derive(Serialize)]
pub(super) struct Pooled {
    /// Time from a crash until the first ping reaches the host.
    first_ping_intervals_mean: f64,
    first_ping_intervals_p999: f64,
    /// Time from a crash until the first report of the death, and until no node lists it as live.
    first_death_s_median: f64,
    all_know_s_median: f64,
    all_know_s_max: f64,
}

impl Pooled {
    pub(super) fn new(samples: &Samples) -> Self {
        let [pings, deaths, known] =
            [PINGS, DEATHS, KNOWN].map(|name| samples.get(name).map_or(&[][..], Vec::as_slice));
        Self {
            first_ping_intervals_mean: mean(pings),
            first_ping_intervals_p999: quantile(pings, 0.999),
            first_death_s_median: quantile(deaths, 0.5),
            all_know_s_median: quantile(known, 0.5),
            all_know_s_max: quantile(known, 1.0),
        }
    }
}

/// Observations on the wire.
#[derive(Default)]
struct WireStats {
    /// Nodes by short id.
    nodes_by_short_id: HashMap<[u8; 4], usize>,
    /// Pairs of nodes that pinged each other while there was no fault.
    pairs: BTreeSet<(usize, usize)>,
    /// Time of the first ping to each crashed node.
    first: HashMap<usize, Instant>,
}

impl WireStats {
    fn datagram(&mut self, packet: PacketTap<'_>) {
        let PacketTap { at, node, place, bytes } = packet;
        let name = wire::sender(bytes).try_into().unwrap_or_default();
        if place == Place::Departure {
            self.nodes_by_short_id.insert(name, node);
            return;
        }
        if !wire::messages(bytes).any(|message| message.kind == kind::PING) {
            return;
        }
        if place == Place::NobodyThere {
            self.first.entry(node).or_insert(at);
        } else if let Some(&from) = self.nodes_by_short_id.get(&name) {
            self.pairs.insert((from, node));
        }
    }
}

/// A cluster under churn.
struct Run {
    sim: Sim,
    config: Config,
    random: Random,
    wire_stats: Arc<Mutex<WireStats>>,
    /// Time between two replacements, and time of the next.
    churn_interval: Option<Duration>,
    next: Instant,
    replaced: usize,
}

impl Detect {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, crashes, churn, .. } = *self;
        let mut run = Run::new(self, seed)?;
        let mut samples = Samples::new();
        let mut left = crashes as usize;
        // The victims restart with this epoch, which must exceed their previous one.
        for epoch in 2.. {
            if left == 0 {
                break;
            }
            let victims = run.victims(left.min((nodes / 100).max(1)));
            left -= victims.len();
            run.crash(&victims, &mut samples)?;
            for &victim in &victims {
                let seed_node = run.draw_known_node();
                run.sim.restart_with(victim, Epoch::new(epoch).unwrap_or_default());
                run.sim.join(victim, [seed_node]);
            }
            run.settle();
        }
        let mut pings = samples[PINGS].clone();
        pings.sort_unstable_by(f64::total_cmp);
        let interval = run.config.detector.probe_interval.as_secs_f64();
        let share =
            |(rank, ping)| (ping * interval, 100.0 * (rank + 1) as f64 / f64::from(crashes));
        let points = pings.into_iter().enumerate().map(share).collect();
        let pooled = Pooled::new(&samples);
        let figures = Figures { nodes, crashes, churn_percent_per_minute: churn, pooled };
        let curve = Curve { label: "crashes that have met a ping, %", points };
        Ok(Outcome { samples, ..Outcome::new(figures, curve)? })
    }
}

impl Run {
    fn new(detect: &Detect, seed: u64) -> Result<Self, Error> {
        let Detect { nodes, churn, conditions, .. } = *detect;
        let config = conditions.config();
        let sim = conditions.settled_cluster(seed, nodes, &config)?;
        let wire_stats = Arc::new(Mutex::new(WireStats::default()));
        // The seconds per replacement: 60 / (churn / 100 * nodes).
        let churn_interval =
            (churn > 0.0).then(|| Duration::from_secs_f64(6e3 / churn / nodes as f64));
        let random = Random::new(seed, STREAM);
        let next = sim.now() + churn_interval.unwrap_or_default();
        let mut run = Self { sim, config, random, wire_stats, churn_interval, next, replaced: 0 };
        let tap = Arc::clone(&run.wire_stats);
        run.sim.tap(move |packet| lock(&tap).datagram(packet));
        run.sim.record(|logged| logged.failed().is_some());
        run.settle();
        Ok(run)
    }

    /// Returns a random node that at least 98% of the nodes list as live.
    fn draw_known_node(&mut self) -> usize {
        let enough = self.sim.present().count() * 49 / 50;
        let known = self.sim.present().filter(|&index| self.sim.listed_by(index) >= enough);
        let known: Vec<usize> = known.collect();
        let any = self.random.below(known.len() as u64) as usize;
        known.get(any).copied().unwrap_or_default()
    }

    /// Returns up to `count` nodes, none of which monitors another.
    fn victims(&mut self, count: usize) -> Vec<usize> {
        let mut victims = vec![self.draw_known_node()];
        for _ in 0..10 * count {
            let other = self.draw_known_node();
            let wire_stats = lock(&self.wire_stats);
            let monitors = |a, b| a == b || wire_stats.pairs.contains(&(a, b));
            let is_independent =
                victims.iter().all(|&v| !monitors(v, other) && !monitors(other, v));
            if is_independent && victims.len() < count {
                victims.push(other);
            }
        }
        victims
    }

    /// Crashes the victims together, at a random moment.
    fn crash(&mut self, victims: &[usize], samples: &mut Samples) -> Result<(), Error> {
        let phase = self.random.below(self.config.detector.probe_interval.as_micros() as u64);
        self.run_until(Duration::from_micros(phase), |_| false);
        lock(&self.wire_stats).first.clear();
        self.sim.take_log();
        let begin = self.sim.now();
        for &victim in victims {
            self.sim.crash(victim);
        }
        let mut known = vec![None; victims.len()];
        self.run_until(LIMIT, |sim| {
            for (known, &victim) in known.iter_mut().zip(victims) {
                if known.is_none() && sim.listed_by(victim) == 0 {
                    *known = Some(sim.now());
                }
            }
            known.iter().all(Option::is_some)
        });
        let deaths = self.sim.take_log();
        let wire_stats = lock(&self.wire_stats);
        for (known, &victim) in known.iter().zip(victims) {
            let id = self.sim.id(victim);
            let is_death =
                |logged: &&LoggedEvent| logged.failed().is_some_and(|member| member.id() == id);
            let death = deaths.iter().find(is_death).map(|logged| logged.at);
            let ping = wire_stats.first.get(&victim).copied();
            let took = |at: Option<Instant>, what| {
                seconds_or_timeout(at.map(|at| at.saturating_duration_since(begin)), what)
            };
            let mut push = |name, number| samples.entry(name).or_default().push(number);
            push(PINGS, took(ping, PINGS)? / self.config.detector.probe_interval.as_secs_f64());
            push(DEATHS, took(death, DEATHS)?);
            push(KNOWN, took(*known, KNOWN)?);
        }
        Ok(())
    }

    /// Runs without faults, to learn which nodes monitor each other.
    fn settle(&mut self) {
        lock(&self.wire_stats).pairs.clear();
        self.run_until(SETTLE, |_| false);
    }

    /// Runs with churn until a condition holds.
    fn run_until(&mut self, limit: Duration, mut condition: impl FnMut(&Sim) -> bool) {
        let end = self.sim.now() + limit;
        loop {
            let until = if self.churn_interval.is_some() { self.next.min(end) } else { end };
            let pause = until.saturating_duration_since(self.sim.now());
            if self.sim.run_until(pause, &mut condition).is_some() || self.sim.now() >= end {
                return;
            }
            self.replace();
        }
    }

    /// Replaces a node by a new one.
    fn replace(&mut self) {
        let gone = self.draw_known_node();
        if self.replaced.is_multiple_of(2) {
            self.sim.leave(gone);
        } else {
            self.sim.crash(gone);
        }
        self.replaced += 1;
        self.next = self.next + self.churn_interval.unwrap_or_default();
        let index = self.sim.add(local(self.sim.len()), self.config.clone());
        let seeds = [self.draw_known_node(), self.draw_known_node()];
        self.sim.join(index, seeds);
    }
}

fn lock(wire_stats: &Mutex<WireStats>) -> MutexGuard<'_, WireStats> {
    wire_stats.lock().unwrap_or_else(PoisonError::into_inner)
}
