//! Mutual exclusion, fencing tokens and the turns at a lease.

use std::time::Duration;

use super::Sentence::{Goal, Guarantee};
use super::{Check, Run, Verdict, each};
use crate::scenario::guarantees::history::{Tenure, Turn};
use crate::scenario::guarantees::plan::{Fault, FaultKind};

pub(super) const CHECKS: &[Check] = &[
    Check {
        name: "leases/exclusion",
        sentence: Guarantee("At most one member holds a lease at a time"),
        evaluate: tenures_do_not_overlap,
    },
    Check {
        name: "leases/token",
        sentence: Guarantee("each new holder gets a greater fencing token"),
        evaluate: tokens_increase,
    },
    Check {
        name: "leases/loss",
        sentence: Guarantee("A holder that reaches a quorum keeps its lease"),
        evaluate: holders_keep_their_lease,
    },
    Check {
        name: "leases/starvation",
        sentence: Guarantee(
            "A waiter is overtaken at most twice by each other member, once its request reaches the voters.",
        ),
        evaluate: waiters_take_turns,
    },
    Check {
        name: "leases/vacancy",
        sentence: Goal(
            "While a quorum of voters responds, a lease with waiters gets a holder within three durations.",
        ),
        evaluate: vacancies_end,
    },
];

/// The default lease duration.
const DURATION: Duration = Duration::from_secs(4);

/// The time in which a request reaches the voters on links that are not full.
const ENQUEUE: Duration = Duration::from_secs(1);

/// The time after a fault from which members must be listed as live again. Dead ones are retried every ten seconds.
const RECONNECT: Duration = Duration::from_secs(12);

/// Returns the turns that have held the lease, with the last time at which they did, in order.
fn tenures(run: &Run<'_>) -> Vec<(Turn, Tenure, Duration)> {
    let turns = run.history.turns.iter();
    let mut tenures: Vec<_> =
        turns.filter_map(|turn| Some((*turn, turn.tenure?, turn.tenure?.last_held?))).collect();
    tenures.sort_by_key(|(_, tenure, last_held)| (tenure.acquired, *last_held));
    tenures
}

fn tenures_do_not_overlap(run: &Run<'_>) -> Verdict {
    each(tenures(run).windows(2), |pair| {
        let (earlier, _, last_held) = pair[0];
        let (later, Tenure { acquired, .. }, _) = pair[1];
        (acquired < last_held).then(|| {
            let [earlier, later] = [earlier, later].map(|turn| run.name(turn.process));
            format!("at {acquired:?}, {later} acquired the lease, which {earlier} held until {last_held:?}")
        })
    })
}

fn tokens_increase(run: &Run<'_>) -> Verdict {
    each(tenures(run).windows(2), |pair| {
        let (_, earlier, _) = pair[0];
        let (turn, Tenure { token, acquired, .. }, _) = pair[1];
        (token <= earlier.token).then(|| {
            format!(
                "at {acquired:?}, {} got token {token} after token {}",
                run.name(turn.process),
                earlier.token
            )
        })
    })
}

/// Returns whether a process has a clear path to a quorum of voters that have run for long enough to vote.
fn reaches_quorum(run: &Run<'_>, process: usize, from: Duration, to: Duration) -> bool {
    let votes = |voter: usize| {
        let is_known = run.lists_as_live(process, voter, from)
            && run.process(voter).is_ready_by(from - DURATION);
        run.process(voter).member < run.plan.voters
            && is_known
            && run.is_clear(process, voter, from, to)
    };
    2 * run.processes().filter(|&it| votes(it)).count() > run.plan.voters
}

fn holders_keep_their_lease(run: &Run<'_>) -> Verdict {
    // The duration "must be at least eight RTTs", and full queues lengthen the RTT.
    if !run.plan.is_light() && DURATION < 8 * run.plan.loaded_rtt() {
        return Ok(0);
    }
    let tenures = tenures(run).into_iter().filter(|(turn, tenure, last_held)| {
        let from = tenure.acquired - DURATION;
        let to = *last_held + DURATION;
        // The grant of a rival that stopped during a split vote can block a voter.
        let is_stop = |fault: &Fault| matches!(fault.kind, FaultKind::Stop { .. });
        !run.faults_during(from, to).any(is_stop) && reaches_quorum(run, turn.process, from, to)
    });
    each(tenures, |(turn, tenure, last_held)| {
        tenure
            .is_lost
            .then(|| format!("after {last_held:?}, {} lost the lease", run.name(turn.process)))
    })
}

fn waiters_take_turns(run: &Run<'_>) -> Verdict {
    // "A waiter loses its place if two consecutive requests miss the quorum."
    if run.has_faults() || !run.plan.is_light() {
        return Ok(0);
    }
    let tenures = tenures(run);
    each(&run.history.turns, |waiter| {
        let enqueued = waiter.begun + ENQUEUE;
        let acquired = waiter.tenure.map_or(Duration::MAX, |tenure| tenure.acquired);
        let meanwhile = tenures.iter().take_while(|(_, tenure, _)| tenure.acquired < acquired);
        let mut overtakings = vec![0; run.history.processes.len()];
        for (turn, ..) in meanwhile.filter(|(turn, ..)| turn.begun > enqueued) {
            overtakings[turn.process] += 1;
        }
        let rival = overtakings.iter().position(|&count| count > 2)?;
        let names = [rival, waiter.process].map(|it| run.name(it));
        let count = overtakings[rival];
        Some(format!(
            "{} overtook {} {count} times, which had waited since {:?}",
            names[0], names[1], waiter.begun
        ))
    })
}

/// Examines each wait from the time at which the faults and the loads that fill links are over.
fn vacancies_end(run: &Run<'_>) -> Verdict {
    let tenures = tenures(run);
    let end = run.plan.end();
    let calm = if run.may_back_off(run.plan.last_change()) {
        end - 4 * DURATION
    } else {
        run.plan.last_change() + RECONNECT
    };
    let waits = run.history.turns.iter().map(|turn| {
        (turn.process, turn.begun.max(calm), turn.tenure.map_or(end, |tenure| tenure.acquired))
    });
    let waits =
        waits.filter(|&(process, from, to)| from <= to && reaches_quorum(run, process, from, to));
    each(waits, |(process, from, to)| {
        let mut vacant_since = from;
        let held = tenures.iter().map(|(_, tenure, last_held)| (tenure.acquired, *last_held));
        for (acquired, last_held) in
            held.take_while(|(acquired, _)| *acquired < to).chain([(to, to)])
        {
            if acquired > vacant_since + 3 * DURATION {
                return Some(format!(
                    "from {vacant_since:?} to {acquired:?}, nobody held the lease that {} waited for",
                    run.name(process)
                ));
            }
            vacant_since = vacant_since.max(last_held);
        }
        None
    })
}
