//! The lag: how long pushed copies currently take to arrive.
//!
//! Under load the fragments of a payload wait in the queues of different relays. A member that requested each hole
//! would fetch what is in flight, and add to the load (gossipsub has the same problem: arXiv 2505.17337). So a hole is
//! not requested until it is older than the lag.

use core::time::Duration;

use crate::Instant;

/// The half-life of the lag in milliseconds. With less, members request copies that are still queued. With more, repair
/// stays slow after the queues have drained.
const HALF_LIFE_MILLIS: u64 = 1_200;

/// The age in milliseconds above which a copy is late. Its receiver then reports an overload, so with less, publishers
/// pause for ordinary queues. With more, they fill the relays' queues for longer.
const LATE_AGE_MILLIS: u32 = 2_000;

/// Time after a late copy for which its receiver is lagging. If that followed the lag's half-life, publishers would
/// idle for seconds after the queues have drained.
const LAGGING_HOLD: Duration = Duration::from_millis(300);

/// One and a half times the greatest recent age of pushed copies, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lag {
    peak: u32,
    at: Instant,
    last_age: u32,
    lagging_until: Instant,
}

impl Lag {
    /// Records the age of a new pushed copy. Only two late copies in a row raise the lag, because a single one is
    /// probably a retransmission.
    pub(super) fn on_copy(&mut self, now: Instant, age: u32, is_trusted: bool, max: Duration) {
        let age = age.min(core::mem::replace(&mut self.last_age, age));
        let lag = age.saturating_add(age / 2);
        if lag > self.millis(now) {
            self.peak = lag.min(max.as_millis() as u32);
            self.at = now;
        }
        // No signature covers an age, and a lying relay must not hold up publishers.
        if is_trusted && age > LATE_AGE_MILLIS {
            self.lagging_until = now + LAGGING_HOLD;
        }
    }

    /// Returns whether copies from [trusted](super::Sender::is_trusted) peers are arriving late.
    pub(crate) fn is_lagging(&self, now: Instant) -> bool {
        now < self.lagging_until
    }

    pub(crate) fn get(&self, now: Instant) -> Duration {
        Duration::from_millis(self.millis(now).into())
    }

    fn millis(&self, now: Instant) -> u32 {
        let halvings =
            now.as_micros().saturating_sub(self.at.as_micros()) / (HALF_LIFE_MILLIS * 1_000);
        self.peak >> halvings.min(31)
    }
}
