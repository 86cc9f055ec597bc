//! When each node read each value.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// The prefix of all keys.
pub(super) const PREFIX: &str = "key/";

/// Bytes of a value.
const VALUE: usize = 64;

/// The nodes as readers of keys. Each value has a number. Those of one key differ by the number of all
/// keys.
pub(super) struct Readers {
    keys_per_node: usize,
    /// For each node, when it first read a value or a later one of its key, by the number of the value.
    read: Vec<Mutex<Vec<Option<Instant>>>>,
}

impl Readers {
    pub(super) fn new(nodes: usize, keys_per_node: usize) -> Arc<Self> {
        let read = (0..nodes).map(|_| Mutex::default()).collect();
        Arc::new(Self { keys_per_node, read })
    }

    /// Returns the number of nodes.
    pub(super) fn nodes(&self) -> usize {
        self.read.len()
    }

    /// Returns the number of keys in the cluster.
    pub(super) fn keys(&self) -> usize {
        self.nodes() * self.keys_per_node
    }

    /// Returns the node that owns the key of a value.
    pub(super) fn owner(&self, number: usize) -> usize {
        number % self.keys() % self.nodes()
    }

    /// Returns the key of a value.
    pub(super) fn key(&self, number: usize) -> String {
        format!("{PREFIX}{}", number % self.keys() / self.nodes())
    }

    /// Returns the value with a number.
    pub(super) fn value(number: usize) -> String {
        format!("{number:0VALUE$}")
    }

    /// Records that a node reads a value now.
    pub(super) fn record(&self, node: usize, value: &str) {
        let now = Instant::now();
        let Ok(number) = value.parse::<usize>() else { return };
        let mut read = self.of(node);
        if read.len() <= number {
            read.resize(number + 1, None);
        }
        for earlier in (0..=number).rev().step_by(self.keys()) {
            if read[earlier].is_some() {
                break;
            }
            read[earlier] = Some(now);
        }
    }

    /// Returns a node other than the owner, and the number of a value that it has not read.
    pub(super) fn find_unread(&self, mut numbers: Range<usize>) -> Option<(usize, usize)> {
        numbers.find_map(|number| {
            let is_unread = |&node: &usize| {
                node != self.owner(number) && self.of(node).get(number).copied().flatten().is_none()
            };
            (0..self.nodes()).find(is_unread).map(|node| (node, number))
        })
    }

    /// Returns the ascending seconds from each write after the first of all keys until each other node
    /// read it, if it did.
    pub(super) fn staleness(&self, written: &[Instant]) -> Vec<f64> {
        let mut staleness = Vec::with_capacity(written.len() * self.nodes());
        for node in 0..self.nodes() {
            let read = self.of(node);
            let changes = (self.keys()..).zip(written);
            for (number, &at) in changes.filter(|(number, _)| self.owner(*number) != node) {
                if let Some(Some(read_at)) = read.get(number) {
                    staleness.push(read_at.saturating_duration_since(at).as_secs_f64());
                }
            }
        }
        staleness.sort_unstable_by(f64::total_cmp);
        staleness
    }

    fn of(&self, node: usize) -> MutexGuard<'_, Vec<Option<Instant>>> {
        self.read[node].lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_value_counts_for_earlier_ones() {
        let readers = Readers::new(2, 2);
        assert_eq!((readers.owner(7), readers.key(7)), (1, "key/1".to_owned()));
        assert_eq!(readers.find_unread(3..4), Some((0, 3)));
        let written = Instant::now();
        readers.record(0, &Readers::value(7));
        assert_eq!(readers.find_unread(3..4), None);
        assert_eq!(readers.find_unread(7..8), None);
        assert_eq!(readers.find_unread(1..2), Some((0, 1)));
        let staleness = readers.staleness(&[written; 4]);
        assert!(staleness.len() == 1 && staleness[0] < 60.0, "{staleness:?}");
    }
}
