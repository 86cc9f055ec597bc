//! Draws a plan from a seed.
//!
//! Each run enables a random subset of the features and the kinds of fault (swarm testing), because a run with all of
//! them would excuse every check. Sizes, rates and times are uniform on a logarithmic scale.

mod dice;
mod faults;
mod loads;
mod restarts;

use std::time::Duration;

use gossip_sim::raw::Random;

use self::dice::Dice;
use super::{DEFAULT_MTU, DeadSeed, FORMED, Group, Plan, Rate, Seeds, Sites, Transport};
use crate::scenario::guarantees::Subject;

/// The packets that a heavy load and a light one may cause, which bounds the CPU time of a run.
const HEAVY_BUDGET: f64 = 200_000.0;
const LIGHT_BUDGET: f64 = 10_000.0;

/// The same for a light load of tags or keys, whose changes must follow each other closely enough to overlap.
const UPDATE_BUDGET: f64 = 30_000.0;

/// The choices that hold while a plan over the budget is drawn again, which would otherwise favour easy runs.
#[derive(Clone, Copy)]
struct Outline {
    subject: Subject,
    members: usize,
    has_newcomers: bool,
    faults: usize,
    /// Whether a member crashes after those faults.
    has_last_crash: bool,
    /// The utilization by the first heavy load of each subject, if there are heavy loads.
    utilization: Option<f64>,
}

impl Plan {
    /// Draws a plan that exercises a subject, and sometimes the others too.
    pub(crate) fn draw(seed: u64, subject: Subject) -> Self {
        let mut dice = Dice(Random::new(seed, 1));
        let outline = dice.outline(subject);
        loop {
            let mut plan = dice.cluster(seed, outline);
            dice.add_faults(&mut plan, outline);
            dice.add_loads(&mut plan, outline);
            if plan.loads.iter().all(|load| plan.cost(load) <= HEAVY_BUDGET) {
                if outline.subject == Subject::Keys {
                    dice.vary_restarts(&mut plan);
                }
                return plan;
            }
        }
    }
}

impl Dice {
    fn rate(&mut self, max_mbit: f64) -> Rate {
        let mbit = self.scale(1.0, max_mbit);
        // A queue holds at least ten full packets.
        let queue = self.millis(20, 500).max(Duration::from_millis((120.0 / mbit) as u64));
        Rate { mbit, queue }
    }

    fn outline(&mut self, subject: Subject) -> Outline {
        let subject = if subject == Subject::All { self.pick(&Subject::EACH) } else { subject };
        // Membership and joins depend on a cluster's size. Loads depend on the links, and cost more in a large one.
        let members = match subject {
            Subject::Members | Subject::Keys if self.chance(0.5) => 2 + self.below(29),
            Subject::Members | Subject::Keys => 2 + self.below(9),
            _ => self.scale(1.5, 30.4).round() as usize,
        };
        let newcomer_chance = match subject {
            Subject::Members | Subject::Keys => 0.6,
            Subject::Leases => 0.3,
            _ => 0.1,
        };
        let has_newcomers = members > 2 && self.chance(newcomer_chance);
        // Goodput shows only without faults, and conflicts between writes mostly with them.
        let is_calm = self.chance(match subject {
            Subject::Topics | Subject::Calls => 0.55,
            Subject::Members | Subject::Keys => 0.25,
            _ => 0.4,
        });
        let faults = if is_calm { 0 } else { 1 + self.below(4) };
        // Only a crash shows how fast detection is, and whether it has recovered.
        let has_last_crash =
            subject == Subject::Members && self.chance(if faults == 0 { 0.3 } else { 0.8 });
        // Without a fault or a heavy load, little can go wrong, except in a join. A large store tests readiness.
        let is_busy = self.chance(match (faults, subject) {
            (0, _) if has_newcomers => 0.3,
            (0, _) if !has_last_crash => 0.9,
            (_, Subject::Keys) => 0.4,
            _ => 0.25,
        });
        let utilization =
            if self.chance(0.2) { self.scale(0.1, 1.0) } else { self.scale(1.0, 4.0) };
        let utilization = is_busy.then_some(utilization);
        Outline { subject, members, has_newcomers, faults, has_last_crash, utilization }
    }

    fn cluster(&mut self, seed: u64, outline: Outline) -> Plan {
        let Outline { members, has_newcomers, .. } = outline;
        let founders =
            if has_newcomers { self.scale(2.0, members as f64 - 1.0) as usize } else { members };
        let transport = match self.below(5) {
            0 => Transport::UdpAlone,
            1 => Transport::StreamsAlone,
            _ => Transport::UdpWithStreams,
        };
        let latency = if self.chance(0.6) { Duration::from_millis(1) } else { self.millis(2, 40) };
        let host_link = self.rate(100.0);
        let mut sites = None;
        if self.chance(if has_newcomers { 0.6 } else { 0.3 }) {
            sites = Some(Sites {
                count: 2 + self.below(2),
                is_last_new: has_newcomers && self.chance(0.7),
                latency: latency + self.millis(10, 80),
                link: if self.chance(0.6) { Some(self.rate(host_link.mbit)) } else { None },
                has_zone_tags: self.chance(0.6),
            });
        }
        Plan {
            seed,
            transport,
            is_encrypted: self.chance(0.25),
            mtu: if self.chance(0.15) {
                self.pick(&[244, 256, 512, 548, 1_000])
            } else {
                DEFAULT_MTU
            },
            latency,
            jitter: if self.chance(0.75) { self.millis(1, 10) } else { Duration::ZERO },
            host_link,
            sites,
            voters: 0,
            founders: self.group(Duration::ZERO, founders),
            newcomers: if has_newcomers {
                Some(self.group(FORMED, members - founders))
            } else {
                None
            },
            loads: Vec::new(),
            faults: Vec::new(),
        }
    }

    fn group(&mut self, at: Duration, count: usize) -> Group {
        let spacing = if self.chance(0.3) { Duration::ZERO } else { self.millis(1, 300) };
        let seeds = if self.chance(0.5) {
            Seeds::Shared(1 + self.below(3))
        } else {
            Seeds::Chained(self.pick(&[1, 3, count]))
        };
        let dead_seed = self.pick(&[DeadSeed::Refusing, DeadSeed::Silent]);
        Group { at, count, spacing, seeds, dead_seed: self.chance(0.2).then_some(dead_seed) }
    }
}
