//! Advances the virtual time.

use std::time::Duration;

use gossip_core::Instant;

use super::Sim;

/// Time: run the simulation for a while, or until a condition holds.
impl Sim {
    /// Returns the present virtual time.
    #[must_use]
    pub const fn now(&self) -> Instant {
        self.now
    }

    /// Runs for this time.
    pub fn run_for(&mut self, duration: Duration) {
        self.run_to(self.now + duration);
    }

    /// Runs up to and including this time.
    pub fn run_to(&mut self, time: Instant) {
        while self.step(time) {}
        self.now = self.now.max(time);
        self.check_properties();
    }

    /// Runs until a condition holds, at most for `limit`. Returns how long it took. The condition
    /// is evaluated after every entry of the timeline, so it should be cheap.
    pub fn run_until(
        &mut self,
        limit: Duration,
        mut condition: impl FnMut(&Self) -> bool,
    ) -> Option<Duration> {
        let begin = self.now;
        let end = begin + limit;
        loop {
            if condition(self) {
                return Some(self.now.saturating_duration_since(begin));
            }
            if !self.step(end) {
                self.now = self.now.max(end);
                self.check_properties();
                return condition(self).then_some(limit);
            }
        }
    }

    /// Runs until all know all. Returns how long it took.
    ///
    /// # Panics
    ///
    /// Panics if it takes longer than `limit`.
    pub fn run_until_all_know_all(&mut self, limit: Duration) -> Duration {
        self.run_until(limit, Self::all_know_all).unwrap_or_else(|| {
            let (known, ghosts) = (self.known_pairs(), self.ghosts());
            let nodes = self.present().count();
            panic!("after {limit:?} {nodes} nodes know {known} pairs and list {ghosts} ghosts");
        })
    }

    /// Runs until all have [converged](Self::converged). Returns how long it took, to a tenth of a
    /// second.
    ///
    /// # Panics
    ///
    /// Panics if it takes longer than `limit`.
    pub fn run_until_converged(&mut self, limit: Duration) -> Duration {
        const STEP: Duration = Duration::from_millis(100);
        let mut waited = Duration::ZERO;
        while self.converged().is_err() && waited < limit {
            self.run_for(STEP);
            waited += STEP;
        }
        self.assert_converged();
        waited
    }
}
