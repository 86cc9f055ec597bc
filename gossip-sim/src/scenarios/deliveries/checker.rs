//! The delivery invariant, as a check of a run's history.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::history::{Gap, History, Message, Process, SAMPLE_INTERVAL};
use super::{MIN_RETENTION, WINDOW};

/// A subscriber must have fetched a message once it could reach a member that has it for this long.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// One gap in this many may be false, which is 2%.
const GAPS_PER_FALSE_GAP: usize = 50;

/// The number of false gaps allowed on top of 2%, because a run may have very few gaps in total.
const TOLERATED_FALSE_GAPS: usize = 3;

/// A lower bound on the bytes in a fragment. On a node each fragment takes a sequence number.
const FRAGMENT: usize = 800;

/// The outcome of a [`random_deliveries`](crate::random_deliveries) run, summed over the processes that are running at
/// the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeliveryCounts {
    /// Expected messages that were delivered.
    pub delivered: usize,
    /// Expected messages that were reported as a gap instead.
    pub in_gaps: usize,
    /// Messages known only to processes that crashed.
    pub unknowable: usize,
    /// Gaps reported by members that never restarted, excluding gaps from 0 to 0.
    pub gaps: usize,
    /// The subset of `gaps` that covered no missed message.
    pub false_gaps: usize,
}

/// Checks a history. `may_forget` is whether members may have had to evict publishers.
///
/// The error counts each kind of violation, and describes its first case.
pub(super) fn check(history: &History, may_forget: bool) -> Result<DeliveryCounts, String> {
    let mut checker =
        Checker { history, counts: DeliveryCounts::default(), violations: BTreeMap::new() };
    for process in &history.processes {
        for &index in &process.out_of_order {
            checker.add_message_violation("duplicated or out of order", process, index);
        }
        if !may_forget && !process.forgot.is_empty() {
            checker.add_violation("forgot publishers below the limit", || {
                format!("member {}", process.member)
            });
        }
        if process.ended.is_none() {
            checker.check_survivor(process);
        }
    }
    let Checker { counts, violations, .. } = checker;
    let violations =
        violations.iter().map(|(kind, (count, first))| format!("{count} {kind} (first: {first})"));
    let mut violations: Vec<String> = violations.collect();
    if counts.false_gaps > TOLERATED_FALSE_GAPS + counts.gaps / GAPS_PER_FALSE_GAP {
        violations.push(format!("{} false gaps", counts.false_gaps));
    }
    if violations.is_empty() {
        Ok(counts)
    } else {
        Err(format!("{}; {counts:?}", violations.join("; ")))
    }
}

struct Checker<'a> {
    history: &'a History,
    counts: DeliveryCounts,
    /// By kind of violation: the number of cases, and the first one.
    violations: BTreeMap<&'static str, (usize, String)>,
}

impl Checker<'_> {
    fn add_violation(&mut self, kind: &'static str, describe: impl FnOnce() -> String) {
        let (count, _) = self.violations.entry(kind).or_insert_with(|| (0, describe()));
        *count += 1;
    }

    fn add_message_violation(&mut self, kind: &'static str, subscriber: &Process, index: usize) {
        let Message { process, topic, sequence, len, at } = self.history.messages[index];
        let Process { member, generation, .. } = self.history.processes[process];
        self.add_violation(kind, || {
            format!(
                "at member {}, generation {}: message {sequence} of member {member}, generation \
                 {generation}, of {len} bytes on topic {topic} at {at:?}",
                subscriber.member, subscriber.generation
            )
        });
    }

    fn check_survivor(&mut self, subscriber: &Process) {
        let history = self.history;
        let expected = subscriber.first_expected..history.messages.len();
        let missed: Vec<usize> =
            expected.clone().filter(|index| !subscriber.messages.contains_key(index)).collect();
        self.counts.delivered += expected.len() - missed.len();
        let mut used = BTreeSet::new();
        for &index in &missed {
            if !history.is_known(index) {
                self.counts.unknowable += 1;
            } else if !history.is_in_gap(subscriber, index, &mut used) {
                self.add_message_violation("lost without a gap", subscriber, index);
            } else if history.was_reachable(subscriber, index)
                && !history.was_overtaken(subscriber, index)
            {
                self.add_message_violation("not fetched", subscriber, index);
            } else {
                self.counts.in_gaps += 1;
            }
        }
        // A restarted member cannot always tell which messages are older than itself.
        if subscriber.generation == 0 {
            let is_false =
                |(at, gap): &&_| !missed.iter().any(|&it| history.may_cover(*at, gap, it));
            self.counts.gaps += subscriber.gaps.len();
            self.counts.false_gaps += subscriber.gaps.iter().filter(is_false).count();
        }
    }
}

impl History {
    /// Returns whether a process that still runs has published a message, or reported it or a later one of its
    /// generation.
    fn is_known(&self, index: usize) -> bool {
        let publisher = self.messages[index].process;
        let knows = |process: &Process| {
            process.messages.range(index..).any(|(&it, _)| self.messages[it].process == publisher)
        };
        self.processes[publisher].ended.is_none()
            || self.current.iter().any(|&process| knows(&self.processes[process]))
    }

    /// Returns whether a gap reported at time `reported` may cover a message or one of its fragments. The topic is
    /// ignored, because a node cannot know the topic of a message that it missed.
    fn may_cover(&self, reported: Duration, gap: &Gap, index: usize) -> bool {
        let Message { process, sequence, len, at, .. } = self.messages[index];
        let Process { member, generation, .. } = self.processes[process];
        let last = sequence + if self.are_nodes { (len / FRAGMENT) as u64 } else { 0 };
        gap.publisher == member
            && gap.generation.is_none_or(|named| named == generation)
            && at <= reported
            && sequence <= *gap.numbers.end()
            && *gap.numbers.start() <= last
    }

