//! Readiness, barriers and the convergence of keys.

mod barriers;
mod readiness;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::barriers::{barrier_completes, barrier_has_its_peers};
use self::readiness::{ready_completes, ready_has_the_keys};
use super::Sentence::{Goal, Guarantee};
use super::progress::{Sample, latency_recovers};
use super::{Check, Run, Verdict, each};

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
