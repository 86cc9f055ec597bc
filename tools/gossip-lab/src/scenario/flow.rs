//! Broadcast throughput at full load.

use std::time::Duration;

use clap::Args;
use gossip_core::{CommandError, Event, Order, Topic, TopicEvent};
use serde::Serialize;

use super::statistics::quantile;
use super::transfer::{self, Arrivals, Limits, Plan, STEP, Transfer, age_ms, stamp};
use super::{Conditions, Curve, Error, OnOff, Outcome, nodes, rate};
use gossip_sim::{App, Cx, Sim, SimConfig};

/// Publishes messages as fast as the nodes accept them, plus a small message every 10 ms.
///
/// Each datagram costs its sender and its receiver 3 µs, and a socket buffers 277 datagrams. A run ends when every node
/// has every message, or after a minute without progress.
#[derive(Clone, Copy, Debug, Args)]
pub struct Flow {
    /// Number of nodes.
    #[arg(long, default_value_t = 21, value_parser = nodes)]
    pub nodes: usize,
    /// Payload size in bytes.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1..))]
    pub payload: u32,
    /// Number of concurrent publishers.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub publishers: u32,
    /// Total size of all payloads in megabytes. Each publisher sends at least one message.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub total: u32,
    /// Total number of payloads. Overrides --total.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub messages: Option<u32>,
    /// Total payloads per second. Default: as many as the publishers accept.
    #[arg(long, value_parser = rate)]
    pub rate: Option<f64>,
    /// Whether to also publish a small message every 10 ms. Default: off on limited links, which these messages would
    /// saturate, and on otherwise.
    #[arg(long, value_enum)]
    pub small: Option<OnOff>,
    /// The links during the messages.
    #[command(flatten)]
    pub limits: Limits,
    /// The network during the messages.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// The time that a host needs per datagram, and the number that its socket buffers, as measured on Linux.
const DATAGRAM_TIME: Duration = Duration::from_micros(3);
const SOCKET_BACKLOG: usize = 277;

/// The interval between small messages, their size, and the minimum time for which they are published.
const SMALL_PERIOD: Duration = Duration::from_millis(10);
const SMALL_BYTES: usize = 50;
const MIN_SMALL_DURATION: Duration = Duration::from_millis(300);

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    /// Expected deliveries of the accepted messages.
    owed: u64,
    /// Completed deliveries.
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
    /// Small messages that were rejected.
    small_refused: u64,
    /// How often a publisher was too busy to accept a message.
    busy: u64,
    /// The longest time for which no publisher could publish.
    longest_stop_ms: f64,
    /// Datagrams sent per message or fragment that reached a node.
    datagrams_per_delivery: f64,
    /// Datagrams lost in the network, in the queue of a link or at a full socket.
    lost: u64,
    /// Copies received of each message or fragment that reached a node.
    copies: f64,
    #[serde(flatten)]
    transfer: transfer::Figures,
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
    large: Arrivals,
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
            Event::Topic(TopicEvent::Published { topic, payload, .. }) if *topic == large() => {
                self.large.add(cx.now(), payload);
            }
            Event::Topic(TopicEvent::Published { payload, .. }) => {
                self.delays.extend(age_ms(payload, cx.now()));
            }
            Event::Topic(TopicEvent::Gap { .. }) => self.gaps += 1,
            _ => {}
        }
    }
}

/// The state of a run.
struct Running {
    sim: Sim,
    transfer: Transfer,
    has_small: bool,
    small_accepted: u64,
    small_refused: u64,
    longest_stop: Duration,
}

/// Counters of all live nodes together.
#[derive(Clone, Copy)]
struct Totals {
    datagrams: u64,
    lost: u64,
    /// Messages and fragments that reached a node for the first time, and again.
    learned: u64,
    repeated: u64,
}

impl Totals {
    fn of(sim: &Sim) -> Self {
        let stats = || sim.present().map(|node| sim.node(node).stats());
        Self {
            datagrams: sim.total_traffic().datagrams,
            lost: sim.lost(),
            learned: stats().map(|stats| stats.broadcast.learned).sum(),
            repeated: stats().map(|stats| stats.broadcast.repeated).sum(),
        }
    }
}

