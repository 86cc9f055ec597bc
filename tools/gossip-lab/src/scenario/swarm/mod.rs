//! Broadcast in a swarm.

mod bulk;

use std::time::Duration;

use clap::{Args, value_parser};
use gossip_core::swarm::Config;
use gossip_sim::raw::{Chance, Random};
use gossip_sim::swarm::{Machine, Nat, SEEDS, SwarmSim};
use gossip_sim::{Latency, Network};
use serde::Serialize;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region};

use super::conditions::latency;
use super::transfer::{self, Limits, Plan};
use super::{Curve, Error, Outcome, nodes, probability, rate};

/// Forms a swarm and lets it idle, then injects faults while random members publish.
#[derive(Clone, Copy, Debug, Args)]
pub struct Swarm {
    /// Number of members.
    #[arg(long, default_value_t = 1_000, value_parser = nodes)]
    pub nodes: usize,
    /// Period in which all members start, in milliseconds.
    #[arg(long, default_value_t = 10_000)]
    pub start_ms: u32,
    /// Idle time before the messages, in seconds. The idle figures cover the last 60 s.
    #[arg(long, default_value_t = 180, value_parser = value_parser!(u32).range(60..))]
    pub idle: u32,
    /// Number of messages.
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..))]
    pub messages: u32,
    /// Messages per second. Default: 10, and in a bulk transfer as many as the publishers accept.
    #[arg(long, value_parser = rate)]
    pub rate: Option<f64>,
    /// Number of concurrent publishers, each sending at least one message. Default in a bulk transfer: 1.
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    pub publishers: Option<u32>,
    /// Payload size in bytes.
    #[arg(long, default_value_t = 64, value_parser = value_parser!(u32).range(..=1 << 20))]
    pub bytes: u32,
    /// One-way latency in milliseconds: a number, or a range such as 0.5-2.
    #[arg(long, default_value = "0.5-2", value_parser = latency)]
    pub latency: Latency,
    /// Packet loss probability once the swarm has formed, 0 to 1.
    #[arg(long, default_value_t = 0.0, value_parser = probability)]
    pub loss: f64,
    /// Fraction of members that crash as the first message is published.
    #[arg(long, default_value_t = 0.0, value_parser = probability)]
    pub crash: f64,
    /// Duration of a partition into two halves before the messages, in seconds.
    #[arg(long, default_value_t = 0)]
    pub split: u32,
    /// Fraction of members that crash and are replaced each minute, starting a minute before the messages.
    #[arg(long, default_value_t = 0.0, value_parser = probability)]
    pub churn: f64,
    /// Fraction of members behind a cone NAT, out of those that are not behind a symmetric NAT.
    #[arg(long, default_value_t = 0.0, value_parser = probability)]
    pub nat: f64,
    /// Fraction of members behind a symmetric NAT. The three seeds are public.
    #[arg(long, default_value_t = 0.0, value_parser = probability)]
    pub symmetric_nat: f64,
    /// Fraction of members that respond with a 300 ms delay. `p99_s` excludes deliveries to them.
    #[arg(long, default_value_t = 0.0, value_parser = probability)]
    pub slow: f64,
    /// Fraction of members that ack messages and then drop them.
    #[arg(long, default_value_t = 0.0, value_parser = probability)]
    pub hostile: f64,
    /// Validate each message before relaying it (`Config::judge`). Every message is accepted immediately.
    #[arg(long)]
    pub judge: bool,
    /// The links during the messages.
    #[command(flatten)]
    pub limits: Limits,
}

/// The default number of messages per second from random publishers.
const RATE: f64 = 10.0;

/// The random stream that chooses machines, victims and publishers.
const STREAM: u64 = 9;

/// The response delay of a slow member.
const SLOW_LAG: Duration = Duration::from_millis(300);

const SECOND: Duration = Duration::from_secs(1);

