//! Rate limits for payloads from unverified addresses.

use alloc::boxed::Box;
use core::time::Duration;

use crate::Instant;

/// Number of token buckets.
const BUCKETS: usize = 64;

/// Refill period of one token.
const PERIOD: Duration = Duration::from_millis(10);

/// Capacity of a bucket.
const BURST: u32 = 64;

/// Token buckets for the payloads of unverified sources. A secret hash of its address gives each
/// source a bucket, so the memory is bounded, and no sender chooses the sources that share one.
#[derive(Clone, Debug)]
pub(crate) struct RateLimiter {
    /// When each bucket will be full again.
    full_at: Box<[Instant; BUCKETS]>,
}

impl RateLimiter {
    pub(crate) fn new() -> Self {
        Self { full_at: Box::new([Instant::ORIGIN; BUCKETS]) }
    }

    /// Takes a token for one payload from the address with this hash. Returns `false` if its bucket is empty.
    pub(crate) fn take(&mut self, now: Instant, hash: u64) -> bool {
        let full_at = &mut self.full_at[hash as usize % BUCKETS];
        let later = now.max(*full_at) + PERIOD;
        let has_token = later <= now + PERIOD * BURST;
        if has_token {
            *full_at = later;
        }
        has_token
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_gets_a_burst_and_then_a_steady_rate() {
        let mut limits = RateLimiter::new();
        let mut taken = |source: u64, from: u64, to: u64| {
            let times = (from..to).map(|millis| Instant::from_micros(1_000 * millis));
            times.flat_map(|now| [now; 100]).filter(|&now| limits.take(now, source)).count()
        };
        assert_eq!(taken(1, 0, 1), 64);
        assert_eq!(taken(1, 1, 1_001), 100);
        assert_eq!(taken(2, 1_001, 1_002), 64, "another source has a bucket of its own");
        assert_eq!(taken(1, 60_000, 60_001), 64);
    }
}