impl Flow {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, conditions, .. } = *self;
        let plan = self.plan();
        plan.check()?;
        let lossless = Conditions { loss: 0.0, ..conditions };
        let sim_config = SimConfig { backlog: SOCKET_BACKLOG, ..lossless.sim(seed, nodes) };
        let sim = Sim::with_apps(nodes, sim_config, &conditions.config(), Counter::new);
        let mut sim = conditions.settle(sim)?;
        for node in 0..nodes {
            sim.set_datagram_time(node, DATAGRAM_TIME);
        }
        for (node, access) in plan.accesses() {
            sim.set_access(node, access);
        }
        if let Some(node) = plan.crashed() {
            sim.crash(node);
        }
        let running = Running {
            transfer: Transfer::new(plan, sim.now()),
            sim,
            has_small: self.small.map_or(!self.limits.has_rate(), |small| small == OnOff::On),
            small_accepted: 0,
            small_refused: 0,
            longest_stop: Duration::ZERO,
        };
        running.run()
    }

    fn plan(&self) -> Plan {
        let in_total = u64::from(self.total) * 1_000_000 / u64::from(self.payload);
        Plan {
            nodes: self.nodes,
            publishers: self.publishers as usize,
            messages: self.messages.map_or(in_total, u64::from),
            bytes: self.payload as usize,
            rate: self.rate,
            network: self.conditions.network(),
            limits: self.limits,
        }
    }
}

impl Running {
    fn run(mut self) -> Result<Outcome, Error> {
        let before = Totals::of(&self.sim);
        let begin = self.transfer.begin;
        let mut last_accepted = begin;
        loop {
            let Self { sim, transfer, .. } = &mut self;
            let now = sim.now();
            if transfer.publish(now, |node, payload| publish(sim, node, large(), payload))? {
                last_accepted = now;
            }
            let is_done = transfer.is_published();
            if !is_done {
                let stop = now.saturating_duration_since(last_accepted);
                self.longest_stop = self.longest_stop.max(stop);
            }
            if !is_done || now < begin + MIN_SMALL_DURATION {
                self.publish_small()?;
            } else if self.heard() == self.owed() {
                break;
            }
            if self.transfer.has_stalled(now, self.count(|counter| counter.large.count))? {
                break;
            }
            self.sim.run_for(STEP);
        }
        Outcome::new(self.figures(before), Curve::default())
    }

    /// Publishes a small message if one is due. The publishers take turns.
    fn publish_small(&mut self) -> Result<(), Error> {
        let now = self.sim.now();
        let millis = now.saturating_duration_since(self.transfer.begin).as_millis();
        if !self.has_small || !millis.is_multiple_of(SMALL_PERIOD.as_millis()) {
            return Ok(());
        }
        let number = (self.small_accepted + self.small_refused) as usize;
        let mut payload = [0; SMALL_BYTES];
        stamp(&mut payload, now);
        let publisher = number % self.transfer.plan.publishers;
        if publish(&mut self.sim, publisher, small(), &payload)? {
            self.small_accepted += 1;
        } else {
            self.small_refused += 1;
        }
        Ok(())
    }

    fn count(&self, number: impl Fn(&Counter) -> u64) -> u64 {
        self.sim.apps().map(|(_, counter)| number(counter)).sum()
    }

    fn heard(&self) -> u64 {
        self.count(|counter| counter.large.count + counter.delays.len() as u64)
    }

    fn owed(&self) -> u64 {
        (self.transfer.accepted() + self.small_accepted) * self.transfer.plan.receivers()
    }

    fn figures(&self, before: Totals) -> Figures {
        let counters = || self.sim.apps::<Counter>().map(|(_, counter)| counter);
        let arrivals = counters().map(|counter| &counter.large);
        let transfer = self.transfer.figures(arrivals, |node| self.sim.access_stats(node));
        let plan = &self.transfer.plan;
        let took = transfer.transfer_s;
        let per_receiver =
            self.count(|counter| counter.large.count) as f64 / plan.receivers() as f64;
        let after = Totals::of(&self.sim);
        let fragments = (after.learned - before.learned) as f64;
        let delays: Vec<f64> = counters().flat_map(|counter| &counter.delays).copied().collect();
        Figures {
            nodes: plan.nodes,
            owed: self.owed(),
            heard: self.heard(),
            gaps: self.count(|counter| counter.gaps),
            all_s: took,
            messages_per_s: per_receiver / took,
            mb_per_s: per_receiver * plan.bytes as f64 / 1e6 / took,
            small_p99_ms: quantile(&delays, 0.99),
            small_max_ms: quantile(&delays, 1.0),
            small_refused: self.small_refused,
            busy: self.transfer.busy,
            longest_stop_ms: self.longest_stop.as_secs_f64() * 1e3,
            datagrams_per_delivery: (after.datagrams - before.datagrams) as f64 / fragments,
            lost: after.lost - before.lost,
            copies: 1.0 + (after.repeated - before.repeated) as f64 / fragments,
            transfer,
        }
    }
}

/// Publishes from a node. Returns `false` if it is busy.
fn publish(sim: &mut Sim, node: usize, topic: Topic, payload: &[u8]) -> Result<bool, Error> {
    match sim.command(node, |node, now| node.publish(now, topic, payload, Order::Fifo)) {
        Ok(_) => Ok(true),
        Err(CommandError::Busy) => Ok(false),
        Err(error) => Err(format!("node {node}: {error}")),
    }
}
