//! RTT estimation.

use core::time::Duration;

/// The moving averages of TCP's RTT estimator (RFC 6298), in the unit of their samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RttFilter {
    pub(crate) smoothed: u64,
    pub(crate) variation: u64,
}

impl RttFilter {
    pub(crate) fn update(&mut self, sample: u64) {
        self.variation = (self.variation * 3 + self.smoothed.abs_diff(sample)) / 4;
        self.smoothed = (self.smoothed * 7 + sample) / 8;
    }

    /// Returns the time by which an ack may exceed the smoothed RTT.
    pub(crate) fn margin(self) -> u64 {
        self.variation * 4
    }
}

/// An RTT estimate, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rtt(RttFilter);

impl Rtt {
    pub(crate) const UNKNOWN: Self = Self(RttFilter { smoothed: 0, variation: 0 });

    pub(crate) fn sample(&mut self, rtt: Duration) {
        let rtt = rtt.as_nanos() as u64;
        if *self == Self::UNKNOWN {
            self.0 = RttFilter { smoothed: rtt, variation: rtt / 2 };
        } else {
            self.0.update(rtt);
        }
    }

    /// Returns the smoothed RTT, or `None` before the first sample.
    #[cfg_attr(target_os = "none", inline(never))]
    pub(crate) fn smoothed(&self) -> Option<Duration> {
        (*self != Self::UNKNOWN).then_some(Duration::from_nanos(self.0.smoothed))
    }

    /// Returns the longest time that an ack should take, or `None` before the first sample.
    #[cfg_attr(target_os = "none", inline(never))]
    pub(crate) fn timeout(&self) -> Option<Duration> {
        (*self != Self::UNKNOWN).then(|| Duration::from_nanos(self.0.smoothed + self.0.margin()))
    }
}

/// An [`Rtt`] in four bytes, for per-member tables: in tenths of a millisecond, up to 6.5 s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PackedRtt([u16; 2]);

impl PackedRtt {
    const NANOS: u64 = 100_000;

    pub(crate) fn get(self) -> Rtt {
        let [smoothed, variation] = self.0.map(|units| u64::from(units) * Self::NANOS);
        Rtt(RttFilter { smoothed, variation })
    }

    pub(crate) fn sample(&mut self, sample: Duration) {
        let mut rtt = self.get();
        rtt.sample(sample);
        let units = |nanos: u64| ((nanos + Self::NANOS / 2) / Self::NANOS).clamp(1, 0xffff) as u16;
        self.0 = [units(rtt.0.smoothed), units(rtt.0.variation)];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_converges_on_constant_rtt() {
        let mut rtt = Rtt::UNKNOWN;
        assert_eq!(rtt.timeout(), None);
        let millis = Duration::from_millis;
        rtt.sample(millis(8));
        assert_eq!(rtt.timeout(), Some(millis(24)));
        (0..50).for_each(|_| rtt.sample(millis(8)));
        assert_eq!(rtt.timeout().map(|time| time.as_millis()), Some(8));
        rtt.sample(millis(16));
        assert_eq!(rtt.timeout().map(|time| time.as_millis()), Some(17));
        assert_eq!(rtt.smoothed(), Some(millis(9)));
    }
}
