//! The scenarios. Each module has the options, the figures and the run of one.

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
pub mod flow;
pub mod guarantees;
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
pub mod query;
pub mod reconcile;
pub mod recovery;
pub mod scale;
pub mod seal;
pub mod soak;
pub mod spread;
pub mod state;
mod statistics;
pub mod store;
pub mod swarm;
mod tally;
pub mod trace;
mod transfer;
pub mod zombie;
pub mod zones;

pub use conditions::{Conditions, OnOff, Preset};
use conditions::{nodes, probability, rate};
pub use parallel::in_parallel;
pub use transfer::{Limited, Limits};

/// All scenarios.
#[derive(Clone, Debug, Subcommand)]
pub enum Scenario {
    /// Cluster formation: all nodes start together and join through one seed.
    Join(join::Join),
    /// Propagation of one tag change through a converged cluster.
    Spread(spread::Spread),
    /// Broadcast latency and traffic.
    ///
    /// A random node publishes a 64-byte message every five seconds.
    Broadcast(broadcast::Broadcast),
    /// Cross-zone traffic, and the accuracy of RTT estimates.
    ///
    /// The cluster runs twice on the same network, with and without the `zone` tag. Figures from the second run are
    /// prefixed with `plain_`. In addition to --latency, a packet takes 1 ms to another zone in its region and 20 to 80
    /// ms to another region. Simulated latency follows the regions exactly, so RTT estimates are less accurate on real
    /// networks.
    Zones(zones::Zones),
    /// Query latency, optionally with crashed members.
    Query(query::Query),
    /// Broadcast throughput at full load, optionally over limited links.
    ///
    /// Each datagram costs its sender and its receiver 3 µs. A run ends when every node has every message, or after a
    /// minute without progress. This example sends 40 payloads of 128 KiB through a 1 Mbit/s uplink with a 48 ms RTT:
    ///
    /// `gossip-lab flow --nodes 5 --latency 24 --payload 131072 --messages 40 --uplink 1 --limit publishers`
    #[command(after_long_help = transfer::HELP)]
    Flow(flow::Flow),
    /// Cost of reliable broadcast, and recovery of missed messages.
    ///
    /// `delivered`, `in_gaps` and `silent` (lost without a gap) count each message once per member other than its
    /// publisher. Times have a resolution of 1 ms, and are omitted if the event did not occur within 90 s.
    Delivery(delivery::Delivery),
    /// Anti-entropy between two nodes with large member lists.
    Reconcile(reconcile::Reconcile),
    /// Convergence after a partition into two halves.
    Partition(partition::Partition),
    /// Traffic under churn, and removal of departed members.
    ///
    /// A fifth of the nodes are replaced each minute. Half of them leave and half crash.
    Churn(churn::Churn),
    /// Failure detection time for a single crash.
    Crash(crash::Crash),
    /// Failure detection time when most nodes crash together.
    ///
    /// `clean_s` is the time until the survivors list only each other as live.
    MassCrash(mass_crash::MassCrash),
    /// False positives and idle traffic under packet loss.
    Loss(loss::Loss),
    /// Simulation speed and memory use of an idle cluster (wall clock).
    Scale(scale::Scale),
    /// Fingerprint of a run, which must be identical on every machine.
    Trace(trace::Trace),
    /// Invariant checks under random faults, absences, churn and load.
    Soak(soak::Soak),
    /// Convergence of honest nodes after a malicious member goes silent.
    Liar(liar::Liar),
    /// Lease failover time, and mutual exclusion under random faults.
    ///
    /// Each sample has five candidates, three of them voters. `crash_s`, `cut_s`, `drop_s` and `leave_s` are the
    /// failover times after the holder crashes, is isolated, releases the lease or leaves. An isolated holder learns of
    /// its loss `lost_before_s` before the next holder starts. `minority_s` is how long a partition with one voter
    /// keeps the lease. `lost_by_restarts` counts leases lost during a rolling restart of the voters, and
    /// `lost_by_loss` counts those lost during 30 minutes of 30% packet loss per sample. Byte counts include pings.
    ///
    /// In each random run, six nodes compete for two leases under crashes, restarts, pauses, sleep, partitions, packet
    /// loss and up to 5% clock drift, while rolling restarts change the number of voters. A run fails if two nodes hold
    /// a lease at the same time, if a fencing token does not increase, or if no stable holder emerges after the last
    /// fault. `tenures` counts the fencing tokens issued, and `resizes` counts changes to the number of voters.
    Lease(lease::Lease),
    /// Bulk transfers over random limited links, in clusters and swarms.
    ///
    /// Each seed selects 2 to 12 members, one or more publishers, uplink or downlink limits (or both) of 0.5 to 5
    /// Mbit/s, a queue of 30 ms to 2 s, and an RTT of 2 to 250 ms. Half of the runs add up to 20% loss. The 128 KiB
    /// payloads saturate the links for about 20 s. Without --json, each run prints the arguments that reproduce it. See
    /// `flow --help` for the figures.
    Links(links::Links),
    /// Recovery from random incidents on shared links: a search for metastable failures.
    ///
    /// Each seed selects 6 to 150 members at one to three sites, with or without zone tags. Each pair of sites shares a
    /// link, and a single site shares a bus. A link has at least 64 kbit/s, of which steady traffic uses up to 30%, and
    /// a queue of four full datagrams to 2 s. The incident is an outage, a competing TCP flow, a mass start, a mass
    /// restart, a crash of all but two or more members, one crash, or one tag change.
    ///
    /// A run fails unless all member lists are right from 120 probe intervals after the incident on, and the traffic of
    /// the next 30 is at most 1.5 times the steady traffic. It also fails if members with no shared link between them
    /// mark each other as dead, or if a link is full (over 90%) for more than 3 s before the incident. It reports the
    /// other false deaths, and for how long a link was full.
    ///
    /// --svg plots the link load of the first run that does not recover, or else of the first run. The incident starts
    /// at 30 s, and the load exceeds 100% while a queue fills.
    ///
    /// --load adds application traffic, and in a quarter of the runs a joining site. From the deadline on:
    ///
    /// With `keys`, every member must have every key.
    ///
    /// With `topics` (2 to 5 publishers, 16 B to 20 kB), every message must reach every member within 5 s, without gaps
    /// or `Busy`. Each earlier message must have been delivered or reported as a gap.
    ///
    /// With `all`, both apply, every call must succeed, and a lease with 2 to 4 candidates must be held if a quorum and
    /// a candidate survive. Two holders fail the run at any time.
    ///
    /// The backlog that extends the deadline is one copy per zone, or one per remote member without zone tags. Each run
    /// prints each workload's recovery time, the gaps per member, and three loads per link: the `budget` that it was
    /// sized for, the measured `steady` load and the `final` one. `before the incident` marks a check that the steady
    /// load already failed.
    Recovery(recovery::Recovery),
    /// Random tests of the guarantees on the whole stack: real nodes on an in-memory network.
    ///
    /// Each seed selects 2 to 30 members, their seeds and start times, a transport (UDP with streams, UDP alone or
    /// streams alone), encryption, an MTU, up to three sites, and links of 1 to 100 Mbit/s. It adds open-loop loads,
    /// either light ones or from a tenth to four times the capacity, with payloads of 8 B to 1 MiB. Keys are shared or
    /// node-owned, have one writer or many, and are removed, rewritten and given TTLs. Some seed addresses are dead.
    /// Up to four faults follow: loss, partitions, pauses, broken connections, members that leave, are killed or lose
    /// power, and restart with or without their files, and a crash of all members. Two in five runs have none.
    ///
    /// The checks see only what applications see. Each quotes a sentence of docs/guarantees.md, or states a goal that
    /// is not guaranteed yet, and skips the cases that a documented limit excuses. `failures` counts the runs that
    /// break a check or panic, and the coverage shows how often each check applied.
    ///
    /// Without --json, the first failure is shrunk to the steps that it needs. To shrink another, keep --of, and pass
    /// its --seed and --check with --runs 1.
    Guarantees(guarantees::Guarantees),
    /// CPU cost of encryption (wall clock).
    Seal(seal::Seal),
    /// Staleness and traffic of key-value writes.
    State(state::State),
    /// Replication of a very large key-value store to a new node.
    ///
    /// The scenario raises `keys.max`, `keys.max_per_member` and `keys.max_bytes_per_member` above their defaults.
    /// `joined_s` is virtual time, and the other times are wall-clock times.
    Store(store::Store),
    /// Whether a deleted key stays deleted while replicas are replaced.
    ///
    /// One replica is replaced every five seconds, and two are isolated during the deletion. `returns` counts how often
    /// the key reappears.
    Zombie(zombie::Zombie),
    /// Broadcast in a swarm, where each member knows only a few peers.
    ///
    /// The three seeds never fail or leave. `reached` is the fraction of deliveries to live, honest members that
    /// succeeded. `copies` and `datagrams` are per message and member, and each fragment counts as a copy. `formed_s`
    /// and `healed_s` end when every member has a peer in each subtree. `heap_per_member` is measured before the first
    /// message.
    ///
    /// `--publishers`, a limited link or `--crash-last` turns the run into a bulk transfer, as in `flow`. It then
    /// reports the figures below, and `copies` is per fragment.
    #[command(after_long_help = transfer::HELP)]
    Swarm(swarm::Swarm),
}

