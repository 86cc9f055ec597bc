//! The outcomes and the goodput of calls and reliable sends.

use std::time::Duration;

use gossip_tokio::direct::{CallError, SendError};

use super::Sentence::{Goal, Guarantee};
use super::progress::{Sample, Success, Undisturbed, latency_recovers};
use super::{Cases, Check, Run, Verdict, each};
use crate::scenario::guarantees::history::{Request, RequestError};
use crate::scenario::guarantees::plan::{Fault, FaultKind, LoadKind, Transport};

pub(super) const CHECKS: &[Check] = &[
    Check {
        name: "calls/duplicate",
        sentence: Guarantee("Delivery is at-most-once and unordered"),
        evaluate: requests_arrive_at_most_once,
    },
    Check {
        name: "calls/outcome",
        sentence: Guarantee("Success means that the payload is in the receiver's events queue."),
        evaluate: outcomes_match_arrivals,
    },
    Check {
        name: "calls/timeout",
        sentence: Guarantee("A caller waits no longer than its timeout."),
        evaluate: requests_end_in_time,
    },
    Check {
        name: "calls/early-error",
        sentence: Guarantee("Overload causes backpressure, not errors."),
        evaluate: overload_fails_nothing_early,
    },
    Check {
        name: "calls/loss",
        sentence: Goal("Without a fault or overload, every call and reliable send succeeds."),
        evaluate: nothing_fails_without_a_fault,
    },
    Check {
        name: "calls/goodput",
        sentence: Guarantee("Overload costs only the excess"),
        evaluate: |run| undisturbed(run).map_or(Ok(0), |it| it.goodput(successes(run))),
    },
    Check {
        name: "calls/starvation",
        sentence: Goal("Under overload, no caller or topic starves."),
        evaluate: no_caller_starves,
    },
    Check {
        name: "calls/reset",
        sentence: Guarantee("If its connection fails, a call is retried"),
        evaluate: calls_outlast_a_reset,
    },
    Check {
        name: "calls/short-fault",
        sentence: Guarantee(
            "A reliable send outlasts a stale connection, a reset, a pause and a short outage.",
        ),
        evaluate: sends_outlast_a_short_fault,
    },
    Check {
        name: "calls/latency-recovers",
        sentence: Goal(
            "Soon after a fault that filled no link, calls and reliable sends are as fast as before.",
        ),
        evaluate: requests_are_fast_again,
    },
];

/// The longest short fault. It may get the receiver marked as dead, but that death is refuted, so a send goes on
/// for `requests.timeout` (10 s).
const SHORT: Duration = Duration::from_secs(8);

/// The time that a call needs after a reset, in which a datagram stream is dialed again.
const CALL_RETRY: Duration = Duration::from_secs(5);

/// The time that a send needs after a fault: an attempt on a new connection takes at least 10 s to fail.
const SEND_RETRY: Duration = Duration::from_secs(15);

/// How long a fault can affect later requests, through a connection that it has left stale.
const AFTERMATH: Duration = Duration::from_secs(10);

/// The share of the capacity up to which no request may fail.
const SAFE_UTILIZATION: f64 = 0.5;

impl Request {
    fn kind(&self, run: &Run<'_>) -> LoadKind {
        run.plan.loads[self.load].kind
    }

    fn is_call(&self, run: &Run<'_>) -> bool {
        matches!(self.kind(run), LoadKind::Call { .. })
    }

    fn deadline(&self, run: &Run<'_>) -> Duration {
        self.begun + self.kind(run).request().expect("the load makes requests").1
    }

    fn succeeded_at(&self) -> Option<Duration> {
        self.ended.filter(|(_, result)| result.is_ok()).map(|(at, _)| at)
    }

    fn describe(&self, run: &Run<'_>) -> String {
        let kind = if self.is_call(run) { "call" } else { "send" };
        let [from, to] = [self.process, self.to].map(|it| run.name(it));
        let end = match self.ended {
            None => "never ended".to_owned(),
            Some((at, Ok(()))) => format!("succeeded after {:?}", at - self.begun),
            Some((at, Err(RequestError::Call(error)))) => {
                format!("failed with {error:?} after {:?}", at - self.begun)
            }
            Some((at, Err(RequestError::Send(error)))) => {
                format!("failed with {error:?} after {:?}", at - self.begun)
            }
        };
        format!("at {:?}, a {kind} from {from} to {to} {end}", self.begun)
    }

