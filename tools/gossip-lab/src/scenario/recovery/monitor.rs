//! Tracks when a workload last showed a symptom.

use std::time::Duration;

use gossip_sim::Sim;

use super::load::Generator;
use crate::scenario::Error;

/// A running workload and its health. Times count from the start of the run.
pub(super) struct Monitor {
    pub(super) generator: Box<dyn Generator>,
    healthy_since: Duration,
    last_symptom: Error,
}

impl Monitor {
    pub(super) fn new(generator: Box<dyn Generator>) -> Self {
        Self { generator, healthy_since: Duration::ZERO, last_symptom: Error::new() }
    }

    /// Takes a sample, which stands for the time until `next_sample`.
    pub(super) fn sample(&mut self, sim: &Sim, next_sample: Duration) {
        let Some(symptom) = self.generator.sample(sim) else { return };
        let until = next_sample.saturating_sub(symptom.age);
        if until >= self.healthy_since {
            self.healthy_since = until;
            self.last_symptom = symptom.what;
        }
    }

    /// Returns for how long symptoms continued after the `end` of the incident.
    pub(super) fn recovered(&self, end: Duration) -> Duration {
        self.healthy_since.saturating_sub(end)
    }

    /// Checks that the symptoms stopped within `deadline` of the `end` of the incident.
    pub(super) fn check(&self, end: Duration, deadline: Duration) -> Result<(), Error> {
        let recovered = self.recovered(end);
        if recovered > deadline {
            return Err(format!("{} after {}s", self.last_symptom, recovered.as_secs()));
        }
        Ok(())
    }
}
