//! Mutual exclusion, fencing tokens and the turns at a lease.

use std::time::Duration;

use super::Sentence::{Goal, Guarantee};
use super::{Check, Run, Verdict, each};
use crate::scenario::guarantees::history::{Process, Tenure, Turn};
use crate::scenario::guarantees::plan::{Stop, Transport};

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
        evaluate: |run| if has_no_udp(run) { Ok(0) } else { holders_keep_their_lease(run) },
    },
    Check {
        name: "leases/loss-without-udp",
        sentence: Guarantee("A holder that reaches a quorum keeps its lease"),
        evaluate: |run| if has_no_udp(run) { holders_keep_their_lease(run) } else { Ok(0) },
    },
    Check {
        name: "leases/starvation",
        sentence: Guarantee(
            "A waiter is overtaken at most twice by each other member, once its request reaches the voters.",
        ),
        evaluate: |run| if run.plan.is_light() { waiters_take_turns(run) } else { Ok(0) },
    },
    // A history does not show whether a full link has kept a request from the voters, which the guarantees excuse.
    Check {
        name: "leases/starvation-under-load",
        sentence: Goal("A full link costs no waiter its place."),
        evaluate: |run| if run.plan.is_light() { Ok(0) } else { waiters_take_turns(run) },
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

/// The time in which a request reaches the voters, besides an RTT.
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

/// Counts the voters to which a process has a clear path, and which have run for long enough to vote.
fn reachable_voters(run: &Run<'_>, process: usize, from: Duration, to: Duration) -> usize {
    let votes = |voter: usize| {
        run.process(voter).member < run.plan.voters
            && run.process(voter).is_ready_by(from - DURATION)
            && run.lists_as_live(process, voter, from)
            && run.is_clear(process, voter, from, to)
    };
    run.processes().filter(|&it| votes(it)).count()
}

fn reaches_quorum(run: &Run<'_>, process: usize, from: Duration, to: Duration) -> bool {
    2 * reachable_voters(run, process, from, to) > run.plan.voters
}

fn has_no_udp(run: &Run<'_>) -> bool {
    run.plan.transport == Transport::StreamsAlone
}

/// A lease lasts less than a duration from its last renewal, so only the end of a tenure can excuse its loss.
fn holders_keep_their_lease(run: &Run<'_>) -> Verdict {
    let tenures = tenures(run).into_iter().filter(|(turn, tenure, last_held)| {
        let from = *last_held - DURATION;
        let to = *last_held + Tenure::STEP;
        // The duration "must be at least eight RTTs", and full queues lengthen the RTT.
        let is_too_slow = !run.plan.is_light() && DURATION < 8 * run.plan.loaded_rtt();
        let elected = tenure.acquired + ENQUEUE + run.plan.loaded_rtt();
        let has_quorum = if has_waiter_crashed(run, from - DURATION, to.min(elected)) {
            // In a split vote, a minority may have granted the lease to that rival. The others are still a quorum.
            reachable_voters(run, turn.process, from, to) == run.plan.voters
        } else if has_waiter_crashed(run, from - DURATION, to) {
            // Later, only a voter that has missed the holder's renewals can have granted it.
            reaches_quorum(run, turn.process, from - DURATION, to)
        } else {
            reaches_quorum(run, turn.process, from, to)
        };
        has_quorum && !is_too_slow && run.process(turn.process).runs(from, to)
    });
    each(tenures, |(turn, tenure, last_held)| {
        tenure
            .is_lost
            .then(|| format!("after {last_held:?}, {} lost the lease", run.name(turn.process)))
    })
}

/// Returns whether a process crashed during this time while it waited for the lease.
fn has_waiter_crashed(run: &Run<'_>, from: Duration, to: Duration) -> bool {
    let waiters = run.history.turns.iter().filter(|turn| turn.tenure.is_none());
    let mut stops = waiters.filter_map(|turn| run.process(turn.process).stopped);
    stops.any(|(at, how)| how != Stop::Leave && (from..=to).contains(&at))
}

fn waiters_take_turns(run: &Run<'_>) -> Verdict {
    let tenures = tenures(run);
    let enqueue = ENQUEUE + run.plan.loaded_rtt();
    // The order may change if a voter fails or returns while the waiter or a rival enqueues. One that stays away changes
    // nothing.
    let keeps_place = |waiter: &Turn, until: Duration| {
        let is_present = |process: &&Process| {
            let has_stopped = process.stopped.is_some_and(|(at, _)| at + DURATION < waiter.begun);
            process.member < run.plan.voters && process.started <= until && !has_stopped
        };
        let present = run.history.processes.iter().filter(is_present).count();
        reachable_voters(run, waiter.process, waiter.begun, until) == present
            && 2 * present > run.plan.voters
    };
    let waiters = run.history.turns.iter().filter(|it| keeps_place(it, it.begun + enqueue));
    each(waiters, |waiter| {
        let acquired = waiter.tenure.map_or(Duration::MAX, |tenure| tenure.acquired);
        let meanwhile = tenures.iter().take_while(|(_, tenure, _)| tenure.acquired < acquired);
        let mut overtakers = meanwhile.filter(|(turn, ..)| turn.begun > waiter.begun + enqueue);
        let mut overtakings = vec![0; run.history.processes.len()];
        let (rival, third, _) = overtakers.find(|(turn, ..)| {
            overtakings[turn.process] += 1;
            overtakings[turn.process] > 2
        })?;
        keeps_place(waiter, third.acquired).then(|| {
            let [rival, name] = [rival.process, waiter.process].map(|it| run.name(it));
            format!(
                "{rival} overtook {name} three times, which had waited since {:?}",
                waiter.begun
            )
        })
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
