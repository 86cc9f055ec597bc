//! One run: steady state, an incident, and the recovery.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Fault, SharedLink, Sim, SimConfig, local};

use super::keys::Writer;
use super::plan::{Ends, Incident, Plan};
use crate::scenario::Error;

/// The probe interval of [`Config::lan`].
const INTERVAL: Duration = Duration::from_secs(1);

/// The time after an incident by which all lists must be right, if there is no backlog.
const DEADLINE: Duration = INTERVAL.saturating_mul(120);

/// The time over which traffic is measured.
const WINDOW: Duration = INTERVAL.saturating_mul(30);

/// The highest traffic after the deadline, relative to the steady traffic.
const MAX_TRAFFIC_RATIO: f64 = 1.5;

/// The result of a run.
pub(super) struct Measured {
    /// The time from the end of the incident until all lists and keys were right, and stayed so.
    pub(super) recovered: Duration,
    /// The traffic after the deadline, relative to the steady traffic.
    pub(super) traffic_ratio: f64,
    /// The load of the busiest link in each second, in percent.
    pub(super) loads: Vec<f64>,
    /// Lines about the deadline and each link, under load.
    pub(super) details: Vec<String>,
    /// The first check of the lists, the keys or the links that failed.
    failure: Option<Error>,
}

impl Measured {
    pub(super) fn check(&self) -> Result<(), Error> {
        let traffic = format!("traffic is {:.1} times the steady traffic", self.traffic_ratio);
        if let Some(failure) = &self.failure {
            Err(format!("{failure}, and {traffic}"))
        } else if self.traffic_ratio > MAX_TRAFFIC_RATIO {
            Err(traffic)
        } else {
            Ok(())
        }
    }
}

pub(super) fn measure(plan: &Plan, seed: u64) -> Measured {
    let mut run = Run::form(plan, seed);
    let before_incident = run.measure_window();
    if plan.keys.is_some() {
        // A short queue drops part of every write's burst, incident or not. `Bottleneck::check` bounds that cost.
        run.steady_bytes = run.steady_bytes.max(before_incident);
    }
    run.play_incident();
    let end = run.elapsed;
    let deadline = run.begin_recovery();
    run.run_for(deadline);
    let keys_at_deadline = run.check_keys();
    let traffic_ratio = run.measure_window() as f64 / run.steady_bytes as f64;
    let lists = run.lists_right_since.saturating_sub(end);
    let keys = run.keys_right_since.saturating_sub(end);
    let check = || {
        if lists > deadline {
            return Err(format!("member lists are wrong after {deadline:?}"));
        }
        if plan.keys.is_none() {
            return Ok(());
        }
        keys_at_deadline.map_err(|error| format!("after {deadline:?}, {error}"))?;
        run.check_keys().map_err(|error| format!("after {:?}, {error}", deadline + WINDOW))?;
        if keys > deadline {
            return Err(format!("a steady write is late after {keys:?}"));
        }
        run.links.iter().try_for_each(Bottleneck::check)
    };
    let failure = check().err();
    let mut details = Vec::new();
    if plan.keys.is_some() {
        let [lists, keys] = [lists, keys].map(|time| time.as_secs());
        details.push(format!(
            "deadline {deadline:?}, lists wrong until {lists}s, keys missing until {keys}s"
        ));
        let describe = |link: &Bottleneck| format!("{link}, queue {:.0?}", plan.queue(link.rate));
        details.extend(run.links.iter().map(describe));
    }
    Measured { recovered: lists.max(keys), traffic_ratio, loads: run.loads, details, failure }
}

/// A shared link. Its loads are shares of the rate, in the busier direction.
struct Bottleneck {
    ends: Ends,
    place: SharedLink,
    /// In bytes per second.
    rate: f64,
    /// The load that the plan expects in the steady state.
    budget: f64,
    /// The load with steady writes, before the link was limited.
    steady: f64,
    /// The load in the last window.
    load: f64,
    /// The seconds that the keys need which were missing at the end of the incident.
    backlog: f64,
}

impl Bottleneck {
    /// Checks that the link is back at its usual load.
    fn check(&self) -> Result<(), Error> {
        let limit = MAX_TRAFFIC_RATIO * self.steady.max(self.budget);
        if limit >= 1.0 {
            Err(format!("steady writes need {:.0}% of a link", 100.0 * self.steady))
        } else if self.load > limit {
            Err(format!("the load of a link stays at {:.0}%", 100.0 * self.load))
        } else {
            Ok(())
        }
    }
}

