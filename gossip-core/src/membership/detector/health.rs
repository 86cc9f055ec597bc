//! Lifeguard's local health: a node that sees all members fail should suspect itself first.

use core::time::Duration;

/// The local health multiplier of Lifeguard (arXiv 1707.00788, section IV-A): a saturating score,
/// 0 when well. Timeouts and the probe interval are stretched by `score + 1`.
#[derive(Clone, Debug)]
pub(crate) struct LocalHealth {
    score: u8,
    worst: u8,
}

impl LocalHealth {
    /// Creates a healthy score. `worst` of zero switches it off.
    pub(crate) fn new(worst: u8) -> Self {
        Self { score: 0, worst }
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

    pub(crate) fn factor(&self) -> u32 {
        u32::from(self.score) + 1
    }

    pub(crate) fn scale(&self, time: Duration) -> Duration {
        time * self.factor()
    }
}
