//! Tracks causality between writes, in order to distinguish a resurrected or lost key from the outcome of a race.
//!
//! A node knows the writes that it accepted, and the writes that their writers knew. A *last* write is one that no
//! other known write supersedes. Concurrent writers produce several last writes, and any of them may win.

use std::time::Duration;

use gossip_core::Instant;

/// A set of writes of one key: a bit for each.
type Writes = u128;

/// The maximum number of writes of each key.
const MAX_WRITES: usize = Writes::BITS as usize;

/// The writes of each key that a node knows.
pub(crate) type Known<const KEYS: usize> = [Writes; KEYS];

/// The effect of a write on its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Set,
    SetWithTtl,
    Remove,
}

#[derive(Clone, Copy, Debug)]
struct Write {
    at: Instant,
    op: Op,
    /// The writes that its writer knew, and itself.
    knows: Writes,
}

/// The outcome for a key, after all faults have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The key reflects one of the last writes.
    Correct,
    /// A removed, expired or replaced value has reappeared, although a member knew that it was obsolete.
    Returned,
    /// Such a value has reappeared, but all members that knew it was obsolete are gone.
    Forgotten,
    /// A value is missing although it was never removed.
    Lost,
}

/// The writes of all keys.
#[derive(Debug)]
pub(crate) struct History<const KEYS: usize> {
    writes: [Vec<Write>; KEYS],
}

impl<const KEYS: usize> History<KEYS> {
    pub(crate) fn new() -> Self {
        Self { writes: [const { Vec::new() }; KEYS] }
    }

    /// Returns the number of the next write of a key, unless there have been too many.
    pub(crate) fn next(&self, key: usize) -> Option<u8> {
        let next = self.writes[key].len();
        (next < MAX_WRITES).then_some(next as u8)
    }

    /// Records the next write of a key, by a node that knows the writes in `known`.
    pub(crate) fn write(&mut self, known: &mut Known<KEYS>, key: usize, op: Op, at: Instant) {
        known[key] |= 1 << self.writes[key].len();
        self.writes[key].push(Write { at, op, knows: known[key] });
    }

    /// Records that a node has accepted a write.
    pub(crate) fn accept(&self, known: &mut Known<KEYS>, key: usize, write: u8) {
        known[key] |= self.writes[key][usize::from(write)].knows;
    }

    /// Records that two nodes have equal stores. Each then has the other's tombstones that are younger than `age`,
    /// although no event reports that.
    pub(crate) fn share_tombstones(
        &self,
        one: &mut Known<KEYS>,
        other: &mut Known<KEYS>,
        now: Instant,
        age: Duration,
    ) {
        for (writes, (one, other)) in self.writes.iter().zip(one.iter_mut().zip(other)) {
            let differing = *one ^ *other;
            for (number, write) in writes.iter().enumerate().rev() {
                if now >= write.at + age {
                    break;
                }
                if write.op == Op::Remove && differing >> number & 1 == 1 {
                    *one |= write.knows;
                    *other |= write.knows;
                }
            }
        }
    }

    /// Classifies a key. `shown` is the write that is visible on all members, if any, and `known` is the union of the
    /// writes that they know.
    pub(crate) fn classify(&self, known: &Known<KEYS>, key: usize, shown: Option<u8>) -> Outcome {
        let Some(shown) = shown.map(usize::from) else {
            // A removal that the writer did not know of may have won, even if no member remembers it now.
            let removals = self.select(key, |write| write.op != Op::Set);
            let lasting =
                self.select(key, |write| write.op == Op::Set && write.knows & removals == removals);
            return if lasting & known[key] == 0 { Outcome::Correct } else { Outcome::Lost };
        };
        let later = self.select(key, |write| write.knows >> shown & 1 == 1) & !(1 << shown);
        // Every TTL has expired by the end of a run.
        let has_expired = self.writes[key][shown].op == Op::SetWithTtl;
        if has_expired || later & known[key] != 0 {
            Outcome::Returned
        } else if later == 0 {
            Outcome::Correct
        } else {
            Outcome::Forgotten
        }
    }

    fn select(&self, key: usize, predicate: impl Fn(&Write) -> bool) -> Writes {
        let bit = |(number, write)| Writes::from(predicate(write)) << number;
        self.writes[key].iter().enumerate().map(bit).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Instant = Instant::ORIGIN;

    /// Two members that know of these writes of one key.
    struct Members {
        history: History<1>,
        known: [Known<1>; 2],
    }

    impl Members {
        fn after(writes: &[(usize, Op)]) -> Self {
            let mut members = Self { history: History::new(), known: Default::default() };
            for &(member, op) in writes {
                members.write(member, op);
            }
            members
        }

        fn write(&mut self, member: usize, op: Op) {
            self.history.write(&mut self.known[member], 0, op, NOW);
        }

        /// Classifies the key if these members are left.
        fn outcome(&self, left: &[usize], shown: Option<u8>) -> Outcome {
            let known = left.iter().fold(0, |all, &member| all | self.known[member][0]);
            self.history.classify(&[known], 0, shown)
        }
    }

    #[test]
    fn reappearing_key_is_a_violation_only_if_a_survivor_knows_its_removal() {
        let mut members = Members::after(&[(0, Op::Set)]);
        members.history.accept(&mut members.known[1], 0, 0);
        members.write(0, Op::Remove);
        assert_eq!(members.outcome(&[0, 1], None), Outcome::Correct);
        assert_eq!(members.outcome(&[0, 1], Some(0)), Outcome::Returned);
        assert_eq!(members.outcome(&[1], Some(0)), Outcome::Forgotten);
        let [one, other] = &mut members.known;
        members.history.share_tombstones(one, other, NOW, Duration::from_secs(1));
        assert_eq!(members.outcome(&[1], Some(0)), Outcome::Returned, "it has the tombstone");
    }

    #[test]
    fn any_concurrent_write_may_win() {
        let members = Members::after(&[(0, Op::Set), (1, Op::Set)]);
        assert_eq!(
            [0, 1].map(|shown| members.outcome(&[0, 1], Some(shown))),
            [Outcome::Correct; 2]
        );
        assert_eq!(members.outcome(&[0, 1], None), Outcome::Lost);
        let members = Members::after(&[(0, Op::Set), (1, Op::Remove)]);
        assert_eq!(
            [Some(0), None].map(|shown| members.outcome(&[0, 1], shown)),
            [Outcome::Correct; 2]
        );
    }

    #[test]
    fn missing_value_is_lost_unless_it_expired_or_no_survivor_had_it() {
        let members = Members::after(&[(0, Op::Remove), (0, Op::Set)]);
        assert_eq!(members.outcome(&[0, 1], None), Outcome::Lost);
        assert_eq!(members.outcome(&[1], None), Outcome::Correct);
        let members = Members::after(&[(0, Op::SetWithTtl)]);
        assert_eq!(members.outcome(&[0], None), Outcome::Correct);
        assert_eq!(members.outcome(&[0], Some(0)), Outcome::Returned);
    }
}
