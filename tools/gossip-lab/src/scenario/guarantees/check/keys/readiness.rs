//! When a node becomes ready.

use std::time::Duration;

use gossip_tokio::files::Snapshot;

use super::model::Model;
use crate::scenario::guarantees::check::{Cases, Run, Verdict, each};
use crate::scenario::guarantees::history::{Listed, Process};
use crate::scenario::guarantees::plan::{LoadKind, Stop};

/// The default `join.timeout`, which bounds the wait for a seed that is still joining.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The time in which a node must become ready on a healthy network, besides thirty RTTs.
const PROMPT: Duration = Duration::from_secs(10);

/// The time after a fault in which members may still be marked as dead, or refute that.
const AFTERMATH: Duration = Duration::from_secs(12);

/// The existing keys are those that all ready processes had when the new one started.
pub(super) fn ready_has_the_keys(run: &Run<'_>) -> Verdict {
    let arrivals = Model::new(run).arrivals();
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
        for (write, &arrival) in arrivals.earliest[process].iter().enumerate() {
            if established.iter().all(|&it| arrivals.latest[it][write] < started) {
                existing += 1;
                missing += usize::from(arrival > ready);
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
    let Some(previous) = run.restored_from(process) else { return false };
    let saved = match run.process(previous).stopped.expect("it has restarted") {
        (at, Stop::PowerOff) => at - Snapshot::PERIOD,
        (at, _) => at,
    };
    run.processes().any(|peer| peer != previous && run.lists_as_live(previous, peer, saved))
}

pub(super) fn ready_completes(run: &Run<'_>) -> Verdict {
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

/// Tag changes per second, of all members together, between which the member lists still converge.
const QUIET_TAG_RATE: f64 = 1.0;

/// The situation in which a member first starts.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Start {
    Founder,
    Newcomer,
    NewcomerWhileTagsChange,
}

pub(super) fn ready_is_prompt(run: &Run<'_>, examined: Start) -> Verdict {
    let tag_loads = run.plan.loads.iter().filter(|load| load.kind == LoadKind::Tag);
    let tag_rate: f64 = tag_loads.map(|load| load.rate * load.active() as f64).sum();
    let mut cases = Cases::default();
    for process in run.processes() {
        let Process { member, started, ready, .. } = *run.process(process);
        let group = run.plan.starts_around(member);
        if started != run.plan.start_of(member) {
            continue;
        }
        // Founders join before any load begins.
        let start = if member < run.plan.founders.count {
            Start::Founder
        } else if tag_rate > QUIET_TAG_RATE {
            Start::NewcomerWhileTagsChange
        } else {
            Start::Newcomer
        };
        let is_slowed = start != Start::Founder && run.may_back_off(started);
        // "If only some seeds are down, the node waits for them until `JoinConfig::timeout`."
        let wait = run.plan.dead_seed_of(member).map_or(Duration::ZERO, |_| JOIN_TIMEOUT);
        let deadline = group.end + wait + PROMPT + 30 * run.plan.rtt();
        let until = ready.map_or(deadline, |ready| ready.min(deadline));
        let is_disturbed =
            run.faults_during(group.start.saturating_sub(AFTERMATH), until).next().is_some();
        if start != examined || is_slowed || is_disturbed || !seeds_work(run, member, until) {
            continue;
        }
        cases.add((!run.process(process).is_ready_by(deadline)).then(|| {
            let name = run.name(process);
            let result = ready.map_or("never".to_owned(), |ready| format!("only at {ready:?}"));
            format!("{name} started at {started:?}, and was ready {result}")
        }));
    }
    cases.verdict()
}

/// Returns whether the seeds of a member, and theirs up to the founders, have been running until a time.
fn seeds_work(run: &Run<'_>, member: usize, until: Duration) -> bool {
    let founders = run.plan.founders.count;
    run.plan.seeds_of(member).all(|seed| {
        let mut processes = run.history.processes.iter();
        let runs = processes.any(|it| it.member == seed && it.runs(run.plan.start_of(seed), until));
        runs && (seed < founders || seeds_work(run, seed, until))
    })
}
