//! Probe timeouts. They follow the measured RTT, so one configuration suits both nearby and distant members.

use core::time::Duration;

use crate::membership::context::Context;
use crate::util::rtt::Rtt;

/// The timing of a probe that gets no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProbeTiming {
    /// Number of direct pings.
    pub(crate) pings: u8,
    /// Time from the first ping to the next step.
    pub(crate) first_gap: Duration,
    /// Time from each further ping to the next step.
    pub(crate) gap: Duration,
    /// Time from the first ping until the probe has failed.
    pub(crate) duration: Duration,
}

impl ProbeTiming {
    /// Returns the timing of a single ping.
    pub(crate) const fn one_ping(duration: Duration) -> Self {
        Self { pings: 1, first_gap: duration, gap: duration, duration }
    }

    /// Returns the timing of the pings that verify another node's verdict. A backoff does not stretch it: the pings
    /// protect members on a clear path, and each hop of the verdict waits for them.
    pub(crate) fn verification<A>(cx: &Context<'_, A>) -> Self {
        let gap = cx.config.detector.probe_timeout;
        let pings = if cx.timing.is_congested() { 1 } else { 2 };
        Self { pings, first_gap: gap, gap, duration: 2 * gap }
    }

    /// Returns the timing of a full probe. Its steps come at even times, whether an answer can have come or not.
    pub(crate) fn of<A>(cx: &Context<'_, A>, rtt: Rtt) -> Self {
        let scale = cx.timing.health_factor();
        let timeout = direct_timeout(cx, rtt) * scale;
        let duration = if cx.rules.adapts_to_rtt {
            timeout * 2
        } else {
            cx.config.detector.probe_interval * scale
        };
        let mut pings = cx.rules.pings;
        if let Some(rto) = rtt.timeout() {
            // Where acks come soon, there is time for more pings.
            while pings < cx.rules.max_pings && rto * u32::from(pings + 1) <= timeout {
                pings += 1;
            }
        }
        let gap = timeout / u32::from(pings);
        Self { pings, first_gap: gap, gap, duration }
    }

    /// Leaves a far member the time to answer the first ping, and relays the time for their two round trips. Otherwise
    /// each probe of such a member would take several steps.
    pub(crate) fn extend_for_rtt<A>(self, cx: &Context<'_, A>, rtt: Rtt) -> Self {
        let wait = expected_ack_time(cx, rtt);
        if wait <= self.gap {
            return self;
        }
        let timeout = self.duration / 2;
        let retries = u32::from(self.pings - 1);
        let direct = timeout.max(wait + timeout / 5);
        let relayed = (2 * wait).clamp(timeout, timeout * 3 / 2);
        let gap = (direct - wait) / retries.max(1);
        Self { first_gap: wait, gap, duration: direct + relayed, ..self }
    }
}

/// Returns how long a healthy node sends direct pings: three RTOs, within a half and the whole of the probe timeout.
pub(crate) fn direct_timeout<A>(cx: &Context<'_, A>, rtt: Rtt) -> Duration {
    let longest = cx.timing.probe_timeout();
    let measured = rtt.timeout().filter(|_| cx.rules.adapts_to_rtt);
    measured.map_or(longest, |timeout| (timeout * 3).clamp(longest / 2, longest))
}

/// Returns the time in which an ack usually comes: a quarter more than the RTT, which is that of all members together
/// if `rtt` is unknown. It is zero without a measurement, and two probe timeouts at most.
pub(crate) fn expected_ack_time<A>(cx: &Context<'_, A>, rtt: Rtt) -> Duration {
    let smoothed = rtt.smoothed().or(cx.paths.rtt().smoothed()).filter(|_| cx.rules.adapts_to_rtt);
    (smoothed.unwrap_or_default() * 5 / 4).min(cx.timing.probe_timeout() * 2)
}

/// Returns the probe timeout, or the [`expected_ack_time`] where that is longer.
pub(crate) fn ack_timeout<A>(cx: &Context<'_, A>, rtt: Rtt) -> Duration {
    cx.timing.probe_timeout().max(expected_ack_time(cx, rtt))
}

/// Returns the time after which a relay reports that the target has not answered.
pub(crate) fn nack_timeout<A>(cx: &Context<'_, A>) -> Duration {
    cx.timing.probe_timeout() * cx.rules.nack_fifths / 5
}
