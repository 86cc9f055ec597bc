//! Node clocks, which can deviate from virtual time.

use std::time::Duration;

use gossip_core::Instant;

/// Microseconds in a second.
const MILLION: u128 = 1_000_000;

/// A monotonic clock, modelled as a linear function of virtual time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// The reference point: a virtual time, and the clock's reading at that time. For a stopped clock, `time` is
    /// `u64::MAX`.
    time: u64,
    reading: u64,
    /// Microseconds that the clock gains in a second of virtual time.
    rate: u32,
}

impl Clock {
    /// The rate of a clock without drift.
    pub(crate) const NOMINAL_RATE: u32 = MILLION as u32;
    /// A clock that shows the virtual time.
    pub(crate) const EXACT: Self = Self { time: 0, reading: 0, rate: Self::NOMINAL_RATE };

    /// Reads the clock at a virtual time.
    pub(crate) fn read(&self, time: Instant) -> Instant {
        let elapsed = time.as_micros().saturating_sub(self.time);
        let shown = match self.rate {
            // The common case, which avoids the division.
            Self::NOMINAL_RATE => elapsed,
            rate => saturated(u128::from(elapsed) * u128::from(rate) / MILLION),
        };
        Instant::from_micros(self.reading.saturating_add(shown))
    }

    /// Returns the earliest virtual time at which the clock shows at least `shown`.
    pub(crate) fn time_of(&self, shown: Instant) -> Instant {
        let remaining = shown.as_micros().saturating_sub(self.reading);
        let elapsed = match self.rate {
            Self::NOMINAL_RATE => remaining,
            rate => saturated((u128::from(remaining) * MILLION).div_ceil(u128::from(rate))),
        };
        Instant::from_micros(self.time.saturating_add(elapsed))
    }

    /// Sets the clock's rate from now on, in microseconds per second.
    pub(crate) fn set_rate(&mut self, now: Instant, rate: u32) {
        *self = Self {
            time: self.time.max(now.as_micros()),
            reading: self.read(now).as_micros(),
            rate,
        };
    }

    /// Stops the clock until it [resumes](Self::resume).
    pub(crate) fn stop(&mut self, now: Instant) {
        *self = Self { time: u64::MAX, reading: self.read(now).as_micros(), ..*self };
    }

    /// Resumes a stopped clock.
    pub(crate) fn resume(&mut self, now: Instant) {
        self.time = self.time.min(now.as_micros());
    }

    /// Moves the clock forward.
    pub(crate) fn jump(&mut self, now: Instant, by: Duration) {
        let reading = (self.read(now) + by).as_micros();
        *self = Self { time: self.time.max(now.as_micros()), reading, ..*self };
    }
}

fn saturated(micros: u128) -> u64 {
    u64::try_from(micros).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(micros: u64) -> Instant {
        Instant::from_micros(micros)
    }

    #[test]
    fn a_clock_follows_its_rate_and_its_jumps() {
        let mut clock = Clock::EXACT;
        assert_eq!((clock.read(at(7)), clock.time_of(at(7))), (at(7), at(7)));
        clock.set_rate(at(1_000), 1_500_000);
        assert_eq!((clock.read(at(1_000)), clock.read(at(2_000))), (at(1_000), at(2_500)));
        clock.jump(at(2_000), Duration::from_micros(100));
        assert_eq!((clock.read(at(2_000)), clock.read(at(2_002))), (at(2_600), at(2_603)));
    }

    #[test]
    fn stopped_clock_resumes_at_its_last_reading() {
        let mut clock = Clock::EXACT;
        clock.stop(at(1_000));
        clock.set_rate(at(2_000), 2_000_000);
        assert_eq!((clock.read(at(9_000)), clock.time_of(at(1_001))), (at(1_000), at(u64::MAX)));
        clock.resume(at(9_000));
        assert_eq!(clock.read(at(9_001)), at(1_002));
    }

    #[test]
    fn a_deadline_is_reached_at_the_first_microsecond() {
        for rate in [1, 333_333, 999_999, 1_000_000, 1_000_001, 3_000_000] {
            let mut clock = Clock::EXACT;
            clock.set_rate(at(100), rate);
            for deadline in (100..2_000).map(at) {
                let time = clock.time_of(deadline);
                assert!(clock.read(time) >= deadline);
                let before = at(time.as_micros() - 1);
                assert!(time == at(100) || clock.read(before) < deadline, "rate {rate}");
            }
        }
        assert_eq!(Clock::EXACT.time_of(at(u64::MAX)), at(u64::MAX));
    }
}
