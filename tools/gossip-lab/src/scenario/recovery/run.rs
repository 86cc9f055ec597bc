//! One run: steady state, an incident, and the recovery.

use std::time::Duration;

use gossip_sim::{Fault, Sim};

use super::bottleneck::{Bottleneck, MAX_TRAFFIC_RATIO, carried};
use super::cluster::{grow, start};
use super::load::{Generator, TICK};
use super::monitor::Monitor;
use super::plan::{Incident, Plan};
use crate::scenario::Error;

/// The probe interval of [`gossip_core::Config::lan`].
const INTERVAL: Duration = Duration::from_secs(1);

/// The time after an incident by which all lists must be right, if there is no backlog.
const DEADLINE: Duration = INTERVAL.saturating_mul(120);

/// The time over which traffic is measured.
const WINDOW: Duration = INTERVAL.saturating_mul(30);

/// A link is full in a second in which its load exceeds this percentage.
const FULL_LOAD: f64 = 90.0;

/// Number of seconds for which a burst may fill a link in the window before the incident.
const MAX_EARLY_FULL_SECONDS: usize = 3;

/// The result of a run.
pub(super) struct Measured {
    /// The time from the end of the incident until all lists and workloads were right, and stayed so.
    pub(super) recovered: Duration,
    /// The traffic after the deadline, relative to the steady traffic.
    pub(super) traffic_ratio: f64,
    /// Reports of a running member's death since the incident began, except during an outage.
    pub(super) false_deaths: u64,
    /// Number of seconds since the incident began in which a link was full.
    pub(super) full_seconds: usize,
    /// The load of the busiest link in each second, in percent.
    pub(super) loads: Vec<f64>,
    /// Lines about the deadline, the workloads and each link, under load.
    pub(super) details: Vec<String>,
    /// The first check of the lists, the workloads or the links that failed.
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
    run.reach_steady_state();
    let start = run.loads.len();
    let early_full_seconds = full_seconds(&run.loads[start - WINDOW.as_secs() as usize..]);
    run.play_incident();
    let end = run.elapsed;
    let deadline = run.begin_recovery();
    run.run_for(deadline);
    let at_deadline = run.check_results(deadline);
    let traffic_ratio = run.measure_window() as f64 / run.steady_bytes as f64;
    let lists = run.lists_right_since.saturating_sub(end);
    let recovered = run.monitors.iter().map(|it| it.recovered(end)).fold(lists, Duration::max);
    let mut failure = if early_full_seconds > MAX_EARLY_FULL_SECONDS {
        Some(format!("a link is full for {early_full_seconds}s before the incident"))
    } else {
        (lists > deadline).then(|| format!("member lists are wrong after {deadline:?}"))
    };
    let mut details = Vec::new();
    if !plan.workloads.is_empty() {
        failure = failure.or(at_deadline.err()).or_else(|| run.check_load(end, deadline).err());
        details = run.details(end, deadline);
    }
    Measured {
        recovered,
        traffic_ratio,
        false_deaths: run.sim.false_deaths() - run.excused_deaths,
        full_seconds: full_seconds(&run.loads[start..]),
        loads: run.loads,
        details,
        failure,
    }
}

fn full_seconds(loads: &[f64]) -> usize {
    loads.iter().filter(|load| **load > FULL_LOAD).count()
}

struct Run<'a> {
    plan: &'a Plan,
    sim: Sim,
    monitors: Vec<Monitor>,
    links: Vec<Bottleneck>,
    /// What all members send in one window before the incident.
    steady_bytes: u64,
    /// The symptoms on limited links before the incident.
    early_symptoms: Vec<Error>,
    /// The false deaths before the incident, and during an outage.
    excused_deaths: u64,
    elapsed: Duration,
    lists_right_since: Duration,
    loads: Vec<f64>,
}

impl<'a> Run<'a> {
    /// Forms the cluster on unlimited links, and then sizes them by its steady traffic.
    fn form(plan: &'a Plan, seed: u64) -> Self {
        let mut sim = start(plan, seed, plan.members);
        sim.run_until_all_know_all(DEADLINE);
        sim.run_for(WINDOW);
        let links = plan.links();
        for ends in &links {
            sim.set_shared_link(&ends.place(), None);
        }
        let before = sim.total_traffic();
        sim.run_for(WINDOW);
        let steady_bytes = (sim.total_traffic() - before).bytes();
        let size = |ends| Bottleneck::new(plan, ends, &sim, WINDOW);
        let links = links.into_iter().map(size).collect();
        Self {
            plan,
            sim,
            monitors: plan.workloads.iter().map(|it| Monitor::new(it.start(seed))).collect(),
            links,
            steady_bytes,
            early_symptoms: Vec::new(),
            excused_deaths: 0,
            elapsed: Duration::ZERO,
            lists_right_since: Duration::ZERO,
            loads: Vec::new(),
        }
    }

    /// Limits the links. Under load, measures the steady traffic before and after that.
    fn reach_steady_state(&mut self) {
        if self.monitors.is_empty() {
            self.limit_links(None);
            self.run_for(WINDOW);
            return;
        }
        let unlimited = self.measure_window();
        for link in &mut self.links {
            link.steady = link.load;
        }
        self.limit_links(None);
        let limited_at = self.elapsed;
        // A short queue drops part of every burst, incident or not. `Bottleneck::check` bounds that cost.
        self.steady_bytes = unlimited.max(self.measure_window());
        self.early_symptoms = self
            .monitors
            .iter()
            .filter_map(|it| it.check(limited_at, Duration::ZERO).err())
            .collect();
    }

