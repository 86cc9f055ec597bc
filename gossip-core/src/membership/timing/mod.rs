//! Timing: every timeout of the failure detector, and the intervals of rumours and anti-entropy.
//!
//! Each time starts from the configuration. Probes shorten theirs by the measured RTT (`probe`), and suspicions by the
//! number of accusers (`suspicion`). Three observations stretch them:
//!
//! | Observation | Mechanism | Effect |
//! | --- | --- | --- |
//! | The network is congested. | `backoff` | All times here, up to 16-fold. The probe interval stays. |
//! | This node is slow. | `health` | Its probes, up to 9-fold by default |
//! | One member flaps. | `suspicion::flap_delay` | Its suspicion starts later. |
//!
//! Congestion causes all three at once, so they do not multiply. A probe is stretched by no more than the greater of
//! its two factors, and the flap delay ignores both.

pub(crate) mod backoff;
mod health;
pub(crate) mod probe;
pub(crate) mod suspicion;

use core::time::Duration;

use backoff::Backoff;
use health::LocalHealth;

use crate::Config;

/// The times that are in effect on one node.
#[derive(Clone, Debug)]
pub(crate) struct Timing {
    pub(crate) backoff: Backoff,
    pub(crate) health: LocalHealth,
    probe_interval: Duration,
    probe_timeout: Duration,
    suspicion_timeout: Duration,
    rumor_interval: Duration,
    repair_interval: Duration,
}

impl Timing {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            backoff: Backoff::new(config.detector.probe_interval),
            health: LocalHealth::new(config.detector.max_local_health),
            probe_interval: config.detector.probe_interval,
            probe_timeout: config.detector.probe_timeout,
            suspicion_timeout: config.detector.suspicion_timeout,
            rumor_interval: config.rumors.interval,
            repair_interval: config.repair.interval,
        }
    }

    pub(crate) fn probe_timeout(&self) -> Duration {
        self.probe_timeout * self.backoff.factor()
    }

    /// Returns the time between two rounds of a search, which is also how long a probe's request may take.
    pub(crate) fn retry_interval(&self) -> Duration {
        self.probe_interval * self.backoff.factor()
    }

    fn suspicion_timeout(&self) -> Duration {
        self.suspicion_timeout * self.backoff.factor()
    }

    pub(crate) fn rumor_interval(&self) -> Duration {
        self.rumor_interval * self.backoff.factor()
    }

    pub(crate) fn repair_interval(&self) -> Duration {
        self.repair_interval * self.backoff.factor()
    }

    /// Returns the factor by which local health stretches a probe beyond the backoff.
    pub(crate) fn health_factor(&self) -> u32 {
        ((u32::from(self.health.score()) + 1) / self.backoff.factor()).max(1)
    }
}
