//! Latency and delivery pauses in a steady stream of messages.

use std::time::Duration;

use clap::Args;
use gossip_core::Instant;
use serde::Serialize;

use super::listener::{self, Listener, Published};
use super::meter::{Cost, Meter};
use super::statistics::quantile;
use super::tally::{Span, Tally};
use super::{Conditions, Error, Outcome, nodes, probability};
use gossip_sim::raw::Random;
use gossip_sim::{Sim, local};

/// Publishes ordered 64-byte messages at a constant rate.
#[derive(Clone, Copy, Debug, Args)]
pub struct Stream {
    /// Number of nodes.
    #[arg(long, default_value_t = 1_000, value_parser = nodes)]
    pub nodes: usize,
    /// Total messages per second.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub rate: u32,
    /// Duration of the stream in seconds.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=3_600))]
    pub seconds: u32,
    /// Publish each message from a random node instead of a single publisher.
    #[arg(long)]
    pub random_senders: bool,
    /// Fraction of nodes that crash halfway through, 0 to 1. A single publisher never crashes.
    #[arg(long, default_value_t = 0.0, value_parser = probability)]
    pub crash: f64,
    /// Fraction of nodes that crash and are replaced each minute, 0 to 1. A single publisher never crashes.
    #[arg(long, default_value_t = 0.0, value_parser = probability, conflicts_with = "crash")]
    pub churn: f64,
    /// The network during the messages.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// The random stream that chooses publishers and victims.
const STREAM: u64 = u64::MAX;

/// Time for the last messages to arrive.
const DRAIN_TIME: Duration = Duration::from_secs(10);

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    rate: u32,
    messages: usize,
    /// Seconds from a message until another node reports it, over all messages and nodes.
    delay_s_median: f64,
    delay_s_p99: f64,
    delay_s_max: f64,
    /// The longest time for which a node reports nothing, after the crash if there is one: the median over nodes, and
    /// the maximum.
    pause_s_median: f64,
    pause_s_max: f64,
    /// Messages that a node did not report although another node did. These four counts cover only the nodes that run
    /// for the whole stream.
    missed: usize,
    duplicates: usize,
    out_of_order: usize,
    gaps: usize,
    /// Copies sent per message and node.
    copies: f64,
    /// Datagrams sent per message and node, excluding probes.
    datagrams: f64,
    /// The bytes of those datagrams, including IPv4 and UDP headers.
    bytes: f64,
    /// Bytes per node and second that message summaries add to pings and acks.
    summary_bytes_per_s: f64,
}

/// The state of a run.
struct Running<'a> {
    options: &'a Stream,
    sim: Sim,
    random: Random,
    /// The single publisher. This node never crashes, even with random publishers.
    sender: usize,
    /// The nodes that have run since the first message.
    survivors: Vec<usize>,
    sent: Vec<Published>,
    /// The number of running nodes, summed over all messages.
    receivers: usize,
}

impl Stream {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, conditions, .. } = *self;
        let sim = listener::cluster(conditions, seed, nodes, &conditions.config())?;
        let mut random = Random::new(seed, STREAM);
        let sender = listener::draw(&sim, &mut random);
        let survivors = (0..nodes).collect();
        Running { options: self, sim, random, sender, survivors, sent: Vec::new(), receivers: 0 }
            .run()
    }

    fn span(&self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }
}

impl Running<'_> {
    fn run(mut self) -> Result<Outcome, Error> {
        let begin = self.sim.now();
        let meter = Meter::set(&mut self.sim);
        let crash = self.publish_all(begin)?;
        let end = self.sim.now();
        self.sim.run_for(DRAIN_TIME);
        let cost = meter.read(&mut self.sim);
        let has_survived = |node: &usize| self.sim.app::<Listener>(*node).is_some();
        self.survivors.retain(has_survived);
        let span = Span { begin: crash, end };
        let mut tally = Tally::new(&self.sim, &self.survivors, &self.sent, span)?;
        let figures = self.figures(&tally, cost);
        Outcome::new(figures, tally.curve())
    }

    /// Publishes all messages. Returns when nodes crashed, or else when the stream began.
    fn publish_all(&mut self, begin: Instant) -> Result<Instant, Error> {
        let Stream { rate, seconds, nodes, crash, churn, .. } = *self.options;
        let count = (rate * seconds) as usize;
        let mut crashed = begin;
        let mut replaced = 0;
        let churn_interval = 60.0 / (churn * nodes as f64);
        for number in 0..count {
            self.sim.run_to(begin + self.options.span() * number as u32 / count as u32);
            if crash > 0.0 && number == count / 2 {
                listener::crash(&mut self.sim, crash, self.sender, &mut self.random);
                crashed = self.sim.now();
            }
            let passed = self.sim.now().saturating_duration_since(begin).as_secs_f64();
            if passed > churn_interval * f64::from(replaced + 1) {
                self.replace()?;
                replaced += 1;
            }
            let sender = if self.options.random_senders {
                listener::draw(&self.sim, &mut self.random)
            } else {
                self.sender
            };
            self.sent.push(listener::publish(&mut self.sim, sender, number)?);
            self.receivers += self.sim.present().count();
        }
        self.sim.run_to(begin + self.options.span());
        Ok(crashed)
    }

    /// Replaces a node by a new one.
    fn replace(&mut self) -> Result<(), Error> {
        let Self { sim, random, sender, .. } = self;
        let gone = listener::draw_other(sim, *sender, random);
        sim.crash(gone);
        let index = sim.add(local(sim.len()), self.options.conditions.config());
        let seed = listener::draw_other(sim, index, random);
        sim.join(index, [seed]);
        Ok(())
    }

    fn figures(&self, tally: &Tally, cost: Cost) -> Figures {
        let Stream { nodes, rate, .. } = *self.options;
        let per_message = |total: u64| total as f64 / self.receivers as f64;
        let per_node = cost.summary_bytes as f64 * self.sent.len() as f64 / self.receivers as f64;
        Figures {
            nodes,
            rate,
            messages: self.sent.len(),
            delay_s_median: tally.delay(0.5),
            delay_s_p99: tally.delay(0.99),
            delay_s_max: tally.delay(1.0),
            pause_s_median: quantile(&tally.pauses, 0.5),
            pause_s_max: quantile(&tally.pauses, 1.0),
            missed: tally.missed,
            duplicates: tally.duplicates,
            out_of_order: tally.out_of_order,
            gaps: tally.gaps,
            copies: per_message(cost.copies),
            datagrams: per_message(cost.datagrams),
            bytes: per_message(cost.bytes),
            summary_bytes_per_s: per_node / (self.options.span() + DRAIN_TIME).as_secs_f64(),
        }
    }
}
