//! Full load: how fast messages reach all members, and whether any is missing.

use std::time::Duration;

use clap::Args;
use gossip_core::{CommandError, Event, Instant, Order, Topic, TopicEvent};
use serde::Serialize;

use super::statistics::quantile;
use super::{Conditions, Curve, Error, Outcome, nodes};
use gossip_sim::{App, Cx, Sim, SimConfig};

/// Publishes messages as fast as nodes take them, and beside them a small one each 10 ms.
///
/// Each datagram takes 3 us of its sender and of its receiver, where 277 can wait. A run ends when
/// all have all messages, or after a minute without progress.
#[derive(Clone, Copy, Debug, Args)]
pub struct Flow {
    /// Number of nodes.
    #[arg(long, default_value_t = 21, value_parser = nodes)]
    pub nodes: usize,
    /// Bytes of each payload.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1..))]
    pub payload: u32,
    /// Number of nodes that publish at once.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub publishers: u32,
    /// Megabytes of all payloads together. Each publisher has at least one message.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub total: u32,
    /// The network during the messages.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// The time that a host takes for a datagram, and the number that wait in its socket, as measured on
/// Linux.
const DATAGRAM_TIME: Duration = Duration::from_micros(3);
const SOCKET: usize = 277;

const MILLI: Duration = Duration::from_millis(1);

/// Time between two small messages, their size, and the least time for which they are published.
const SMALL_PERIOD: Duration = Duration::from_millis(10);
const SMALL: usize = 50;
const LEAST: Duration = Duration::from_millis(300);

/// Time without progress after which a run ends.
const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    /// Deliveries to others that follow from the messages that were taken.
    owed: u64,
    /// Those that happened.
    heard: u64,
    /// Gaps that nodes reported.
    gaps: u64,
    /// Seconds until the last delivery, without the small messages.
    all_s: f64,
    /// Throughput to each receiver, without the small messages.
    messages_per_s: f64,
    mb_per_s: f64,
    /// Time until another node reports a small message.
    small_p99_ms: f64,
    small_max_ms: f64,
    /// Small messages that were refused.
    small_refused: u64,
    /// How often a node was too busy to take a message.
    busy: u64,
    /// The longest time for which no publisher could publish.
    longest_stop_ms: f64,
    /// Datagrams sent for each with a part of a message that reaches a node.
    datagrams_per_delivery: f64,
    /// Datagrams lost in the network or at a full socket.
    lost: u64,
}

fn large() -> Topic {
    Topic::new("large")
}

fn small() -> Topic {
    Topic::new("small")
}

/// A node that counts the messages of others.
#[derive(Default)]
struct Counter {
    large: u64,
    /// The time of the last one.
    last: Instant,
    /// The delays of small messages in milliseconds.
    delays: Vec<f64>,
    gaps: u64,
}

impl Counter {
    fn new(cx: &mut Cx<'_>) -> Self {
        cx.subscribe(large());
        cx.subscribe(small());
        Self::default()
    }
}

impl App for Counter {
    fn on_event(&mut self, cx: &mut Cx<'_>, event: &Event<u32>) {
        match event {
            Event::Topic(TopicEvent::Published { origin, .. }) if *origin == cx.id() => {}
            Event::Topic(TopicEvent::Published { topic, .. }) if *topic == large() => {
                self.large += 1;
                self.last = cx.now();
            }
            Event::Topic(TopicEvent::Published { payload, .. }) => {
                let Some(sent) = payload.first_chunk().copied().map(u64::from_le_bytes) else {
                    return;
                };
                let delay = cx.now().saturating_duration_since(Instant::from_micros(sent));
                self.delays.push(delay.as_secs_f64() * 1e3);
            }
            Event::Topic(TopicEvent::Gap { .. }) => self.gaps += 1,
            _ => {}
        }
    }
}

/// A flow that runs.
struct Running {
    sim: Sim,
    begin: Instant,
    payload: Vec<u8>,
    /// The number of messages that each publisher still has.
    left: Vec<u64>,
    /// The messages that were taken.
    taken: u64,
    small_taken: u64,
    small_refused: u64,
    busy: u64,
    longest_stop: Duration,
}

impl Flow {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, payload, publishers, total, conditions } = *self;
        if publishers as usize > nodes {
            return Err("there are more publishers than nodes".into());
        }
        let lossless = Conditions { loss: 0.0, ..conditions };
        let set_up = SimConfig { backlog: SOCKET, ..lossless.sim(seed, nodes) };
        let sim = Sim::with_apps(nodes, set_up, &conditions.config(), Counter::new);
        let mut sim = conditions.settle(sim)?;
        (0..nodes).for_each(|node| sim.set_datagram_time(node, DATAGRAM_TIME));
        let each = u64::from(total) * 1_000_000 / (u64::from(payload) * u64::from(publishers));
        let running = Running {
            begin: sim.now(),
            sim,
            payload: vec![0; payload as usize],
            left: vec![each.max(1); publishers as usize],
            taken: 0,
            small_taken: 0,
            small_refused: 0,
            busy: 0,
            longest_stop: Duration::ZERO,
        };
        running.run()
    }
}

