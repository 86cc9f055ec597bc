//! The progress checks that several subjects share: goodput, starvation and the recovery of latency.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Cases, Run, Verdict};
use crate::scenario::guarantees::plan::{Load, LoadKind};

/// The share of its peak that goodput must keep.
const MIN_GOODPUT: f64 = 0.8;

/// The lowest peak, as a share of the capacity. A light load achieves that, so a collapse from the start is no excuse.
const MIN_PEAK: f64 = 0.1;

/// A flow starves with less than this part of its fair share.
const MIN_FAIR_SHARE: f64 = 0.25;

/// The operations that a rate must rest on. With fewer, one more or less would decide.
const MIN_OPERATIONS: f64 = 40.0;

/// The samples that a median must rest on.
const MIN_SAMPLES: usize = 5;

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

    /// Returns whether one operation of each member and load takes only a small part of this time.
    pub(super) fn has_small_rounds(&self, time: Duration) -> bool {
        let rounds = self.loads.values().map(|load| self.run.plan.round_seconds(load));
        rounds.sum::<f64>() <= time.as_secs_f64() / 5.0
    }

    /// Returns one of the loads, which share their span, if they exceed the capacity of a cluster that does not change.
    fn overload(&self) -> Option<&'r Load> {
        let is_overloaded = self.utilization() > 1.0 && self.run.plan.newcomers.is_none();
        if is_overloaded { self.loads.values().copied().next() } else { None }
    }

    /// Compares the second half of an overload with its peak.
    pub(super) fn goodput(&self, successes: impl Iterator<Item = Success>) -> Verdict {
        let Some(overload) = self.overload() else { return Ok(0) };
        let quarter = overload.duration() / 4;
        if !self.is_measurable(quarter) {
            return Ok(0);
        }
        // Each operation counts as the share of its load's capacity that it takes.
        let mut shares = [0.0; 4];
        for success in successes.filter(|it| overload.span.contains(&it.at)) {
            let index = (success.at - overload.span.start).div_duration_f64(quarter) as usize;
            shares[index.min(3)] += success.part / self.capacity(success.load, quarter);
        }
        // A backlog can arrive at once, faster than the link has carried it. A mean since the start is never inflated.
        let means = (1..=4).map(|count| shares[..count].iter().sum::<f64>() / count as f64);
        // Operations with different bottlenecks, such as local and remote ones, add up depending on their mix.
        let has_site_link = self.run.plan.sites.is_some_and(|sites| sites.link.is_some());
        let highest = if self.loads.len() > 1 || has_site_link { 1.0 } else { f64::INFINITY };
        let peak = means.fold(0.0, f64::max).min(highest);
        let late = (shares[2] + shares[3]) / 2.0;
        if late >= MIN_GOODPUT * peak.max(MIN_PEAK) {
            return Ok(1);
        }
        let [peak, late] = [peak, late].map(|share| 100.0 * share);
        Err(format!(
            "goodput peaked at {peak:.0}% of the capacity, and was {late:.0}% in the second half of the load"
        ))
    }

    /// Returns whether so many operations fit into a time that neither one more nor one batch more matters.
    fn is_measurable(&self, time: Duration) -> bool {
        self.has_small_rounds(time)
            && self.loads.keys().all(|&load| self.capacity(load, 2 * time) >= MIN_OPERATIONS)
    }

    /// Returns the operations of all its members that a load could have alone.
    fn capacity(&self, load: usize, time: Duration) -> f64 {
        let load = self.loads[&load];
        self.run.plan.capacity(load) * load.active() as f64 * time.as_secs_f64()
    }

    /// Compares what each member got through on each topic with a part of its fair share of the goodput.
    pub(super) fn starvation(
        &self,
        flows: impl Iterator<Item = (usize, usize)>,
        successes: impl Iterator<Item = Success>,
    ) -> Verdict {
        let Some(overload) = self.overload() else { return Ok(0) };
        let time = overload.duration();
        let mut flows: BTreeMap<_, _> = flows.map(|flow| (flow, 0.0)).collect();
        let mut efficiency = 0.0_f64;
        for success in successes.filter(|it| overload.span.contains(&it.at)) {
            *flows.entry((success.load, success.process)).or_default() += success.part;
            efficiency += success.part / self.capacity(success.load, time);
        }
        if flows.len() < 2 {
            return Ok(0);
        }
        let rivals = flows.len() as f64;
        let mut cases = Cases::default();
        for ((number, process), operations) in flows {
            let load = self.loads[&number];
            let share = efficiency.clamp(MIN_PEAK, 1.0) * self.capacity(number, time) / rivals;
            // Its rivals may fill the queues, so that its few open operations take longer.
            let limit = self.run.plan.open_limit(load, self.run.plan.loaded_rtt());
            let fair = share.min(load.operations()).min(limit * time.as_secs_f64());
            if fair < MIN_OPERATIONS {
                continue;
            }
            cases.add((operations < MIN_FAIR_SHARE * fair).then(|| {
                let name = self.run.name(process);
                let size = load.size;
                format!(
                    "{name} completed {operations:.0} operations of {size} B instead of {fair:.0}"
                )
            }));
        }
        cases.verdict()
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
    let Some(first_fault) = run.first_fault() else { return Ok(0) };
    if run.may_back_off(soon) {
        return Ok(0);
    }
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
    let Some(normal) = normal else { return Ok(0) };
    if after.len() < MIN_SAMPLES {
        return Ok(0);
    }
    // The few samples before the fault may all have been spared a gossip round, or the way to a new site.
    let limit = 2 * normal + Duration::from_millis(250) + 2 * run.plan.rtt();
    match after[after.len() / 2] {
        median if median <= limit => Ok(1),
        Duration::MAX => Err(format!("from {soon:?} on, most operations did not succeed")),
        median => Err(format!(
            "from {soon:?} on, the median latency was {median:?}, and before at most {normal:?}"
        )),
    }
}
