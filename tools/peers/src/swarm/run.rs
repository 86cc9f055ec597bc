//! The scenarios, each in a fresh swarm: idling, messages, crashes and a partition.

use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use serde::Serialize;

use super::heap;
use super::members::Members;
use super::trial::{Reach, Trial};
use crate::Error;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Time after the last interval of a series in which its traffic still counts.
const TAIL: Duration = Duration::from_secs(2);

/// Number of survivors that publish after a crash. One alone may happen to be cut off.
const CRASH_PUBLISHERS: usize = 5;

/// Number of messages after a partition at most, one each second.
const PROBES: usize = 300;

/// The parameters of a measurement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Task {
    pub(super) nodes: u32,
    /// Number of messages in a series, and the time between two.
    pub(super) messages: usize,
    pub(super) interval: Duration,
    /// The duration of the partition.
    pub(super) split: Duration,
    pub(super) seed: u64,
}

/// The results of one system.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Run {
    pub(super) idle: Idle,
    pub(super) first_message: Series,
    pub(super) one_publisher: Series,
    pub(super) changing_publishers: Series,
    pub(super) crash_50: Crash,
    pub(super) crash_80: Crash,
    pub(super) split: Split,
}

/// The cost of an idle member.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct Idle {
    pub(super) links: f64,
    pub(super) packets_per_s: f64,
    pub(super) bytes_per_s: f64,
    pub(super) heap_bytes: Option<f64>,
}

/// Messages in a healthy swarm. Copies and packets are per member and message.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Series {
    pub(super) copies: f64,
    /// Packets beyond the idle traffic: of any member, and of a publisher in the interval of its message.
    pub(super) packets: f64,
    pub(super) publisher_packets: f64,
    pub(super) last_hop: u16,
    pub(super) messages: Vec<Reach>,
}

/// Messages among the survivors of a crash.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Crash {
    pub(super) at_once: Vec<Reach>,
    pub(super) minute_later: Vec<Reach>,
}

/// Messages after a partition has healed.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct Split {
    /// The largest share of the members that a message reached.
    pub(super) share: f64,
    /// Seconds from the end of the partition until some message had reached 99 %, and all.
    pub(super) p99_s: f64,
    pub(super) all_s: f64,
}

/// Runs all scenarios in swarms that `empty` creates.
pub(super) fn run<M: Members>(task: Task, empty: impl Fn() -> M) -> Result<Run, Error> {
    let form = || Trial::form(empty(), task.nodes);
    // Publishers, survivors and one side of the partition are the first in this order.
    let mut order: Vec<u32> = (0..task.nodes).collect();
    order.shuffle(&mut SmallRng::seed_from_u64(task.seed));
    let changing: Vec<u32> = order.iter().copied().cycle().skip(1).take(task.messages).collect();

    let idle = measure_idle(form(), task);
    let mut healthy = form();
    Ok(Run {
        idle,
        first_message: series(&mut healthy, task, idle, &order[..1])?,
        one_publisher: series(&mut healthy, task, idle, &order[..1].repeat(task.messages))?,
        changing_publishers: series(&mut healthy, task, idle, &changing)?,
        crash_50: crash(form(), &order[..order.len() / 2])?,
        crash_80: crash(form(), &order[..order.len() / 5])?,
        split: split(form(), task, &order[..order.len() / 2])?,
    })
}

fn measure_idle(mut trial: Trial<impl Members>, task: Task) -> Idle {
    let size = task.nodes as usize;
    let before = trial.members.total_traffic(size);
    trial.wait(MINUTE);
    let sent = trial.members.total_traffic(size) - before;
    let rate = |total: u64| total as f64 / size as f64 / MINUTE.as_secs_f64();
    Idle {
        links: trial.members.links() as f64 / size as f64,
        packets_per_s: rate(sent.datagrams),
        bytes_per_s: rate(sent.bytes()),
        heap_bytes: heap::mean(trial.members.into_states()),
    }
}

fn series(
    trial: &mut Trial<impl Members>,
    task: Task,
    idle: Idle,
    publishers: &[u32],
) -> Result<Series, Error> {
    let size = task.nodes as usize;
    let count = publishers.len() as f64;
    let before = trial.members.total_traffic(size);
    let copies = trial.copies;
    let mut uploaded = 0;
    let mut end = 0;
    for &publisher in publishers {
        let before = trial.members.traffic(publisher as usize);
        end = trial.publish(&[publisher], task.interval)?.end;
        uploaded += (trial.members.traffic(publisher as usize) - before).datagrams;
    }
    trial.wait(TAIL);
    let sent = (trial.members.total_traffic(size) - before).datagrams as f64 / size as f64;
    trial.wait(MINUTE);

    let idle_packets = |time: Duration| idle.packets_per_s * time.as_secs_f64();
    Ok(Series {
        copies: (trial.copies - copies) as f64 / (size - 1) as f64 / count,
        packets: (sent - idle_packets(TAIL)) / count - idle_packets(task.interval),
        publisher_packets: uploaded as f64 / count - idle_packets(task.interval),
        last_hop: trial.members.take_last_hop(),
        messages: trial.reach(end - publishers.len()..end, size),
    })
}

fn crash(mut trial: Trial<impl Members>, survivors: &[u32]) -> Result<Crash, Error> {
    // Longer than a flood takes, so that Plumtree's messages do not prune each other's paths.
    let publishers = &survivors[..CRASH_PUBLISHERS];
    let interval = SECOND / 10;
    trial.members.crash_all_but(survivors);
    let at_once = trial.publish(publishers, interval)?;
    trial.wait(MINUTE - interval * CRASH_PUBLISHERS as u32);
    let minute_later = trial.publish(publishers, interval)?;
    trial.wait(MINUTE);
    let reach = |numbers| trial.reach(numbers, survivors.len());
    Ok(Crash { at_once: reach(at_once), minute_later: reach(minute_later) })
}

fn split(mut trial: Trial<impl Members>, task: Task, side: &[u32]) -> Result<Split, Error> {
    trial.members.split(side);
    trial.wait(task.split);
    trial.members.heal();
    let mut probes: Vec<Reach> = Vec::new();
    while probes.len() < PROBES && probes.iter().all(|probe| probe.all_s.is_infinite()) {
        let newest = trial.publish(&side[..1], SECOND)?;
        probes = trial.reach(0..newest.end, task.nodes as usize);
    }
    let earliest = |delay: fn(&Reach) -> f64| {
        let times = probes.iter().enumerate().map(|(second, probe)| second as f64 + delay(probe));
        times.fold(f64::INFINITY, f64::min)
    };
    Ok(Split {
        share: probes.iter().map(|probe| probe.share).fold(0.0, f64::max),
        p99_s: earliest(|probe| probe.p99_s),
        all_s: earliest(|probe| probe.all_s),
    })
}
