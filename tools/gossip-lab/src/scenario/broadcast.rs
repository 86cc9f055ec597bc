//! Broadcast latency and traffic.

use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::listener::{self, Published};
use super::meter::{Cost, Meter};
use super::tally::Tally;
use super::{Conditions, Error, Outcome, nodes, probability};
use gossip_sim::raw::Random;
use gossip_sim::{Sim, local};

/// Publishes a 64-byte message from a random node every five seconds.
///
/// A publisher's first message is measured like any other.
#[derive(Clone, Copy, Debug, Args)]
pub struct Broadcast {
    /// Number of nodes.
    #[arg(long, default_value_t = 1_000, value_parser = nodes)]
    pub nodes: usize,
    /// Number of messages.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub messages: u32,
    /// Fraction of nodes that crash just before the message, 0 to 1. Only one message is published, because the
    /// survivors would detect the crash before a second one.
    #[arg(long, default_value_t = 0.0, value_parser = probability, conflicts_with = "messages")]
    pub crash: f64,
    /// Number of extra nodes that join within one second. A single message is published halfway through.
    #[arg(long, default_value_t = 0, conflicts_with_all = ["messages", "crash"])]
    pub join: usize,
    /// The network during the messages.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// The random stream that chooses publishers and victims.
const STREAM: u64 = u64::MAX;

/// Time between two messages.
const MESSAGE_INTERVAL: Duration = Duration::from_secs(5);

/// Time within which all extra nodes join.
const JOIN_PERIOD: Duration = Duration::from_secs(1);

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    messages: usize,
    /// Copies sent per message and surviving node.
    copies: f64,
    /// Datagrams sent per message and surviving node, excluding probes.
    datagrams: f64,
    /// The bytes of those datagrams, including IPv4 and UDP headers.
    bytes: f64,
    /// Bytes per node and second that message summaries add to pings and acks.
    summary_bytes_per_s: f64,
    /// The most hops to any node.
    last_hop_max: u8,
    /// Latency in seconds: the median, the p99 and the maximum of the deliveries within five seconds.
    median_s: f64,
    p99_s: f64,
    all_s: f64,
    /// Deliveries to surviving nodes that are still missing after five seconds.
    missed: usize,
}

impl Broadcast {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, crash, join, conditions, .. } = *self;
        let mut sim = listener::cluster(conditions, seed, nodes, &conditions.config())?;
        let mut random = Random::new(seed, STREAM);
        let meter = Meter::set(&mut sim);
        let sent = if join > 0 {
            vec![self.publish_during_join(&mut sim, &mut random)?]
        } else if crash > 0.0 {
            let sender = listener::draw(&sim, &mut random);
            listener::crash(&mut sim, crash, sender, &mut random);
            vec![listener::publish(&mut sim, sender, 0)?]
        } else {
            self.publish_all(&mut sim, &mut random)?
        };
        sim.run_for(MESSAGE_INTERVAL);
        let cost = meter.read(&mut sim);
        let survivors: Vec<usize> = sim.present().collect();
        let mut tally = Tally::new(&sim, &survivors, &sent)?;
        let figures = self.figures(&tally, cost, survivors.len(), sent.len());
        Outcome::new(figures, tally.curve())
    }

    fn publish_all(&self, sim: &mut Sim, random: &mut Random) -> Result<Vec<Published>, Error> {
        let mut sent = Vec::new();
        for number in 0..self.messages as usize {
            if number > 0 {
                sim.run_for(MESSAGE_INTERVAL);
            }
            let sender = listener::draw(sim, random);
            sent.push(listener::publish(sim, sender, number)?);
        }
        Ok(sent)
    }

    fn publish_during_join(&self, sim: &mut Sim, random: &mut Random) -> Result<Published, Error> {
        let Self { nodes, join, conditions, .. } = *self;
        let begin = sim.now();
        let sender = listener::draw(sim, random);
        for index in nodes..nodes + join {
            sim.add(local(index), conditions.config());
        }
        let mut sent = None;
        for number in 0..join {
            sim.run_to(begin + JOIN_PERIOD * number as u32 / join as u32);
            if number == join / 2 {
                sent = Some(listener::publish(sim, sender, 0)?);
            }
            let seed = random.below(nodes as u64) as usize;
            sim.join(nodes + number, [seed]);
        }
        sent.ok_or_else(|| "no node joined".into())
    }

    fn figures(&self, tally: &Tally, cost: Cost, receivers: usize, messages: usize) -> Figures {
        let pairs = receivers * messages;
        let per_message = |total: u64| total as f64 / pairs as f64;
        Figures {
            nodes: self.nodes,
            messages,
            copies: per_message(cost.copies),
            datagrams: per_message(cost.datagrams),
            bytes: per_message(cost.bytes),
            summary_bytes_per_s: per_message(cost.summary_bytes) / MESSAGE_INTERVAL.as_secs_f64(),
            last_hop_max: tally.last_hop,
            median_s: tally.delay(0.5),
            p99_s: tally.delay(0.99),
            all_s: tally.delay(1.0),
            missed: tally.missed,
        }
    }
}
