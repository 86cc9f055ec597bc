//! Deaths, detection and the convergence of member lists.

use std::time::Duration;

use super::Sentence::{Goal, Guarantee};
use super::progress::{Sample, latency_recovers};
use super::{Check, Run, Verdict, each};
use crate::scenario::guarantees::history::Listed;
use crate::scenario::guarantees::plan::{FORMED, Fault, FaultKind, Stop, Transport};

pub(super) const CHECKS: &[Check] = &[
    Check {
        name: "members/false-death",
        sentence: Goal("Without a fault, no member is marked as dead, whatever the load."),
        judge: no_death_without_a_fault,
    },
    Check {
        name: "members/tolerance",
        sentence: Guarantee(
            "The detector tolerates 30% packet loss, and a 5 s pause if the host accepts TCP connections from all its \
             monitors. Otherwise, as for a frozen VM, it tolerates under 2 s.",
        ),
        judge: no_death_by_a_tolerated_fault,
    },
    Check {
        name: "members/bystander",
        sentence: Guarantee(
            "Two members that never paused and always had a clear path do not mark each other as dead.",
        ),
        judge: no_death_of_a_bystander,
    },
    Check {
        name: "members/detection",
        sentence: Guarantee(
            "Every node detects a crash within seconds, unless it is a lone survivor.",
        ),
        judge: |run| crashes_are_detected(run, false),
    },
    Check {
        name: "members/detection-recovers",
        sentence: Goal(
            "Soon after a fault that filled no link, a crash is detected as fast as before.",
        ),
        judge: |run| crashes_are_detected(run, true),
    },
    Check {
        name: "members/latency-recovers",
        sentence: Goal(
            "Soon after a fault that filled no link, tag changes spread as fast as before.",
        ),
        judge: tags_spread_again,
    },
    Check {
        name: "members/traffic-recovers",
        sentence: Goal("Once faults and load have ended, traffic returns to its idle level."),
        judge: traffic_recovers,
    },
    Check {
        name: "members/convergence",
        sentence: Guarantee(
            "Once changes stop, nodes that can reach each other converge on the same members and keys",
        ),
        judge: lists_converge,
    },
];

/// The longest detection time, besides ten RTTs. The benchmarks' worst is 5.5 s, in a cluster of five.
const DETECTION: Duration = Duration::from_secs(6);

/// The same after a fault. Flap damping adds up to 3 s to the usual 3 to 5 s, for a member that has refuted suspicions.
const DAMPED_DETECTION: Duration = Duration::from_secs(8);

/// The time after a fault from which detection must be normal.
const SOON: Duration = Duration::from_secs(3);

/// Checks that no observer has marked a running process as dead, among the pairs for which `applies` holds.
fn no_false_death(run: &Run<'_>, applies: impl Fn(usize, usize, Duration) -> bool) -> Verdict {
    let pairs = run.processes().flat_map(|one| run.processes().map(move |other| (one, other)));
    let both_run = |(one, other): (usize, usize)| {
        let [one, other] = [one, other].map(|process| run.process(process));
        one.started.max(other.started)
    };
    let pairs =
        pairs.filter(|&(one, other)| one != other && applies(one, other, both_run((one, other))));
    each(pairs, |(observer, victim)| {
        let changes = run.process(observer).seen.members.iter();
        let deaths = changes.filter(|it| matches!(it.listed, Listed::Dead | Listed::PresumedDead));
        let death =
            deaths.filter(|it| it.process == victim).find(|it| applies(observer, victim, it.at))?;
        Some(format!(
            "at {:?}, {} marked {} as dead",
            death.at,
            run.name(observer),
            run.name(victim)
        ))
    })
}

fn no_death_without_a_fault(run: &Run<'_>) -> Verdict {
    no_false_death(run, |_, _, at| run.faults_during(Duration::ZERO, at).next().is_none())
}

/// Covers the time until the faults add up to more than the detector tolerates.
fn no_death_by_a_tolerated_fault(run: &Run<'_>) -> Verdict {
    let plan = run.plan;
    let pause = Duration::from_secs(if plan.transport == Transport::UdpAlone { 2 } else { 5 });
    let are_tolerated =
        |until: Duration| match Vec::from_iter(run.faults_during(Duration::ZERO, until))[..] {
            [Fault { span, kind: FaultKind::Pause(_) }] => span.end - span.start < pause,
            // On streams, TCP turns loss into delay.
            ref faults => {
                faults.iter().all(|fault| matches!(fault.kind, FaultKind::Loss(_)))
                    && plan.transport != Transport::StreamsAlone
            }
        };
    let Some(first) = run.first_fault().filter(|_| plan.is_light()) else { return Ok(0) };
    no_false_death(run, |_, _, at| are_tolerated(at.max(first)))
}

