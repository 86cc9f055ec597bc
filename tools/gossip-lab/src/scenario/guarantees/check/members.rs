//! Deaths, detection and the convergence of member lists.

use std::time::Duration;

use super::Sentence::{Goal, Guarantee};
use super::progress::{Sample, latency_recovers};
use super::{Cases, Check, Run, Verdict, each};
use crate::scenario::guarantees::history::Turn;
use crate::scenario::guarantees::plan::{FORMED, Fault, FaultKind, Stop, Transport};

pub(super) const CHECKS: &[Check] = &[
    Check {
        name: "members/false-death",
        sentence: Goal("Without a fault, no member is marked as dead."),
        evaluate: |run| if has_busy_streams(run) { Ok(0) } else { no_death_without_a_fault(run) },
    },
    Check {
        name: "members/false-death-on-busy-streams",
        sentence: Goal("Without UDP, a full link gets no member marked as dead."),
        evaluate: |run| if has_busy_streams(run) { no_death_without_a_fault(run) } else { Ok(0) },
    },
    Check {
        name: "members/tolerance",
        sentence: Guarantee(
            "The detector tolerates 30% packet loss, and a 5 s pause if the host accepts TCP connections from all its \
             monitors. Otherwise, as for a frozen VM, it tolerates under 2 s.",
        ),
        evaluate: no_death_by_a_tolerated_fault,
    },
    Check {
        name: "members/bystander",
        sentence: Guarantee(
            "Two members that never paused and always had a clear path do not mark each other as dead.",
        ),
        evaluate: no_death_of_a_bystander,
    },
    Check {
        name: "members/detection",
        sentence: Guarantee(
            "Every node detects a crash within seconds, unless it is a lone survivor.",
        ),
        evaluate: crashes_are_detected,
    },
    Check {
        name: "members/detection-recovers",
        sentence: Goal(
            "Soon after a fault that filled no link, a crash is detected as fast as before.",
        ),
        evaluate: detection_recovers,
    },
    Check {
        name: "members/latency-recovers",
        sentence: Goal(
            "Soon after a fault that filled no link, tag changes spread as fast as before.",
        ),
        evaluate: tags_spread_again,
    },
    Check {
        name: "members/traffic-recovers",
        sentence: Goal("Once faults and load have ended, traffic returns to its idle level."),
        evaluate: traffic_recovers,
    },
    Check {
        name: "members/convergence",
        sentence: Guarantee(
            "Once changes stop, nodes that can reach each other converge on the same members and keys",
        ),
        evaluate: lists_converge,
    },
];

/// The longest detection time, besides ten RTTs. `gossip-lab crash --nodes 10 --trials 300` takes up to 4.4 s, and the
/// suspicion of a member with only three distinct monitors lasts 1.9 s longer.
const DETECTION: Duration = Duration::from_millis(6_500);

/// An allowance for the detector's flap delay, which postpones the suspicion timeout of a member that has refuted.
const FLAP_DELAY: Duration = Duration::from_secs(3);

/// During a backoff, "crash detection then takes up to 16 times as long".
const MAX_BACKOFF: u32 = 16;

/// The time after a fault from which detection must be normal.
const SOON: Duration = Duration::from_secs(3);

/// Checks that no observer marks a process as dead while `applies` holds for the two. A pair counts only if it still
/// holds at the time `from`.
fn no_false_death(
    run: &Run<'_>,
    from: Duration,
    applies: impl Fn(usize, usize, Duration) -> bool,
) -> Verdict {
    let mut cases = Cases::default();
    for observer in run.processes() {
        for victim in run.processes().filter(|&it| it != observer) {
            if !applies(observer, victim, from.max(run.both_started(observer, victim))) {
                continue;
            }
            let death = run.deaths(observer, victim).find(|&at| applies(observer, victim, at));
            cases.add(death.map(|at| {
                format!("at {at:?}, {} marked {} as dead", run.name(observer), run.name(victim))
            }));
        }
    }
    cases.verdict()
}

fn has_busy_streams(run: &Run<'_>) -> bool {
    !run.plan.is_light() && run.plan.transport == Transport::StreamsAlone
}

fn no_death_without_a_fault(run: &Run<'_>) -> Verdict {
    let first_fault = run.first_fault().unwrap_or(Duration::MAX);
    let cases = no_false_death(run, FORMED, |_, _, at| at < first_fault)?;
    // The few seconds before a fault do not count as coverage.
    Ok(if run.has_faults() { 0 } else { cases })
}

