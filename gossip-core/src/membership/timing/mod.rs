//! Timing: every timeout of the failure detector, and the intervals of rumours and anti-entropy.
//!
//! Each time starts from the configuration. Probes shorten theirs by the measured RTT (`probe`), and suspicions by the
//! number of accusers (`suspicion`). Three observations stretch them:
//!
//! | Observation | Mechanism | Effect |
//! | --- | --- | --- |
//! | The network is congested. | `backoff` | The times of [`Timing`], up to 16-fold. The probe interval stays. |
//! | This node is slow. | `health` | Its probes, up to 9-fold by default |
//! | One member flaps. | `suspicion::flap_delay` | Its suspicion starts later. |
//!
//! Congestion causes all three at once, so they do not multiply. A probe is stretched by no more than the greater of
//! its two factors, and the flap delay ignores both.
//!
//! Longer timeouts alone do not drain a link, because a failed probe and a rumour still take as many packets. So a node
//! that [is congested](Timing::is_congested) also sends less:
//!
//! - It limits its unanswered probes, asks fewer relays, and needs two failed probes to suspect a member.
//! - It pushes only its own updates, and leaves the others to anti-entropy. A suspicion goes directly to the monitors.
//! - It runs one anti-entropy exchange at a time, and pauses in proportion to its size.

pub(crate) mod backoff;
mod health;
pub(crate) mod probe;
pub(crate) mod suspicion;

use core::time::Duration;

use backoff::Backoff;
use health::LocalHealth;

use crate::Config;

/// Number of concurrent probes, before it is divided by the backoff factor.
const PROBE_WINDOW: usize = 8;

/// The rate limit of anti-entropy under congestion. At the highest level, its version lists cost as much as idle probes
/// do.
const RECORDS_PER_REPAIR_INTERVAL: u32 = 40;

/// The versions in one datagram. A larger set is compared by digests.
const MAX_CHARGED_RECORDS: usize = 150;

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

    /// Returns the probe interval with backoff, for all but the regular probes: search rounds, first probes and dials.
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

    /// Returns whether this node backs off, and therefore also sends less.
    pub(crate) fn is_congested(&self) -> bool {
        self.backoff.level() > 0
    }

    /// Returns how many members to contact instead of the `configured` number.
    pub(crate) fn fanout(&self, configured: u8) -> usize {
        usize::from(if self.is_congested() { configured.min(1) } else { configured })
    }

    /// Returns how many unanswered probes keep this node from starting another one, if there is a limit.
    pub(crate) fn probe_window(&self) -> Option<usize> {
        self.is_congested().then(|| (PROBE_WINDOW >> self.backoff.level()).max(1))
    }

    /// Returns the time after an anti-entropy exchange that compared this many records, before the next may begin.
    /// `doublings` is the exchange's own backoff after attempts without effect.
    pub(crate) fn repair_pause(&self, records: usize, doublings: u8) -> Duration {
        let pause = self.repair_interval * (1 << doublings.max(self.backoff.level())) * 3 / 4;
        if !self.is_congested() {
            return pause;
        }
        pause
            + self.repair_interval() * records.min(MAX_CHARGED_RECORDS) as u32
                / RECORDS_PER_REPAIR_INTERVAL
    }

    /// Returns the factor by which local health stretches a probe beyond the backoff.
    pub(crate) fn health_factor(&self) -> u32 {
        ((u32::from(self.health.score()) + 1) / self.backoff.factor()).max(1)
    }
}