/// The result of one run.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The figures by name, in output order.
    pub figures: Map<String, Value>,
    /// The curves of a plot.
    pub curves: Vec<Curve>,
    /// Raw samples, for figures that are computed over all trials together.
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
            Self::Flow(scenario) => scenario.run(seed),
            Self::Delivery(scenario) => scenario.run(seed),
            Self::Reconcile(scenario) => scenario.run(seed),
            Self::Partition(scenario) => scenario.run(seed),
            Self::Churn(scenario) => scenario.run(seed),
            Self::Crash(scenario) => scenario.run(seed),
            Self::MassCrash(scenario) => scenario.run(seed),
            Self::Loss(scenario) => scenario.run(seed),
            Self::Scale(scenario) => scenario.run(seed),
            Self::Trace(scenario) => scenario.run(seed),
            Self::Seal(scenario) => scenario.run(seed),
            Self::State(scenario) => scenario.run(seed),
            Self::Store(scenario) => scenario.run(seed),
            Self::Zombie(scenario) => scenario.run(seed),
            Self::Swarm(scenario) => scenario.run(seed),
            Self::Soak(_)
            | Self::Guarantees(_)
            | Self::Liar(_)
            | Self::Lease(_)
            | Self::Links(_)
            | Self::Recovery(_) => Err("this scenario consists of many runs".into()),
        }
    }

    /// Returns the figures that are computed from the samples of all trials, instead of as a mean over trials.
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
            Self::Loss(_) => object(loss::Pooled::new(&pool)),
            _ => Ok(Map::new()),
        }
    }

    /// Returns whether trials must run one at a time, because they measure wall-clock time or memory.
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
    took.map(|took| took.as_secs_f64()).ok_or_else(|| format!("{what}: timed out"))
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
