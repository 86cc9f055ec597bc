//! A plan as text: the cluster, and one line per step.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use gossip_tokio::Scope;

use super::{
    DEFAULT_MTU, DeadSeed, Fault, FaultKind, Group, Load, LoadKind, Plan, Rate, Restart, SERVER,
    Seeds, Stop, Target, Transport, Writes,
};

impl Display for Plan {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "    network: {}", self.network())?;
        write!(f, "    nodes: {}", self.nodes())?;
        let mut steps = vec![(Duration::ZERO, self.start(self.founders, 0))];
        if let Some(group) = self.newcomers {
            steps.push((group.at, self.start(group, self.founders.count)));
        }
        steps.extend(self.loads.iter().map(|load| (load.span.start, self.load(load))));
        steps.extend(self.faults.iter().map(|fault| (fault.span.start, fault.to_string())));
        steps.sort_by_key(|(at, _)| *at);
        for (at, step) in steps {
            write!(f, "\n    at {}s: {step}", at.as_millis() as f64 / 1e3)?;
        }
        Ok(())
    }
}

impl Plan {
    fn network(&self) -> String {
        let mut parts =
            vec![format!("{} per host", self.host_link), format!("latency {:?}", self.latency)];
        if !self.jitter.is_zero() {
            parts.push(format!("jitter {:?}", self.jitter));
        }
        if let Some(sites) = self.sites {
            let site_of = Vec::from_iter((0..self.members()).map(|member| self.site_of(member)));
            parts
                .push(format!("members at sites {site_of:?}, which are {:?} apart", sites.latency));
            if let Some(link) = sites.link {
                parts.push(format!("{link} per site"));
            }
        }
        parts.join(", ")
    }

    fn nodes(&self) -> String {
        let mut parts = vec![String::from(match self.transport {
            Transport::UdpWithStreams => "UDP with streams",
            Transport::UdpAlone => "UDP alone",
            Transport::StreamsAlone => "streams alone",
        })];
        if self.is_encrypted {
            parts.push("encrypted".into());
        }
        if self.mtu != DEFAULT_MTU {
            parts.push(format!("MTU {}", self.mtu));
        }
        if self.sites.is_some_and(|sites| sites.has_zone_tags) {
            parts.push("zone tags".into());
        }
        if self.voters > 0 {
            parts.push(format!("voting: {}", range(0, self.voters)));
        }
        parts.join(", ")
    }

    fn start(&self, group: Group, first: usize) -> String {
        let members = range(first, group.count);
        let spacing = match group.spacing {
            Duration::ZERO => String::new(),
            spacing => format!(", {spacing:?} apart"),
        };
        let seeds = match group.seeds {
            Seeds::Shared(_) => range(0, self.seeds_of(first).len()),
            Seeds::FirstHasNone(_) => range(0, self.seeds_of(1).len()) + ", but member 0 has none",
            Seeds::Ring => "the next member".into(),
            Seeds::Chained(fanout) => {
                format!("a chain from member 0, in which each is the seed of the next {fanout}")
            }
        };
        let dead = match group.dead_seed {
            None => "",
            Some(DeadSeed::Refusing) => ", and one that refuses connections",
            Some(DeadSeed::Silent) => ", and one that is silent",
        };
        format!("start {members}{spacing}; seeds: {seeds}{dead}")
    }

    fn load(&self, load: &Load) -> String {
        let Load { members, size, rate, .. } = load;
        let what = match load.kind {
            LoadKind::Tag => "changes a tag".into(),
            LoadKind::Write(writes) => format!("writes {size} B to {writes}"),
            LoadKind::Publish => format!("publishes {size} B"),
            LoadKind::Call { to, timeout, work, is_download } => {
                let direction = if is_download { "for" } else { "with" };
                format!("calls {to} {direction} {size} B (handler {work:?}, timeout {timeout:?})")
            }
            LoadKind::Send { to, timeout } => {
                format!("sends {size} B reliably to {to} (timeout {timeout:?})")
            }
            LoadKind::Lease { hold } => format!("holds a lease for {hold:?}, up to"),
        };
        let each = if members.len() > 1 { "each of " } else { "" };
        let members = range(members.start, members.len());
        let ramp = if load.has_ramp { " with a ramp" } else { "" };
        let percent = (100.0 * self.utilization(load)).ceil();
        let duration = load.duration();
        format!(
            "{each}{members} {what} {rate} times per second ({percent:.0}% load), for {duration:?}{ramp}"
        )
    }
}

fn range(first: usize, count: usize) -> String {
    match count {
        1 => format!("member {first}"),
        _ => format!("members {first} to {}", first + count - 1),
    }
}

impl Display for Rate {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} Mbit/s and a queue of {:?}", self.mbit, self.queue)
    }
}

impl Display for Writes {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(if self.scope == Scope::Own { "node-owned keys" } else { "shared keys" })?;
        if let Some(turnover) = self.turnover {
            write!(f, " (common names, a new one every {turnover:?})")?;
        }
        if let Some(ttl) = self.ttl {
            write!(f, " (TTLs from {ttl:?})")?;
        }
        Ok(())
    }
}

impl Display for Target {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Server => write!(f, "member {SERVER}"),
            Self::Next => f.write_str("the next member"),
        }
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let duration = self.span.end - self.span.start;
        match &self.kind {
            FaultKind::Loss(loss) => {
                write!(f, "lose {:.1}% of the packets for {duration:?}", 100.0 * loss)
            }
            FaultKind::Partition(members) => {
                write!(f, "partition members {members:?} for {duration:?}")
            }
            FaultKind::Cut(one, other) => {
                write!(f, "cut member {one} from {other} for {duration:?}")
            }
            FaultKind::Pause(member) => write!(f, "pause member {member} for {duration:?}"),
            FaultKind::ResetConnections => f.write_str("reset all connections"),
            FaultKind::ForgetConnections => f.write_str("silently forget all connections"),
            FaultKind::Stop { members, how, restart } => {
                match how {
                    Stop::Leave => write!(f, "let members {members:?} leave"),
                    Stop::Kill => write!(f, "kill members {members:?}"),
                    Stop::PowerOff => write!(f, "power off members {members:?}"),
                }?;
                let state = match restart {
                    None => return Ok(()),
                    Some(Restart::FromFiles) => "their files",
                    Some(Restart::SameId) => "the same ids but no files",
                    Some(Restart::NewId) => "new ids",
                };
                write!(f, ", and restart them {duration:?} later with {state}")
            }
        }
    }
}
