//! Advances the virtual time.

use std::time::Duration;

use gossip_core::Instant;

use super::Sim;

/// Time: run the simulation for a while, or until a condition holds.
impl Sim {
    /// Returns the current virtual time.
    #[must_use]
    pub const fn now(&self) -> Instant {
        self.now
    }

    /// Runs the simulation for `duration` of virtual time.
    pub fn run_for(&mut self, duration: Duration) {
        self.run_to(self.now + duration);
    }

    /// Runs the simulation up to and including `time`.
    pub fn run_to(&mut self, time: Instant) {
        while self.step(time) {}
        self.now = self.now.max(time);
        self.check_properties();
    }

    /// Runs the simulation until `condition` returns `true`. Returns the elapsed virtual time, or `None` if `limit` was
    /// reached first.
    ///
    /// The condition is evaluated after every packet and timer, so keep it cheap.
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

    /// Runs the simulation until [`all_know_all`](Self::all_know_all) holds, and returns the elapsed virtual time.
    ///
    /// # Panics
    ///
    /// Panics if that takes longer than `limit`.
    pub fn run_until_all_know_all(&mut self, limit: Duration) -> Duration {
        self.run_until(limit, Self::all_know_all).unwrap_or_else(|| {
            let known = self.known_pairs();
            let ghosts = self.ghosts();
            let nodes = self.present().count();
            panic!("not converged after {limit:?}: {nodes} nodes, {known} known pairs, {ghosts} stale entries");
        })
    }

    /// Runs the simulation until the cluster has [converged](Self::converged), and returns the elapsed virtual time in
    /// steps of 100 ms.
    ///
    /// # Panics
    ///
    /// Panics if that takes longer than `limit`.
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