impl Display for Bottleneck {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Ends { near, far } = &self.ends;
        let [budget, steady, load] = [self.budget, self.steady, self.load].map(|it| 100.0 * it);
        write!(f, "link {near:?} to {far:?}: {:.0} kbit/s, ", self.rate * 8.0 / 1e3)?;
        write!(f, "budget {budget:.1}%, steady {steady:.1}%, final {load:.1}%, ")?;
        write!(f, "backlog {:.0}s", self.backlog)
    }
}

struct Run<'a> {
    plan: &'a Plan,
    sim: Sim,
    writer: Option<Writer>,
    links: Vec<Bottleneck>,
    /// What all members send in one window before the incident.
    steady_bytes: u64,
    elapsed: Duration,
    lists_right_since: Duration,
    keys_right_since: Duration,
    loads: Vec<f64>,
}

impl<'a> Run<'a> {
    /// Forms the cluster on unlimited links, and then sizes them by its steady traffic.
    fn form(plan: &'a Plan, seed: u64) -> Self {
        let mut sim = start(plan, seed, plan.members);
        sim.run_until_all_know_all(DEADLINE);
        sim.run_for(WINDOW);
        let links = plan.links();
        links.iter().for_each(|ends| sim.set_shared_link(&ends.place(), None));
        let before = sim.total_traffic();
        sim.run_for(WINDOW);
        let steady_bytes = (sim.total_traffic() - before).bytes();
        let size = |ends: Ends| {
            let place = ends.place();
            let [forward, reverse] = carried(&sim, &place);
            let steady =
                forward.max(reverse) as f64 / WINDOW.as_secs_f64() + plan.write_budget(&ends);
            let rate = plan.rate(&ends, steady);
            Bottleneck {
                ends,
                place,
                rate,
                budget: steady / rate,
                steady: 0.0,
                load: 0.0,
                backlog: 0.0,
            }
        };
        let links = links.into_iter().map(size).collect();
        let mut run = Self {
            plan,
            sim,
            writer: plan.keys.map(|keys| Writer::new(keys, seed)),
            links,
            steady_bytes,
            elapsed: Duration::ZERO,
            lists_right_since: Duration::ZERO,
            keys_right_since: Duration::ZERO,
            loads: Vec::new(),
        };
        if run.writer.is_some() {
            run.steady_bytes = run.measure_window();
            run.links.iter_mut().for_each(|link| link.steady = link.load);
        }
        run.limit_links(None);
        run
    }

    /// Sets all links, with a competing flow of this RTT if there is one.
    fn limit_links(&mut self, flow_rtt: Option<Duration>) {
        for Bottleneck { place, rate, .. } in &self.links {
            let link = self.plan.link(*rate);
            self.sim.set_shared_link(place, Some(flow_rtt.map_or(link, |rtt| link.tcp_flow(rtt))));
        }
    }

    fn play_incident(&mut self) {
        match &self.plan.incident {
            Incident::Outage(duration) => {
                match &self.plan.sites[..] {
                    [first, _, ..] => self.sim.apply(&Fault::Partition(first.clone().collect())),
                    _ => self.sim.cut(|_, _| true),
                }
                self.write_batch();
                self.run_for(*duration);
                self.sim.heal();
            }
            Incident::CompetingFlow(duration) => {
                self.limit_links(Some(self.plan.distance * 2));
                self.write_batch();
                self.run_for(*duration);
                self.limit_links(None);
            }
            Incident::MassStart => {
                self.replace_cluster(self.plan.members);
                self.limit_links(None);
                self.write_batch();
            }
            Incident::MassRestart { members, downtime } => {
                members.iter().for_each(|&member| self.sim.exit(member));
                self.forget_lost_keys();
                self.run_for(*downtime);
                members.iter().for_each(|&member| self.sim.restart(member));
                self.write_batch();
            }
            Incident::MassCrash { members, loses_power } => {
                let fault = if *loses_power { Fault::Crash } else { Fault::Exit };
                members.iter().for_each(|&member| self.sim.apply(&fault(member)));
                self.forget_lost_keys();
                self.write_batch();
            }
            Incident::SiteJoin(first) => {
                self.replace_cluster(*first);
                self.sim.run_until_all_know_all(DEADLINE);
                self.write_batch();
                self.run_for(WINDOW);
                self.limit_links(None);
                grow(&mut self.sim, self.plan, self.plan.members);
            }
        }
    }

