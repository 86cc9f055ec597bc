//! The scenarios, one per file: options, figures, and run.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Subcommand;
use serde::Serialize;
use serde_json::{Map, Value};

use gossip_sim::Sim;

pub mod broadcast;
pub mod churn;
mod conditions;
pub mod crash;
pub mod delivery;
pub mod detect;
pub mod flow;
pub mod join;
pub mod lease;
pub mod liar;
pub mod links;
mod listener;
pub mod loss;
pub mod mass_crash;
mod meter;
mod parallel;
pub mod partition;
pub mod protocols;
pub mod query;
pub mod reconcile;
pub mod scale;
pub mod seal;
pub mod soak;
pub mod spread;
pub mod state;
mod statistics;
pub mod store;
pub mod stream;
pub mod swarm;
mod tally;
pub mod trace;
mod transfer;
pub mod zombie;
pub mod zones;

pub use conditions::{Conditions, OnOff, Preset};
use conditions::{nodes, percent, probability, rate};
pub use parallel::in_parallel;
pub use transfer::{Limited, Limits};

/// All scenarios.
#[derive(Clone, Debug, Subcommand)]
pub enum Scenario {
    /// All nodes join at once through one.
    Join(join::Join),
    /// One change reaches a settled cluster.
    Spread(spread::Spread),
    /// Messages reach all nodes, each from a random one.
    Broadcast(broadcast::Broadcast),
    /// Members in zones: the copies that cross between them, and how well they know their round trips.
    ///
    /// The cluster runs twice on the same network, with the tag `zone` and without. The figures of the second run begin
    /// with `plain_`.
    Zones(zones::Zones),
    /// Lets a node ask all others, some of which may be dead.
    Query(query::Query),
    /// Some members have membership only: what that costs the full nodes.
    ///
    /// `key_s`, `message_s` and `query_s` are the longest of 20 times until all full nodes are reached. The full nodes
    /// also run alone, and the figures of that run begin with `alone_`.
    Protocols(protocols::Protocols),
    /// Many messages each second reach all nodes, in order.
    Stream(stream::Stream),
    /// Messages as fast as nodes take them: their speed, and that none is missing.
    #[command(after_long_help = transfer::HELP)]
    Flow(flow::Flow),
    /// The cost of reliable messages in a cluster or a swarm, and the recovery of missed ones.
    ///
    /// `delivered`, `in_gaps` and `silent` count pairs of a message and a member other than its publisher. A time is
    /// absent if the thing did not happen within 90 s. Times have a resolution of 1 ms.
    Delivery(delivery::Delivery),
    /// Two nodes with large tables find where they differ.
    Reconcile(reconcile::Reconcile),
    /// Two halves are separated, and meet again.
    Partition(partition::Partition),
    /// Nodes come and go, and departed ones are forgotten.
    Churn(churn::Churn),
    /// One node crashes.
    Crash(crash::Crash),
    /// Nearly all nodes crash in one moment.
    MassCrash(mass_crash::MassCrash),
    /// Many nodes crash, one after the other: how soon others notice.
    Detect(detect::Detect),
    /// No node fails, but packets are lost.
    Loss(loss::Loss),
    /// An idle cluster: its speed and memory.
    Scale(scale::Scale),
    /// The fingerprint of a run, equal on all machines.
    Trace(trace::Trace),
    /// Many seeds of random faults, absences, churn and load, with all laws checked.
    Soak(soak::Soak),
    /// A liar among honest nodes, which must agree when it falls silent.
    Liar(liar::Liar),
    /// Leases: how soon the next holder follows, and many seeds of random faults in which no two may overlap.
    ///
    /// The samples have five candidates and three seats. `crash_s`, `cut_s`, `drop_s` and `leave_s` run from that end
    /// of a holder to the next holder. A holder that is cut off hears of its loss `lost_before_s` earlier, and holds
    /// for `minority_s` on a side with one seat. `lost_by_restarts` counts the tenures that end while the seats restart
    /// in turn, and `lost_by_loss` those in 30 minutes of 30 % loss per sample. Bytes include pings.
    ///
    /// `tenures` and `resizes` count the new terms and the changes of the number of seats in the random runs.
    Lease(lease::Lease),
    /// Bulk transfers over random limited links, in clusters and swarms.
    ///
    /// Each seed draws 2 to 12 members, one or several publishers, uplinks or downlinks or both of 0.5 to 5 Mbit/s, a
    /// queue of 30 ms to 2 s, an RTT of 2 to 250 ms, and in half of the runs up to 20 % loss. The payloads have 128 KiB,
    /// and fill the links for about 20 s. Without --json, each run prints a line with the arguments that repeat it.
    /// `flow --help` explains the figures.
    Links(links::Links),
    /// The price of a seal.
    Seal(seal::Seal),
    /// Keys change, and others read them.
    State(state::State),
    /// One node holds very many keys, and another one joins.
    Store(store::Store),
    /// A key is removed while replicas come and go, and must not return.
    Zombie(zombie::Zombie),
    /// Messages in a swarm, whose members do not know each other.
    ///
    /// The three seeds are healthy, and stay. `reached` is the share of the deliveries to live, honest members that were
    /// made. `copies` and `datagrams` are per message and member, and each fragment is a copy. `formed_s` and `healed_s`
    /// run until each member has a contact in each subtree, and `heap_per_member` is taken before the first message.
    ///
    /// `--publishers`, a limited link or `--crash-last` turn the messages into a bulk transfer as in `flow`, which has the
    /// figures below. `copies` is then per fragment.
    #[command(after_long_help = transfer::HELP)]
    Swarm(swarm::Swarm),
}