/// Covers the time until the faults add up to more than the detector tolerates.
fn no_death_by_a_tolerated_fault(run: &Run<'_>) -> Verdict {
    let Some(first) = run.first_fault() else { return Ok(0) };
    let accepts_connections = run.plan.transport != Transport::UdpAlone;
    let longest_pause = Duration::from_secs(if accepts_connections { 5 } else { 2 });
    let cases = no_false_death(run, first, |observer, victim, at| {
        if ![observer, victim].iter().all(|&it| run.process(it).runs(at, at)) {
            return false;
        }
        // The failure of a path or a pause elsewhere can also mislead the two, through the victim's other monitors.
        let matters = |fault: &&Fault| match fault.kind {
            FaultKind::Stop { .. } | FaultKind::ResetConnections | FaultKind::ForgetConnections => {
                run.affects(fault, observer, victim)
            }
            _ => true,
        };
        let faults = Vec::from_iter(run.faults_during(Duration::ZERO, at).filter(matters));
        if let [Fault { span, kind: FaultKind::Pause(_) }] = faults[..] {
            return span.end - span.start < longest_pause;
        }
        faults.iter().all(|fault| matches!(fault.kind, FaultKind::Loss(_)))
    })?;
    // Faults that concern only other members do not count as coverage.
    let is_tolerable = |it: &Fault| matches!(it.kind, FaultKind::Loss(_) | FaultKind::Pause(_));
    Ok(if run.plan.faults.iter().any(is_tolerable) { cases } else { 0 })
}

fn no_death_of_a_bystander(run: &Run<'_>) -> Verdict {
    let Some(first) = run.first_fault() else { return Ok(0) };
    no_false_death(run, first, |one, other, at| {
        let has_paused = |it: usize| run.is_paused_during(it, run.process(it).started, at);
        let is_clear = run.is_clear(one, other, run.both_started(one, other), at);
        is_clear && !has_paused(one) && !has_paused(other)
    })
}

fn crashes_are_detected(run: &Run<'_>) -> Verdict {
    let normal = DETECTION + 10 * run.plan.rtt();
    detection_meets(run, |at| {
        // The end of any fault can start a backoff.
        let may_back_off = run.may_back_off(at) || run.first_fault() < Some(at);
        Some(if may_back_off { MAX_BACKOFF * normal } else { normal })
    })
}

fn detection_recovers(run: &Run<'_>) -> Verdict {
    let limit = DETECTION + FLAP_DELAY + 10 * run.plan.rtt();
    detection_meets(run, |at| {
        (run.first_fault() < Some(at) && !run.may_back_off(at)).then_some(limit)
    })
}

/// Checks the crashes that happen alone, and for whose time there is a limit.
fn detection_meets(run: &Run<'_>, limit_at: impl Fn(Duration) -> Option<Duration>) -> Verdict {
    let mut cases = Cases::default();
    for victim in run.processes() {
        let Some((at, Stop::Kill | Stop::PowerOff)) = run.process(victim).stopped else { continue };
        let Some(limit) = limit_at(at) else { continue };
        let deadline = at + limit;
        if !crashes_alone(run, victim, at, deadline) {
            continue;
        }
        for observer in run.processes().filter(|&it| must_detect(run, it, victim, at, deadline)) {
            let death = run.deaths(observer, victim).find(|&death| death >= at);
            let [observer, victim] = [observer, victim].map(|process| run.name(process));
            cases.add(match death.map(|death| death - at) {
                Some(time) if time <= limit => None,
                Some(time) => {
                    Some(format!("{observer} took {time:?} to detect the crash of {victim}"))
                }
                None => Some(format!("{observer} never detected the crash of {victim}")),
            });
        }
    }
    cases.verdict()
}

/// Returns whether nothing else fails around a crash, and its member stays away.
fn crashes_alone(run: &Run<'_>, victim: usize, at: Duration, deadline: Duration) -> bool {
    let member = run.process(victim).member;
    let nearby = Vec::from_iter(run.faults_during(at - SOON, deadline));
    let [Fault { kind: FaultKind::Stop { members, .. }, .. }] = nearby[..] else { return false };
    let mut generations = run.history.processes.iter().filter(|it| it.member == member);
    *members == [member] && !generations.any(|it| (at..=deadline).contains(&it.started))
}

fn must_detect(
    run: &Run<'_>,
    observer: usize,
    victim: usize,
    at: Duration,
    deadline: Duration,
) -> bool {
    let runs = |process: usize| run.process(process).runs(at, deadline);
    let is_peer = |process: usize| process != observer && run.lists_as_live(observer, process, at);
    let others = Vec::from_iter(run.processes().filter(|&it| it != victim && is_peer(it)));
    // Of only two live members, each marks the other as dead.
    let is_lone_survivor = !others.is_empty() && !others.into_iter().any(runs);
    // An observer that the victim lists as dead has not yet rejoined after a partition.
    let has_joined =
        run.process(observer).is_ready_by(at) && run.lists_as_live(victim, observer, at);
    runs(observer) && has_joined && is_peer(victim) && !is_lone_survivor
}

