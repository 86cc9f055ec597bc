//! Probe timeouts. They follow the measured RTT, so one configuration suits both nearby and distant members.
//!
//! ```text
//! ping        ping  ping  relays + TCP  relays      relays      failure
//! | first_gap | gap | gap |             |           |           |
//! |<--- direct phase ---->|<---------- indirect phase --------->|
//! |<------------------------- duration ------------------------>|
//! ```
//!
//! By default, each of the two phases lasts one [`direct_timeout`] times the local health factor. Both are
//! [extended](ProbeTiming::extend) unless the member is a suspect. An ack ends the probe at any point. The *RTO* is
//! TCP's retransmission timeout: the smoothed RTT plus four times its variation.
//!
//! SWIM ignores the RTT. It sends one ping, asks relays after `probe_timeout`, and fails after `probe_interval`.

use core::time::Duration;

use crate::membership::context::Context;
use crate::util::rtt::Rtt;

/// Length of the direct phase in RTOs, before clamping.
const DIRECT_RTOS: u32 = 3;

/// Limit on the probe timeout as the wait before the first retry. The wait delays every detection, and has to cover
/// only a queue, whose length does not depend on the preset.
const MAX_FIRST_TIMEOUT: Duration = Duration::from_millis(500);

/// The schedule of a probe that gets no ack.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProbeTiming {
    /// Number of direct pings.
    pub(crate) pings: u8,
    /// Number of rounds of indirect pings. Only a full probe has any.
    pub(crate) rounds: u8,
    /// Time from the first ping to the next step.
    pub(crate) first_gap: Duration,
    /// Time from each further ping to the next step.
    pub(crate) gap: Duration,
    /// Time from the first ping until the probe fails.
    pub(crate) duration: Duration,
}

impl ProbeTiming {
    pub(crate) const fn one_ping(duration: Duration) -> Self {
        Self { pings: 1, rounds: 0, first_gap: duration, gap: duration, duration }
    }

    /// Returns the timing of a full probe with evenly spaced pings, even if the gaps are shorter than the RTT.
    pub(crate) fn of<A>(cx: &Context<'_, A>, rtt: Rtt) -> Self {
        let scale = cx.timing.health_factor();
        let direct_phase = direct_timeout(cx, rtt) * scale;
        let duration = if cx.rules.adapts_to_rtt {
            direct_phase * 2
        } else {
            cx.config.detector.probe_interval * scale
        };
        let mut pings = cx.rules.pings;
        if let Some(rto) = rtt.timeout() {
            // Add pings as long as they stay at least one RTO apart.
            while pings < cx.rules.max_pings && rto * u32::from(pings + 1) <= direct_phase {
                pings += 1;
            }
        }
        let gap = direct_phase / u32::from(pings);
        Self { pings, rounds: cx.rules.rounds, first_gap: gap, gap, duration }
    }

    /// Waits longer for the ack of the first ping, because early retries would add to the queue that delays it. Also
    /// gives the relays of a distant member time for their two round trips.
    pub(crate) fn extend<A>(self, cx: &Context<'_, A>, rtt: Rtt) -> Self {
        let ack_time = expected_ack_time(cx, rtt);
        let timeout = cx.config.detector.probe_timeout.min(MAX_FIRST_TIMEOUT);
        let first_gap = self.gap.max(ack_time).max(timeout * cx.timing.backoff.factor());
        let phase = self.duration / 2;
        let relay_delay = (2 * ack_time).saturating_sub(phase).min(phase / 2);
        Self { first_gap, duration: self.duration + first_gap - self.gap + relay_delay, ..self }
    }
}

/// Returns the direct phase of a healthy node's probe: between half and all of the probe timeout, and all of it if the
/// RTT is unknown.
pub(crate) fn direct_timeout<A>(cx: &Context<'_, A>, rtt: Rtt) -> Duration {
    let max = cx.timing.probe_timeout();
    match rtt.timeout() {
        Some(rto) if cx.rules.adapts_to_rtt => (rto * DIRECT_RTOS).clamp(max / 2, max),
        _ => max,
    }
}

/// Returns the time within which an ack usually arrives: 1.25 RTTs, up to two probe timeouts.
///
/// An unknown `rtt` falls back to the average over all members. Without any sample, the result is zero.
pub(crate) fn expected_ack_time<A>(cx: &Context<'_, A>, rtt: Rtt) -> Duration {
    if !cx.rules.adapts_to_rtt {
        return Duration::ZERO;
    }
    let smoothed = rtt.smoothed().or(cx.paths.rtt().smoothed()).unwrap_or_default();
    (smoothed * 5 / 4).min(cx.timing.probe_timeout() * 2)
}

/// Returns how long to wait for the ack of a single ping outside a full probe.
pub(crate) fn ack_timeout<A>(cx: &Context<'_, A>, rtt: Rtt) -> Duration {
    cx.timing.probe_timeout().max(expected_ack_time(cx, rtt))
}

/// Returns how long a relay waits for the target before it sends a nack.
pub(crate) fn nack_timeout<A>(cx: &Context<'_, A>) -> Duration {
    cx.timing.probe_timeout() * cx.rules.nack_fifths / 5
}
