//! Readiness, barriers and the convergence of keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_tokio::files::Snapshot;

use super::Sentence::{Goal, Guarantee};
use super::progress::{Sample, latency_recovers};
use super::{Cases, Check, Run, Verdict, each};
use crate::scenario::guarantees::history::{Listed, Process, Write};
use crate::scenario::guarantees::plan::Stop;

const READY: &str =
    "ready completes once the node has joined, converged and received the existing keys.";

const BARRIER: &str = "it completes once three peers (or all, if fewer) have this node's earlier writes, and this \
                       node has theirs. Once one peer acks, it skips unreachable or full peers.";

pub(super) const CHECKS: &[Check] = &[
    Check { name: "keys/ready-early", sentence: Guarantee(READY), evaluate: ready_has_the_keys },
    Check { name: "keys/ready-never", sentence: Guarantee(READY), evaluate: ready_completes },
    Check {
        name: "keys/barrier-early",
        sentence: Guarantee(BARRIER),
        evaluate: barrier_has_its_peers,
    },
    Check { name: "keys/barrier-never", sentence: Guarantee(BARRIER), evaluate: barrier_completes },
    Check {
        name: "keys/monotonic",
        sentence: Guarantee("Reads are monotonic per key … Removed keys do not reappear"),
        evaluate: reads_are_monotonic,
    },
    Check {
        name: "keys/latency-recovers",
        sentence: Goal("Soon after a fault that filled no link, writes spread as fast as before."),
        evaluate: writes_spread_again,
    },
    Check {
        name: "keys/convergence",
        sentence: Guarantee(
            "Once changes stop, nodes that can reach each other converge on the same members and keys",
        ),
        evaluate: stores_converge,
    },
];

/// The default `join.timeout`, which bounds the wait for a seed that is still joining.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

const QUORUM: usize = 3;

/// A time that never comes.
const NEVER: Duration = Duration::MAX;

/// Returns for each process and write when the process had that write or a later one of its key.
///
/// A watch does not report the removal of a key that its node never had, so a removal counts as known everywhere.
fn arrivals(run: &Run<'_>) -> Vec<Vec<Duration>> {
    let writes = &run.history.writes;
    let removals = writes.iter().enumerate().filter(|(_, write)| write.is_removal);
    let removals = removals.map(|(number, write)| (number, write.at));
    let arrivals_at = |process: usize| {
        let seen = run.process(process).seen.writes.iter().map(|it| (it.operation, it.at));
        let mut arrivals = vec![NEVER; writes.len()];
        for (number, at) in seen.chain(removals.clone()) {
            let mut superseded = Some(number);
            while let Some(number) = superseded.filter(|&it| arrivals[it] > at) {
                arrivals[number] = at;
                superseded = writes[number].previous;
            }
        }
        arrivals
    };
    run.processes().map(arrivals_at).collect()
}

/// The existing keys are those that all ready processes had when the new one started.
fn ready_has_the_keys(run: &Run<'_>) -> Verdict {
    let arrivals = arrivals(run);
    let mut cases = Cases::default();
    for process in run.processes() {
        let started = run.process(process).started;
        let Some(ready) = run.process(process).ready else { continue };
        let is_established =
            |other: &Process| other.runs(started, started) && other.is_ready_by(started);
        let established = Vec::from_iter(
            run.processes().filter(|&it| it != process && is_established(run.process(it))),
        );
        let has_source = established.iter().any(|&it| run.process(it).runs(started, ready));
        if !has_source || may_start_afresh(run, process, ready, &established) {
            continue;
        }
        let mut existing = 0;
        let mut missing = 0;
        for (number, write) in run.history.writes.iter().enumerate() {
            if !write.is_removal && established.iter().all(|&it| arrivals[it][number] < started) {
                existing += 1;
                missing += usize::from(arrivals[process][number] > ready);
            }
        }
        if existing > 0 {
            let name = run.name(process);
            cases.add((missing > 0).then(|| {
                format!(
                    "at {ready:?}, {name} was ready without {missing} of {existing} earlier writes"
                )
            }));
        }
    }
    cases.verdict()
}

/// Returns whether the seeds of a process allow it to be ready as part of a new cluster.
fn may_start_afresh(run: &Run<'_>, process: usize, ready: Duration, established: &[usize]) -> bool {
    let started = run.process(process).started;
    let joining_seeds = |of: usize| {
        let seeds = run.plan.seeds_of(run.process(of).member);
        run.processes().filter(move |&it| {
            let seed = run.process(it);
            let is_around =
                seed.started <= ready && seed.stopped.is_none_or(|(at, _)| at >= started);
            it != of && seeds.contains(&seed.member) && is_around && !established.contains(&it)
        })
    };
    let mut chain = vec![process];
    let mut next = 0;
    while let Some(&link) = chain.get(next) {
        let new: Vec<_> = joining_seeds(link).filter(|it| !chain.contains(it)).collect();
        chain.extend(new);
        next += 1;
    }
    // A node without other seeds is ready at once, and mutual seeds do not wait for each other.
    let has_founder = chain.iter().any(|&link| {
        let member = run.process(link).member;
        let has_no_seed =
            run.plan.seeds_of(member) == (member..member + 1) && !has_saved_peers(run, link);
        has_no_seed || joining_seeds(link).any(|seed| joining_seeds(seed).any(|it| it == link))
    });
    // A peer that has never seen the cluster founds a new one after its own timeout, and then admits others.
    let is_cut_off = |peer: &usize| {
        let mut seen = run.process(*peer).seen.members.iter().filter(|it| it.at <= ready);
        !established.contains(peer) && seen.all(|it| !established.contains(&it.process))
    };
    let peers = run.processes().filter(|&it| run.lists_as_live(process, it, ready));
    let mut waiters = chain.iter().copied().chain(peers.filter(is_cut_off));
    let has_waited = waiters.any(|it| run.process(it).started + JOIN_TIMEOUT <= ready);
    let lists_cluster = established.iter().any(|&it| run.lists_as_live(process, it, ready));
    let may_time_out =
        (chain.len() > 1 || !lists_cluster) && !has_met_cluster(run, process, ready, established);
    has_founder || (has_waited && may_time_out)
}

