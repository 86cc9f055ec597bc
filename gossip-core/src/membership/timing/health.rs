//! Lifeguard's local health: a node that sees all members fail should suspect itself first.

use core::time::Duration;

use crate::Instant;

/// How long a node counts as degraded after a pause or a missing nack.
const DEGRADED_FOR: Duration = Duration::from_secs(60);

/// Lifeguard's local health multiplier (arXiv 1707.00788, section IV-A): a saturating score, where 0 is healthy.
///
/// Missing nacks and refuted accusations raise the score, and each successful probe lowers it by one.
#[derive(Clone, Debug, Default)]
pub(crate) struct LocalHealth {
    score: u8,
    max_score: u8,
    degraded_until: Instant,
    /// The earliest time at which another accusation raises the score.
    next_accusation: Option<Instant>,
}

impl LocalHealth {
    /// A `max_score` of zero disables the multiplier.
    pub(crate) fn new(max_score: u8) -> Self {
        Self { max_score, ..Self::default() }
    }

    pub(crate) fn score(&self) -> u8 {
        self.score
    }

    pub(crate) fn improve(&mut self, by: u8) {
        self.score = self.score.saturating_sub(by);
    }

    pub(crate) fn worsen(&mut self, by: u8) {
        self.score = self.score.saturating_add(by).min(self.max_score);
    }

    /// Worsens the score because this node was accused, at most once per `interval`.
    pub(crate) fn on_accused(&mut self, now: Instant, interval: Duration) {
        if self.next_accusation <= Some(now) {
            self.next_accusation = Some(now + interval);
            self.worsen(1);
        }
    }

    /// Returns whether this node has recently refuted an accusation.
    pub(crate) fn was_accused(&self, now: Instant) -> bool {
        self.next_accusation.is_some_and(|at| now < at + DEGRADED_FOR)
    }

    /// Records a pause of this process, or a failed probe with missing nacks or without relays.
    pub(crate) fn on_degraded(&mut self, now: Instant) {
        self.degraded_until = now + DEGRADED_FOR;
    }

    /// Returns whether this node has recent evidence that it is slow or unreachable. Accusations do not count, because
    /// any node can make them.
    pub(crate) fn is_degraded(&self, now: Instant) -> bool {
        now < self.degraded_until
    }
}
