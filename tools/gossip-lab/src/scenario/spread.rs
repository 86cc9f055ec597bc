//! Propagation of one change through a converged cluster.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::{Conditions, Curve, Error, Outcome, nodes};
use crate::wire::{self, kind};
use gossip_sim::{PacketTap, Place, Sim};
use testkit::forge::NOT_A_RUMOR;

/// Changes one node's tag in a converged cluster.
#[derive(Clone, Copy, Debug, Args)]
pub struct Spread {
    /// Number of nodes.
    #[arg(long, default_value_t = 1_000, value_parser = nodes)]
    pub nodes: usize,
    /// The network after the cluster has converged.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// The metadata by which the change is recognised on the wire.
const META: &[u8] = b"spread me";

/// Probe intervals after the change until anti-entropy has reached all nodes: the rumour ends after two or three, and
/// every node compares its member list about twice per interval.
const ANTI_ENTROPY_INTERVALS: u32 = 8;

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    /// Seconds until the last node learnt it.
    all_know_s: f64,
    /// The rumour's age in rounds when the last node learnt it. Each hop of a push is a round, and so is each turn of
    /// adverts. Nodes that learnt it by anti-entropy do not count.
    rounds: u8,
    /// Mean number of copies of the changed record, and of adverts for it, that a node received.
    copies_per_node: f64,
    ids_per_node: f64,
    /// Datagrams per node with a copy, an advert or a request for the record, excluding probes.
    datagrams_per_node: f64,
    /// The bytes of those datagrams.
    bytes_per_node: f64,
    /// Nodes that did not learn it from the rumour, but by anti-entropy or not at all.
    missed: usize,
    /// Nodes that still do not know it eight probe intervals after the change.
    residue: usize,
}

/// Observations on the wire.
#[derive(Default)]
struct WireStats {
    origin: usize,
    /// The short id of the changed node, once it has sent a datagram.
    name: [u8; 4],
    /// The rumour's age and the time at which the change arrived, by node.
    arrivals: Vec<Option<(u8, f64)>>,
    copies: u64,
    ids: u64,
    datagrams: u64,
    bytes: u64,
}

/// Returns whether a record carries the change.
fn is_the_change(record: &[u8]) -> bool {
    record.windows(META.len()).any(|part| part == META)
}

impl WireStats {
    /// Returns how often adverts name the changed node's record.
    fn mentions(&self, adverts: &[u8]) -> u64 {
        wire::names(adverts).filter(|name| *name == self.name).count() as u64
    }

    fn datagram(&mut self, packet: PacketTap<'_>) {
        if packet.place != Place::Departure {
            self.arrival(packet);
            return;
        }
        if packet.node == self.origin {
            self.name.copy_from_slice(wire::sender(packet.bytes));
        }
        let mut spreads = false;
        for message in wire::messages(packet.bytes) {
            match message.kind {
                // A ping that follows a push only verifies the receiver.
                kind::PING if spreads => break,
                kind::PING | kind::ACK => return,
                kind::RECORD => spreads |= is_the_change(message.body),
                kind::ADVERTS => spreads |= self.mentions(message.body) > 0,
                kind::WANT => {
                    spreads |= wire::wanted(message.body).any(|name| name == self.name);
                }
                _ => {}
            }
        }
        if spreads {
            self.datagrams += 1;
            self.bytes += packet.bytes.len() as u64;
        }
    }

    fn arrival(&mut self, packet: PacketTap<'_>) {
        for message in wire::messages(packet.bytes) {
            match message.kind {
                kind::RECORD if is_the_change(message.body) => {
                    self.copies += 1;
                    let at = packet.at.as_micros() as f64 / 1e6;
                    self.arrivals[packet.node].get_or_insert((message.body[0], at));
                }
                kind::ADVERTS => self.ids += self.mentions(message.body),
                _ => {}
            }
        }
    }
}

impl Spread {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, conditions } = *self;
        let config = conditions.config();
        let mut sim = conditions.settled_cluster(seed, nodes, &config)?;
        let origin = (seed % nodes as u64) as usize;
        let wire_stats = WireStats { origin, arrivals: vec![None; nodes], ..WireStats::default() };
        let wire_stats = Arc::new(Mutex::new(wire_stats));
        let tap = Arc::clone(&wire_stats);
        sim.tap(move |packet| {
            tap.lock().unwrap_or_else(PoisonError::into_inner).datagram(packet);
        });
        let begin = super::seconds(&sim);
        let changed = sim.command(origin, |node, now| node.set_meta(now, META));
        changed.map_err(|error| error.to_string())?;
        let (known, residue) =
            watch(&mut sim, origin, config.detector.probe_interval * ANTI_ENTROPY_INTERVALS)?;
        sim.untap();

        let wire_stats = wire_stats.lock().unwrap_or_else(PoisonError::into_inner);
        let by_rumor =
            |index: &usize| wire_stats.arrivals[*index].filter(|(age, _)| *age != NOT_A_RUMOR);
        let others = (0..nodes).filter(|&index| index != origin);
        let mut times: Vec<f64> = others
            .clone()
            .map(|index| wire_stats.arrivals[index].map_or(known[index], |(_, at)| at) - begin)
            .collect();
        times.sort_unstable_by(f64::total_cmp);
        let figures = Figures {
            nodes,
            all_know_s: times.last().copied().unwrap_or_default(),
            rounds: others
                .clone()
                .filter_map(|i| by_rumor(&i))
                .map(|(age, _)| age + 1)
                .max()
                .unwrap_or(0),
            copies_per_node: wire_stats.copies as f64 / nodes as f64,
            ids_per_node: wire_stats.ids as f64 / nodes as f64,
            datagrams_per_node: wire_stats.datagrams as f64 / nodes as f64,
            bytes_per_node: wire_stats.bytes as f64 / nodes as f64,
            missed: others.filter(|index| by_rumor(index).is_none()).count(),
            residue,
        };
        // The origin knows first, so the first arrival makes two nodes.
        let share = |(rank, at): (usize, &f64)| (*at, 100.0 * (rank + 2) as f64 / nodes as f64);
        let points = times.iter().enumerate().map(share).collect();
        Outcome::new(figures, Curve { label: "nodes that know, %", points })
    }
}

/// Runs for at least `time`, and until all nodes have the change. Returns the approximate time at which each had it,
/// and the number that lacked it after `time`. This polls the nodes, because the tap misses changes that arrive by
/// stream.
fn watch(sim: &mut Sim, origin: usize, time: Duration) -> Result<(Vec<f64>, usize), Error> {
    const STEP: Duration = Duration::from_millis(20);
    const LIMIT: Duration = Duration::from_secs(60);
    let id = sim.id(origin);
    let begin = sim.now();
    let mut known = vec![f64::INFINITY; sim.len()];
    let mut residue = 0;
    loop {
        let now = super::seconds(sim);
        for (index, since) in known.iter_mut().enumerate() {
            let has_change =
                |sim: &Sim| sim.node(index).member(&id).is_some_and(|m| m.meta() == META);
            if *since > now && has_change(sim) {
                *since = now;
            }
        }
        let left = known.iter().filter(|known| **known > now).count();
        let passed = sim.now().saturating_duration_since(begin);
        if passed <= time {
            residue = left;
        } else if left == 0 {
            return Ok((known, residue));
        } else if passed > time + LIMIT {
            return Err("all know: timed out".into());
        }
        sim.run_for(STEP);
    }
}