    fn violation_unless_ok(&self, run: &Run<'_>) -> Option<String> {
        self.succeeded_at().is_none().then(|| self.describe(run))
    }
}

fn undisturbed<'r>(run: &'r Run<'r>) -> Option<Undisturbed<'r>> {
    Undisturbed::new(run, |kind| kind.request().is_some())
}

fn successes<'r>(run: &Run<'r>) -> impl Iterator<Item = Success> + use<'r> {
    let success = |it: &Request| {
        Some(Success { load: it.load, process: it.process, at: it.succeeded_at()?, part: 1.0 })
    };
    run.history.requests.iter().filter_map(success)
}

fn requests_arrive_at_most_once(run: &Run<'_>) -> Verdict {
    each(&run.history.requests, |request| {
        let [first, second, ..] = request.arrivals[..] else { return None };
        let is_excused = request.is_call(run) && is_forgotten(run, request.to, first, second);
        (!is_excused)
            .then(|| format!("{}, and arrived at {first:?} and {second:?}", request.describe(run)))
    })
}

/// The number of calls that a callee deduplicates, and for how long.
const DEDUPLICATED_CALLS: usize = 12_288;
const DEDUPLICATION_TIME: Duration = Duration::from_secs(60);

/// A callee "deduplicates its last 12,288 calls for a minute".
fn is_forgotten(run: &Run<'_>, callee: usize, first: Duration, second: Duration) -> bool {
    // A call that its caller cancels takes a slot too, although the application never sees it.
    let cancellations = first.saturating_sub(run.plan.loaded_rtt())..=second;
    let is_between = |call: &Request| {
        call.arrivals.iter().any(|at| (first..=second).contains(at))
            || call.ended.is_some_and(|(at, result)| result.is_err() && cancellations.contains(&at))
    };
    let calls = run.history.requests.iter().filter(|it| it.to == callee && it.is_call(run));
    second - first > DEDUPLICATION_TIME
        || calls.filter(|it| is_between(it)).count() > DEDUPLICATED_CALLS
}

/// A success must have arrived, and an error that promises a safe retry must not.
fn outcomes_match_arrivals(run: &Run<'_>) -> Verdict {
    let ended = run.history.requests.iter().filter_map(|it| Some((it, it.ended?)));
    each(ended, |(request, (at, result))| {
        let has_arrived = !request.arrivals.is_empty();
        let is_wrong = match result {
            // A receiver that stops may never read its queue.
            Ok(()) => !has_arrived && run.process(request.to).runs(at, run.plan.end()),
            Err(RequestError::Call(error)) => {
                has_arrived && matches!(error, CallError::Command(_) | CallError::Leaving)
            }
            Err(RequestError::Send(error)) => has_arrived && error != SendError::Unconfirmed,
        };
        if !is_wrong {
            return None;
        }
        let arrival = if has_arrived { "arrived" } else { "did not arrive" };
        Some(format!("{}, but {arrival}", request.describe(run)))
    })
}

fn requests_end_in_time(run: &Run<'_>) -> Verdict {
    // Timers have a resolution of a millisecond.
    let limit = |request: &Request| request.deadline(run) + Duration::from_millis(2);
    let is_awake = |request: &&Request| {
        let Request { process, begun, .. } = **request;
        run.process(process).runs(begun, limit(request))
            && !run.is_paused_during(process, begun, limit(request))
    };
    each(run.history.requests.iter().filter(is_awake), |request| {
        request.ended.is_none_or(|(at, _)| at > limit(request)).then(|| request.describe(run))
    })
}

fn overload_fails_nothing_early(run: &Run<'_>) -> Verdict {
    let first_fault = run.first_fault().unwrap_or(Duration::MAX);
    let ended = run.history.requests.iter().filter_map(|it| Some((it, it.ended?)));
    each(ended.filter(|(_, (at, _))| *at < first_fault), |(request, (at, result))| {
        // A false death is a failure of membership.
        let mut deaths = run.deaths(request.process, request.to);
        let is_death = deaths.any(|death| (request.begun..=at).contains(&death));
        (result.is_err() && at < request.deadline(run) && !is_death).then(|| request.describe(run))
    })
}

