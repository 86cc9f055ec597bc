//! The time for which a node holds a lease, by both of its clocks.

use core::time::Duration;

use crate::Instant;

/// A reading of a machine's monotonic clock and wall clock.
///
/// A monotonic clock may stop while the machine sleeps, so a lease also expires by the wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Clocks {
    /// The monotonic time, as passed to the node.
    pub monotonic: Instant,
    /// The wall clock, in milliseconds since the Unix epoch.
    pub wall: u64,
}

impl Clocks {
    /// Creates a reading from both clocks.
    ///
    /// On a machine without a wall clock, pass 0 as `wall`. Its monotonic clock must then count sleep, and fencing
    /// tokens may decrease if a majority of such voters restart.
    #[must_use]
    pub const fn new(monotonic: Instant, wall: u64) -> Self {
        Self { monotonic, wall }
    }
}

/// An uninterrupted period during which one node holds a lease. Each renewal extends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tenure {
    term: u64,
    /// When the node sent the last request that a majority granted. Every grant began later, at an unknown time.
    asked: Clocks,
    length: Duration,
}

impl Tenure {
    /// Creates a tenure that expires before the voters' grants do, even if this node's clock is 10% slower.
    pub(super) fn new(term: u64, asked: Clocks, duration: Duration) -> Self {
        Self { term, asked, length: duration * 9 / 10 }
    }

    /// Returns the fencing token, which is greater than that of every earlier holder of this lease.
    ///
    /// Across voter restarts, this holds only while all wall clocks differ by less than 90% of the lease duration.
    #[must_use]
    pub const fn term(&self) -> u64 {
        self.term
    }

    /// Returns whether the lease is still held at `now`.
    #[must_use]
    pub fn is_held(&self, now: Clocks) -> bool {
        !self.remaining(now).is_zero()
    }

    /// Returns the time until the lease expires, unless it is renewed.
    #[must_use]
    pub fn remaining(&self, now: Clocks) -> Duration {
        let by_monotonic = now.monotonic.saturating_duration_since(self.asked.monotonic);
        let by_wall = Duration::from_millis(now.wall.saturating_sub(self.asked.wall));
        // The monotonic clock may have stopped during sleep, and the wall clock may have been set back.
        self.length.saturating_sub(by_monotonic.max(by_wall))
    }

    /// Returns the end by the monotonic clock.
    pub(super) fn end(&self) -> Instant {
        self.asked.monotonic + self.length
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenure_expires_by_the_faster_clock() {
        let clocks = |millis: u64, wall| Clocks::new(Instant::from_micros(1_000 * millis), wall);
        let tenure = Tenure::new(7, clocks(1_000, 50_000), Duration::from_secs(4));
        let remaining = |millis, wall| tenure.remaining(clocks(millis, wall)).as_millis();
        assert_eq!(remaining(2_000, 51_000), 2_600);
        assert_eq!(remaining(4_600, 0), 0, "the wall clock was set back");
        assert_eq!(remaining(1_000, 53_600), 0, "the machine slept");
    }
}
