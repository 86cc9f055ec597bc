//! When a barrier passes.

use std::time::Duration;

use super::model::{Model, Times};
use crate::scenario::guarantees::check::{Cases, Run, Verdict, each};
use crate::scenario::guarantees::history::{History, Write};

const QUORUM: usize = 3;

/// When each process had a write together with all earlier ones of its writer.
struct Prefixes {
    arrivals: Times,
    writes_of: Vec<Vec<usize>>,
}

impl Prefixes {
    fn new(run: &Run<'_>) -> Self {
        let mut writes_of = vec![Vec::<usize>::new(); run.history.processes.len()];
        let mut arrivals = Model::new(run).arrivals().earliest;
        for (number, write) in run.history.writes.iter().enumerate() {
            if let Some(&previous) = writes_of[write.process].last() {
                for times in &mut arrivals {
                    times[number] = times[number].max(times[previous]);
                }
            }
            writes_of[write.process].push(number);
        }
        Self { arrivals, writes_of }
    }

    /// Returns when a reader had everything that a writer had written by the time of the write `last`.
    fn arrival(&self, reader: usize, writer: usize, last: usize) -> Duration {
        let writes = &self.writes_of[writer];
        let earlier = &writes[..writes.partition_point(|&it| it <= last)];
        earlier.last().map_or(Duration::ZERO, |&it| self.arrivals[reader][it])
    }
}

/// A peer is reachable if its path has been clear since the first peer had the writes, which is before the first ack.
pub(super) fn barrier_has_its_peers(run: &Run<'_>) -> Verdict {
    let prefixes = Prefixes::new(run);
    let mut cases = Cases::default();
    for barrier in &run.history.barriers {
        let Write { process: writer, at: begun, .. } = run.history.writes[barrier.write];
        let Some(passed) = barrier.passed.filter(|&at| run.process(writer).runs(at, at)) else {
            continue;
        };
        let peers = run.processes().filter(|&it| it != writer);
        let sent = |peer: usize| prefixes.arrival(peer, writer, barrier.write);
        let received = |peer: usize| prefixes.arrival(writer, peer, barrier.write);
        let copies = peers.clone().filter(|&it| sent(it) <= passed);
        let synced = copies.clone().filter(|&it| received(it) <= passed).count();
        let first_copy = copies.clone().map(sent).min().unwrap_or(passed).max(begun);
        let is_reachable = |peer: usize| {
            let is_listed =
                run.lists_as_live(writer, peer, begun) && run.lists_as_live(writer, peer, passed);
            is_listed
                && run.process(peer).is_ready_by(begun)
                && run.is_clear(writer, peer, first_copy, passed)
        };
        let needed = peers.filter(|&it| is_reachable(it)).take(QUORUM).count();
        cases.add((synced < needed).then(|| {
            let barrier = format!("a barrier that {} began at {begun:?}", run.name(writer));
            let result = match copies.count() {
                copies if copies < needed => format!("{copies} of {needed} copies"),
                _ => format!("the writes of {synced} of {needed} peers"),
            };
            format!("at {passed:?}, {barrier} passed with {result}")
        }));
    }
    cases.verdict()
}

/// A process that starts from its files must at once have the shared keys that its predecessor wrote before a barrier
/// that passed. It then needs no peer for them, so they survive a crash of all members.
pub(super) fn barrier_survives_a_crash(run: &Run<'_>) -> Verdict {
    let History { writes, barriers, .. } = run.history;
    let arrivals = Model::new(run).arrivals().earliest;
    let mut cases = Cases::default();
    for process in run.processes() {
        let started = run.process(process).started;
        let Some(previous) = run.restored_from(process) else { continue };
        let is_own = |write: usize| writes[write].process == previous;
        let last = barriers.iter().rfind(|it| it.passed.is_some() && is_own(it.write));
        // A paused application reads nothing.
        let Some(last) = last.filter(|_| !run.is_paused_during(process, started, started)) else {
            continue;
        };
        for write in (0..=last.write).filter(|&it| is_own(it) && writes[it].key.owner.is_none()) {
            cases.add((arrivals[process][write] > started).then(|| {
                let at = writes[write].at;
                format!(
                    "{} lacks a write of {at:?}, although a barrier had passed",
                    run.name(process)
                )
            }));
        }
    }
    cases.verdict()
}

pub(super) fn barrier_completes(run: &Run<'_>) -> Verdict {
    let barriers = run.history.barriers.iter().map(|it| (run.history.writes[it.write], it.passed));
    // A lone survivor passes no barrier.
    each(barriers.filter(|(write, _)| run.has_final_peer(write.process)), |(write, passed)| {
        let name = || run.name(write.process);
        passed.is_none().then(|| {
            format!(
                "a barrier that {} began at {:?} has not passed at {:?}",
                name(),
                write.at,
                run.plan.end()
            )
        })
    })
}
