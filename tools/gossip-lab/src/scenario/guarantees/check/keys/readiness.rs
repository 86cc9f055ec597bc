//! When a node becomes ready.

use std::time::Duration;

use super::model::Model;
use crate::scenario::guarantees::check::{Cases, Run, Verdict, each};
use crate::scenario::guarantees::history::Process;
use crate::scenario::guarantees::plan::{FORMED, LoadKind};

/// The time for which the default settings let an existing cluster find an emptied seed.
const FOUNDING_DELAY: Duration = Duration::from_secs(5);

/// The number of members that call a lost seed in each second.
const CALLERS: usize = 8;

/// How much later than the node itself an application may learn that it is ready, from its probe.
const OBSERVATION: Duration = Duration::from_millis(20);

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
        let holders = Vec::from_iter(
            established.iter().copied().filter(|&it| run.process(it).runs(started, ready)),
        );
        let is_new = |it: &usize| {
            !established.contains(it)
                && run.process(*it).stopped.is_none_or(|(at, _)| at >= started)
        };
        let has_founded = |it: usize| {
            let founded = run.process(it).joined.filter(|at| *at <= ready + OBSERVATION);
            founded.is_some_and(|at| may_found(run, it, at, &holders))
        };
        if run.processes().filter(is_new).any(has_founded) {
            continue;
        }
        // After a full restart, no member has all keys, but somebody must have founded the cluster by the rules.
        let is_full_restart = established.is_empty() && started > FORMED;
        if is_full_restart {
            cases.add(Some(format!(
                "at {ready:?}, {} was ready despite a silent seed",
                run.name(process)
            )));
        }
        if holders.is_empty() {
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

/// Returns whether one of the two exceptions lets a process found a cluster without the keys of the `holders`.
fn may_found(run: &Run<'_>, founder: usize, at: Duration, holders: &[usize]) -> bool {
    let is_listed = |it: usize, at| it == founder || run.lists_as_live(founder, it, at);
    let just_before = at.saturating_sub(2 * OBSERVATION);
    if holders.iter().any(|&it| is_listed(it, just_before) && is_listed(it, at)) {
        return false;
    }
    let has_responded = |seed: usize, since: Duration| {
        let mut processes = run.processes().filter(|&it| run.process(it).member == seed);
        processes.any(|it| !holders.contains(&it) && (is_listed(it, since) || is_listed(it, at)))
    };
    // "Old files": a majority of the seeds has restarted.
    let member = run.process(founder).member;
    let responses =
        run.plan.seeds_of(member).filter(|&seed| has_responded(seed, just_before)).count();
    if may_restart_alone(run, founder) && is_majority(run, member, responses) {
        return true;
    }
    // "No sign": no member of the founder's group has a silent seed, and no holder has had time to call.
    let earlier = at.saturating_sub(FOUNDING_DELAY);
    let has_all_seeds = |it: usize| {
        let member = run.process(it).member;
        run.plan.dead_seed_of(member).is_none()
            && run.plan.seeds_of(member).all(|seed| has_responded(seed, earlier))
    };
    let mut group = run.processes().filter(|&it| is_listed(it, earlier) && is_listed(it, at));
    run.process(founder).started + FOUNDING_DELAY <= at
        && group.all(has_all_seeds)
        && !is_called(run, founder, at, holders)
}

/// Returns whether a process is its own seed, and has the files of one that may have been ready.
fn may_restart_alone(run: &Run<'_>, process: usize) -> bool {
    let member = run.process(process).member;
    let seeds = run.plan.seeds_of(member);
    let is_own_seed =
        seeds.contains(&member) || (seeds.is_empty() && run.plan.dead_seed_of(member).is_none());
    let mut earlier =
        std::iter::successors(run.restored_from(process), |&it| run.restored_from(it));
    is_own_seed && earlier.any(|it| run.process(it).joined.is_some())
}

fn is_majority(run: &Run<'_>, member: usize, responses: usize) -> bool {
    let seeds =
        run.plan.seeds_of(member).len() + usize::from(run.plan.dead_seed_of(member).is_some());
    seeds == 0 || 2 * responses > seeds
}

/// Returns whether holders with this seed were in reach of a process during its whole founding delay.
fn is_called(run: &Run<'_>, process: usize, at: Duration, holders: &[usize]) -> bool {
    let member = run.process(process).member;
    let is_caller = |holder: &&usize| {
        let seeds = run.plan.seeds_of(run.process(**holder).member);
        seeds.contains(&member) && run.is_clear(**holder, process, at - FOUNDING_DELAY, at)
    };
    // In a large cluster, only a sample calls.
    let callers = holders.iter().filter(is_caller).count();
    !run.may_back_off(at) && callers * CALLERS >= run.plan.members()
}

/// A node must become ready if one of the rules applies in the end.
pub(super) fn ready_completes(run: &Run<'_>) -> Verdict {
    let must_be_ready = |process: usize| {
        let group = Vec::from_iter(run.final_peers(process).chain([process]));
        let responses = |member: usize| {
            let is_back = |seed: &usize| group.iter().any(|&it| run.process(it).member == *seed);
            run.plan.seeds_of(member).filter(is_back).count()
        };
        let has_all_seeds = |&it: &usize| {
            let member = run.process(it).member;
            run.plan.dead_seed_of(member).is_none()
                && responses(member) == run.plan.seeds_of(member).len()
        };
        let has_majority = |&it: &usize| {
            let member = run.process(it).member;
            // A power loss may have come before the files had recorded the readiness.
            let has_saved_readiness =
                run.restored_from(it).map(|it| run.process(it)).is_some_and(|previous| {
                    previous
                        .stopped
                        .is_some_and(|(at, _)| previous.is_ready_by(at - FOUNDING_DELAY))
                });
            may_restart_alone(run, it)
                && has_saved_readiness
                && is_majority(run, member, responses(member))
        };
        let can_found = group.iter().all(has_all_seeds) || group.iter().any(has_majority);
        group.iter().any(|&it| run.process(it).ready.is_some())
            || (can_found && !may_await_the_dead(run, &group))
    };
    each(run.survivors().filter(|&it| must_be_ready(it)), |process| {
        let is_waiting = run.process(process).ready.is_none();
        is_waiting.then(|| format!("{} is not ready at {:?}", run.name(process), run.plan.end()))
    })
}

/// Returns whether a group may wait for a ready member that has died during an exchange, or for its saved peers.
fn may_await_the_dead(run: &Run<'_>, group: &[usize]) -> bool {
    let has_successor =
        |dead: &Process| run.survivors().any(|it| run.process(it).member == dead.member);
    let was_source = |dead: &Process| {
        let has_met = |(at, _)| group.iter().any(|&it| run.process(it).started <= at);
        dead.ready.is_some() && dead.stopped.is_some_and(has_met) && !has_successor(dead)
    };
    let is_alone_with_files = matches!(group, [only] if run.process(*only).is_restored);
    is_alone_with_files || run.history.processes.iter().any(was_source)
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
        let deadline = group.end + PROMPT + 30 * run.plan.rtt();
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