impl Running {
    fn run(mut self) -> Result<Outcome, Error> {
        let (datagrams, parts, lost) = (self.datagrams(), self.parts(), self.sim.lost());
        let (mut last_taken, mut progress) = (self.begin, (self.begin, 0));
        loop {
            let now = self.sim.now();
            if self.publish()? {
                last_taken = now;
            }
            let is_done = self.left.iter().all(|left| *left == 0);
            if !is_done {
                let stop = now.saturating_duration_since(last_taken);
                self.longest_stop = self.longest_stop.max(stop);
            }
            if !is_done || now < self.begin + LEAST {
                self.publish_small()?;
            } else if self.heard() == self.owed() {
                break;
            }
            let state = self.taken + self.count(|counter| counter.large);
            if state > progress.1 {
                progress = (now, state);
            } else if now >= progress.0 + PATIENCE {
                break;
            }
            self.sim.run_for(MILLI);
        }
        let parts = self.parts() - parts;
        let per_delivery = (self.datagrams() - datagrams) as f64 / parts as f64;
        Outcome::new(self.figures(per_delivery, self.sim.lost() - lost), Curve::default())
    }

    /// Lets all publish until they are busy. Returns whether a message was taken.
    fn publish(&mut self) -> Result<bool, Error> {
        let before = self.taken;
        for (node, left) in self.left.iter_mut().enumerate() {
            while *left > 0 {
                let Self { sim, payload, .. } = self;
                if !publish(sim, node, large(), payload)? {
                    self.busy += 1;
                    break;
                }
                *left -= 1;
                self.taken += 1;
            }
        }
        Ok(self.taken > before)
    }

    /// Publishes a small message if it is time, each from the next publisher.
    fn publish_small(&mut self) -> Result<(), Error> {
        let now = self.sim.now();
        let millis = now.saturating_duration_since(self.begin).as_millis();
        if !millis.is_multiple_of(SMALL_PERIOD.as_millis()) {
            return Ok(());
        }
        let number = (self.small_taken + self.small_refused) as usize;
        let mut payload = [0; SMALL];
        payload[..8].copy_from_slice(&now.as_micros().to_le_bytes());
        match publish(&mut self.sim, number % self.left.len(), small(), &payload)? {
            true => self.small_taken += 1,
            false => self.small_refused += 1,
        }
        Ok(())
    }

    fn count(&self, number: impl Fn(&Counter) -> u64) -> u64 {
        self.sim.apps().map(|(_, counter)| number(counter)).sum()
    }

    fn heard(&self) -> u64 {
        self.count(|counter| counter.large + counter.delays.len() as u64)
    }

    fn owed(&self) -> u64 {
        (self.taken + self.small_taken) * (self.sim.len() as u64 - 1)
    }

    fn datagrams(&self) -> u64 {
        self.sim.total_traffic().datagrams
    }

    /// Returns the number of messages and fragments that reached a node.
    fn parts(&self) -> u64 {
        self.sim.present().map(|node| self.sim.node(node).stats().broadcast.learned).sum()
    }

    fn figures(&self, datagrams_per_delivery: f64, lost: u64) -> Figures {
        let counters = || self.sim.apps::<Counter>().map(|(_, counter)| counter);
        let last = counters().map(|counter| counter.last).max().unwrap_or_default();
        let took = last.max(self.begin + MILLI).saturating_duration_since(self.begin);
        let nodes = self.sim.len();
        let each = self.count(|counter| counter.large) as f64 / (nodes - 1) as f64;
        let delays: Vec<f64> = counters().flat_map(|counter| &counter.delays).copied().collect();
        Figures {
            nodes,
            owed: self.owed(),
            heard: self.heard(),
            gaps: self.count(|counter| counter.gaps),
            all_s: took.as_secs_f64(),
            messages_per_s: each / took.as_secs_f64(),
            mb_per_s: each * self.payload.len() as f64 / 1e6 / took.as_secs_f64(),
            small_p99_ms: quantile(&delays, 0.99),
            small_max_ms: quantile(&delays, 1.0),
            small_refused: self.small_refused,
            busy: self.busy,
            longest_stop_ms: self.longest_stop.as_secs_f64() * 1e3,
            datagrams_per_delivery,
            lost,
        }
    }
}

/// Lets a node publish. Returns whether it took the message, and was not busy.
fn publish(sim: &mut Sim, node: usize, topic: Topic, payload: &[u8]) -> Result<bool, Error> {
    match sim.command(node, |node, now| node.publish(now, topic, payload, Order::Fifo)) {
        Ok(_) => Ok(true),
        Err(CommandError::Busy) => Ok(false),
        Err(error) => Err(format!("node {node}: {error}")),
    }
}
