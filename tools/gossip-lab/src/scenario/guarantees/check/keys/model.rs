//! A last-writer-wins model of the keys, and what the reads of each process prove about its replica.
//!
//! All clocks agree and no two writes of a key tie, so the write with the greater number wins.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::scenario::guarantees::check::Run;
use crate::scenario::guarantees::history::{Effect, Key, Read, Write};
use crate::scenario::guarantees::plan::Stop;

/// A time that never comes.
pub(super) const NEVER: Duration = Duration::MAX;

/// Ages are sent and saved in whole milliseconds, so each hop may round an expiry forward.
const ROUNDING: Duration = Duration::from_millis(10);

/// For each process and write, the time from which the process had that write or a later one of its key.
pub(super) struct Arrivals {
    /// Before this time, the write had certainly not arrived. A write that has lapsed need not arrive.
    pub(super) earliest: Times,
    /// By this time, it had certainly arrived.
    pub(super) latest: Times,
}

/// By process and write.
pub(super) type Times = Vec<Vec<Duration>>;

pub(super) struct Model<'r> {
    pub(super) run: &'r Run<'r>,
    pub(super) writes: &'r [Write],
    /// The writes of each key, in order.
    versions: BTreeMap<Key, Vec<usize>>,
    /// By process.
    pub(super) replicas: Vec<Replica>,
}

/// The history of each key at one process.
pub(super) type Replica = BTreeMap<Key, Slot>;

#[derive(Default)]
pub(super) struct Slot {
    pub(super) changes: Vec<Change>,
    /// The last write that the process has certainly had.
    pub(super) known: Option<usize>,
    /// The writes that it has certainly had, and since when.
    proofs: Vec<(usize, Duration)>,
}

/// A read, and the state of its key before it.
#[derive(Clone, Copy)]
pub(super) struct Change {
    pub(super) at: Duration,
    pub(super) value: Option<usize>,
    pub(super) previous: Option<usize>,
    pub(super) known: Option<usize>,
}

impl Slot {
    /// Returns the value at the end.
    pub(super) fn value(&self) -> Option<usize> {
        self.changes.last()?.value
    }

    fn prove(&mut self, write: usize, at: Duration) {
        self.known = self.known.max(Some(write));
        self.proofs.push((write, at));
    }
}

impl<'r> Model<'r> {
    pub(super) fn new(run: &'r Run<'r>) -> Self {
        let writes = &run.history.writes;
        let mut versions = BTreeMap::<_, Vec<_>>::new();
        for (number, write) in writes.iter().enumerate() {
            versions.entry(write.key).or_default().push(number);
        }
        let mut model = Self { run, writes, versions, replicas: Vec::new() };
        model.replicas = run.processes().map(|process| model.replay(process)).collect();
        model
    }

    fn replay(&self, process: usize) -> Replica {
        let mut replica = Replica::new();
        let writes = self.writes.iter().enumerate();
        let mut own = writes.filter(|(_, write)| write.process == process).peekable();
        for &Read { at, key, value } in &self.run.process(process).seen.reads {
            // A read may precede a write of the same instant.
            while let Some((number, write)) = own.next_if(|(_, write)| write.at < at) {
                replica.entry(write.key).or_default().prove(number, write.at);
            }
            let slot = replica.entry(key).or_default();
            let previous = slot.value();
            slot.changes.push(Change { at, value, previous, known: slot.known });
            if let Some(write) = value.or_else(|| self.proven_removal(previous?, at)) {
                slot.prove(write, at);
            }
        }
        for (number, write) in own {
            replica.entry(write.key).or_default().prove(number, write.at);
        }
        replica
    }

    /// A watch does not say why a value is gone. If only a removal explains it, the process has at least the first one.
    fn proven_removal(&self, value: usize, at: Duration) -> Option<usize> {
        if self.lapses_from(value) <= at { None } else { self.first_removal(value, at) }
    }

