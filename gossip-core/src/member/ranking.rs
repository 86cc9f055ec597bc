//! The order of members for one key: rendezvous hashing, with weights.

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::util::hash::HashKey;
use crate::{Member, NodeId};

/// Usual number of members that are put in order first. Each further batch is twice as large.
const BATCH: usize = 24;

/// The ranks of the first eighth of all members, without weights. Most choices end among these.
const LOW_RANK_LIMIT: u64 = u64::MAX / 8;

/// The scores of all members for one key.
#[derive(Clone, Copy)]
pub(crate) struct Scores(HashKey);

impl Scores {
    pub(crate) fn of(key: &[u8]) -> Self {
        Self(HashKey::of_bytes(key))
    }

    /// Returns the score of a member. The greatest comes first.
    #[inline]
    pub(crate) fn get(self, id: &NodeId) -> u64 {
        self.0.hash_id(id)
    }
}

/// Members in the order of a key. Sorting is lazy, batch by batch.
pub(crate) struct Ranking<'a, A> {
    scores: Scores,
    /// The members that are left, each with its rank. The smallest comes first, from the end.
    low: Vec<(u64, &'a Member<A>)>,
    /// Those with ranks above [`LOW_RANK_LIMIT`], until no others are left.
    high: Vec<(u64, &'a Member<A>)>,
    /// Number of members at the end of `low` that are in order.
    sorted: usize,
    batch: usize,
}

impl<'a, A> Ranking<'a, A> {
    /// Ranks members, with the weights in a tag if one is named.
    pub(crate) fn of(
        members: impl Iterator<Item = &'a Member<A>>,
        scores: Scores,
        weight: Option<&str>,
    ) -> Self {
        let count = members.size_hint().1.unwrap_or(0);
        let mut low = Vec::with_capacity(count / 4);
        let mut high = Vec::with_capacity(count);
        for member in members {
            let score = scores.get(&member.id);
            match weight.map_or(Some(!score), |tag| weighted(score, member.tag(tag))) {
                Some(rank @ ..=LOW_RANK_LIMIT) => low.push((rank, member)),
                Some(rank) => high.push((rank, member)),
                None => {}
            }
        }
        Self { scores, low, high, sorted: 0, batch: BATCH }
    }

    /// Moves the next members to the end, and sorts them. Ranks are random, so of all that are left about a batch are
    /// as small as the smallest in a sample of one per batch.
    fn sort_batch(&mut self) {
        if self.low.is_empty() {
            self.low = core::mem::take(&mut self.high);
        }
        let sample = &self.low[..self.low.len() / self.batch];
        let limit = sample.iter().map(|(rank, _)| *rank).min().unwrap_or(u64::MAX);
        let mut first = self.low.len();
        for place in (0..first).rev() {
            if self.low[place].0 <= limit {
                first -= 1;
                self.low.swap(place, first);
            }
        }
        let scores = self.scores;
        let batch = &mut self.low[first..];
        batch.sort_unstable_by_key(|(rank, _)| Reverse(*rank));
        for tie in batch.chunk_by_mut(|one, next| one.0 == next.0) {
            tie.sort_unstable_by_key(|(_, member)| (scores.get(&member.id), Reverse(member.id)));
        }
        self.sorted = batch.len();
        self.batch = self.batch.saturating_mul(2);
    }
}

impl<'a, A> Iterator for Ranking<'a, A> {
    type Item = &'a Member<A>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.sorted == 0 {
            self.sort_batch();
        }
        self.sorted = self.sorted.checked_sub(1)?;
        self.low.pop().map(|(_, member)| member)
    }
}

/// Returns the rank of a score with the weight in a tag, or `None` for the weight zero. Reading and dividing round
/// alike on all targets (IEEE 754), and the bits of numbers without a sign are in their order.
fn weighted(score: u64, tag: Option<&str>) -> Option<u64> {
    let weight = tag.and_then(|text| text.trim().parse::<f64>().ok());
    let weight = weight.filter(|weight| weight.is_finite() && *weight >= 0.0).unwrap_or(1.0);
    (weight > 0.0).then(|| (minus_log2(score) as f64 / weight).to_bits())
}

/// Returns −log2(score / 2^64) in units of 2^−32. Each squaring yields one bit. It is in integers, since the logarithms
/// of platforms differ.
fn minus_log2(score: u64) -> u64 {
    let score = score.max(1);
    let whole = score.leading_zeros();
    // From 1 to 2, in units of 2^−63.
    let mut low = score << whole;
    let mut fraction = 0;
    for _ in 0..32 {
        let square = u128::from(low) * u128::from(low);
        let place = (square >> 127) as u32;
        fraction = fraction << 1 | u64::from(place);
        low = (square >> (63 + place)) as u64;
    }
    (u64::from(whole + 1) << 32) - fraction
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn logarithm_is_right_to_its_last_place(score in 1..=u64::MAX, shift in 0..64u32) {
            let score = (score >> shift).max(1);
            let exact = (64.0 - (score as f64).log2()) * 2f64.powi(32);
            prop_assert!((minus_log2(score) as f64 - exact).abs() < 1.01);
            prop_assert!(minus_log2(score - 1) >= minus_log2(score));
        }
    }
}
