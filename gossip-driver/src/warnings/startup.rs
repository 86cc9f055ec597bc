//! Warnings that a node raises before the application has had a chance to subscribe.

use std::time::Duration;

use gossip_core::Instant;

use crate::Warning;

/// How long after the start a new subscriber still receives the earlier warnings.
const PERIOD: Duration = Duration::from_secs(5);

/// Bounds the memory that peers can fill by causing warnings.
const MAX_WARNINGS: usize = 64;

/// The warnings of a node's first seconds, which are replayed to every subscriber that arrives in that time.
pub(crate) struct StartupWarnings {
    until: Instant,
    warnings: Vec<Warning>,
}

impl StartupWarnings {
    pub(crate) fn new(now: Instant) -> Self {
        Self { until: now + PERIOD, warnings: Vec::new() }
    }

    pub(crate) fn record(&mut self, now: Instant, warning: &Warning) {
        if now < self.until && self.warnings.len() < MAX_WARNINGS {
            self.warnings.push(warning.clone());
        }
    }

    /// Returns the warnings for a subscriber that arrives now.
    pub(crate) fn replay(&self, now: Instant) -> &[Warning] {
        if now < self.until { &self.warnings } else { &[] }
    }
}
