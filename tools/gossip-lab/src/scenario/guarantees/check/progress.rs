//! The progress checks that several subjects share: goodput, starvation and the recovery of latency.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Run, Verdict, each};
use crate::scenario::guarantees::plan::{Load, LoadKind};

/// The share of its peak that goodput must keep.
const MIN_GOODPUT: f64 = 0.8;

/// A flow starves with less than this part of its fair share.
const MIN_FAIR_SHARE: f64 = 0.25;

/// The operations that a rate must rest on. With fewer, one more or less would decide.
const MIN_OPERATIONS: f64 = 40.0;

/// The time after the last fault from which latency must be normal. Dead members are retried every ten seconds.
const SOON: Duration = Duration::from_secs(12);

/// An operation that has succeeded, or a part of it, such as one of a message's deliveries.
pub(super) struct Success {
    pub(super) load: usize,
    pub(super) process: usize,
    pub(super) at: Duration,
    pub(super) part: f64,
}

/// The loads of one subject in a run in which nothing else competes with them, and nothing fails.
pub(super) struct Undisturbed<'r> {
    run: &'r Run<'r>,
    loads: BTreeMap<usize, &'r Load>,
}

impl<'r> Undisturbed<'r> {
    pub(super) fn new(run: &'r Run<'r>, is_own: fn(LoadKind) -> bool) -> Option<Self> {
        let loads =
            run.plan.loads.iter().enumerate().filter(|(_, load)| is_own(load.kind)).collect();
        let is_undisturbed = !run.has_faults() && run.plan.are_light(|load| !is_own(load.kind));
        is_undisturbed.then_some(Self { run, loads })
    }

    pub(super) fn utilization(&self) -> f64 {
        self.loads.values().map(|load| self.run.plan.utilization(load)).sum()
    }

    /// Returns one of the loads, which share their span, if they exceed the capacity of a cluster that does not change.
    fn overload(&self) -> Option<&'r Load> {
        let is_overloaded = self.utilization() > 1.0 && self.run.plan.newcomers.is_none();
        self.loads.values().copied().next().filter(|_| is_overloaded)
    }

    /// Compares the second half of an overload with its peak.
    pub(super) fn goodput(&self, successes: impl Iterator<Item = Success>) -> Verdict {
        let Some(overload) = self.overload() else { return Ok(0) };
        let quarter = overload.duration() / 4;
        // Each operation counts as the share of its load's capacity that it takes.
        let mut shares = [0.0; 4];
        let mut operations = 0.0;
        for success in successes.filter(|it| overload.span.contains(&it.at)) {
            let index =
                ((success.at - overload.span.start).div_duration_f64(quarter) as usize).min(3);
            shares[index] += success.part / self.capacity(success.load, quarter);
            operations += success.part;
        }
        // A backlog can arrive at once, faster than the link has carried it. A mean since the start is never inflated.
        let means =
            (1..=4).map(|quarters| shares[..quarters].iter().sum::<f64>() / quarters as f64);
        let peak = means.fold(0.0, f64::max);
        let late = (shares[2] + shares[3]) / 2.0;
        let is_measurable = operations >= 2.0 * MIN_OPERATIONS && self.has_small_rounds(quarter);
        each(is_measurable.then_some(late / peak), |ratio| {
            let percent = shares.map(|share| (100.0 * share).round());
            (ratio < MIN_GOODPUT)
                .then(|| format!("goodput in the four quarters was {percent:?}% of the capacity"))
        })
    }

    /// Returns whether no load has operations so large that they arrive in a few batches per `time`.
    fn has_small_rounds(&self, time: Duration) -> bool {
        let rounds = self.loads.values().map(|load| self.run.plan.round_seconds(load));
        rounds.sum::<f64>() <= time.as_secs_f64() / 5.0
    }

    /// Returns the operations of all its members that a load could have alone.
    fn capacity(&self, load: usize, time: Duration) -> f64 {
        let load = self.loads[&load];
        self.run.plan.capacity(load) * load.active() as f64 * time.as_secs_f64()
    }

    /// Compares what each member got through on each topic with its fair share of the goodput.
    pub(super) fn starvation(
        &self,
        flows: impl Iterator<Item = (usize, usize)>,
        successes: impl Iterator<Item = Success>,
    ) -> Verdict {
        let Some(overload) = self.overload() else { return Ok(0) };
        let time = overload.duration();
        let mut flows: BTreeMap<_, _> = flows.map(|flow| (flow, 0.0)).collect();
        let mut efficiency = 0.0;
        for success in successes.filter(|it| overload.span.contains(&it.at)) {
            *flows.entry((success.load, success.process)).or_default() += success.part;
            efficiency += success.part / self.capacity(success.load, time);
        }
        let has_rivals = flows.len() > 1;
        let fair_shares = flows.into_iter().map(|((number, process), operations)| {
            let load = self.loads[&number];
            let rivals = (load.active() * self.loads.len()) as f64;
            let fair = efficiency.min(1.0) * self.capacity(number, time) / rivals;
            (load, process, operations, fair.min(load.operations()))
        });
        each(
            fair_shares.filter(|(.., fair)| has_rivals && *fair >= MIN_OPERATIONS),
            |(load, process, operations, fair)| {
                (operations < MIN_FAIR_SHARE * fair).then(|| {
                let name = self.run.name(process);
                let size = load.size;
                format!("{name} got {operations:.0} operations of {size} B through, of a fair share of {fair:.0}")
            })
            },
        )
    }
}

/// An operation from one process to another.
pub(super) struct Sample {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) begun: Duration,
    pub(super) ended: Option<Duration>,
}

/// Compares the median latency soon after the last fault with the highest before the first.
pub(super) fn latency_recovers(run: &Run<'_>, samples: impl Iterator<Item = Sample>) -> Verdict {
    let soon = run.plan.last_change() + SOON;
    let Some(first_fault) = run.first_fault().filter(|_| !run.may_back_off(soon)) else {
        return Ok(0);
    };
    let mut normal = None;
    let mut after = Vec::new();
    for Sample { from, to, begun, ended } in samples {
        let latency = ended.map(|ended| ended - begun);
        if ended.is_some_and(|ended| ended < first_fault) {
            normal = normal.max(latency);
        } else if begun >= soon && run.are_together(from, to) && run.process(to).is_ready_by(begun)
        {
            after.push(latency.unwrap_or(Duration::MAX));
        }
    }
    after.sort_unstable();
    let median = after.get(after.len() / 2).filter(|_| after.len() >= 5);
    each(normal.zip(median), |(normal, &median)| {
        // The margin covers a gossip round, which the few samples before the fault may all have been spared.
        (median > 2 * normal + Duration::from_millis(250)).then(|| match median {
            Duration::MAX => format!("from {soon:?} on, most operations did not succeed"),
            _ => format!("from {soon:?} on, the median latency was {median:?}, and before the fault at most {normal:?}"),
        })
    })
}
