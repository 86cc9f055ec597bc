//! Compares what the processes read, and what they end up with, against the model.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::model::{Change, Model, Slot};
use crate::scenario::guarantees::check::{Cases, Run, Verdict, each};
use crate::scenario::guarantees::history::{Key, Listed};
use crate::scenario::guarantees::plan::{Fault, FaultKind, Stop, Transport};

/// The time in transit that the protocol allows for, because a record's age does not count it.
const TRANSIT: Duration = Duration::from_secs(1);

/// The time from which the transfer of a value counts as slow.
const SLOW: Duration = Duration::from_millis(250);

/// The longest time from a change until the keys file has it, with the resolution of the runtime's timer.
const SAVE_INTERVAL: Duration = Duration::from_millis(22);

/// What keeps a process from going back to an older value. Each has its own check, so that one fault hides no other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Successor {
    Value,
    Removal,
    Expired,
}

impl Model<'_> {
    fn successor(&self, write: usize, at: Duration) -> Successor {
        if self.expires_from(write) <= at {
            Successor::Expired
        } else if self.writes[write].is_removal() {
            Successor::Removal
        } else {
            Successor::Value
        }
    }

    fn slots(&self) -> impl Iterator<Item = (usize, &Slot)> {
        let replicas = self.replicas.iter().enumerate();
        replicas.flat_map(|(process, replica)| replica.values().map(move |slot| (process, slot)))
    }

    fn changes(&self) -> impl Iterator<Item = (usize, Change)> {
        self.slots().flat_map(|(process, slot)| slot.changes.iter().map(move |it| (process, *it)))
    }

    fn final_value(&self, process: usize, key: Key) -> Option<usize> {
        self.replicas[process].get(&key)?.value()
    }

    /// Returns the last write of each key that has reached the final cluster of a process. No crash can have lost it.
    fn winners(&self, process: usize) -> Vec<usize> {
        let mut winners = BTreeMap::new();
        for peer in self.run.final_peers(process).chain([process]) {
            for (key, slot) in &self.replicas[peer] {
                let winner = winners.entry(key).or_default();
                *winner = slot.known.max(*winner);
            }
        }
        winners.into_values().flatten().collect()
    }

    fn describe(&self, write: usize) -> String {
        let write = self.writes[write];
        let what = if write.is_removal() { "removal" } else { "value" };
        format!("the {what} that {} wrote at {:?}", self.run.name(write.process), write.at)
    }

    fn describe_value(&self, value: Option<usize>) -> String {
        value.map_or("no value".to_owned(), |write| self.describe(write))
    }

    /// Adds a case for each value that a process read after it had a successor of this kind.
    fn add_reads(&self, kind: Successor, cases: &mut Cases) {
        for (process, Change { at, value, known, .. }) in self.changes() {
            let Some((value, known)) = value.zip(known) else { continue };
            if self.successor(known, at) != kind {
                continue;
            }
            cases.add((value < known).then(|| {
                let [value, known] = [value, known].map(|write| self.describe(write));
                format!("at {at:?}, {} read {value} after {known}", self.run.name(process))
            }));
        }
    }

    /// Adds a case for each survivor and key, if the winner is of one of these kinds.
    fn add_outcomes(&self, kinds: &[Successor], cases: &mut Cases) {
        let end = self.run.plan.end();
        for process in self.run.survivors() {
            for winner in self.winners(process) {
                if !kinds.contains(&self.successor(winner, end)) {
                    continue;
                }
                let value = self.final_value(process, self.writes[winner].key);
                // A later removal may have arrived unnoticed.
                let may_be_gone =
                    self.lapses_from(winner) <= end || self.first_removal(winner, end).is_some();
                let is_right = value.map_or(may_be_gone, |value| value == winner);
                cases.add((!is_right).then(|| {
                    let name = self.run.name(process);
                    let value = self.describe_value(value);
                    format!("at the end, {name} has {value} instead of {}", self.describe(winner))
                }));
            }
        }
    }
}

pub(super) fn reads_never_go_back(run: &Run<'_>, kind: Successor) -> Verdict {
    let mut cases = Cases::default();
    Model::new(run).add_reads(kind, &mut cases);
    cases.verdict()
}

pub(super) fn last_writer_wins(run: &Run<'_>) -> Verdict {
    let mut cases = Cases::default();
    Model::new(run).add_outcomes(&[Successor::Value, Successor::Removal], &mut cases);
    cases.verdict()
}

pub(super) fn expiry_uncovers_nothing(run: &Run<'_>) -> Verdict {
    let model = Model::new(run);
    let mut cases = Cases::default();
    model.add_outcomes(&[Successor::Expired], &mut cases);
    model.add_reads(Successor::Expired, &mut cases);
    cases.verdict()
}

pub(super) fn no_key_vanishes(run: &Run<'_>) -> Verdict {
    let model = Model::new(run);
    let removals = model.changes().filter(|(_, change)| change.value.is_none());
    each(removals, |(process, Change { at, previous, .. })| {
        let value =
            previous.expect("a watch reports only the removal of a key that it has reported");
        let has_cause = model.lapses_from(value) <= at || model.first_removal(value, at).is_some();
        (!has_cause).then(|| {
            format!(
                "at {at:?}, {} lost {} without a cause",
                run.name(process),
                model.describe(value)
            )
        })
    })
}