fn nothing_fails_without_a_fault(run: &Run<'_>) -> Verdict {
    let undisturbed = undisturbed(run).filter(|it| it.utilization() <= SAFE_UTILIZATION);
    let Some(undisturbed) = undisturbed else { return Ok(0) };
    // While one large payload fills the link, a request with a short timeout meets an overload.
    let has_time = |it: &&Request| undisturbed.has_small_rounds(it.deadline(run) - it.begun);
    each(run.history.requests.iter().filter(has_time), |request| request.violation_unless_ok(run))
}

fn no_caller_starves(run: &Run<'_>) -> Verdict {
    let flows = run.history.requests.iter().map(|it| (it.load, it.process));
    undisturbed(run).map_or(Ok(0), |it| it.starvation(flows, successes(run)))
}

/// Iterates over the requests of a light load that a fault can have affected, each with those faults. Their members
/// run until the timeout.
fn disturbed<'r>(run: &'r Run<'r>) -> impl Iterator<Item = (&'r Request, Vec<&'r Fault>)> {
    let is_light = run.plan.is_light();
    run.history.requests.iter().filter(move |_| is_light).filter_map(|request| {
        let deadline = request.deadline(run);
        // A fault after its end has not affected it.
        let until = request.ended.map_or(deadline, |(at, _)| at);
        let faults: Vec<_> = run.faults_during(request.begun - AFTERMATH, until).collect();
        let both_run = [request.process, request.to]
            .iter()
            .all(|&it| run.process(it).runs(request.begun, deadline));
        (both_run && !faults.is_empty()).then_some((request, faults))
    })
}

fn calls_outlast_a_reset(run: &Run<'_>) -> Verdict {
    let mut cases = Cases::default();
    for (request, faults) in disturbed(run) {
        let LoadKind::Call { timeout, .. } = request.kind(run) else { continue };
        let is_large = run.plan.loads[request.load].size > run.plan.fragment();
        let has_connection = is_large || run.plan.transport == Transport::StreamsAlone;
        let is_reset = |fault: &&Fault| fault.kind == FaultKind::ResetConnections;
        // A stop and a lost NAT state can leave a silent connection, and a call need not outlast that.
        let is_harmless = |fault: &&Fault| match &fault.kind {
            FaultKind::ForgetConnections => false,
            FaultKind::Stop { members, .. } => [request.process, request.to]
                .iter()
                .all(|&it| !members.contains(&run.process(it).member)),
            _ => !run.affects(fault, request.process, request.to),
        };
        let is_only_reset =
            faults.iter().any(is_reset) && faults.iter().all(|it| is_reset(it) || is_harmless(it));
        if has_connection && is_only_reset && timeout >= CALL_RETRY {
            cases.add(request.violation_unless_ok(run));
        }
    }
    cases.verdict()
}

fn sends_outlast_a_short_fault(run: &Run<'_>) -> Verdict {
    let breaks_connections = |fault: &&Fault| {
        matches!(fault.kind, FaultKind::ResetConnections | FaultKind::ForgetConnections)
    };
    let mut cases = Cases::default();
    for (request, faults) in disturbed(run) {
        let start = faults.iter().map(|fault| fault.span.start).min().expect("there is a fault");
        let end = faults.iter().map(|fault| fault.span.end).max().expect("there is a fault");
        let is_send = !request.is_call(run);
        let is_affected = faults.iter().any(breaks_connections)
            || !run.is_clear(request.process, request.to, start, end);
        let has_time = end.max(request.begun) + SEND_RETRY <= request.deadline(run);
        if is_send && is_affected && has_time && end - start <= SHORT {
            cases.add(request.violation_unless_ok(run));
        }
    }
    cases.verdict()
}

fn requests_are_fast_again(run: &Run<'_>) -> Verdict {
    let sample = |it: &Request| Sample {
        from: it.process,
        to: it.to,
        begun: it.begun,
        ended: it.succeeded_at(),
    };
    latency_recovers(run, run.history.requests.iter().map(sample))
}
