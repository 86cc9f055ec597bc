//! The plan of a run, as plain data: a cluster, and the loads and faults that it goes through.

mod capacity;
mod describe;
mod draw;
mod shrink;

use std::ops::Range;
use std::time::Duration;

use gossip_tokio::Scope;

pub(super) use self::shrink::shrink;

/// The time of the first steps. By then the founders have been idle for ten seconds.
pub(super) const FORMED: Duration = Duration::from_secs(35);

/// The default `datagram_budget`.
const DEFAULT_MTU: usize = 1_200;

/// The member that serves the calls of all others.
const SERVER: usize = 1;

/// Members are numbered from 0, the founders first. Times count from the start of the run.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Plan {
    /// The RNG seed of the network, the nodes and the applications.
    pub(super) seed: u64,
    pub(super) transport: Transport,
    pub(super) is_encrypted: bool,
    pub(super) mtu: usize,
    /// The one-way latency within a site.
    pub(super) latency: Duration,
    pub(super) jitter: Duration,
    pub(super) host_link: Rate,
    pub(super) sites: Option<Sites>,
    /// The first members are the voters for leases.
    pub(super) voters: usize,
    pub(super) founders: Group,
    pub(super) newcomers: Option<Group>,
    pub(super) loads: Vec<Load>,
    pub(super) faults: Vec<Fault>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    UdpWithStreams,
    UdpAlone,
    StreamsAlone,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Rate {
    pub(super) mbit: f64,
    pub(super) queue: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Sites {
    pub(super) count: usize,
    /// Whether the newcomers have the last site to themselves. All other members are spread evenly.
    pub(super) is_last_new: bool,
    pub(super) latency: Duration,
    /// The link that connects each site to the others.
    pub(super) link: Option<Rate>,
    pub(super) has_zone_tags: bool,
}

/// Members that start one after the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) at: Duration,
    pub(super) count: usize,
    pub(super) spacing: Duration,
    pub(super) seeds: Seeds,
    /// An address that each names too, although no node runs there.
    pub(super) dead_seed: Option<DeadSeed>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeadSeed {
    /// Its host refuses connections.
    Refusing,
    /// Its host has no power.
    Silent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seeds {
    /// All name this many of the first founders.
    Shared(usize),
    /// The first of the group names member 0, and each is the seed of this many later ones.
    Chained(usize),
    /// Member 0 has no seed, and all others name this many of the first members.
    FirstHasNone(usize),
    /// Each names the next of its group, and the last names the first. This is only for founders.
    Ring,
}

/// Operations that begin at a fixed rate, whether or not the earlier ones have ended.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Load {
    pub(super) span: Range<Duration>,
    pub(super) kind: LoadKind,
    pub(super) members: Range<usize>,
    pub(super) size: usize,
    /// Operations per second and member.
    pub(super) rate: f64,
    /// Whether the rate rises from zero during the first third.
    pub(super) has_ramp: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LoadKind {
    Tag,
    /// Sets, rewrites and removes keys, and waits for barriers.
    Write(Writes),
    /// Publishes on a topic of its own.
    Publish,
    /// The size is that of the response if `is_download`, and otherwise that of the call.
    Call {
        to: Target,
        timeout: Duration,
        work: Duration,
        is_download: bool,
    },
    Send {
        to: Target,
        timeout: Duration,
    },
    /// Acquires a lease of its own, and holds it for this long.
    Lease {
        hold: Duration,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Writes {
    pub(super) scope: Scope,
    /// If set, all writers use the same few key names, one of which is replaced this often.
    pub(super) turnover: Option<Duration>,
    /// The TTL of half of the values.
    pub(super) ttl: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    /// The [`SERVER`], for everybody.
    Server,
    /// The founder with the next number.
    Next,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Fault {
    /// It is empty for a fault that takes no time. For a stop, it ends with the restart.
    pub(super) span: Range<Duration>,
    pub(super) kind: FaultKind,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum FaultKind {
    Loss(f64),
    /// Separates these members from all others.
    Partition(Vec<usize>),
    Cut(usize, usize),
    Pause(usize),
    ResetConnections,
    ForgetConnections,
    Stop {
        members: Vec<usize>,
        how: Stop,
        restart: Option<Restart>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Leave,
    /// The process exits without leaving. It saves its files, and its host refuses connections.
    Kill,
    PowerOff,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Restart {
    FromFiles,
    SameId,
    NewId,
}

impl Plan {
    pub(super) fn members(&self) -> usize {
        self.founders.count + self.newcomers.map_or(0, |group| group.count)
    }

    /// Returns the group of a member, and the number of that group's first member.
    fn group_of(&self, member: usize) -> (Group, usize) {
        match self.newcomers {
            Some(group) if member >= self.founders.count => (group, self.founders.count),
            _ => (self.founders, 0),
        }
    }

    /// Returns when the first and the last member of a member's group start.
    pub(super) fn starts_around(&self, member: usize) -> Range<Duration> {
        let (group, first) = self.group_of(member);
        group.at..self.start_of(first + group.count - 1)
    }

    pub(super) fn start_of(&self, member: usize) -> Duration {
        let (group, first) = self.group_of(member);
        group.at + group.spacing * (member - first) as u32
    }

    pub(super) fn seeds_of(&self, member: usize) -> Range<usize> {
        let (group, first) = self.group_of(member);
        match group.seeds {
            Seeds::FirstHasNone(_) if member == 0 => 0..0,
            Seeds::Shared(count) | Seeds::FirstHasNone(count) => 0..count.min(self.founders.count),
            Seeds::Ring => (member + 1) % group.count..(member + 1) % group.count + 1,
            Seeds::Chained(_) if member == first => 0..1,
            Seeds::Chained(fanout) => {
                let seed = first + (member - first - 1) / fanout;
                seed..seed + 1
            }
        }
    }

    /// Returns when an operator bootstraps member 0, because a dead seed blocks the first start.
    pub(super) fn bootstrap(&self) -> Option<Duration> {
        self.founders.dead_seed.map(|_| self.starts_around(0).end + Duration::from_secs(1))
    }

    pub(super) fn dead_seed_of(&self, member: usize) -> Option<DeadSeed> {
        self.group_of(member).0.dead_seed
    }

    pub(super) fn site_of(&self, member: usize) -> usize {
        match self.sites {
            None => 0,
            Some(Sites { count, is_last_new: false, .. }) => member % count,
            Some(Sites { count, .. }) if member >= self.founders.count => count - 1,
            Some(Sites { count, .. }) => member % (count - 1),
        }
    }

    pub(super) fn target_of(&self, member: usize, target: Target) -> usize {
        match target {
            Target::Server => SERVER,
            Target::Next => (member + 1) % self.founders.count,
        }
    }

    /// Returns whether a member saves files, because it restarts from them.
    pub(super) fn has_files(&self, member: usize) -> bool {
        self.faults.iter().any(|fault| match &fault.kind {
            FaultKind::Stop { members, restart: Some(Restart::FromFiles), .. } => {
                members.contains(&member)
            }
            _ => false,
        })
    }

    /// Returns whether a member starts after the founders, and so has to fetch the keys.
    fn has_late_starts(&self) -> bool {
        let is_restart = |it: &Fault| matches!(it.kind, FaultKind::Stop { restart: Some(_), .. });
        self.newcomers.is_some() || self.faults.iter().any(is_restart)
    }

    /// Returns when the last member has started and the last fault has ended.
    pub(super) fn last_change(&self) -> Duration {
        let faults = self.faults.iter().map(Fault::latest_end);
        faults.fold(self.start_of(self.members() - 1).max(FORMED), Duration::max)
    }

    /// Returns when the loads and faults have ended, and the cluster has had the time to recover.
    pub(super) fn rest(&self) -> Duration {
        let loads = self.loads.iter().map(|load| load.span.end + load.backlog());
        loads.fold(self.last_change(), Duration::max) + self.recovery_time()
    }

    /// Returns when the run ends, which leaves time for gaps, and for many retries of dead members.
    pub(super) fn end(&self) -> Duration {
        self.rest() + Duration::from_secs(60)
    }
}

impl Load {
    pub(super) fn duration(&self) -> Duration {
        self.span.end - self.span.start
    }

    /// Returns the number of members that make operations. A server does not call itself.
    pub(super) fn active(&self) -> usize {
        let has_server = matches!(self.kind.request(), Some((Target::Server, _)))
            && self.members.contains(&SERVER);
        self.members.len() - usize::from(has_server)
    }

    /// Returns the longest time for which operations may go on after the last has begun.
    fn backlog(&self) -> Duration {
        match self.kind {
            LoadKind::Call { timeout, .. } | LoadKind::Send { timeout, .. } => timeout,
            LoadKind::Lease { hold } => hold * self.active() as u32,
            _ => Duration::ZERO,
        }
    }

    fn ramp_seconds(&self) -> f64 {
        if self.has_ramp { self.duration().as_secs_f64() / 3.0 } else { 0.0 }
    }

    /// Returns the number of operations of each member.
    pub(super) fn operations(&self) -> f64 {
        self.rate * (self.duration().as_secs_f64() - self.ramp_seconds() / 2.0)
    }

    /// Returns when a member has begun this number of operations.
    pub(super) fn due(&self, operations: f64) -> Duration {
        let ramp = self.ramp_seconds();
        let at_full_rate = operations / self.rate;
        let seconds = if at_full_rate < ramp / 2.0 {
            (2.0 * ramp * at_full_rate).sqrt()
        } else {
            at_full_rate + ramp / 2.0
        };
        self.span.start + Duration::from_secs_f64(seconds)
    }
}

impl LoadKind {
    pub(super) fn is_write(self) -> bool {
        matches!(self, Self::Write(_))
    }

    /// Returns the target and the timeout of a call or a send.
    pub(super) fn request(self) -> Option<(Target, Duration)> {
        match self {
            Self::Call { to, timeout, .. } | Self::Send { to, timeout } => Some((to, timeout)),
            _ => None,
        }
    }
}

impl Fault {
    /// Returns the end, which a leave can delay by the default `leave_timeout`.
    fn latest_end(&self) -> Duration {
        match self.kind {
            FaultKind::Stop { how: Stop::Leave, .. } => {
                self.span.end.max(self.span.start + Duration::from_secs(5))
            }
            _ => self.span.end,
        }
    }

    /// Returns whether the fault lasts at some time from `from` to `to`.
    pub(super) fn overlaps(&self, from: Duration, to: Duration) -> bool {
        self.span.start <= to && from <= self.latest_end()
    }
}
