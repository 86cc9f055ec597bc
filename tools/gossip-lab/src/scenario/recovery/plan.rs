//! Draws a cluster, its links and an incident from a seed.

use std::fmt::{self, Display, Formatter};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use gossip_sim::raw::Random;
use gossip_sim::{Link, SharedLink};

use super::load::{Crossing, Load, Workload};
use crate::scenario::statistics::{all_but, log_uniform};

/// A random stream that no node uses.
const STREAM: u64 = u64::MAX - 8;

/// The lowest rate of a link, in bytes per second: 64 kbit/s.
const MIN_RATE: f64 = 8_000.0;

/// The shortest queue in bytes: four full datagrams with their headers.
const MIN_QUEUE_BYTES: f64 = 4.0 * 1_228.0;
const MAX_QUEUE_SECONDS: f64 = 2.0;

/// What happens to the cluster.
#[derive(Clone, Debug)]
pub(super) enum Incident {
    /// The first site loses its links. A single site loses its bus.
    Outage(Duration),
    /// A TCP transfer competes for every link.
    CompetingFlow(Duration),
    /// All members start together.
    MassStart,
    /// These members are killed, and start together after a while.
    MassRestart { members: Vec<usize>, downtime: Duration },
    /// The hosts of these members lose power, or only their processes end.
    MassCrash { members: Vec<usize>, loses_power: bool },
    /// The members from this one on join a cluster that has data: the last site, or half of a single site.
    SiteJoin(usize),
    /// The host of this member loses power.
    Crash(usize),
    /// This member changes a tag.
    TagChange(usize),
}

/// The sites at the ends of a link. Both ends of a bus are the same site.
pub(super) struct Ends {
    pub(super) near: Range<usize>,
    pub(super) far: Range<usize>,
}

impl Ends {
    pub(super) fn place(&self) -> SharedLink {
        if self.near == self.far {
            SharedLink::bus(self.near.clone())
        } else {
            SharedLink::between(self.near.clone(), self.far.clone())
        }
    }
}

/// The conditions of one run.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) members: usize,
    /// The members at each site.
    pub(super) sites: Vec<Range<usize>>,
    pub(super) has_zones: bool,
    /// The one-way latency between two sites.
    pub(super) distance: Duration,
    /// The share of each link that steady traffic uses, unless [`MIN_RATE`] or the batch of keys needs a faster link.
    utilization: f64,
    /// The length of the queues on a logarithmic scale, from 0 for the shortest to 1 for the longest.
    queue: f64,
    pub(super) incident: Incident,
    pub(super) workloads: Vec<Arc<dyn Workload>>,
}

impl Plan {
    pub(super) fn draw(seed: u64, load: Option<Load>) -> Self {
        let random = &mut Random::new(seed, STREAM);
        let members = log_uniform(random, 6.0, 150.0).round() as usize;
        let mut plan = Self {
            members,
            sites: draw_sites(random, members),
            has_zones: random.below(2) == 0,
            distance: Duration::from_millis(1 + random.below(40)),
            utilization: (2 + random.below(29)) as f64 / 100.0,
            queue: random.below(101) as f64 / 100.0,
            incident: draw_incident(random, members),
            workloads: load.map_or_else(Vec::new, |load| load.draw(random, members)),
        };
        if load.is_some() && random.below(4) == 0 {
            plan.incident = Incident::SiteJoin(match &plan.sites[..] {
                [_, .., last] => last.start,
                _ => members / 2,
            });
        } else if random.below(7) < 2 {
            let member = random.below(members as u64) as usize;
            let incident = [Incident::Crash, Incident::TagChange][random.below(2) as usize];
            plan.incident = incident(member);
        }
        plan
    }

    pub(super) fn site_of(&self, member: usize) -> usize {
        self.sites.partition_point(|site| site.end <= member)
    }

    /// Returns a link for each pair of sites, or the bus of a single site.
    pub(super) fn links(&self) -> Vec<Ends> {
        if let [site] = &self.sites[..] {
            return vec![Ends { near: site.clone(), far: site.clone() }];
        }
        let mut links = Vec::new();
        for (index, near) in self.sites.iter().enumerate() {
            for far in &self.sites[index + 1..] {
                links.push(Ends { near: near.clone(), far: far.clone() });
            }
        }
        links
    }