/// The figures. A time is absent if its event did not happen within two minutes.
#[derive(Serialize)]
struct Figures {
    nodes: usize,
    /// From the start of the last member until each has a peer in each subtree with members.
    formed_s: Option<f64>,
    #[serde(flatten)]
    idle: Idle,
    /// The same from the end of the partition, or from the crash.
    healed_s: Option<f64>,
    #[serde(flatten)]
    cost: Cost,
    last_hop: u8,
    /// The p99 latency of the deliveries to members that are not slow.
    p99_s: Option<f64>,
    /// The maximum latency, if all deliveries were made.
    all_s: Option<f64>,
    /// Of the expected deliveries to all live, honest members: the fraction made, and the number of failed ones with
    /// and without a gap.
    reached: f64,
    gaps: usize,
    missing: usize,
    /// The number of expected and of completed deliveries.
    owed: usize,
    heard: usize,
    #[serde(flatten)]
    transfer: Option<transfer::Figures>,
}

/// Figures of an idle member. Traffic is per second. The heap includes the member itself, with four-byte addresses.
#[derive(Serialize)]
struct Idle {
    contacts: f64,
    /// The number of leaves, and the most that one hub has.
    leaves: usize,
    most_leaves: usize,
    datagrams_idle: f64,
    bytes_idle: f64,
    heap_per_member: f64,
}

/// The cost of the messages, per message and receiver.
#[derive(Serialize)]
struct Cost {
    /// Copies received. Each fragment is one. In a bulk transfer they are per fragment.
    copies: f64,
    /// Datagrams sent beyond those of an idle member.
    datagrams: f64,
    /// Seconds from a crash until every member has a peer in each subtree again.
    #[serde(skip)]
    repaired_s: Option<f64>,
}

/// Counters of the live members.
struct Totals(Vec<Option<[u64; 4]>>);

impl Totals {
    fn of(sim: &SwarmSim) -> Self {
        let mut totals = Vec::new();
        for (member, stats) in sim.members().map(|(member, swarm)| (member, swarm.stats())) {
            let fragments = stats.broadcast.learned;
            let copies = fragments + stats.broadcast.repeated;
            totals.resize(member, None);
            totals.push(Some([
                stats.datagrams.sent,
                stats.datagrams.bytes_sent,
                copies,
                fragments,
            ]));
        }
        Self(totals)
    }

    /// Returns the datagrams, bytes, copies and distinct fragments since then, per member that has stayed.
    fn since(&self, sim: &SwarmSim) -> [f64; 4] {
        let pairs: Vec<_> =
            Self::of(sim).0.iter().zip(&self.0).filter_map(|(now, then)| now.zip(*then)).collect();
        [0, 1, 2, 3].map(|n| {
            pairs.iter().map(|(now, then)| now[n] - then[n]).sum::<u64>() as f64
                / pairs.len() as f64
        })
    }
}

struct Run {
    options: Swarm,
    sim: SwarmSim,
    random: Random,
    /// The live members except the seeds, which never fail.
    crashable: Vec<(usize, Machine)>,
    /// The members that churn has yet to replace.
    due: f64,
}

impl Swarm {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let network = Network { latency: self.latency, ..Network::lan() };
        let plan = self.plan(network.loss(self.loss))?;
        let config = Config::default().with(|config| config.judge = self.judge);
        let sim = SwarmSim::new(seed, network, config);
        let mut run = Run {
            options: *self,
            sim,
            random: Random::new(seed, STREAM),
            crashable: Vec::new(),
            due: 0.0,
        };
        let formed_s = run.form();
        let idle = run.measure_idle();
        run.sim.set_network(network.loss(self.loss));
        let reunited_s = if self.split > 0 { run.split() } else { None };
        if self.churn > 0.0 {
            run.run_for(60 * SECOND);
        }
        for _ in 0..(self.crash * run.crashable.len() as f64) as usize {
            run.crash();
        }