fn no_death_of_a_bystander(run: &Run<'_>) -> Verdict {
    // A path on which a heavy load fills a queue is not clear.
    let applies = run.has_faults() && run.plan.is_light();
    no_false_death(run, |one, other, at| {
        let since = run.process(one).started.max(run.process(other).started);
        let is_paused = |process: usize| {
            let pause = FaultKind::Pause(run.process(process).member);
            run.faults_during(run.process(process).started, at).any(|fault| fault.kind == pause)
        };
        applies && run.is_clear(one, other, since, at) && !is_paused(one) && !is_paused(other)
    })
}

/// Checks the crashes that happen alone: either as the first fault, or soon after the earlier ones have ended.
fn crashes_are_detected(run: &Run<'_>, is_after_a_fault: bool) -> Verdict {
    let limit = if is_after_a_fault { DAMPED_DETECTION } else { DETECTION } + 10 * run.plan.rtt();
    let crashes = run.processes().filter_map(|victim| match run.process(victim).stopped {
        Some((at, Stop::Kill | Stop::PowerOff)) => Some((victim, at)),
        _ => None,
    });
    let crashes = crashes.filter(|&(victim, at)| {
        let member = run.process(victim).member;
        let nearby: Vec<_> = run.faults_during(at - SOON, at + limit).collect();
        let is_alone = matches!(nearby[..], [Fault { kind: FaultKind::Stop { members, .. }, .. }] if *members == [member]);
        let returns = run.history.processes.iter().any(|it| it.member == member && (at..=at + limit).contains(&it.started));
        let follows_a_fault = run.plan.faults.iter().any(|fault| fault.span.start < at);
        is_alone && !returns && follows_a_fault == is_after_a_fault && !run.may_back_off(at)
    });
    let cases = crashes.flat_map(|(victim, at)| {
        let observers = run.processes().filter(move |&observer| {
            let lists = |process| process != observer && run.lists_as_live(observer, process, at);
            let runs = |process: usize| run.process(process).runs(at, at + limit);
            // Of two live members, each marks the other as dead.
            let is_lone_survivor = run.processes().any(|it| it != victim && lists(it))
                && !run.processes().any(|it| lists(it) && runs(it));
            runs(observer)
                && run.process(observer).is_ready_by(at)
                && lists(victim)
                && !is_lone_survivor
        });
        observers.map(move |observer| (observer, victim, at))
    });
    each(cases, |(observer, victim, at)| {
        let mut changes = run.process(observer).seen.members.iter();
        let death =
            changes.find(|it| it.at >= at && it.process == victim && it.listed != Listed::Live);
        let [observer, victim] = [observer, victim].map(|process| run.name(process));
        match death.map(|death| death.at - at) {
            Some(time) if time <= limit => None,
            Some(time) => Some(format!("{observer} took {time:?} to detect the crash of {victim}")),
            None => Some(format!("{observer} never detected the crash of {victim}")),
        }
    })
}

fn tags_spread_again(run: &Run<'_>) -> Verdict {
    let changes = &run.history.tag_changes;
    let samples = changes.iter().enumerate().flat_map(|(number, change)| {
        run.processes().filter(|&to| to != change.process).map(move |to| {
            let receipts = &run.process(to).seen.tag_changes;
            let later = &receipts[receipts.partition_point(|it| it.at < change.at)..];
            // A later change of the same member may overtake this one.
            let receipt = later.iter().find(|it| {
                it.operation >= number && changes[it.operation].process == change.process
            });
            Sample { from: change.process, to, begun: change.at, ended: receipt.map(|it| it.at) }
        })
    });
    latency_recovers(run, samples.filter(|it| run.process(it.to).is_ready_by(it.begun)))
}

/// Compares the last half minute with the ten seconds before the first step.
fn traffic_recovers(run: &Run<'_>) -> Verdict {
    // A waiter for a lease without a quorum is still load.
    if run
        .history
        .turns
        .iter()
        .any(|turn| turn.tenure.is_none() && run.process(turn.process).survives())
    {
        return Ok(0);
    }
    let end = run.plan.end();
    let idle = bytes_per_second(run, FORMED - Duration::from_secs(10), FORMED);
    let last = bytes_per_second(run, end - Duration::from_secs(30), end);
    each(idle.zip(last), |(idle, last)| {
        // Retries of dead members and comparisons of topics add to an idle node's pings.
        (last > 3.0 * idle)
            .then(|| format!("at the end, a node sent {last:.0} B/s, and at first {idle:.0} B/s"))
    })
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
