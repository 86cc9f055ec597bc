//! Weighted rendezvous hashing, which ranks the members for a key.

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::util::hash::HashKey;
use crate::{Member, NodeId};

/// Expected size of the first sorted batch. Each further batch is twice as large.
const BATCH: usize = 24;

/// Without weights, an eighth of the members rank below this. Most callers need no more.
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

/// An iterator over members by ascending rank. It sorts lazily, one batch at a time.
pub(crate) struct Ranking<'a, A> {
    scores: Scores,
    /// The next members with their ranks. The iterator pops them from the end.
    low: Vec<(u64, &'a Member<A>)>,
    /// The members that rank above [`LOW_RANK_LIMIT`]. They move to `low` once that is empty.
    high: Vec<(u64, &'a Member<A>)>,
    /// Number of members at the end of `low` that are in order.
    sorted: usize,
    batch: usize,
}

impl<'a, A> Ranking<'a, A> {
    /// Ranks members. `weight` names the tag that holds their weights.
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
            let rank = match weight {
                Some(tag) => weighted(score, member.tag(tag)),
                None => Some(!score),
            };
            match rank {
                Some(rank @ ..=LOW_RANK_LIMIT) => low.push((rank, member)),
                Some(rank) => high.push((rank, member)),
                None => {}
            }
        }
        Self { scores, low, high, sorted: 0, batch: BATCH }
    }

    /// Moves the next batch to the end of `low`, and sorts it. Ranks are random, so the minimum of `len / batch`
    /// samples is a pivot with about `batch` members below it.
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

/// Returns the rank for a score and a weight tag, or `None` if the weight is zero. Parsing and division round
/// identically on all platforms (IEEE 754), and non-negative floats sort like their bits.
fn weighted(score: u64, tag: Option<&str>) -> Option<u64> {
    let weight = tag.and_then(|text| text.trim().parse::<f64>().ok());
    let weight = weight.filter(|weight| weight.is_finite() && *weight >= 0.0).unwrap_or(1.0);
    (weight > 0.0).then(|| (minus_log2(score) as f64 / weight).to_bits())
}

/// Returns −log2(score / 2^64) in units of 2^−32. Each squaring yields one bit. It uses integers, because
/// floating-point logarithms differ between platforms.
fn minus_log2(score: u64) -> u64 {
    let score = score.max(1);
    let whole = score.leading_zeros();
    // From 1 to 2, in units of 2^−63.
    let mut mantissa = score << whole;
    let mut fraction = 0;
    for _ in 0..32 {
        let square = u128::from(mantissa) * u128::from(mantissa);
        let bit = (square >> 127) as u32;
        fraction = fraction << 1 | u64::from(bit);
        mantissa = (square >> (63 + bit)) as u64;
    }
    (u64::from(whole + 1) << 32) - fraction
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn logarithm_is_accurate_to_one_ulp(score in 1..=u64::MAX, shift in 0..64u32) {
            let score = (score >> shift).max(1);
            let exact = (64.0 - (score as f64).log2()) * 2f64.powi(32);
            prop_assert!((minus_log2(score) as f64 - exact).abs() < 1.01);
            prop_assert!(minus_log2(score - 1) >= minus_log2(score));
        }
    }
}
