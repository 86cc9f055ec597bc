//! The hybrid logical clock that orders writes of shared keys (after Kulkarni et al., OPODIS 2014).
//!
//! A stamp has 48 bits of milliseconds and 16 bits that count its writer's writes. It is greater than every stamp that
//! the writer has seen, and close to the wall clock unless another clock is ahead.
//!
//! Stamps from the future are accepted, because rejecting them would mute a member whose clock was briefly wrong. While
//! the greatest stamp is ahead of the wall clock, or the wall clock is unknown, the clock continues from that stamp at
//! half speed. Writers that have not seen each other's writes are then still ordered by time, and the wall clock
//! catches up.
//!
//! Stamps beyond the year 6429 are rejected. A stamp in the last five hours before that limit applies to its key but
//! moves no clock, and a writer that exceeds it picks a new name. A write that would exceed the limit fails.
//!
//! A newcomer may write before it learns that the cluster's clock is ahead. If the first reading that it receives is
//! more than `keys.max_clock_drift` ahead, and its keys have not converged yet, it repeats its writes of the last
//! `keys.max_clock_drift`. A node without a wall clock repeats all of its writes.

use core::time::Duration;

use crate::Instant;
use crate::time::WallTime;

/// Bits that count the writes.
const COUNTER_BITS: u32 = 16;

/// The latest time of a stamp, in milliseconds: the year 6429.
const MAX_WALL: u64 = 1 << 47;

/// The greatest stamp that a node accepts.
const MAX_PLAUSIBLE: u64 = MAX_WALL << COUNTER_BITS;

/// The greatest stamp that advances a clock. A forged stamp above it affects only its own key, which leaves room for
/// later writes.
const MAX_STAMP: u64 = MAX_PLAUSIBLE - (1 << 40);

#[derive(Clone, Debug, Default)]
pub(crate) struct Clock {
    /// The last stamp that advanced the clock.
    last: u64,
    /// The monotonic time of that, in microseconds.
    moved_at: u64,
    /// Number of writes under the current writer name.
    writes: u16,
    wall: WallTime,
}

impl Clock {
    pub(crate) fn set(&mut self, wall: WallTime) {
        self.wall = wall;
    }

    /// Returns the wall clock in milliseconds.
    #[cfg_attr(target_os = "none", inline(never))]
    pub(crate) fn wall(&self, now: Instant) -> Option<u64> {
        self.wall.get(now).map(|wall| wall.min(MAX_STAMP >> COUNTER_BITS))
    }

    /// Returns the stamp that the next write exceeds, whatever the wall clock says. It is 0 until the first stamp.
    #[cfg_attr(target_os = "none", inline(never))]
    pub(crate) fn reading(&self, now: Instant) -> u64 {
        if self.last == 0 {
            return 0;
        }
        let half_elapsed_millis = now.as_micros().saturating_sub(self.moved_at) / 2_000;
        let headroom = (MAX_STAMP - self.last) >> COUNTER_BITS;
        self.last + (half_elapsed_millis.min(headroom) << COUNTER_BITS)
    }

    /// Returns the milliseconds by which a stamp is ahead of the wall clock, if that is known.
    #[cfg_attr(target_os = "none", inline(never))]
    pub(crate) fn lead(&self, now: Instant, stamp: u64) -> Option<i64> {
        self.wall(now).map(|wall| (stamp >> COUNTER_BITS) as i64 - wall as i64)
    }

    /// Returns whether a stamp is more than `drift` ahead of the wall clock, if that is known.
    pub(crate) fn is_ahead(&self, now: Instant, stamp: u64, drift: Duration) -> bool {
        self.lead(now, stamp).is_some_and(|lead| lead > drift.as_millis() as i64)
    }

    /// Restarts the count of writes, since the writer has a new name.
    pub(crate) fn reset_count(&mut self) {
        self.writes = 0;
    }