/// Returns whether a process had time to hear from an established member that still runs when it is ready.
fn has_met_cluster(run: &Run<'_>, process: usize, ready: Duration, established: &[usize]) -> bool {
    let changes = run.process(process).seen.members.iter();
    changes.filter(|it| it.listed == Listed::Live && established.contains(&it.process)).any(|met| {
        let heard = met.at + JOIN_TIMEOUT / 2;
        let still_runs = run.process(met.process).runs(met.at, ready);
        heard <= ready && still_runs && run.is_clear(process, met.process, met.at, heard)
    })
}

/// Returns whether a process starts from a snapshot that must name a peer.
fn has_saved_peers(run: &Run<'_>, process: usize) -> bool {
    let Process { member, is_restored, .. } = *run.process(process);
    let previous = (0..process).rfind(|&it| run.process(it).member == member);
    let Some(previous) = previous else { return false };
    if !is_restored {
        return false;
    }
    let saved = match run.process(previous).stopped.expect("it has restarted") {
        (at, Stop::PowerOff) => at - Snapshot::PERIOD,
        (at, _) => at,
    };
    run.processes().any(|peer| peer != previous && run.lists_as_live(previous, peer, saved))
}

fn ready_completes(run: &Run<'_>) -> Verdict {
    // "A node that reaches no seed is converged, but not ready", unless a member of the cluster finds it.
    let finds_cluster = |process: usize| {
        let Process { member, started, .. } = *run.process(process);
        let is_seed = |peer: &Process| run.plan.seeds_of(member).contains(&peer.member);
        let mut peers = run.final_peers(process).map(|it| run.process(it));
        peers.any(|peer| is_seed(peer) || peer.is_ready_by(started))
    };
    each(run.survivors().filter(|&it| finds_cluster(it)), |process| {
        let is_waiting = run.process(process).ready.is_none();
        is_waiting.then(|| format!("{} is not ready at {:?}", run.name(process), run.plan.end()))
    })
}

/// When each process had a write together with all earlier ones of its writer.
struct Prefixes {
    arrivals: Vec<Vec<Duration>>,
    writes_of: Vec<Vec<usize>>,
}

impl Prefixes {
    fn new(run: &Run<'_>) -> Self {
        let mut writes_of = vec![Vec::<usize>::new(); run.history.processes.len()];
        let mut arrivals = arrivals(run);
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
fn barrier_has_its_peers(run: &Run<'_>) -> Verdict {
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

fn barrier_completes(run: &Run<'_>) -> Verdict {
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

fn reads_are_monotonic(run: &Run<'_>) -> Verdict {
    let writes = &run.history.writes;
    let mut latest = BTreeMap::new();
    let seen = run
        .processes()
        .flat_map(|it| run.process(it).seen.writes.iter().map(move |arrival| (it, arrival)));
    each(seen, |(process, arrival)| {
        let key = writes[arrival.operation].key;
        let before = latest.insert((process, key), arrival.operation)?;
        (arrival.operation < before).then(|| {
            let what = if writes[before].is_removal { "its removal" } else { "a newer value" };
            format!(
                "at {:?}, {} read an old value of key {key} after {what}",
                arrival.at,
                run.name(process)
            )
        })
    })
}

fn writes_spread_again(run: &Run<'_>) -> Verdict {
    let arrivals = &arrivals(run);
    let writes = run.history.writes.iter().enumerate().filter(|(_, write)| !write.is_removal);
    let samples = writes.flat_map(|(number, write)| {
        let readers = run
            .processes()
            .filter(|&to| to != write.process && run.process(to).is_ready_by(write.at));
        readers.map(move |to| {
            let ended = Some(arrivals[to][number]).filter(|&at| at != NEVER);
            Sample { from: write.process, to, begun: write.at, ended }
        })
    });
    latency_recovers(run, samples)
}

/// Each process must end with the latest write of each key that a process of its cluster has seen.
fn stores_converge(run: &Run<'_>) -> Verdict {
    let writes = &run.history.writes;
    let store_of = |process: usize| {
        let seen = run.process(process).seen.writes.iter();
        seen.map(|it| (writes[it.operation].key, it.operation)).collect::<BTreeMap<_, _>>()
    };
    let stores: Vec<_> = run.processes().map(store_of).collect();
    let cases = run.survivors().flat_map(|process| {
        let known: BTreeSet<_> = run.final_peers(process).flat_map(|peer| &stores[peer]).collect();
        known.into_iter().map(move |(key, write)| (process, key, *write))
    });
    each(cases, |(process, key, write)| {
        let own = stores[process].get(key).copied();
        let is_removed = || writes.iter().any(|it| it.is_removal && it.key == *key);
        let problem = match own {
            Some(own) if own >= write => return None,
            Some(_) if writes[write].is_removal => "still has the removed",
            Some(_) => "has an old value of",
            // If a peer still has the key, that is its own case.
            None if is_removed() => return None,
            None => "lacks",
        };
        Some(format!("at the end, {} {problem} key {key}", run.name(process)))
    })
}
