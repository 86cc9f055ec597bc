//! Timing: every timeout of the failure detector, and the intervals of rumours and anti-entropy.

mod health;
pub(crate) mod probe;
pub(crate) mod suspicion;

use core::time::Duration;

use health::LocalHealth;

use crate::Config;

/// The times that are in effect on one node.
#[derive(Clone, Debug)]
pub(crate) struct Timing {
    pub(crate) health: LocalHealth,
    probe_timeout: Duration,
    suspicion_timeout: Duration,
    rumor_interval: Duration,
    repair_interval: Duration,
}

impl Timing {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            health: LocalHealth::new(config.detector.max_local_health),
            probe_timeout: config.detector.probe_timeout,
            suspicion_timeout: config.detector.suspicion_timeout,
            rumor_interval: config.rumors.interval,
            repair_interval: config.repair.interval,
        }
    }

    pub(crate) fn probe_timeout(&self) -> Duration {
        self.probe_timeout
    }

    fn suspicion_timeout(&self) -> Duration {
        self.suspicion_timeout
    }

    pub(crate) fn rumor_interval(&self) -> Duration {
        self.rumor_interval
    }

    pub(crate) fn repair_interval(&self) -> Duration {
        self.repair_interval
    }

    /// Returns the factor by which local health stretches a probe.
    pub(crate) fn health_factor(&self) -> u32 {
        u32::from(self.health.score()) + 1
    }
}
