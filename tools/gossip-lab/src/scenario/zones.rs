//! Cross-zone traffic, and the accuracy of RTT estimates.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::{Args, value_parser};
use gossip_sim::raw::Random;
use gossip_sim::{Latency, PacketTap, Place, Sim};
use serde::Serialize;

use super::listener::{self, Listener};
use super::statistics::quantile;
use super::tally::Tally;
use super::{Conditions, Error, Outcome, nodes};
use crate::wire::{self, kind};

/// Publishes 64-byte messages from random nodes, which are assigned to zones round-robin. In addition to the base
/// latency, a packet takes 1 ms to another zone in its region and 20 to 80 ms to another region.
#[derive(Clone, Copy, Debug, Args)]
pub struct Zones {
    /// Number of nodes.
    #[arg(long, default_value_t = 1_000, value_parser = nodes)]
    pub nodes: usize,
    /// Number of zones.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u16).range(1..=1_024))]
    pub zones: u16,
    /// Number of regions. Zones are assigned to them round-robin. Default: one region per zone.
    #[arg(long, value_parser = value_parser!(u16).range(1..=1_024))]
    pub regions: Option<u16>,
    /// Number of messages.
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..=10_000))]
    pub messages: u32,
    /// Interval between messages in milliseconds.
    #[arg(long, default_value_t = 2_000, value_parser = value_parser!(u64).range(..=60_000))]
    pub pause: u64,
    /// The network within a zone.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// The random stream that chooses publishers and pairs.
const STREAM: u64 = u64::MAX;

/// Number of member pairs whose RTT a third member estimates.
const PAIRS: usize = 10_000;

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    zones: u16,
    regions: u16,
    /// Copies of a message that arrive from another zone.
    crossing: f64,
    plain_crossing: f64,
    /// Seconds until the last node has the slowest message.
    all_s: f64,
    plain_all_s: f64,
    /// Deliveries that are still missing five seconds after the last message.
    missed: usize,
    /// Relative error of `rtt` against the network's mean RTT: the median and the 90th percentile.
    rtt_error: f64,
    rtt_error_p90: f64,
}

impl Zones {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let (plain_crossing, plain) = self.publish(&mut self.cluster(seed, false)?, seed)?;
        let mut sim = self.cluster(seed, true)?;
        let errors = self.errors(&sim, seed);
        let (crossing, mut tally) = self.publish(&mut sim, seed)?;
        let figures = Figures {
            nodes: self.nodes,
            zones: self.zones,
            regions: self.regions(),
            crossing,
            plain_crossing,
            all_s: tally.delay(1.0),
            plain_all_s: plain.delay(1.0),
            missed: tally.missed,
            rtt_error: quantile(&errors, 0.5),
            rtt_error_p90: quantile(&errors, 0.9),
        };
        Outcome::new(figures, tally.curve())
    }

    fn regions(&self) -> u16 {
        self.regions.unwrap_or(self.zones).min(self.zones)
    }

    /// Returns the region and the zone of a node.
    fn place(&self, node: usize) -> (usize, usize) {
        let zone = node % usize::from(self.zones);
        (zone % usize::from(self.regions()), zone)
    }

    /// Returns the extra one-way delay between two nodes. The delays between regions follow no geometry, as with
    /// detours.
    fn distance(&self, from: usize, to: usize) -> Duration {
        let [(one, here), (other, there)] = [from, to].map(|node| self.place(node));
        let far = 20 + (one.min(other) * 37 + one.max(other) * 23) % 61;
        match (one == other, here == there) {
            (true, true) => Duration::ZERO,
            (true, false) => Duration::from_millis(1),
            (false, _) => Duration::from_millis(far as u64),
        }
    }

    fn cluster(&self, seed: u64, is_tagged: bool) -> Result<Sim, Error> {
        let this = *self;
        let conditions = self.conditions;
        let sim_config = Conditions { loss: 0.0, ..conditions }.sim(seed, self.nodes);
        let mut sim = Sim::with_apps(self.nodes, sim_config, &conditions.config(), Listener::new);
        sim.set_distances(move |from, to| this.distance(from, to));
        if is_tagged {
            for index in 0..self.nodes {
                let (region, zone) = self.place(index);
                let path = format!("region-{region}/{zone}");
                let tagged = sim.command(index, |node, now| node.set_tag(now, "zone", &path));
                tagged.map_err(|error| error.to_string())?;
            }
        }
        let mut sim = conditions.settle(sim)?;
        sim.run_for(conditions.config().detector.probe_interval * 20);
        Ok(sim)
    }

    /// Returns the cross-zone copies per message, and the deliveries.
    fn publish(&self, sim: &mut Sim, seed: u64) -> Result<(f64, Tally), Error> {
        let this = *self;
        let crossing = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&crossing);
        let mut senders = HashMap::new();
        sim.tap(move |PacketTap { node, place, bytes, .. }: PacketTap<'_>| {
            let sender = wire::sender(bytes);
            if place == Place::Departure {
                senders.insert(sender.to_vec(), node);
            } else if senders.get(sender).is_some_and(|from| this.place(*from) != this.place(node))
            {
                let copies = wire::messages(bytes).filter(|it| it.kind == kind::COPY);
                counter.fetch_add(copies.count() as u64, Ordering::Relaxed);
            }
        });
        let mut random = Random::new(seed, STREAM);
        let mut sent = Vec::new();
        for number in 0..self.messages as usize {
            let sender = listener::draw(sim, &mut random);
            sent.push(listener::publish(sim, sender, number)?);
            sim.run_for(Duration::from_millis(self.pause));
        }
        sim.run_for(Duration::from_secs(5));
        let survivors: Vec<usize> = sim.present().collect();
        let tally = Tally::new(sim, &survivors, &sent)?;
        Ok((crossing.load(Ordering::Relaxed) as f64 / f64::from(self.messages), tally))
    }

    /// Returns the errors of the RTTs that random nodes estimate for random pairs.
    fn errors(&self, sim: &Sim, seed: u64) -> Vec<f64> {
        let latency = match self.conditions.latency {
            Latency::Uniform { min, max } => (min + max) / 2,
            Latency::Constant(usual) | Latency::LogNormal { median: usual, .. } => usual,
        };
        let mut random = Random::new(seed, STREAM);
        let error = |_| {
            let observer = listener::draw(sim, &mut random);
            let one = listener::draw(sim, &mut random);
            let other = listener::draw_other(sim, one, &mut random);
            let actual = 2.0 * (latency + self.distance(one, other)).as_secs_f64().max(1e-6);
            let estimate = sim.node(observer).rtt(&sim.id(one), &sim.id(other));
            estimate.map_or(1.0, |estimate| (estimate.as_secs_f64() - actual).abs() / actual)
        };
        (0..PAIRS).map(error).collect()
    }
}
