//! The lateness: how late packets arrive that were declared lost.
//!
//! When a shared link queues, every member times out early at once, and the duplicates keep the link full. So timeouts
//! adapt to the evidence that they were spurious, like the reordering window of RACK (RFC 8985).

use core::time::Duration;

use super::{MILLISECOND, Micros, SECOND, micros, micros_between};
use crate::Instant;

/// The most that a first sample counts for. With more, one pause delays later requests. With less, it takes more
/// doublings to reach a real queue's delay.
const INITIAL: Micros = 100 * MILLISECOND;

/// The upper bound. Timeouts stay spurious behind a longer queue, but a real loss may go unnoticed for this long.
const MAX: Micros = 4 * SECOND;

/// Time in which the lateness halves without samples. With less, spurious timeouts return while the queue still stands.
/// With more, retransmissions stay slow after it has drained.
const HALF_LIFE: Micros = 3 * SECOND;

/// Twice the greatest recent sample. It only doubles step by step, because a single burst of late packets may be due to
/// a pause or an outage that is over.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lateness {
    peak: Micros,
    at: Instant,
}

impl Lateness {
    pub(crate) fn observe(&mut self, now: Instant, sample: Duration) {
        let current = micros(self.get(now));
        let wanted = (2 * micros(sample)).min((2 * current).clamp(INITIAL, MAX));
        // The packets of one burst arrive together, and must count as one step.
        let is_next_step_due = micros_between(self.at, now) >= current / 4;
        if wanted >= current && is_next_step_due {
            *self = Self { peak: wanted, at: now };
        }
    }

    /// Returns the lateness if it exceeds what a single sample can show, and otherwise zero.
    pub(super) fn lasting(&self, now: Instant) -> Micros {
        let lateness = micros(self.get(now));
        if lateness > INITIAL { lateness } else { 0 }
    }

    pub(crate) fn get(&self, now: Instant) -> Duration {
        let halvings = micros_between(self.at, now) / HALF_LIFE;
        Duration::from_micros(self.peak >> halvings.min(63))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lateness_grows_stepwise_and_decays() {
        let at = |millis: u64| Instant::from_micros(millis * MILLISECOND);
        let second = Duration::from_secs(1);
        let mut lateness = Lateness::default();
        (0..100).for_each(|_| lateness.observe(at(0), second));
        assert_eq!(lateness.get(at(0)), second / 10);
        (0..1_000).for_each(|now| lateness.observe(at(now), second));
        assert_eq!(lateness.get(at(1_000)), 2 * second);
        assert_eq!(lateness.get(at(7_000)), second / 2);
    }
}