    /// Iterates over a write and the later ones of its key.
    fn since(&self, write: usize) -> impl Iterator<Item = usize> {
        let versions = &self.versions[&self.writes[write].key];
        versions[versions.partition_point(|&it| it < write)..].iter().copied()
    }

    /// Returns the first removal, among a write and the later ones of its key, that was made by a time.
    pub(super) fn first_removal(&self, write: usize, at: Duration) -> Option<usize> {
        self.since(write).find(|&it| self.writes[it].is_removal() && self.writes[it].at <= at)
    }

    pub(super) fn expiry(&self, write: usize) -> Option<Duration> {
        let Write { at, effect: Effect::Set { ttl }, .. } = self.writes[write] else { return None };
        Some(at + ttl?)
    }

    /// Returns the earliest time at which a node may see a write expire, or a later one of its key.
    pub(super) fn expires_from(&self, write: usize) -> Duration {
        let first = self.since(write).filter_map(|it| self.expiry(it)).min();
        first.map_or(NEVER, |at| at - ROUNDING)
    }

    /// Returns when the owner of a write's key left or restarted.
    fn voided(&self, write: usize) -> Duration {
        let Write { process, key, .. } = self.writes[write];
        let Some(owner) = key.owner else { return NEVER };
        if let Some((at, Stop::Leave)) = self.run.process(process).stopped {
            return at;
        }
        let mut later = self.run.history.processes[process + 1..].iter();
        later.find(|it| it.id == owner).map_or(NEVER, |it| it.started)
    }

    /// Returns the time from which a write may be gone without a removal.
    pub(super) fn lapses_from(&self, write: usize) -> Duration {
        self.expires_from(write).min(self.voided(write))
    }

    pub(super) fn arrivals(&self) -> Arrivals {
        let latest = self.latest_arrivals();
        Arrivals { earliest: self.earliest_arrivals(&latest), latest }
    }

    fn latest_arrivals(&self) -> Times {
        let arrivals_at = |replica: &Replica| {
            let mut arrivals = vec![NEVER; self.writes.len()];
            for &(write, at) in replica.values().flat_map(|slot| &slot.proofs) {
                arrivals[write] = arrivals[write].min(at);
            }
            self.supersede(&mut arrivals);
            arrivals
        };
        self.replicas.iter().map(arrivals_at).collect()
    }

    fn earliest_arrivals(&self, latest: &Times) -> Times {
        let lapses = Vec::from_iter((0..self.writes.len()).map(|write| self.lapses_from(write)));
        let mut all = latest.clone();
        for (arrivals, replica) in all.iter_mut().zip(&self.replicas) {
            for (number, write) in self.writes.iter().enumerate() {
                let mut earliest = lapses[number];
                if write.is_removal() {
                    let changes = replica.get(&write.key).map_or(&[][..], |slot| &slot.changes);
                    earliest =
                        earliest.min(outdated_until(changes, number, earliest).max(write.at));
                }
                arrivals[number] = arrivals[number].min(earliest);
            }
            self.supersede(arrivals);
        }
        all
    }

    /// Lets each write stand in for the earlier ones of its key.
    fn supersede(&self, arrivals: &mut [Duration]) {
        for versions in self.versions.values() {
            for &[earlier, later] in versions.array_windows().rev() {
                arrivals[earlier] = arrivals[earlier].min(arrivals[later]);
            }
        }
    }
}

/// Returns until when a process had a value from before a removal, going by the reads that precede a time.
///
/// A watch does not report the removal of a key that its node lacks, so only such a value shows that it is missing.
fn outdated_until(changes: &[Change], removal: usize, before: Duration) -> Duration {
    let is_outdated = |it: &Change| it.at < before && it.value.is_some_and(|value| value < removal);
    let Some(last) = changes.iter().rposition(is_outdated) else { return Duration::ZERO };
    changes.get(last + 1).map_or(NEVER, |next| next.at)
}