/// If `is_slow`, examines only the values that a busy link, a paused relay or a stalled stream held up for longer than
/// [`SLOW`]. Otherwise it examines all, and lets those values expire later by their time in transit.
pub(super) fn keys_expire_together(run: &Run<'_>, is_slow: bool) -> Verdict {
    let model = Model::new(run);
    let end = run.plan.end();
    let is_busy = !run.plan.is_light();
    let is_stall = |fault: &Fault| match fault.kind {
        FaultKind::Pause(_) => true,
        // A stream retransmits a record with the age that it had at first.
        FaultKind::Loss(_) | FaultKind::Partition(_) | FaultKind::Cut(..) => {
            run.plan.transport != Transport::UdpAlone
        }
        _ => false,
    };
    let mut cases = Cases::default();
    for (process, slot) in model.slots() {
        let stopped = run.process(process).stopped.map_or(end, |(at, _)| at);
        for (index, change) in slot.changes.iter().enumerate() {
            let Some(value) = change.value else { continue };
            let Some(expiry) = model.expiry(value) else { continue };
            let written = model.writes[value].at;
            let has_stall = run.faults_during(written, change.at).any(is_stall);
            let is_held_up = (is_busy || has_stall) && change.at > written + SLOW;
            let deadline = match (is_slow, is_held_up) {
                (true, false) => continue,
                (false, true) => expiry + TRANSIT + (change.at - written),
                _ => expiry + TRANSIT,
            };
            let until = slot.changes.get(index + 1).map_or(stopped, |next| next.at.min(stopped));
            // "A paused VM delays a key's expiry locally".
            if deadline >= stopped || run.is_paused_during(process, written, until.min(deadline)) {
                continue;
            }
            cases.add((until > deadline).then(|| {
                let name = run.name(process);
                let value = model.describe(value);
                format!("until {until:?}, {name} had {value}, which expired at {expiry:?}")
            }));
        }
    }
    cases.verdict()
}

pub(super) fn owned_keys_go_with_their_owner(run: &Run<'_>) -> Verdict {
    let model = Model::new(run);
    let owned = model.writes.iter().filter(|write| write.key.owner.is_some());
    let owners = BTreeSet::from_iter(owned.map(|write| write.process));
    let pairs = run.survivors().flat_map(|process| owners.iter().map(move |&it| (process, it)));
    each(
        pairs.filter(|&(process, owner)| knows_as_gone(run, process, owner)),
        |(process, owner)| {
            let mut values = model.replicas[process].values().filter_map(Slot::value);
            let value = values.find(|&it| {
                model.writes[it].process == owner && model.writes[it].key.owner.is_some()
            })?;
            Some(format!("at the end, {} still has {}", run.name(process), model.describe(value)))
        },
    )
}

/// Returns whether an observer has learnt that a process has left or restarted.
fn knows_as_gone(run: &Run<'_>, observer: usize, process: usize) -> bool {
    let is_restart = |it: usize| it > process && run.process(it).id == run.process(process).id;
    let mut changes = run.process(observer).seen.members.iter();
    is_restart(observer)
        || changes.any(|it| {
            is_restart(it.process) || (it.process == process && it.listed == Listed::Left)
        })
}

/// A process that starts from its files must at once have the shared keys that its predecessor had saved.
pub(super) fn saved_keys_survive(run: &Run<'_>) -> Verdict {
    let model = Model::new(run);
    let arrivals = model.arrivals();
    let mut cases = Cases::default();
    for process in run.processes() {
        let started = run.process(process).started;
        let Some(previous) = run.restored_from(process) else { continue };
        // A paused application reads nothing.
        if run.is_paused_during(process, started, started) {
            continue;
        }
        let saved = last_save(run, previous);
        for (number, write) in model.writes.iter().enumerate() {
            if write.key.owner.is_none() && arrivals.latest[previous][number] < saved {
                cases.add((arrivals.earliest[process][number] > started).then(|| {
                    format!("{} did not restore {}", run.name(process), model.describe(number))
                }));
            }
        }
    }
    cases.verdict()
}

/// Returns the earliest time at which a process that has stopped may have saved its keys for the last time.
fn last_save(run: &Run<'_>, process: usize) -> Duration {
    let (mut at, how) = run.process(process).stopped.expect("it has restarted");
    if how != Stop::PowerOff {
        return at;
    }
    // A paused process saves nothing.
    while run.is_paused_during(process, at - SAVE_INTERVAL, at) {
        at -= SAVE_INTERVAL;
    }
    at - SAVE_INTERVAL
}

pub(super) fn stores_converge(run: &Run<'_>) -> Verdict {
    let model = Model::new(run);
    let mut cases = Cases::default();
    for process in run.survivors() {
        let Some(peer) = run.final_peers(process).next() else { continue };
        let keys = model.replicas[process].keys().chain(model.replicas[peer].keys());
        for &key in BTreeSet::from_iter(keys) {
            let values = [process, peer].map(|it| model.final_value(it, key));
            cases.add((values[0] != values[1]).then(|| {
                let [one, other] = [process, peer].map(|it| run.name(it));
                let [own, theirs] = values.map(|value| model.describe_value(value));
                format!("at the end, {one} has {own}, but {other} has {theirs}")
            }));
        }
    }
    cases.verdict()
}