    /// Starts a new cluster on unlimited links.
    fn replace_cluster(&mut self, members: usize) {
        let seed = self.sim.config().seed;
        self.sim = start(self.plan, seed, members);
        self.writer = self.plan.keys.map(|keys| Writer::new(keys, seed));
    }

    fn write_batch(&mut self) {
        if let Some(writer) = &mut self.writer {
            writer.write_batch(&mut self.sim);
        }
    }

    fn forget_lost_keys(&mut self) {
        if let Some(writer) = &mut self.writer {
            writer.forget_lost(&self.sim);
        }
    }

    /// Notes the backlog of each link. Returns the time that the cluster has to recover.
    fn begin_recovery(&mut self) -> Duration {
        let Some(writer) = &mut self.writer else { return DEADLINE };
        writer.begin_recovery(self.sim.now());
        for link in &mut self.links {
            let backlog = |site| writer.backlog(&self.sim, site, self.plan.copies(&link.ends));
            link.backlog = backlog(&link.ends.near).max(backlog(&link.ends.far)) as f64 / link.rate;
        }
        let backlog = self.links.iter().map(|link| link.backlog).fold(0.0, f64::max);
        DEADLINE + Duration::from_secs((2.0 * backlog).ceil() as u64)
    }

    fn check_keys(&self) -> Result<(), Error> {
        self.writer.as_ref().map_or(Ok(()), |writer| writer.check(&self.sim))
    }

    /// Runs for one window, and notes the load of each link. Returns the bytes that all members sent.
    fn measure_window(&mut self) -> u64 {
        let traffic = self.sim.total_traffic();
        let before: Vec<_> =
            self.links.iter().map(|link| carried(&self.sim, &link.place)).collect();
        self.run_for(WINDOW);
        for (link, before) in self.links.iter_mut().zip(before) {
            let [forward, reverse] = carried(&self.sim, &link.place);
            let bytes = (forward - before[0]).max(reverse - before[1]);
            link.load = bytes as f64 / WINDOW.as_secs_f64() / link.rate;
        }
        (self.sim.total_traffic() - traffic).bytes()
    }

    /// Runs for a while, and samples the lists, the keys and the links after each interval.
    fn run_for(&mut self, duration: Duration) {
        let end = self.elapsed + duration;
        while self.elapsed < end {
            let before = self.busy_seconds();
            if let Some(writer) = &mut self.writer {
                writer.tick(&mut self.sim);
            }
            self.sim.run_for(INTERVAL);
            self.elapsed += INTERVAL;
            if !self.sim.all_know_all() {
                self.lists_right_since = self.elapsed + INTERVAL;
            }
            if self.writer.as_mut().is_some_and(|writer| !writer.is_replicated(&self.sim)) {
                self.keys_right_since = self.elapsed + INTERVAL;
            }
            let busy = self.busy_seconds().into_iter().zip(before).map(|(now, then)| now - then);
            self.loads.push(100.0 * busy.fold(0.0, f64::max) / INTERVAL.as_secs_f64());
        }
    }

    /// Returns for how long the members have occupied each direction of each link.
    fn busy_seconds(&self) -> Vec<f64> {
        let seconds = |link: &Bottleneck| {
            carried(&self.sim, &link.place).map(|bytes| bytes as f64 / link.rate)
        };
        self.links.iter().flat_map(seconds).collect()
    }
}

/// Starts a cluster with the first `members` of the plan.
fn start(plan: &Plan, seed: u64, members: usize) -> Sim {
    let mut sim = Sim::new(SimConfig::new(seed));
    sim.forbid_false_deaths();
    let map = plan.clone();
    sim.set_distances(move |from, to| {
        if map.site_of(from) == map.site_of(to) { Duration::ZERO } else { map.distance }
    });
    grow(&mut sim, plan, members);
    sim
}

/// Starts members until there are this many, all with the same three seeds.
fn grow(sim: &mut Sim, plan: &Plan, members: usize) {
    let added = sim.len()..members;
    for member in added.clone() {
        let zone = plan.has_zones.then(|| ("zone", format!("site-{}/a", plan.site_of(member))));
        sim.add(local(member).tags(zone), Config::lan());
    }
    let seeds = [0, members / 2, members - 1];
    for member in added {
        sim.join(member, seeds);
        sim.set_seeds(member, seeds);
    }
}

/// Returns the bytes that a link has accepted in each direction.
fn carried(sim: &Sim, place: &SharedLink) -> [u64; 2] {
    let stats = sim.shared_link_stats(place);
    [stats.forward.bytes, stats.reverse.bytes]
}
