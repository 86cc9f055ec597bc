//! One run: steady state, an incident, and the recovery.

use std::time::Duration;

use gossip_core::Config;
use gossip_sim::{Fault, SharedLink, Sim, SimConfig, local};

use super::plan::{Incident, Plan};
use crate::scenario::Error;

/// The probe interval of [`Config::lan`].
const INTERVAL: Duration = Duration::from_secs(1);

/// The time after an incident by which all lists must be right.
const DEADLINE: Duration = INTERVAL.saturating_mul(120);

/// The time over which traffic is measured.
const WINDOW: Duration = INTERVAL.saturating_mul(30);

/// The highest traffic after the deadline, relative to the steady traffic.
const MAX_TRAFFIC_RATIO: f64 = 1.5;

/// The result of a run.
pub(super) struct Measured {
    /// The time from the end of the incident until all lists were right, and stayed so.
    pub(super) recovered: Duration,
    /// The traffic after the deadline, relative to the steady traffic.
    pub(super) traffic_ratio: f64,
    /// The load of the busiest link in each second, in percent.
    pub(super) loads: Vec<f64>,
}

impl Measured {
    pub(super) fn check(&self) -> Result<(), Error> {
        let traffic = format!("traffic is {:.1} times the steady traffic", self.traffic_ratio);
        if self.recovered > DEADLINE {
            Err(format!("member lists are wrong after {DEADLINE:?}, and {traffic}"))
        } else if self.traffic_ratio > MAX_TRAFFIC_RATIO {
            Err(traffic)
        } else {
            Ok(())
        }
    }
}

pub(super) fn measure(plan: &Plan, seed: u64) -> Measured {
    let mut run = Run::form(plan, seed);
    run.run_for(WINDOW);
    run.play_incident();
    let end = run.elapsed;
    run.run_for(DEADLINE);
    let before = run.sim.total_traffic();
    run.run_for(WINDOW);
    let traffic_ratio = (run.sim.total_traffic() - before).bytes() as f64 / run.steady_bytes as f64;
    Measured { recovered: run.right_since.saturating_sub(end), traffic_ratio, loads: run.loads }
}

/// A shared link and its rate in bytes per second.
struct Bottleneck {
    place: SharedLink,
    rate: f64,
}

struct Run<'a> {
    plan: &'a Plan,
    sim: Sim,
    links: Vec<Bottleneck>,
    /// What all members send in one window on unlimited links.
    steady_bytes: u64,
    elapsed: Duration,
    right_since: Duration,
    loads: Vec<f64>,
}

impl<'a> Run<'a> {
    /// Forms the cluster on unlimited links, and then sizes them by its steady traffic.
    fn form(plan: &'a Plan, seed: u64) -> Self {
        let mut sim = start(plan, seed);
        sim.run_until_all_know_all(DEADLINE);
        sim.run_for(WINDOW);
        let places = plan.places();
        places.iter().for_each(|place| sim.set_shared_link(place, None));
        let before = sim.total_traffic();
        sim.run_for(WINDOW);
        let steady_bytes = (sim.total_traffic() - before).bytes();
        let size = |place| {
            let [forward, reverse] = carried(&sim, &place);
            let steady = forward.max(reverse) as f64 / WINDOW.as_secs_f64();
            Bottleneck { place, rate: plan.rate(steady) }
        };
        let links = places.into_iter().map(size).collect();
        let mut run = Self {
            plan,
            sim,
            links,
            steady_bytes,
            elapsed: Duration::ZERO,
            right_since: Duration::ZERO,
            loads: Vec::new(),
        };
        run.limit_links(None);
        run
    }

    /// Sets all links, with a competing flow of this RTT if there is one.
    fn limit_links(&mut self, flow_rtt: Option<Duration>) {
        for Bottleneck { place, rate } in &self.links {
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
                self.run_for(*duration);
                self.sim.heal();
            }
            Incident::CompetingFlow(duration) => {
                self.limit_links(Some(self.plan.distance * 2));
                self.run_for(*duration);
                self.limit_links(None);
            }
            Incident::MassStart => {
                self.sim = start(self.plan, self.sim.config().seed);
                self.limit_links(None);
            }
            Incident::MassRestart { members, downtime } => {
                members.iter().for_each(|&member| self.sim.exit(member));
                self.run_for(*downtime);
                members.iter().for_each(|&member| self.sim.restart(member));
            }
            Incident::MassCrash { members, loses_power } => {
                let fault = if *loses_power { Fault::Crash } else { Fault::Exit };
                members.iter().for_each(|&member| self.sim.apply(&fault(member)));
            }
        }
    }

    /// Runs for a while, and samples the lists and the links after each interval.
    fn run_for(&mut self, duration: Duration) {
        let end = self.elapsed + duration;
        while self.elapsed < end {
            let before = self.busy_seconds();
            self.sim.run_for(INTERVAL);
            self.elapsed += INTERVAL;
            if !self.sim.all_know_all() {
                self.right_since = self.elapsed + INTERVAL;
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

/// Starts all members, with the same three seeds.
fn start(plan: &Plan, seed: u64) -> Sim {
    let mut sim = Sim::new(SimConfig::new(seed));
    sim.forbid_false_deaths();
    let map = plan.clone();
    sim.set_distances(move |from, to| {
        if map.site_of(from) == map.site_of(to) { Duration::ZERO } else { map.distance }
    });
    for member in 0..plan.members {
        let zone = plan.has_zones.then(|| ("zone", format!("site-{}/a", plan.site_of(member))));
        sim.add(local(member).tags(zone), Config::lan());
    }
    let seeds = [0, plan.members / 2, plan.members - 1];
    for member in 0..plan.members {
        sim.join(member, seeds);
        sim.set_seeds(member, seeds);
    }
    sim
}

/// Returns the bytes that a link has accepted in each direction.
fn carried(sim: &Sim, place: &SharedLink) -> [u64; 2] {
    let stats = sim.shared_link_stats(place);
    [stats.forward.bytes, stats.reverse.bytes]
}