/// The result of one run.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The figures by name, in their order.
    pub figures: Map<String, Value>,
    /// The curves of a plot.
    pub curves: Vec<Curve>,
    /// Samples of figures that several trials give better together.
    pub samples: Samples,
}

/// Samples by name.
pub type Samples = BTreeMap<&'static str, Vec<f64>>;

/// A line in a plot.
#[derive(Clone, Debug, Default)]
pub struct Curve {
    /// The meaning of `y`; empty if there is no plot. `x` is in seconds.
    pub label: &'static str,
    /// The points by ascending `x`.
    pub points: Vec<(f64, f64)>,
}

/// An error as one line.
pub type Error = String;

impl Outcome {
    fn new(figures: impl Serialize, curve: Curve) -> Result<Self, Error> {
        Ok(Self { figures: object(figures)?, curves: vec![curve], samples: Samples::new() })
    }
}

fn object(figures: impl Serialize) -> Result<Map<String, Value>, Error> {
    match serde_json::to_value(figures) {
        Ok(Value::Object(figures)) => Ok(figures),
        other => Err(format!("no figures: {other:?}")),
    }
}

impl Scenario {
    /// Runs the scenario once.
    ///
    /// # Errors
    ///
    /// The options contradict each other, or the measured event did not happen in time.
    ///
    /// # Panics
    ///
    /// Panics if the run breaks an invariant of the protocol.
    pub fn run(&self, seed: u64) -> Result<Outcome, Error> {
        match self {
            Self::Join(scenario) => scenario.run(seed),
            Self::Spread(scenario) => scenario.run(seed),
            Self::Broadcast(scenario) => scenario.run(seed),
            Self::Zones(scenario) => scenario.run(seed),
            Self::Query(scenario) => scenario.run(seed),
            Self::Protocols(scenario) => scenario.run(seed),
            Self::Stream(scenario) => scenario.run(seed),
            Self::Flow(scenario) => scenario.run(seed),
            Self::Delivery(scenario) => scenario.run(seed),
            Self::Reconcile(scenario) => scenario.run(seed),
            Self::Partition(scenario) => scenario.run(seed),
            Self::Churn(scenario) => scenario.run(seed),
            Self::Crash(scenario) => scenario.run(seed),
            Self::MassCrash(scenario) => scenario.run(seed),
            Self::Detect(scenario) => scenario.run(seed),
            Self::Loss(scenario) => scenario.run(seed),
            Self::Scale(scenario) => scenario.run(seed),
            Self::Trace(scenario) => scenario.run(seed),
            Self::Seal(scenario) => scenario.run(seed),
            Self::State(scenario) => scenario.run(seed),
            Self::Store(scenario) => scenario.run(seed),
            Self::Zombie(scenario) => scenario.run(seed),
            Self::Swarm(scenario) => scenario.run(seed),
            Self::Soak(_) | Self::Liar(_) | Self::Lease(_) | Self::Links(_) => {
                Err("it consists of many runs".into())
            }
        }
    }

    /// Returns the figures of the samples of all trials together, instead of the mean over trials.
    ///
    /// # Errors
    ///
    /// The figures cannot be serialised.
    pub fn pooled(&self, outcomes: &[Outcome]) -> Result<Map<String, Value>, Error> {
        let mut pool = Samples::new();
        for (&name, numbers) in outcomes.iter().flat_map(|outcome| &outcome.samples) {
            pool.entry(name).or_default().extend(numbers);
        }
        match self {
            Self::Detect(_) => object(detect::Pooled::new(&pool)),
            Self::Loss(_) => object(loss::Pooled::new(&pool)),
            _ => Ok(Map::new()),
        }
    }

    /// Returns whether trials must run alone, as where they measure time and memory.
    #[must_use]
    pub const fn is_alone(&self) -> bool {
        matches!(self, Self::Scale(_) | Self::Seal(_) | Self::Store(_) | Self::Swarm(_))
    }
}

/// Returns seconds since the origin of virtual time.
fn seconds(sim: &Sim) -> f64 {
    sim.now().as_micros() as f64 / 1e6
}

/// Converts the time of an event to seconds, or fails if it did not happen in time.
fn seconds_or_timeout(took: Option<Duration>, what: &str) -> Result<f64, Error> {
    took.map(|took| took.as_secs_f64()).ok_or_else(|| format!("{what}: not in time"))
}

/// Runs until a condition holds, and samples a quantity 50 times per second.
fn run_and_sample(
    sim: &mut Sim,
    limit: Duration,
    label: &'static str,
    quantity: impl Fn(&Sim) -> f64,
    mut condition: impl FnMut(&Sim) -> bool,
) -> (Option<Duration>, Curve) {
    const STEP: f64 = 0.02;
    let begin = seconds(sim);
    let mut points = vec![(0.0, quantity(sim))];
    let took = sim.run_until(limit, |sim| {
        let elapsed = seconds(sim) - begin;
        if points.last().is_none_or(|(last, _)| elapsed >= last + STEP) {
            points.push((elapsed, quantity(sim)));
        }
        condition(sim)
    });
    points.push((seconds(sim) - begin, quantity(sim)));
    (took, Curve { label, points })
}

/// Returns the share of pairs that know each other, in percent.
fn known_share(sim: &Sim) -> f64 {
    let nodes = sim.present().count();
    100.0 * sim.known_pairs() as f64 / (nodes * (nodes - 1)) as f64
}

/// Returns the bytes sent per node in each second from `first` on.
fn traffic_curve(sim: &Sim, first: f64, nodes: usize) -> Curve {
    let seconds = sim.traffic_by_second().iter().enumerate().skip(first as usize);
    let points = seconds
        .map(|(second, sent)| (second as f64 - first.floor(), sent.bytes() as f64 / nodes as f64));
    Curve { label: "bytes per node and second", points: points.collect() }
}
