//! Points in time for deadlines that must hold across clock steps and system suspend.

use std::time::{Duration, SystemTime};

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// Maximum sleep between deadline checks. Timers notice neither wall clock jumps nor system suspend.
pub(crate) const TICK: Duration = Duration::from_millis(50);

/// A moment by both clocks, in microseconds. It has passed once either clock says so, because a monotonic clock may
/// stand still while its machine sleeps. Unlike an `Instant`, it can be sent to another process.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct Moment {
    monotonic: u64,
    wall: u64,
}

impl Moment {
    pub(crate) fn now() -> Self {
        let monotonic = Duration::try_from(clock_gettime(ClockId::Monotonic)).unwrap_or_default();
        let wall = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Self { monotonic: monotonic.as_micros() as u64, wall: wall.as_micros() as u64 }
    }

    /// Returns the time until this moment, or zero if it has passed.
    fn left(self) -> Duration {
        let now = Self::now();
        let by_monotonic = self.monotonic.saturating_sub(now.monotonic);
        Duration::from_micros(by_monotonic.min(self.wall.saturating_sub(now.wall)))
    }

    pub(crate) fn has_passed(self) -> bool {
        self.left().is_zero()
    }

    /// Returns how long to sleep before checking this deadline again.
    pub(crate) fn next_check(self) -> Duration {
        let left = self.left();
        if left.is_zero() { TICK } else { left.min(TICK) }
    }

    /// Returns the monotonic time since an earlier moment.
    pub(crate) fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.monotonic.saturating_sub(earlier.monotonic))
    }

    /// Returns how much further than the monotonic clock the wall clock has advanced since an earlier moment.
    pub(crate) fn wall_step_since(self, earlier: Self) -> Duration {
        let wall = Duration::from_micros(self.wall.saturating_sub(earlier.wall));
        wall.saturating_sub(self.since(earlier))
    }

    #[cfg(test)]
    pub(crate) fn with_wall_step(self, step: Duration) -> Self {
        Self { wall: self.after(step).wall, ..self }
    }

    pub(crate) fn after(self, time: Duration) -> Self {
        let add = |clock: u64| clock.saturating_add(time.as_micros() as u64);
        Self { monotonic: add(self.monotonic), wall: add(self.wall) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadline_passes_by_either_clock() {
        let now = Moment::now();
        let later = now.after(Duration::from_hours(1));
        assert!(!later.has_passed());
        assert!(Moment { wall: now.wall, ..later }.has_passed(), "the machine slept");
        assert!(Moment { monotonic: now.monotonic, ..later }.has_passed(), "the clock went back");
        let json = serde_json::to_string(&later).unwrap();
        assert_eq!(serde_json::from_str::<Moment>(&json).unwrap(), later);
    }
}
