//! Draws a plan from a seed.
//!
//! Each run enables a random subset of the features and the kinds of fault (swarm testing), because a run with all of
//! them would excuse every check. Sizes, rates and times are uniform on a logarithmic scale.

use std::ops::Range;
use std::time::Duration;

use gossip_sim::raw::{Chance, Random};

use super::capacity::DATAGRAM_OVERHEAD;
use super::{
    DEFAULT_MTU, FORMED, Fault, FaultKind, Group, Load, LoadKind, Plan, Rate, Restart, Seeds,
    Sites, Stop, Target, Transport,
};
use crate::scenario::guarantees::Subject;

/// The smallest payload, which holds the number of its operation.
const MIN_SIZE: usize = 8;

/// The largest payload that every kind of operation accepts.
const MAX_SIZE: usize = (1 << 20) - 512;

/// What a datagram needs besides the payload of a response, a direct message, a key, a fragment and a call.
const OVERHEADS: [usize; 5] = [65, 82, 106, 147, DATAGRAM_OVERHEAD];

/// Sizes at which the core or the driver changes its path: for small calls, parts of values, steps of frames, small
/// requests, the queue of a stream and the send buffer.
const THRESHOLDS: [usize; 8] =
    [1_500, 8 << 10, 16 << 10, 32 << 10, 64 << 10, 256 << 10, 768 * 1_053, MAX_SIZE];

/// The packets that a heavy load and a light one may cause, which bounds the CPU time of a run.
const HEAVY_BUDGET: f64 = 200_000.0;
const LIGHT_BUDGET: f64 = 10_000.0;

type DrawFault = fn(&mut Dice, &Plan) -> FaultKind;

const FAULT_KINDS: [DrawFault; 9] = [
    |dice, _| FaultKind::Loss(dice.scale(0.01, 0.3)),
    |dice, plan| FaultKind::Partition(vec![dice.member(plan)]),
    |dice, plan| FaultKind::Partition(dice.some_members(plan)),
    Dice::cut,
    |dice, plan| FaultKind::Pause(dice.member(plan)),
    Dice::break_connections,
    |dice, plan| dice.stop(plan, Stop::Leave),
    |dice, plan| dice.stop(plan, Stop::Kill),
    |dice, plan| dice.stop(plan, Stop::PowerOff),
];

/// The choices that hold while a plan over the budget is drawn again, which would otherwise favour easy runs.
#[derive(Clone, Copy)]
struct Outline {
    subject: Subject,
    members: usize,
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
                return plan;
            }
        }
    }
}

struct Dice(Random);

impl Dice {
    fn chance(&mut self, probability: f64) -> bool {
        self.0.happens(Chance::new(probability))
    }

    fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound as u64) as usize
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    /// Draws from a logarithmic scale.
    fn scale(&mut self, min: f64, max: f64) -> f64 {
        let fraction = self.below(1 << 20) as f64 / f64::from(1 << 20);
        round(min * libm::pow(max / min, fraction))
    }

    fn millis(&mut self, min: u32, max: u32) -> Duration {
        Duration::from_millis(self.scale(min.into(), max.into()).round() as u64)
    }

    fn rate(&mut self, max_mbit: f64) -> Rate {
        let mbit = self.scale(1.0, max_mbit);
        // A queue holds at least ten full packets.
        let queue = self.millis(20, 500).max(Duration::from_millis((120.0 / mbit) as u64));
        Rate { mbit, queue }
    }

    /// Prefers the first members, which are the seeds, the voters, the server and the most active.
    fn member(&mut self, plan: &Plan) -> usize {
        let bound = self.pick(&[1, plan.members().min(3), plan.members()]);
        self.below(bound)
    }

    /// Draws up to half of the members.
    fn some_members(&mut self, plan: &Plan) -> Vec<usize> {
        let count = 1 + self.below(plan.members() / 2);
        let mut members: Vec<_> = (0..count).map(|_| self.below(plan.members())).collect();
        members.sort_unstable();
        members.dedup();
        members
    }

    fn outline(&mut self, subject: Subject) -> Outline {
        let subject = if subject == Subject::All { self.pick(&Subject::EACH) } else { subject };
        // Membership and joins depend on a cluster's size. Loads depend on the links, and cost more in a large one.
        let members = match subject {
            Subject::Members | Subject::Keys => 2 + self.below(29),
            _ => self.scale(1.5, 30.4).round() as usize,
        };
        let faults = if self.chance(0.4) { 0 } else { 1 + self.below(4) };
        // Only a crash shows how fast detection is, and whether it has recovered.
        let has_last_crash =
            subject == Subject::Members && self.chance(if faults == 0 { 0.3 } else { 0.8 });
        // Without a fault or a heavy load, little can go wrong. Readiness is tested by a large store.
        let is_busy = self.chance(match (faults, subject) {
            (0, _) if !has_last_crash => 0.9,
            (_, Subject::Keys) => 0.7,
            _ => 0.25,
        });
        let utilization =
            if self.chance(0.35) { self.scale(0.1, 1.0) } else { self.scale(1.0, 4.0) };
        let utilization = is_busy.then_some(utilization);
        Outline { subject, members, faults, has_last_crash, utilization }
    }

    fn cluster(&mut self, seed: u64, outline: Outline) -> Plan {
        let Outline { subject, members, .. } = outline;
        let has_newcomers =
            members > 2 && self.chance(if subject == Subject::Keys { 0.8 } else { 0.2 });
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
        Group { at, count, spacing, seeds, has_gone_seed: self.chance(0.15) }
    }

    /// Adds the faults, and sets the time of the newcomers. Each begins during or after the one before.
    fn add_faults(&mut self, plan: &mut Plan, outline: Outline) {
        let mut kinds: Vec<_> = (0..1 + self.below(3)).map(|_| self.pick(&FAULT_KINDS)).collect();
        // Requests depend on their connections.
        if outline.subject == Subject::Calls && self.chance(0.4) {
            kinds.push(Self::break_connections);
        }
        let count = outline.faults;
        let newcomers_turn = self.below(count + 1);
        let mut previous = FORMED + Duration::from_secs(5)..FORMED + Duration::from_secs(10);
        for turn in 0..=count {
            if turn == newcomers_turn
                && let Some(newcomers) = &mut plan.newcomers
            {
                newcomers.at = self.after(&previous);
                previous = newcomers.at..newcomers.at;
            }
            if turn < count {
                let at = self.after(&previous);
                let kind = self.pick(&kinds);
                let fault = self.fault(plan, kind, at);
                previous = fault.span.clone();
                plan.faults.push(fault);
            }
        }
        if outline.has_last_crash {
            let at = plan.last_change() + self.millis(3_100, 10_000);
            let how = self.pick(&[Stop::Kill, Stop::PowerOff]);
            let kind = FaultKind::Stop { members: vec![self.member(plan)], how, restart: None };
            plan.faults.push(Fault { span: at..at, kind });
        }
    }

    fn after(&mut self, previous: &Range<Duration>) -> Duration {
        self.pick(&[previous.start, previous.end]) + self.millis(50, 15_000)
    }

    fn fault(&mut self, plan: &Plan, draw_kind: DrawFault, at: Duration) -> Fault {
        let kind = draw_kind(self, plan);
        let duration = match kind {
            FaultKind::ResetConnections
            | FaultKind::ForgetConnections
            | FaultKind::Stop { restart: None, .. } => Duration::ZERO,
            // Suspicions, deaths and most timeouts fall into this range.
            _ if self.chance(0.5) => self.millis(2_000, 8_000),
            _ => self.millis(300, 30_000),
        };
        Fault { span: at..at + duration, kind }
    }

    fn cut(&mut self, plan: &Plan) -> FaultKind {
        let one = self.member(plan);
        let distance = 1 + self.below(plan.members() - 1);
        FaultKind::Cut(one, (one + distance) % plan.members())
    }

    fn break_connections(&mut self, _: &Plan) -> FaultKind {
        self.pick(&[FaultKind::ResetConnections, FaultKind::ForgetConnections])
    }

    fn stop(&mut self, plan: &Plan, how: Stop) -> FaultKind {
        let members =
            if self.chance(0.8) { vec![self.member(plan)] } else { self.some_members(plan) };
        let restart = self.pick(&[Restart::FromFiles, Restart::SameId, Restart::NewId]);
        FaultKind::Stop { members, how, restart: self.chance(0.6).then_some(restart) }
    }

    fn add_loads(&mut self, plan: &mut Plan, outline: Outline) {
        let focus = outline.subject;
        // Heavy loads share one span, so that their goodput adds up.
        let busy = FORMED..FORMED + self.millis(10_000, 60_000);
        // Membership and leases fill no link themselves, and must hold beside a load that does.
        let main = match focus {
            Subject::Members | Subject::Leases => {
                self.pick(&[Subject::Keys, Subject::Topics, Subject::Calls])
            }
            _ => focus,
        };
        for subject in Subject::EACH {
            let can_fill_links = !matches!(subject, Subject::Members | Subject::Leases);
            let is_heavy = subject == main || (can_fill_links && self.chance(0.05));
            let mut utilization = if is_heavy { outline.utilization } else { None };
            let count = match subject {
                Subject::Topics | Subject::Calls if subject == focus => 1 + self.below(2),
                _ => usize::from(subject == focus || utilization.is_some() || self.chance(0.2)),
            };
            for _ in 0..count {
                let load = match utilization {
                    Some(utilization) => self.heavy_load(plan, subject, busy.clone(), utilization),
                    None => self.light_load(plan, subject),
                };
                plan.loads.push(load);
                if utilization.is_some() {
                    utilization = Some(self.scale(0.1, 4.0));
                }
            }
        }
        if plan.loads.iter().any(|load| matches!(load.kind, LoadKind::Lease { .. })) {
            // The largest odd number of founders.
            let max_voters = plan.founders.count - (plan.founders.count + 1) % 2;
            plan.voters = self.pick(&[1, 3, 3, 5]).min(max_voters);
        }
    }

    fn heavy_load(
        &mut self,
        plan: &Plan,
        subject: Subject,
        span: Range<Duration>,
        utilization: f64,
    ) -> Load {
        let mut load = self.load(plan, subject, span, 10.0);
        load.rate = round(utilization * plan.capacity(&load));
        load.has_ramp = self.chance(0.5);
        load
    }

    /// Draws a load that outlasts the faults.
    fn light_load(&mut self, plan: &Plan, subject: Subject) -> Load {
        let span = FORMED..plan.last_change() + Duration::from_secs(25);
        let mut load = self.load(plan, subject, span, 0.03);
        load.rate = self.scale(1.0, 50.0).min(0.02 * plan.capacity(&load));
        load.rate = round(load.rate * (LIGHT_BUDGET / plan.cost(&load)).min(1.0));
        load
    }

    /// Draws a load without its rate. One operation of each of its members fits into `longest_round` seconds.
    fn load(
        &mut self,
        plan: &Plan,
        subject: Subject,
        span: Range<Duration>,
        longest_round: f64,
    ) -> Load {
        let members = match self.below(5) {
            0 | 1 if subject != Subject::Leases => 0..1,
            2 => 0..2 + self.below(plan.members() - 1),
            _ => 0..plan.members(),
        };
        let kind = self.load_kind(plan, subject);
        let mut load = Load { span, kind, members, size: MIN_SIZE, rate: 0.0, has_ramp: false };
        if !matches!(kind, LoadKind::Tag | LoadKind::Lease { .. }) {
            load.size = self.size(plan, kind);
        }
        while load.size > MIN_SIZE && plan.round_seconds(&load) > longest_round {
            load.size = (load.size / 4).max(MIN_SIZE);
        }
        // A timeout that an idle cluster could miss would prove nothing.
        let service_seconds = plan.rtt().as_secs_f64() + plan.round_seconds(&load);
        if let LoadKind::Call { timeout, .. } | LoadKind::Send { timeout, .. } = &mut load.kind {
            *timeout = Duration::from_secs((5.0 * service_seconds).ceil() as u64).max(*timeout);
        }
        load
    }

    fn load_kind(&mut self, plan: &Plan, subject: Subject) -> LoadKind {
        match subject {
            Subject::Members | Subject::All => LoadKind::Tag,
            Subject::Keys => LoadKind::Write,
            Subject::Topics => LoadKind::Publish,
            Subject::Leases => {
                // Only a long hold needs renewals. The run waits until every member has had its last turn.
                let hold = if self.chance(0.5) {
                    self.millis(1, 3_000)
                } else {
                    self.millis(4_000, 20_000)
                };
                LoadKind::Lease { hold: hold.min(Duration::from_secs(150 / plan.members() as u64)) }
            }
            Subject::Calls => {
                let to = self.pick(&[Target::Server, Target::Next]);
                // A short timeout shows an overload, and a long one can outlast a fault.
                let seconds = if plan.faults.is_empty() { [1, 1, 5, 30] } else { [1, 5, 30, 30] };
                let timeout = Duration::from_secs(self.pick(&seconds));
                if plan.transport != Transport::UdpAlone && self.chance(0.5) {
                    return LoadKind::Send { to, timeout };
                }
                // A handler may need most of a short timeout.
                let work = if self.chance(0.3) { Duration::ZERO } else { self.millis(1, 700) };
                LoadKind::Call { to, timeout, work, is_download: self.chance(0.3) }
            }
        }
    }

    fn size(&mut self, plan: &Plan, kind: LoadKind) -> usize {
        let is_limited = plan.transport == Transport::UdpAlone && kind != LoadKind::Publish;
        let max = if is_limited { plan.mtu - DATAGRAM_OVERHEAD } else { MAX_SIZE };
        // Most applications send payloads of at most about one datagram.
        let is_small = self.chance(0.5);
        if self.chance(0.5) {
            let max = if is_small { plan.mtu.min(max) } else { max };
            return (self.scale(MIN_SIZE as f64, max as f64) as usize).min(max);
        }
        let threshold =
            if is_small { plan.mtu - self.pick(&OVERHEADS) } else { self.pick(&THRESHOLDS) };
        let distance = self.scale(1.0, 64.0) as usize - 1;
        self.pick(&[threshold - distance, threshold + 1 + distance]).min(max)
    }
}

/// Rounds to two significant digits, which keeps a plan readable.
fn round(number: f64) -> f64 {
    format!("{number:.1e}").parse().expect("it is a number")
}
