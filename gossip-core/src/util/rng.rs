//! A small random generator per component, so that a new draw in one component does not change the draws of another.

use core::time::Duration;

use rand_core::{Rng as _, SeedableRng};
use rand_xoshiro::Xoshiro256PlusPlus;

use super::hash::HashKey;

/// xoshiro256++, seeded from the node's entropy and the name of its stream. It is fast and even, but its state follows
/// from some of its output. So what other nodes see is a secret hash of that.
#[derive(Clone, Debug)]
pub(crate) struct Rng {
    inner: Xoshiro256PlusPlus,
    secret: HashKey,
}

impl Rng {
    pub(crate) fn new(entropy: &[u8; 32], stream: &str) -> Self {
        let mut seed = [0; 32];
        for (lane, chunk) in (2..).zip(seed.as_chunks_mut().0) {
            let key = HashKey::new(HashKey::new(lane, 0).hash(stream.as_bytes()), lane);
            *chunk = key.hash(entropy).to_le_bytes();
        }
        let secret = HashKey::of_bytes(&[stream.as_bytes(), entropy].concat());
        Self { inner: Xoshiro256PlusPlus::from_seed(seed), secret }
    }

    /// Returns a nonce. Nobody can compute other draws from it.
    pub(crate) fn next_u32(&mut self) -> u32 {
        self.secret.hash(&self.next_u64().to_le_bytes()) as u32
    }

    /// Returns a nonce that differs for each `index`, from a Feistel network under the secret key.
    pub(crate) fn unique_u32(&self, index: u32) -> u32 {
        (0..4).fold(index, |block, round| {
            let [a, b, ..] = block.to_le_bytes();
            block.rotate_left(16) ^ u32::from(self.secret.hash(&[round, a, b]) as u16)
        })
    }

    pub(crate) fn next_u64(&mut self) -> u64 {
        self.inner.next_u64()
    }

    /// Returns a number below `bound`, or 0 if `bound` is 0. The bias of `bound` / 2^64 is negligible.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        self.below_u64(bound as u64) as usize
    }

    fn below_u64(&mut self, bound: u64) -> u64 {
        ((u128::from(self.next_u64()) * u128::from(bound)) >> 64) as u64
    }

    /// Returns a time below `bound`, in whole microseconds.
    pub(crate) fn jitter(&mut self, bound: Duration) -> Duration {
        Duration::from_micros(self.below_u64(bound.as_micros() as u64))
    }

    /// Returns a time of at least a microsecond and at most `bound`, in whole microseconds.
    pub(crate) fn within(&mut self, bound: Duration) -> Duration {
        Duration::from_micros(self.below_u64(bound.as_micros() as u64) + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_not_truncated_to_32_bits() {
        let mut rng = Rng::new(&[1; 32], "test");
        let day = Duration::from_hours(24);
        assert!((0..20).any(|_| rng.jitter(day) > day / 2));
        assert!((0..20).any(|_| rng.within(day) > day / 2));
    }

    #[test]
    fn unique_nonces_never_repeat() {
        let rng = Rng::new(&[7; 32], "test");
        // Random ones would collide about ten times.
        let nonces: alloc::collections::BTreeSet<_> =
            (0..300_000).map(|index| rng.unique_u32(index)).collect();
        assert_eq!(nonces.len(), 300_000);
    }

    #[test]
    fn streams_draw_independently() {
        let draw = |stream| Rng::new(&[7; 32], stream).next_u64();
        assert_eq!(draw("probe"), draw("probe"));
        assert_ne!(draw("probe"), draw("rumor"));
    }

    #[test]
    fn nonces_hide_the_state() {
        let mut rng = Rng::new(&[7; 32], "probe");
        let drawn = rng.clone().next_u64();
        let nonce = rng.next_u32();
        assert!(![drawn as u32, (drawn >> 32) as u32].contains(&nonce));
    }

    #[test]
    fn below_reaches_all_numbers_under_bound() {
        let mut rng = Rng::new(&[1; 32], "test");
        let mut seen = [0u32; 5];
        (0..1_000).for_each(|_| seen[rng.below(5)] += 1);
        assert!(seen.iter().all(|&count| count > 100), "{seen:?}");
        assert_eq!(rng.below(0), 0);
    }

    #[test]
    fn within_is_positive_and_bounded() {
        let mut rng = Rng::new(&[1; 32], "test");
        let bound = Duration::from_micros(2);
        let drawn: [_; 100] = core::array::from_fn(|_| rng.within(bound).as_micros());
        assert_eq!((drawn.iter().min(), drawn.iter().max()), (Some(&1), Some(&2)));
    }
}