    /// Returns the stamp of a new write, which exceeds `above` and all that this node has seen, or `None` if other
    /// nodes would reject that stamp.
    pub(crate) fn tick(&mut self, now: Instant, above: u64) -> Option<u64> {
        debug_assert!(self.writes < u16::MAX, "the writer is renamed before its counter wraps");
        let writes = self.writes + 1;
        let least = self.reading(now).max(above).saturating_add(1);
        let least = least.max(self.wall(now).unwrap_or(0) << COUNTER_BITS);
        // Round up to the next stamp whose low bits are the write count.
        let ahead = writes.wrapping_sub(least as u16);
        let stamp = least.saturating_add(ahead.into());
        if !self.observe(now, stamp) {
            return None;
        }
        self.writes = writes;
        Some(stamp)
    }

    /// Returns whether this node needs a new writer name after writing `stamp`: either the counter is exhausted, or the
    /// stamp is too large to advance the clock, so the next one would be smaller.
    pub(crate) fn needs_new_name(&self, stamp: u64) -> bool {
        self.writes == u16::MAX || stamp > MAX_STAMP
    }

    /// Advances the clock to a stamp, if that is ahead. Returns whether the stamp is plausible.
    pub(crate) fn observe(&mut self, now: Instant, stamp: u64) -> bool {
        if (self.reading(now) + 1..=MAX_STAMP).contains(&stamp) {
            self.last = stamp;
            self.moved_at = now.as_micros();
        }
        stamp <= MAX_PLAUSIBLE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::from_micros(1_000 * millis)
    }

    #[test]
    fn stamps_increase_when_the_wall_clock_steps_back() {
        let mut clock = Clock::default();
        clock.set(WallTime::at(at(0), 1_000_000));
        let first = clock.tick(at(5), 0).unwrap();
        assert_eq!(first, 1_000_005 << 16 | 1);
        clock.set(WallTime::at(at(5), 900_000));
        assert_eq!([5, 6].map(|millis| clock.tick(at(millis), 0).unwrap()), [first + 1, first + 2]);
    }

    #[test]
    fn clock_that_is_ahead_runs_at_half_speed_until_the_wall_clock_catches_up() {
        let mut clock = Clock::default();
        clock.set(WallTime::at(at(0), 1_000_000));
        clock.observe(at(0), 1_010_000 << 16);
        let times = [4_000, 20_000, 30_000].map(|millis| clock.tick(at(millis), 0).unwrap() >> 16);
        assert_eq!(times, [1_012_000, 1_020_000, 1_030_000]);
    }

    #[test]
    fn stamp_exceeds_observed_stamps_and_counts_writes() {
        let mut clock = Clock::default();
        clock.set(WallTime::at(at(0), 1_000_000));
        for (write, seen) in (1..).zip([5, 2_000_000 << 16, 3_000_000 << 16 | 9_000]) {
            assert!(clock.observe(at(0), seen));
            let stamp = clock.tick(at(0), 0).unwrap();
            assert!(stamp > seen && stamp - seen < 1 << 36, "{stamp}");
            assert_eq!(stamp as u16, write);
        }
        let stored = 4_000_000 << 16;
        assert!(clock.tick(at(0), stored) > Some(stored));
    }

    #[test]
    fn implausible_stamp_does_not_advance_the_clock() {
        let mut clock = Clock::default();
        assert!(clock.observe(at(0), MAX_PLAUSIBLE));
        assert!(!clock.observe(at(0), 253_402_300_799_000 << COUNTER_BITS), "the year 9999");
        assert!(!clock.observe(at(0), u64::MAX), "no write could follow");
        assert_eq!(clock.tick(at(0), MAX_PLAUSIBLE), None);
        let stamp = clock.tick(at(0), 0).unwrap();
        assert_eq!(stamp as u16, 1, "the failed write has left no gap");
        assert!(Clock::default().observe(at(0), stamp), "peers accept later writes");
    }
}