    /// Sets all links, with a competing flow of this RTT if there is one.
    fn limit_links(&mut self, flow_rtt: Option<Duration>) {
        for Bottleneck { place, rate, .. } in &self.links {
            let link = self.plan.link(*rate);
            self.sim.set_shared_link(place, Some(flow_rtt.map_or(link, |rtt| link.tcp_flow(rtt))));
        }
    }

    fn play_incident(&mut self) {
        self.excused_deaths = self.sim.false_deaths();
        match &self.plan.incident {
            Incident::Outage(duration) => {
                match &self.plan.sites[..] {
                    [first, _, ..] => self.sim.apply(&Fault::Partition(first.clone().collect())),
                    _ => self.sim.cut(|_, _| true),
                }
                self.write_batch();
                self.run_for(*duration);
                self.sim.heal();
                self.excused_deaths = self.sim.false_deaths();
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
                for &member in members {
                    self.sim.exit(member);
                }
                self.forget_lost();
                self.run_for(*downtime);
                for &member in members {
                    self.sim.restart(member);
                }
                self.write_batch();
            }
            Incident::MassCrash { members, loses_power } => {
                let fault = if *loses_power { Fault::Crash } else { Fault::Exit };
                for &member in members {
                    self.sim.apply(&fault(member));
                }
                self.forget_lost();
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
            Incident::Crash(member) => {
                self.sim.crash(*member);
                self.forget_lost();
                self.write_batch();
            }
            Incident::TagChange(member) => {
                let changed = self.sim.command(*member, |node, now| node.set_tag(now, "v", "2"));
                changed.expect("the record has room for a short tag");
                self.write_batch();
            }
        }
    }

    /// Starts a new cluster on unlimited links.
    fn replace_cluster(&mut self, members: usize) {
        let seed = self.sim.config().seed;
        self.sim = start(self.plan, seed, members);
        self.excused_deaths = 0;
        for (monitor, workload) in self.monitors.iter_mut().zip(&self.plan.workloads) {
            monitor.generator = workload.start(seed);
        }
    }

    fn generators(&self) -> impl Iterator<Item = &dyn Generator> {
        self.monitors.iter().map(|monitor| &*monitor.generator)
    }

    fn write_batch(&mut self) {
        for monitor in &mut self.monitors {
            monitor.generator.write_batch(&mut self.sim);
        }
    }

    fn forget_lost(&mut self) {
        for monitor in &mut self.monitors {
            monitor.generator.forget_lost(&self.sim);
        }
    }

    /// Notes the backlog of each link. Returns the time that the cluster has to recover.
    fn begin_recovery(&mut self) -> Duration {
        for monitor in &mut self.monitors {
            monitor.generator.begin_recovery(self.sim.now());
        }
        for link in &mut self.links {
            let copies = self.plan.copies(&link.ends);
            let backlog = |site| -> usize {
                self.monitors.iter().map(|it| it.generator.backlog(&self.sim, site, copies)).sum()
            };
            link.backlog = backlog(&link.ends.near).max(backlog(&link.ends.far)) as f64 / link.rate;
        }
        let backlog = self.links.iter().map(|link| link.backlog).fold(0.0, f64::max);
        DEADLINE + Duration::from_secs((2.0 * backlog).ceil() as u64)
    }

    fn check_results(&self, after: Duration) -> Result<(), Error> {
        let result = self.generators().try_for_each(|generator| generator.check(&self.sim));
        result.map_err(|error| format!("after {after:?}, {error}"))
    }

    /// Checks the workloads and the links after the final window.
    fn check_load(&self, end: Duration, deadline: Duration) -> Result<(), Error> {
        self.check_results(deadline + WINDOW)?;
        self.monitors.iter().try_for_each(|monitor| monitor.check(end, deadline))?;
        self.links.iter().try_for_each(Bottleneck::check)
    }

    fn details(&self, end: Duration, deadline: Duration) -> Vec<String> {
        let lists = self.lists_right_since.saturating_sub(end).as_secs();
        let mut times = vec![format!("deadline {deadline:?}, lists wrong until {lists}s")];
        for monitor in &self.monitors {
            let seconds = monitor.recovered(end).as_secs();
            times.push(format!("{} until {seconds}s", monitor.generator.label()));
        }
        let mut lines = vec![times.join(", ")];
        lines.extend(self.generators().filter_map(|generator| generator.details(&self.sim)));
        lines.extend(self.early_symptoms.iter().map(|it| format!("before the incident, {it}")));
        for link in &self.links {
            lines.push(format!("{link}, queue {:.0?}", self.plan.queue(link.rate)));
        }
        lines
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

    /// Runs for a while, and samples the lists, the workloads and the links after each interval.
    fn run_for(&mut self, duration: Duration) {
        let end = self.elapsed + duration;
        while self.elapsed < end {
            let before = self.busy_seconds();
            self.run_interval();
            if !self.sim.all_know_all() {
                self.lists_right_since = self.elapsed + INTERVAL;
            }
            for monitor in &mut self.monitors {
                monitor.sample(&self.sim, self.elapsed + INTERVAL);
            }
            let busy = self.busy_seconds().into_iter().zip(before).map(|(now, then)| now - then);
            self.loads.push(100.0 * busy.fold(0.0, f64::max) / INTERVAL.as_secs_f64());
        }
    }

    fn run_interval(&mut self) {
        let end = self.elapsed + INTERVAL;
        while self.elapsed < end {
            for monitor in &mut self.monitors {
                monitor.generator.tick(&mut self.sim, self.elapsed);
            }
            self.sim.run_for(TICK);
            self.elapsed += TICK;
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