    fn has_several_zones(&self) -> bool {
        self.has_zones && self.sites.len() > 1
    }

    /// Returns how often a value should cross a link in one direction at most.
    pub(super) fn copies(&self, ends: &Ends) -> usize {
        if self.has_several_zones() { 1 } else { ends.near.len().max(ends.far.len()) }
    }

    /// Returns the bytes per second that the workloads should need on a link. A measurement would reward a wasteful
    /// protocol with a faster link.
    pub(super) fn budget(&self, ends: &Ends) -> f64 {
        let crossing = Crossing {
            members: self.members,
            is_between_zones: self.has_several_zones(),
            copies: self.copies(ends),
        };
        self.workloads.iter().map(|workload| workload.budget(crossing)).sum()
    }

    /// Returns the rate of a link with this steady traffic, both in bytes per second.
    pub(super) fn rate(&self, ends: &Ends, steady: f64) -> f64 {
        let batch: f64 = self.workloads.iter().map(|workload| workload.batch_rate()).sum();
        (steady / self.utilization).max(MIN_RATE).max(batch * self.copies(ends) as f64)
    }

    /// Returns a link of `rate` bytes per second.
    pub(super) fn link(&self, rate: f64) -> Link {
        Link::mbit(rate * 8.0 / 1e6).queue(self.queue(rate))
    }

    /// Returns the longest wait on a link of `rate` bytes per second.
    pub(super) fn queue(&self, rate: f64) -> Duration {
        let shortest = MIN_QUEUE_BYTES / rate;
        Duration::from_secs_f64(shortest * libm::pow(MAX_QUEUE_SECONDS / shortest, self.queue))
    }
}

fn draw_sites(random: &mut Random, members: usize) -> Vec<Range<usize>> {
    let mut sites = Vec::new();
    let mut start = 0;
    for later_sites in (1..=random.below(3) as usize).rev() {
        let size = 1 + random.below((members - start - later_sites) as u64) as usize;
        sites.push(start..start + size);
        start += size;
    }
    sites.push(start..members);
    sites
}

fn draw_incident(random: &mut Random, members: usize) -> Incident {
    let duration = Duration::from_secs(log_uniform(random, 3.0, 120.0) as u64);
    match random.below(5) {
        0 => Incident::Outage(duration),
        1 => Incident::CompetingFlow(duration),
        2 => Incident::MassStart,
        3 => {
            let spared = random.below(3) as usize * members / 4;
            let downtime = duration * random.below(2) as u32;
            Incident::MassRestart { members: all_but(random, members, spared), downtime }
        }
        _ => {
            let spared = log_uniform(random, 2.0, members as f64 - 1.0) as usize;
            let loses_power = random.below(2) == 0;
            Incident::MassCrash { members: all_but(random, members, spared), loses_power }
        }
    }
}

impl Display for Plan {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let sizes: Vec<_> = self.sites.iter().map(|site| site.len().to_string()).collect();
        let tags = if self.has_zones { " with zone tags" } else { "" };
        write!(f, "{} members{tags}, ", sizes.join("+"))?;
        for workload in &self.workloads {
            write!(f, "{workload}, ")?;
        }
        match &self.incident {
            Incident::Outage(duration) => write!(f, "outage of {duration:?}"),
            Incident::CompetingFlow(duration) => write!(f, "competing flow for {duration:?}"),
            Incident::MassStart => f.write_str("mass start"),
            Incident::MassRestart { members, downtime } => {
                write!(f, "{} restart after {}s of downtime", members.len(), downtime.as_secs())
            }
            Incident::MassCrash { members, loses_power } => {
                let verb = if *loses_power { "lose power" } else { "are killed" };
                write!(f, "{} {verb}", members.len())
            }
            Incident::SiteJoin(first) => write!(f, "{} join", self.members - first),
            Incident::Crash(_) => f.write_str("one crash"),
            Incident::TagChange(_) => f.write_str("one tag change"),
        }
    }
}
