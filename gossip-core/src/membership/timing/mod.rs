//! Timing: the probe and suspicion timeouts, and the intervals of rumours and anti-entropy.
//!
//! # From a crash to its detection
//!
//! This timeline is for the default detector with `Config::lan()`, 100 members and an RTT of 2 ms. A member is probed
//! once per `probe_interval` (1 s), so time 0 is about half a second after the crash.
//!
//! | Time | The first monitor to probe the member | Computed by |
//! | --- | --- | --- |
//! | 0 | pings it, and waits for a probe timeout. | [`probe::ProbeTiming::extend`] |
//! | 0.5 s | sends four more pings, 50 ms apart. | [`probe::direct_timeout`] |
//! | 0.7 s | pings over TCP, and starts three rounds of indirect pings. | [`probe::ProbeTiming`] |
//! | 0.95 s | fails the probe. A suspicion timeout of 9 s starts. | [`suspicion::suspicion_timeout_for`] |
//! | 1.35 s | announces the suspicion, so the other monitors probe too. | [`suspicion::announce_delay`] |
//! | 1.85 s | receives their confirmations, which cut the timeout to 1.5 s. | [`suspicion::suspicion_timeout_for`] |
//! | 1.95 s | starts a final probe, which ends with the timeout. | `detector::suspicion` |
//! | 2.45 s | marks the member as dead, if the evidence suffices. | `detector::evaluate` |
//!
//! # What extends the times
//!
//! | Observation | Mechanism | Effect |
//! | --- | --- | --- |
//! | The RTT is long. | [`probe`] | Probes take longer, and so does the minimum suspicion timeout. |
//! | The network is congested. | [`backoff`] | The times of [`Timing`] grow up to 16-fold. The probe interval stays. |
//! | This node is slow. | [`health`] | Its probes and self-checks take up to 9 times as long by default. |
//! | The member flaps. | [`suspicion::flap_delay`] | Its suspicion timeout starts 1 s or 3 s later. |
//! | The member sends, or accepts TCP. | [`suspicion::stall_timeout`] | It stays suspect until 6 s on the timeline. |
//!
//! Congestion triggers the backoff, local health and the flap delay together, so they must not multiply. A probe is
//! scaled by at most the greater of its two factors, and the flap delay ignores both.
//!
//! # Sending less under congestion
//!
//! Longer timeouts alone do not drain a link, because a failed probe and a rumour still take as many packets. So a node
//! that [is congested](Timing::is_congested) also sends less:
//!
//! - It limits its unanswered probes, asks fewer relays, and needs two failed probes to suspect a member.
//! - It sends no rounds of adverts, and leaves lost pushes to anti-entropy.
//! - It runs one anti-entropy exchange at a time, and pauses in proportion to its size.

pub(crate) mod backoff;
mod health;
pub(crate) mod probe;
pub(crate) mod suspicion;

use core::time::Duration;

use backoff::CongestionBackoff;
use health::LocalHealth;

use crate::Config;
use crate::util::backoff::Backoff;

/// Limit on unanswered probes under congestion, before it is divided by the backoff factor.
const PROBE_WINDOW: usize = 8;

/// Anti-entropy rate limit under congestion. At the highest level, version lists cost as much as idle probes.
const RECORDS_PER_REPAIR_INTERVAL: u32 = 40;

/// Number of versions in one datagram. Larger sets are compared by digests, so they cost no more.
const MAX_CHARGED_RECORDS: usize = 150;

/// The configured times, and the state that scales them.
///
/// The getters include the backoff. Code that reads a time from the [`Config`] gets it unscaled.
#[derive(Clone, Debug)]
pub(crate) struct Timing {
    pub(crate) backoff: CongestionBackoff,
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
            backoff: CongestionBackoff::new(
                config.detector.probe_interval,
                config.detector.probe_timeout,
            ),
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

    /// Returns the probe interval with backoff. Regular probes use the unscaled interval.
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

    /// Returns the maximum number of unanswered probes, or `None` if there is no limit. Without one, links stay full
    /// about twice as long.
    pub(crate) fn probe_window(&self) -> Option<usize> {
        self.is_congested().then(|| (PROBE_WINDOW >> self.backoff.level()).max(1))
    }

    /// Returns the pause after an anti-entropy exchange that compared `records` records.
    ///
    /// `retry` is the caller's own backoff after ineffective exchanges. The greater of the two backoffs applies.
    /// Under congestion each record is charged too, because version lists would otherwise keep a link full.
    pub(crate) fn repair_pause(&self, records: usize, retry: Backoff) -> Duration {
        let backoff = retry.max(Backoff::new(self.backoff.level()));
        let pause = backoff.delay(self.repair_interval) * 3 / 4;
        if !self.is_congested() {
            return pause;
        }
        let charged = records.min(MAX_CHARGED_RECORDS) as u32;
        pause + self.repair_interval() * charged / RECORDS_PER_REPAIR_INTERVAL
    }

    /// Returns Lifeguard's multiplier (score + 1), divided by the backoff factor that the timeouts already include.
    pub(crate) fn health_factor(&self) -> u32 {
        ((u32::from(self.health.score()) + 1) / self.backoff.factor()).max(1)
    }
}