        let (cost, transfer) = match plan {
            Some(plan) => run.transfer(plan, &idle).map(|(cost, figures)| (cost, Some(figures)))?,
            None => (run.stream(&idle)?, None),
        };
        let all = run.sim.reach();
        let timed = run.sim.reach_among(|machine| machine.lag.is_zero());
        let expected = timed.delays.len() + timed.gaps + timed.missing;
        let time = |percent: usize| {
            let index = (expected * percent).div_ceil(100).checked_sub(1)?;
            timed.delays.get(index).map(Duration::as_secs_f64)
        };
        let owed = all.delays.len() + all.gaps + all.missing;
        let figures = Figures {
            nodes: self.nodes,
            formed_s,
            idle,
            healed_s: reunited_s.or(cost.repaired_s),
            cost,
            last_hop: all.last_hop,
            p99_s: time(99),
            all_s: if all.gaps + all.missing == 0 {
                all.delays.last().map(Duration::as_secs_f64)
            } else {
                None
            },
            reached: all.delays.len() as f64 / owed as f64,
            gaps: all.gaps,
            missing: all.missing,
            owed,
            heard: all.delays.len(),
            transfer,
        };
        let points =
            (1..=100).filter_map(|percent| Some((time(percent)?, percent as f64))).collect();
        Outcome::new(figures, Curve { label: "deliveries in percent", points })
    }

    /// Returns the bulk transfer that the options ask for, if any.
    fn plan(&self, network: Network) -> Result<Option<Plan>, Error> {
        let Self { nodes, rate, limits, .. } = *self;
        let publishers = self.publishers.unwrap_or(1) as usize;
        let messages = self.messages.into();
        let bytes = self.bytes as usize;
        let plan = Plan { nodes, publishers, messages, bytes, rate, network, limits };
        plan.check()?;
        let is_bulk = self.publishers.is_some() || limits.has_rate() || limits.crash_last;
        if is_bulk && self.crash + self.churn + self.hostile > 0.0 {
            return Err("a bulk transfer does not support --crash, --churn or --hostile".into());
        }
        Ok(is_bulk.then_some(plan))
    }
}

impl Run {
    fn form(&mut self) -> Option<f64> {
        let Swarm { nodes, start_ms, .. } = self.options;
        for member in 0..nodes {
            let at = u64::from(start_ms) * 1_000 * member as u64 / nodes as u64;
            self.sim.run_for(Duration::from_micros(at - self.sim.now().as_micros()));
            if member < SEEDS {
                self.sim.start(Machine::default());
            } else {
                self.join();
            }
        }
        self.run_until_connected()
    }

    fn run_until_connected(&mut self) -> Option<f64> {
        self.sim
            .run_until(120 * SECOND, |sim| sim.blind_spots() == 0)
            .map(|time| time.as_secs_f64())
    }

    fn join(&mut self) {
        let Swarm { nat, symmetric_nat, hostile, slow, .. } = self.options;
        let is_behind_nat = self.random.happens(Chance::new(nat));
        let is_hostile = self.random.happens(Chance::new(hostile));
        let is_slow = self.random.happens(Chance::new(slow));
        let lag = if is_slow { SLOW_LAG } else { Duration::ZERO };
        let machine = Machine { is_behind_nat, is_hostile, lag };
        let member = if self.random.happens(Chance::new(symmetric_nat)) {
            self.sim.start_behind(Nat::SYMMETRIC, machine)
        } else {
            self.sim.start(machine)
        };
        self.crashable.push((member, machine));
    }

    fn crash(&mut self) {
        let index = self.random.below(self.crashable.len() as u64);
        self.sim.crash(self.crashable.swap_remove(index as usize).0);
    }

    fn measure_idle(&mut self) -> Idle {
        // Long enough for several keep-alives.
        const SPAN: u32 = 60;
        self.sim.run_for(self.options.idle.saturating_sub(SPAN) * SECOND);
        let totals = Totals::of(&self.sim);
        self.sim.run_for(SPAN * SECOND);
        let [datagrams_idle, bytes_idle, ..] =
            totals.since(&self.sim).map(|total| total / f64::from(SPAN));
        let contacts: usize = self.sim.members().map(|(_, swarm)| swarm.contacts().len()).sum();
        // A member's heap is what it frees when it is dropped. A clone takes its place.
        let heap = |swarm: &mut gossip_core::Swarm<u32>, _| {
            let original = Box::new(std::mem::replace(swarm, swarm.clone()));
            let region = Region::new(&INSTRUMENTED_SYSTEM);
            drop(std::hint::black_box(original));
            region.change().bytes_deallocated
        };
        let heap: usize =
            (0..self.options.nodes).map(|member| self.sim.command(member, heap)).sum();
        let [contacts, heap_per_member] =
            [contacts, heap].map(|total| total as f64 / self.options.nodes as f64);
        let swarms = || self.sim.members().map(|(_, swarm)| swarm);
        let leaves = swarms().filter(|swarm| swarm.is_leaf()).count();
        let loads = swarms().map(|swarm| swarm.contacts().filter(|it| it.is_leaf()).count());
        let most_leaves = loads.max().unwrap_or(0);
        Idle { contacts, leaves, most_leaves, datagrams_idle, bytes_idle, heap_per_member }
    }

