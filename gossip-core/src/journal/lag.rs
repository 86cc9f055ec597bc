//! The lag: how long pushed copies currently take to arrive.
//!
//! Under load the fragments of a payload wait in the queues of different relays. A member that requested each hole
//! would fetch what is in flight, and add to the load (gossipsub has the same problem: arXiv 2505.17337). So a hole is
//! not requested until it is older than the lag.

use core::time::Duration;

use crate::Instant;

/// The half-life of the lag in milliseconds.
const HALF_LIFE_MILLIS: u64 = 1_200;

/// One and a half times the greatest recent age of pushed copies, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lag {
    peak: u32,
    at: Instant,
    /// Whether the peak came from a [trusted](super::Sender::is_trusted) peer.
    is_trusted: bool,
    last_age: u32,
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
            self.is_trusted = is_trusted;
        }
    }

    /// Returns the lag to report to peers. No signature covers an age, and a lying relay must not hold up publishers.
    pub(crate) fn reported(&self, now: Instant) -> Duration {
        if self.is_trusted { self.get(now) } else { Duration::ZERO }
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
