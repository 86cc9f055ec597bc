//! The order, the losses and the goodput of topics.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Sentence::{Goal, Guarantee};
use super::progress::{Sample, Success, Undisturbed, latency_recovers};
use super::{Check, Run, Verdict, each};
use crate::scenario::guarantees::history::{Gap, Message};
use crate::scenario::guarantees::plan::LoadKind;

pub(super) const CHECKS: &[Check] = &[
    Check {
        name: "topics/order",
        sentence: Guarantee("Delivery is at-most-once and per-publisher FIFO within a topic."),
        evaluate: messages_are_in_order,
    },
    Check {
        name: "topics/silent-loss",
        sentence: Guarantee(
            "A subscriber receives each message or a gap that covers it, across packet loss, partitions, pauses and \
             publisher restarts, unless every process that knew of the message has exited.",
        ),
        evaluate: losses_are_gaps,
    },
    Check {
        name: "topics/loss",
        sentence: Goal("Without a fault, every accepted message arrives."),
        evaluate: nothing_is_lost_without_a_fault,
    },
    Check {
        name: "topics/goodput",
        sentence: Goal("Under overload, the goodput of topics stays at 80% or more of its peak."),
        evaluate: goodput_holds,
    },
    Check {
        name: "topics/starvation",
        sentence: Goal("Under overload, no topic or publisher starves."),
        evaluate: no_topic_starves,
    },
    Check {
        name: "topics/latency-recovers",
        sentence: Goal(
            "Soon after a fault that filled no link, messages arrive as fast as before.",
        ),
        evaluate: |run| latency_recovers(run, expected(run).into_iter().map(|it| it.sample())),
    },
];

/// "The cutoff is approximate" for messages from around a node's start.
const CUTOFF: Duration = Duration::from_secs(1);

/// "A burst that needs over 7.5 s delays the publisher's other topics."
const LONGEST_FAIR_BURST_SECONDS: f64 = 7.5;

fn undisturbed<'r>(run: &'r Run<'r>) -> Option<Undisturbed<'r>> {
    Undisturbed::new(run, |kind| kind == LoadKind::Publish)
}

/// An expected delivery: an accepted message, and another process that had subscribed to it.
struct Expected {
    message: Message,
    sequence: u64,
    subscriber: usize,
    arrived: Option<Duration>,
    /// Whether the publisher or a receiver ends up in the subscriber's cluster.
    is_remembered: bool,
}

impl Expected {
    fn sample(&self) -> Sample {
        Sample {
            from: self.message.process,
            to: self.subscriber,
            begun: self.message.begun,
            ended: self.arrived,
        }
    }

    fn describe(&self, run: &Run<'_>) -> String {
        let [publisher, subscriber] =
            [self.message.process, self.subscriber].map(|it| run.name(it));
        format!(
            "{subscriber} did not receive the message that {publisher} published at {:?}",
            self.message.begun
        )
    }
}

/// Returns the deliveries to the subscribers that were ready, which are the ones that a publisher waits for.
fn expected(run: &Run<'_>) -> Vec<Expected> {
    let mut all = owed(run);
    all.retain(|it| run.process(it.subscriber).is_ready_by(it.message.begun - CUTOFF));
    all
}

/// Returns the deliveries to all subscribers that had started.
fn owed(run: &Run<'_>) -> Vec<Expected> {
    let mut arrivals = vec![BTreeMap::new(); run.history.messages.len()];
    for process in run.processes() {
        for arrival in &run.process(process).seen.messages {
            arrivals[arrival.operation].insert(process, arrival.at);
        }
    }
    let mut expected = Vec::new();
    for (&message, arrivals) in run.history.messages.iter().zip(arrivals) {
        let Some(sequence) = message.sequence else { continue };
        for subscriber in run.processes().filter(|&it| it != message.process) {
            if message.begun < run.process(subscriber).started + CUTOFF {
                continue;
            }
            let mut knowing = arrivals.keys().copied().chain([message.process]);
            let is_remembered = knowing.any(|it| run.are_together(it, subscriber));
            let arrived = arrivals.get(&subscriber).copied();
            expected.push(Expected { message, sequence, subscriber, arrived, is_remembered });
        }
    }
    expected
}

fn deliveries<'r>(run: &'r Run<'r>) -> impl Iterator<Item = Success> {
    let part = 1.0 / (run.plan.members() - 1) as f64;
    expected(run).into_iter().filter_map(move |Expected { message, arrived, .. }| {
        Some(Success { load: message.load, process: message.process, at: arrived?, part })
    })
}

fn messages_are_in_order(run: &Run<'_>) -> Verdict {
    let mut latest = BTreeMap::new();
    let seen = run
        .processes()
        .flat_map(|it| run.process(it).seen.messages.iter().map(move |arrival| (it, arrival)));
    each(seen, |(subscriber, arrival)| {
        let message = run.history.messages[arrival.operation];
        let before =
            latest.insert((subscriber, message.process, message.load), arrival.operation)?;
        (arrival.operation <= before).then(|| {
            let [subscriber, publisher] = [subscriber, message.process].map(|it| run.name(it));
            format!(
                "at {:?}, {subscriber} received a message of {publisher} again or out of order",
                arrival.at
            )
        })
    })
}

fn losses_are_gaps(run: &Run<'_>) -> Verdict {
    each(owed(run).into_iter().filter(|it| it.is_remembered), |expected| {
        let publisher = run.process(expected.message.process).id;
        let covers = |gap: &Gap| {
            // An earlier gap belongs to an earlier generation of the publisher.
            let is_current = gap.publisher == publisher && gap.at >= expected.message.begun;
            is_current
                && gap.load == expected.message.load
                && gap.sequences.contains(&expected.sequence)
        };
        let gaps = &run.process(expected.subscriber).seen.gaps;
        let is_silent = expected.arrived.is_none() && !gaps.iter().any(covers);
        is_silent.then(|| format!("{}, nor a gap", expected.describe(run)))
    })
}

fn nothing_is_lost_without_a_fault(run: &Run<'_>) -> Verdict {
    let Some(undisturbed) = undisturbed(run) else { return Ok(0) };
    if !run.plan.carries_initial_bursts() {
        return Ok(0);
    }
    // "An even slower member gets gaps."
    let outruns_other_sites = run.plan.has_slow_members() && undisturbed.utilization() > 1.0;
    let site = |process: usize| run.plan.site_of(run.process(process).member);
    let is_excused =
        |it: &Expected| outruns_other_sites && site(it.subscriber) != site(it.message.process);
    let expected = expected(run).into_iter().filter(|it| !is_excused(it));
    each(expected, |expected| expected.arrived.is_none().then(|| expected.describe(run)))
}

fn goodput_holds(run: &Run<'_>) -> Verdict {
    match undisturbed(run) {
        Some(loads) if run.plan.carries_initial_bursts() => loads.goodput(deliveries(run)),
        _ => Ok(0),
    }
}

fn no_topic_starves(run: &Run<'_>) -> Verdict {
    let topics = run.plan.loads.iter().filter(|load| load.kind == LoadKind::Publish).count();
    let is_delayed = topics > 1 && run.plan.initial_burst_seconds() > LONGEST_FAIR_BURST_SECONDS;
    if is_delayed || !run.plan.carries_initial_bursts() {
        return Ok(0);
    }
    let Some(undisturbed) = undisturbed(run) else { return Ok(0) };
    let flows = run.history.messages.iter().map(|it| (it.load, it.process));
    undisturbed.starvation(flows, deliveries(run))
}
