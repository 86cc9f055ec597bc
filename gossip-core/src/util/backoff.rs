//! Exponential backoff.

use core::time::Duration;

use super::rng::Rng;

/// The exponent of an exponential backoff.
///
/// The caller supplies the base delay each time, because it usually follows the RTT or the configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Backoff(u8);

impl Backoff {
    /// Leaves the base delay unchanged.
    pub(crate) const NONE: Self = Self(0);

    /// Returns the backoff that multiplies a delay by 2^`exponent`.
    pub(crate) const fn new(exponent: u8) -> Self {
        debug_assert!(exponent < 32, "the factor fits a u32");
        Self(exponent)
    }

    /// Doubles the delay, unless it has reached `max`.
    pub(crate) fn increase(&mut self, max: Self) {
        self.0 = (self.0 + 1).min(max.0);
    }

    pub(crate) fn factor(self) -> u32 {
        1 << self.0
    }

    pub(crate) fn delay(self, base: Duration) -> Duration {
        base * self.factor()
    }

    /// Returns between half and all of the delay, so that nodes that failed together do not retry together.
    pub(crate) fn jittered_delay(self, base: Duration, rng: &mut Rng) -> Duration {
        let half = self.delay(base) / 2;
        half + rng.within(half)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: Duration = Duration::from_secs(1);

    #[test]
    fn delay_doubles_up_to_the_maximum() {
        let mut backoff = Backoff::NONE;
        for seconds in [1, 2, 4, 8, 8] {
            assert_eq!(backoff.delay(BASE).as_secs(), seconds);
            backoff.increase(Backoff::new(3));
        }
    }

    #[test]
    fn jitter_covers_the_upper_half_of_the_delay() {
        let mut rng = Rng::new(&[1; 32], "test");
        let mut is_hit = [false; 8];
        for _ in 0..100 {
            is_hit[Backoff::new(3).jittered_delay(BASE, &mut rng).as_secs() as usize] = true;
        }
        assert_eq!(is_hit, [false, false, false, false, true, true, true, true]);
    }
}
