//! A rate limit.

use core::time::Duration;

use super::{SECOND, after};
use crate::Instant;

/// A token bucket, kept as the time at which all bytes so far would have left at an even rate.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pacer {
    drained_at: Instant,
    /// What the last division left over. At high rates a packet takes less than a microsecond.
    remainder: u64,
}

impl Pacer {
    /// Counts bytes that leave at a rate in bytes per second.
    pub(crate) fn spend(&mut self, now: Instant, bytes: u64, rate: u64) {
        let work = bytes * SECOND + self.remainder.min(rate);
        let rate = rate.max(1);
        self.drained_at = after(self.drained_at.max(now), work / rate);
        self.remainder = work % rate;
    }

    /// Spends bytes unless they come more than a `burst` ahead of the rate. Returns whether it did.
    pub(crate) fn admit(&mut self, now: Instant, bytes: u64, rate: u64, burst: Duration) -> bool {
        let is_admitted = self.ready_at(burst) <= now;
        if is_admitted {
            self.spend(now, bytes, rate);
        }
        is_admitted
    }

    /// Forgets the debt beyond a time. It was counted at a rate that has turned out to be too low.
    pub(super) fn cap(&mut self, latest: Instant) {
        self.drained_at = self.drained_at.min(latest);
    }

    /// Returns when more may be sent, by a sender that may be a `burst` ahead of its rate.
    pub(crate) fn ready_at(&self, burst: Duration) -> Instant {
        self.drained_at.saturating_sub(burst)
    }
}