    fn split(&mut self) -> Option<f64> {
        self.sim.split(|member| member % 2 == 0);
        self.run_for(self.options.split * SECOND);
        self.sim.heal();
        self.run_until_connected()
    }

    /// Publishes the messages, and waits until all members have them.
    fn stream(&mut self, idle: &Idle) -> Result<Cost, Error> {
        let Swarm { messages, rate, crash, .. } = self.options;
        let totals = Totals::of(&self.sim);
        let begin = self.sim.now();
        let elapsed = |sim: &SwarmSim| sim.now().saturating_duration_since(begin).as_secs_f64();
        let mut repaired_s = None;
        let mut is_repaired = |sim: &SwarmSim| {
            if crash == 0.0 {
                return true;
            }
            if repaired_s.is_none() && sim.blind_spots() == 0 {
                repaired_s = Some(elapsed(sim));
            }
            repaired_s.is_some()
        };
        for _ in 0..messages {
            self.publish()?;
            self.run_for(SECOND.div_f64(rate.unwrap_or(RATE)));
            is_repaired(&self.sim);
        }
        self.sim.run_until(60 * SECOND, |sim| sim.reach().missing == 0);
        let [datagrams, _, copies, _] = totals.since(&self.sim);
        let datagrams = datagrams - idle.datagrams_idle * elapsed(&self.sim);
        self.sim.run_until(120 * SECOND, is_repaired);
        let received = f64::from(messages) * (1.0 - 1.0 / self.sim.members().count() as f64);
        Ok(Cost { copies: copies / received, datagrams: datagrams / received, repaired_s })
    }

    /// Runs a bulk transfer in place of the messages of random members.
    fn transfer(&mut self, plan: Plan, idle: &Idle) -> Result<(Cost, transfer::Figures), Error> {
        let totals = Totals::of(&self.sim);
        let begin = self.sim.now();
        let (messages, figures) = bulk::run(&mut self.sim, plan)?;
        let elapsed = self.sim.now().saturating_duration_since(begin).as_secs_f64();
        let [datagrams, _, copies, fragments] = totals.since(&self.sim);
        let received = (messages * plan.receivers()) as f64 / self.sim.members().count() as f64;
        let datagrams = (datagrams - idle.datagrams_idle * elapsed) / received;
        Ok((Cost { copies: copies / fragments, datagrams, repaired_s: None }, figures))
    }

    /// Lets time pass, with churn.
    fn run_for(&mut self, mut time: Duration) {
        while !time.is_zero() {
            let step = time.min(SECOND / 100);
            self.sim.run_for(step);
            time -= step;
            self.due +=
                self.options.churn * self.crashable.len() as f64 * step.as_secs_f64() / 60.0;
            while self.due >= 1.0 {
                self.due -= 1.0;
                self.crash();
                self.join();
            }
        }
    }

    /// Publishes from a random member that is honest, is not slow and has a peer. The first seed is the fallback.
    fn publish(&mut self) -> Result<(), Error> {
        let payload = vec![7; self.options.bytes as usize];
        let (before, behind) =
            self.crashable.split_at(self.random.below(self.crashable.len() as u64) as usize);
        let eligible = behind
            .iter()
            .chain(before)
            .filter(|(_, machine)| !machine.is_hostile && machine.lag.is_zero());
        for member in eligible.map(|(member, _)| *member).chain([0]) {
            if self.sim.publish(member, &payload).is_ok() {
                return Ok(());
            }
        }
        Err("no member can publish: lower --rate or --bytes".into())
    }
}