    /// Returns whether a gap covers a message. A number in a gap stands for one generation only, so `used` holds the
    /// gaps and numbers that cover earlier messages.
    fn is_in_gap(
        &self,
        subscriber: &Process,
        index: usize,
        used: &mut BTreeSet<(usize, u64)>,
    ) -> bool {
        let Message { topic, sequence, at, .. } = self.messages[index];
        if subscriber.forgot.get(&topic).is_some_and(|&reported| at < reported) {
            return true;
        }
        for (position, (reported, gap)) in subscriber.gaps.iter().enumerate() {
            let covers = gap.topic == topic
                && gap.numbers.contains(&sequence)
                && self.may_cover(*reported, gap, index);
            if covers && used.insert((position, sequence)) {
                return true;
            }
        }
        false
    }

    /// Returns whether a subscriber could reach a process that retained the message for longer than [`FETCH_TIMEOUT`].
    fn was_reachable(&self, subscriber: &Process, index: usize) -> bool {
        let expiry = self.messages[index].at + MIN_RETENTION;
        let sample =
            |time: Duration| time.as_millis().div_ceil(SAMPLE_INTERVAL.as_millis()) as usize;
        self.processes.iter().any(|holder| {
            let Some(&since) = holder.messages.get(&index) else { return false };
            let until = holder.ended.map_or(expiry, |ended| ended.min(expiry));
            let samples = self.samples.get(sample(since)..sample(until)).unwrap_or_default();
            let mut periods =
                samples.split(|it| !it.can_fetch(subscriber.member, holder.member, index));
            periods.any(|period| SAMPLE_INTERVAL * period.len() as u32 > FETCH_TIMEOUT)
        })
    }

    /// Returns whether a node reported a later generation of a message's publisher on its topic, while the message
    /// was kept or could still wait for earlier ones.
    fn was_overtaken(&self, subscriber: &Process, index: usize) -> bool {
        let Message { process, topic, at, .. } = self.messages[index];
        let overtakes = |(&later, &reported): (&usize, &Duration)| {
            let later = &self.messages[later];
            later.process != process
                && self.processes[later.process].member == self.processes[process].member
                && later.topic == topic
                && reported <= at + 2 * WINDOW
        };
        self.are_nodes && subscriber.messages.range(index..).any(overtakes)
    }
}

#[cfg(test)]
mod tests {
    use super::super::history::{Report, Sample};
    use super::*;

    /// Returns the history of two connected or partitioned nodes. Node 0 has published and reported two messages.
    fn history(is_reachable: bool) -> History {
        let mut history = History::new(2, true);
        let groups = vec![0, usize::from(!is_reachable)];
        let sample = Sample { groups, unreachable: None, first_fetchable: vec![0, 0] };
        history.samples = vec![sample; 200];
        publish(&mut history, 1);
        publish(&mut history, 2);
        history
    }

    fn publish(history: &mut History, sequence: u64) {
        history.on_published(0, 0, sequence, 40);
        history.on_report(0, Report::Message(history.messages.len() - 1));
    }

    fn gap(first: u64, last: u64) -> Report {
        Report::Gap(Gap { publisher: 0, generation: None, topic: 0, numbers: first..=last })
    }

    /// Adds reports of node 1. Returns the first kind of violation, with its count.
    fn outcome(mut history: History, reports: impl IntoIterator<Item = Report>) -> String {
        for report in reports {
            history.on_report(1, report);
        }
        let error = check(&history, true).err().unwrap_or_default();
        error.split(['(', ';']).next().unwrap().trim().into()
    }

    #[test]
    fn each_violation_is_found() {
        let both = || [0, 1].map(Report::Message);
        assert_eq!(outcome(history(true), both()), "");
        assert_eq!(outcome(history(false), [gap(1, 2)]), "");
        assert_eq!(outcome(history(false), [gap(1, 1)]), "1 lost without a gap");
        assert_eq!(outcome(history(true), [gap(1, 2)]), "2 not fetched");
        assert_eq!(
            outcome(history(true), [1, 0].map(Report::Message)),
            "1 duplicated or out of order"
        );
        let false_gaps = (3..7).map(|number| gap(number, number));
        assert_eq!(outcome(history(true), false_gaps.chain(both())), "4 false gaps");
    }

    #[test]
    fn leaf_must_fetch_what_was_published_after_a_hub_started() {
        let mut history = history(true);
        for sample in &mut history.samples {
            sample.first_fetchable[1] = 1;
        }
        assert_eq!(outcome(history, [gap(1, 2)]), "1 not fetched");
    }

    #[test]
    fn forgetting_covers_earlier_messages_only() {
        let after = |now| outcome(History { now, ..history(false) }, [Report::Forgot { topic: 0 }]);
        assert_eq!(after(SAMPLE_INTERVAL), "");
        assert_eq!(after(Duration::ZERO), "2 lost without a gap");
    }

    #[test]
    fn restart_excuses_messages_that_are_unknown_or_overtaken() {
        let restarted = |is_reachable| {
            let mut history = History { now: MIN_RETENTION, ..history(is_reachable) };
            history.on_restart(0);
            publish(&mut history, 1);
            history
        };
        assert_eq!(outcome(restarted(false), [Report::Message(2)]), "");
        assert_eq!(
            outcome(restarted(true), [gap(1, 1), Report::Message(1), Report::Message(2)]),
            ""
        );
        // Both generations have a number 1, and each needs a gap.
        assert_eq!(
            outcome(restarted(false), [gap(1, 1), Report::Message(1)]),
            "1 lost without a gap"
        );
    }
}