fn tags_spread_again(run: &Run<'_>) -> Verdict {
    let changes = &run.history.tag_changes;
    let samples = changes.iter().enumerate().flat_map(|(number, change)| {
        run.processes().filter(|&to| to != change.process).map(move |to| {
            let seen = &run.process(to).seen.tag_changes;
            let later = &seen[seen.partition_point(|it| it.at < change.at)..];
            // A later change of the same member may overtake this one.
            let arrival = later.iter().find(|it| {
                it.operation >= number && changes[it.operation].process == change.process
            });
            Sample { from: change.process, to, begun: change.at, ended: arrival.map(|it| it.at) }
        })
    });
    latency_recovers(run, samples.filter(|it| run.process(it.to).is_ready_by(it.begun)))
}

/// The most that a member may spend on a call per second. It makes one for every two lost seeds.
const CALL_BYTES: f64 = 600.0;

/// The same for a member that is not ready, which retries its seeds, polls two peers and answers their polls.
const SEARCH_BYTES: f64 = 4_000.0;

/// Compares the first half minute at rest with the ten seconds before the first step.
fn traffic_recovers(run: &Run<'_>) -> Verdict {
    // A waiter for a lease without a quorum is still load.
    let is_waiting = |turn: &Turn| turn.tenure.is_none() && run.process(turn.process).survives();
    if run.history.turns.iter().any(is_waiting) {
        return Ok(0);
    }
    let rest = run.plan.rest();
    let allowance = |process| {
        if run.process(process).is_ready_by(rest) {
            CALL_BYTES * count_lost_seeds(run, process).div_ceil(2) as f64
        } else {
            SEARCH_BYTES
        }
    };
    let calls = run.survivors().map(allowance).sum::<f64>() / run.survivors().count().max(1) as f64;
    let idle = bytes_per_second(run, FORMED - Duration::from_secs(10), FORMED);
    let last = bytes_per_second(run, rest, rest + Duration::from_secs(30));
    each(idle.zip(last), |(idle, last)| {
        // Retries of dead members and comparisons of topics add to an idle node's pings.
        (last > 3.0 * idle + calls).then(|| {
            format!("from {rest:?} on, a node sent {last:.0} B/s, and at first {idle:.0} B/s")
        })
    })
}

/// Returns the number of seeds of a process that are dead from the start, or do not run in the end.
fn count_lost_seeds(run: &Run<'_>, process: usize) -> usize {
    let member = run.process(process).member;
    let is_lost = |seed: &usize| run.survivors().all(|it| run.process(it).member != *seed);
    run.plan.seeds_of(member).filter(is_lost).count()
        + usize::from(run.plan.dead_seed_of(member).is_some())
}

/// Returns the mean traffic of the processes that run during this time and have a peer.
fn bytes_per_second(run: &Run<'_>, from: Duration, to: Duration) -> Option<f64> {
    let rates =
        run.processes().filter(|&it| run.process(it).runs(from, to)).filter_map(|process| {
            let mut samples =
                run.process(process).seen.traffic.iter().filter(|(at, _)| (from..=to).contains(at));
            let (first_at, first) = samples.next()?;
            let (last_at, last) = samples.next_back()?;
            let has_peer = to == FORMED || run.has_final_peer(process);
            has_peer.then(|| (last - first) as f64 / (*last_at - *first_at).as_secs_f64())
        });
    let rates: Vec<_> = rates.collect();
    (!rates.is_empty()).then(|| rates.iter().sum::<f64>() / rates.len() as f64)
}

fn lists_converge(run: &Run<'_>) -> Verdict {
    let end = run.plan.end();
    // A lone survivor keeps listing silent peers.
    let observers = run.survivors().filter(|&it| run.has_final_peer(it));
    let pairs = observers.flat_map(|observer| run.processes().map(move |other| (observer, other)));
    each(pairs.filter(|(observer, other)| observer != other), |(observer, other)| {
        let is_listed = run.lists_as_live(observer, other, end);
        (is_listed != run.are_together(observer, other)).then(|| {
            let verb = if is_listed { "still lists" } else { "does not list" };
            format!("at the end, {} {verb} {} as live", run.name(observer), run.name(other))
        })
    })
}
