//! Anti-entropy between two nodes with large member lists.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use clap::Args;
use gossip_core::{Config, Instant, NodeId};
use serde::Serialize;

use super::{Curve, Error, Outcome, probability, seconds_or_timeout};
use crate::wire::{self, kind};
use gossip_sim::{Latency, Network, PacketTap, Place, Sim, SimConfig};
use testkit::forge::{Forge, LEFT, NOT_A_RUMOR, Record};

/// Reconciles two large member lists using only datagrams.
#[derive(Clone, Copy, Debug, Args)]
pub struct Reconcile {
    /// Number of records on each node, 2 to 100,000.
    #[arg(long, default_value_t = 10_000, value_parser = records)]
    pub records: u32,
    /// Number of records that differ. The newer version alternates between the two nodes.
    #[arg(long, default_value_t = 10)]
    pub different: u32,
    /// Packet loss probability, 0 to 1.
    #[arg(long, default_value_t = 0.0, value_parser = probability)]
    pub loss: f64,
}

/// The one-way latency, by which the elapsed time is converted to round trips.
const LATENCY: Duration = Duration::from_millis(1);

/// The figures. Traffic counts from the first datagram with roots until the lists are equal. It covers whole datagrams
/// of both nodes, including probes but excluding the records.
#[derive(Serialize)]
struct Figures {
    records: u32,
    different: u32,
    bytes: u64,
    datagrams: u64,
    /// Round trips from the start of the sync until the lists are equal.
    round_trips: f64,
    /// Bytes of the records themselves.
    record_bytes: u64,
    /// Seconds from the first difference until the lists are equal.
    equal_s: f64,
}

#[derive(Default)]
struct WireStats {
    noticed: bool,
    bytes: u64,
    datagrams: u64,
    record_bytes: u64,
    /// The bytes of both nodes so far, over time.
    curve: Vec<(Instant, u64)>,
}

impl WireStats {
    fn datagram(&mut self, packet: PacketTap<'_>) {
        if packet.place != Place::Departure {
            return;
        }
        self.noticed |= wire::messages(packet.bytes).any(|message| message.kind == kind::ROOTS);
        if self.noticed {
            let records = wire::messages(packet.bytes).filter(|m| m.kind == kind::RECORD);
            let records: u64 = records.map(|message| message.bytes as u64).sum();
            self.datagrams += 1;
            self.record_bytes += records;
            self.bytes += packet.bytes.len() as u64 - records;
            self.curve.push((packet.at, self.bytes));
        }
    }
}

impl Reconcile {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { records, different, loss } = *self;
        if different > records {
            return Err(format!("{different} of {records} records cannot differ"));
        }
        let network = Network { latency: Latency::Constant(LATENCY), ..Network::lan() };
        let sim_config = SimConfig { checks: false, ..SimConfig::new(seed).network(network) };
        let config = Config::lan().with(|config| config.requests.enabled = false);
        let mut sim = Sim::cluster(2, sim_config, &config);
        let wire_stats = Arc::new(Mutex::new(WireStats::default()));
        let tap = Arc::clone(&wire_stats);
        sim.tap(move |packet| {
            tap.lock().unwrap_or_else(PoisonError::into_inner).datagram(packet);
        });
        sim.join(1, [0]);
        sim.run_for(Duration::from_secs(5));

        // Records of members that have left sync like all others, but no node probes them.
        let forge = Forge::new("");
        let sender = forge.short(sim.id(1));
        let inject = |sim: &mut Sim, to: usize, changes: u32, which: &dyn Fn(u32) -> bool| {
            let which: Vec<u32> = (0..records).filter(|number| which(*number)).collect();
            for batch in which.chunks(1_000) {
                let mut messages = Vec::new();
                for &number in batch {
                    departed(seed, number, changes).put(&mut messages);
                }
                sim.inject(u32::MAX, to, &forge.datagram(sender, &messages));
            }
        };
        for node in 0..2 {
            inject(&mut sim, node, 0, &|_| true);
        }
        let equal = |sim: &Sim| sim.node(0).fingerprint() == sim.node(1).fingerprint();
        let known = sim.node(0).members().count();
        if known != records as usize + 2 || !equal(&sim) {
            return Err(format!("{known} records are known instead of {}", records + 2));
        }
        // Wait, so that the next comparison sees the new member lists.
        sim.run_for(Duration::from_secs(3) + Duration::from_millis(seed % 1_000));
        *wire_stats.lock().unwrap_or_else(PoisonError::into_inner) = WireStats::default();
        let stride = records / different.max(1);
        let newer = |number: u32| number.is_multiple_of(stride) && number / stride < different;
        for node in 0..2 {
            inject(&mut sim, node, 1, &|number| {
                newer(number) && number / stride % 2 == node as u32
            });
        }
        sim.set_network(network.loss(loss));
        let begin = sim.now();
        let syncs = |sim: &Sim| sim.node(0).stats().repair.syncs + sim.node(1).stats().repair.syncs;
        let before = syncs(&sim);
        let limit = Duration::from_mins(10);
        let noticed = sim.run_until(limit, |sim| equal(sim) || syncs(sim) > before);
        let took = sim.run_until(limit, equal);
        let noticed = seconds_or_timeout(noticed, "noticing")?;
        let took = seconds_or_timeout(took, "equality")?;

        let wire_stats = wire_stats.lock().unwrap_or_else(PoisonError::into_inner);
        let figures = Figures {
            records,
            different,
            bytes: wire_stats.bytes,
            datagrams: wire_stats.datagrams,
            round_trips: took / (2.0 * LATENCY.as_secs_f64()),
            record_bytes: wire_stats.record_bytes,
            equal_s: noticed + took,
        };
        let point = |(at, bytes): &(Instant, u64)| {
            (at.saturating_duration_since(begin).as_secs_f64(), *bytes as f64)
        };
        let points = wire_stats.curve.iter().map(point).collect();
        Outcome::new(figures, Curve { label: "bytes without records", points })
    }
}

/// Returns the record of a member that has just left, after this many changes. It is not spread as a rumour.
fn departed(seed: u64, number: u32, changes: u32) -> Record {
    let id = (u128::from(seed) + 1) << 64 | u128::from(number);
    let mut record = Record::new(NodeId::from_u128(id), number + 2);
    record.round = NOT_A_RUMOR;
    record.phase = LEFT;
    record.point.number = changes;
    record
}

fn records(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(records @ 2..=100_000) => Ok(records),
        _ => Err("must be from 2 to 100,000".into()),
    }
}
