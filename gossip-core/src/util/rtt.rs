//! Round-trip times.

use core::time::Duration;

/// Smoothed RTT and its variation, as in TCP (RFC 6298), in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rtt {
    smooth: u64,
    variation: u64,
}

impl Rtt {
    pub(crate) const UNKNOWN: Self = Self { smooth: 0, variation: 0 };

    pub(crate) fn sample(&mut self, rtt: Duration) {
        let rtt = rtt.as_nanos() as u64;
        if *self == Self::UNKNOWN {
            *self = Self { smooth: rtt, variation: rtt / 2 };
        } else {
            self.variation = (self.variation * 3 + self.smooth.abs_diff(rtt)) / 4;
            self.smooth = (self.smooth * 7 + rtt) / 8;
        }
    }

    /// Returns the smoothed time, if one was measured.
    pub(crate) fn smooth(&self) -> Option<Duration> {
        (*self != Self::UNKNOWN).then_some(Duration::from_nanos(self.smooth))
    }

    /// Returns the longest time that an ack should take, if one was measured.
    pub(crate) fn timeout(&self) -> Option<Duration> {
        (*self != Self::UNKNOWN).then(|| Duration::from_nanos(self.smooth + self.variation * 4))
    }
}

/// An [`Rtt`] in four bytes, for those who keep many: in tenths of a millisecond, up to 6.5 s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PackedRtt([u16; 2]);

impl PackedRtt {
    const NANOS: u64 = 100_000;

    pub(crate) fn get(self) -> Rtt {
        let [smooth, variation] = self.0.map(|units| u64::from(units) * Self::NANOS);
        Rtt { smooth, variation }
    }

    pub(crate) fn sample(&mut self, sample: Duration) {
        let mut rtt = self.get();
        rtt.sample(sample);
        let units = |nanos: u64| ((nanos + Self::NANOS / 2) / Self::NANOS).clamp(1, 0xffff) as u16;
        self.0 = [units(rtt.smooth), units(rtt.variation)];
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
        assert_eq!(rtt.smooth(), Some(millis(9)));
    }
}
