//! Lifeguard's local health: a node that sees all members fail should suspect itself first.

use core::time::Duration;

use crate::Instant;

/// Time for which a sign of degradation counts.
const DEGRADED_FOR: Duration = Duration::from_secs(60);

/// The local health multiplier of Lifeguard (arXiv 1707.00788, section IV-A): a saturating score,
/// 0 when well.
#[derive(Clone, Debug)]
pub(crate) struct LocalHealth {
    score: u8,
    worst: u8,
    degraded_until: Instant,
    /// When an accusation worsens the score again.
    next_accusation: Instant,
}

impl LocalHealth {
    /// Creates a healthy score. `worst` of zero switches it off.
    pub(crate) fn new(worst: u8) -> Self {
        Self { score: 0, worst, degraded_until: Instant::ORIGIN, next_accusation: Instant::ORIGIN }
    }

    pub(crate) fn score(&self) -> u8 {
        self.score
    }

    pub(crate) fn improve(&mut self, by: u8) {
        self.score = self.score.saturating_sub(by);
    }

    pub(crate) fn worsen(&mut self, by: u8) {
        self.score = self.score.saturating_add(by).min(self.worst);
    }

    /// Worsens the score because this node was accused, at most once per `interval`.
    pub(crate) fn on_accused(&mut self, now: Instant, interval: Duration) {
        if self.next_accusation <= now {
            self.next_accusation = now + interval;
            self.worsen(1);
        }
    }

    /// Records a pause, or a probe whose relays did not report.
    pub(crate) fn on_degraded(&mut self, now: Instant) {
        self.degraded_until = now + DEGRADED_FOR;
    }

    /// Returns whether this node has recent evidence that it is slow or unreachable. Accusations are no evidence, since
    /// anybody can make them.
    pub(crate) fn is_degraded(&self, now: Instant) -> bool {
        now < self.degraded_until
    }
}
