//! Path statistics, aggregated over all members.

use core::time::Duration;

use crate::Instant;
use crate::util::backoff::Backoff;
use crate::util::rtt::Rtt;

/// The average RTT, the retransmission backoff, and the fraction of unverified members that respond.
#[derive(Clone, Debug)]
pub(crate) struct PathStats {
    rtt: Rtt,
    /// The RTT of broadcast packets within a zone. They are so numerous that they would dominate `rtt`.
    zone_rtt: Rtt,
    /// Moving average of how often a probed unverified member responds, as a fraction of [`FULL_RATE`]. While no
    /// member is suspected, every ack counts, so that the failures of an outage fade.
    unverified_ack_rate: u32,
    /// Number of timeouts since the last RTT sample.
    timeouts: u8,
    /// Further timeouts before this time belong to the same loss event.
    backoff_until: Instant,
}

/// Maximum number of consecutive timeouts that count.
const MAX_TIMEOUTS: u8 = 8;

/// An ack rate of 100%, and the inverse weight of one sample in its moving average.
const FULL_RATE: u32 = 1 << 16;
const RATE_SMOOTHING: u32 = 16;

impl PathStats {
    pub(crate) const UNKNOWN: Self = Self {
        rtt: Rtt::UNKNOWN,
        zone_rtt: Rtt::UNKNOWN,
        unverified_ack_rate: FULL_RATE,
        timeouts: 0,
        backoff_until: Instant::ORIGIN,
    };

    /// Records the RTT of a packet that was not retransmitted.
    pub(crate) fn on_rtt_sample(&mut self, rtt: Duration) {
        self.rtt.sample(rtt);
        self.timeouts = 0;
    }

    /// Like [`on_rtt_sample`](Self::on_rtt_sample), for a broadcast packet within a zone.
    pub(crate) fn on_zone_rtt_sample(&mut self, rtt: Duration) {
        self.zone_rtt.sample(rtt);
        self.timeouts = 0;
    }

    pub(crate) fn rtt(&self) -> Rtt {
        self.rtt
    }

    /// Records that a first transmission timed out. Every consecutive timeout doubles the RTO, except the first, which
    /// may be random loss.
    ///
    /// Acks of retransmissions give no RTT sample (Karn and Partridge, SIGCOMM 1987), so only a longer RTO can reveal
    /// that the RTT has risen. Packets that were lost together count once.
    pub(crate) fn back_off(&mut self, now: Instant, timeout: Duration) {
        if self.backoff_until <= now && self.timeouts < MAX_TIMEOUTS {
            self.timeouts += 1;
            self.backoff_until = now + timeout;
        }
    }

    /// Records whether an unverified member answered.
    pub(crate) fn on_unverified(&mut self, answered: bool) {
        self.unverified_ack_rate -= self.unverified_ack_rate / RATE_SMOOTHING;
        if answered {
            self.unverified_ack_rate += FULL_RATE / RATE_SMOOTHING;
        }
        debug_assert!(self.unverified_ack_rate <= FULL_RATE, "the ack rate is at most 100%");
    }

    /// Returns whether most unverified members are silent: many members may not exist.
    pub(crate) fn unverified_are_silent(&self) -> bool {
        self.unverified_ack_rate < FULL_RATE / 2
    }

    /// Returns the RTO, if there is an RTT sample. It is at least two RTTs, because the acks of a burst arrive together
    /// and understate the variation.
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.timeout_by(self.rtt)
    }

    /// Returns the RTO within a zone.
    pub(crate) fn zone_timeout(&self) -> Option<Duration> {
        self.timeout_by(self.zone_rtt)
    }

    fn timeout_by(&self, rtt: Rtt) -> Option<Duration> {
        let min = 2 * rtt.smoothed()?;
        Some(self.backed_off(rtt.timeout()?.max(min)))
    }

    /// Applies the [retransmission backoff](Self::back_off) to a timeout.
    pub(crate) fn backed_off(&self, time: Duration) -> Duration {
        Backoff::new(self.timeouts.saturating_sub(1)).delay(time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_doubles_from_the_second_expiry_on() {
        let mut paths = PathStats::UNKNOWN;
        paths.on_rtt_sample(Duration::from_millis(10));
        let usual = paths.timeout().unwrap();
        let mut now = Instant::ORIGIN;
        let mut timeout = || {
            let timeout = paths.timeout().unwrap();
            // Two datagrams that were lost together.
            (0..2).for_each(|_| paths.back_off(now, timeout));
            now = now + timeout;
            paths.timeout().unwrap()
        };
        assert_eq!([timeout(), timeout(), timeout()], [usual, 2 * usual, 4 * usual]);
        paths.on_rtt_sample(Duration::from_millis(10));
        assert!(paths.timeout().unwrap() <= usual);
    }

    #[test]
    fn timeout_is_at_least_two_rtts() {
        let mut paths = PathStats::UNKNOWN;
        (0..100).for_each(|_| paths.on_rtt_sample(Duration::from_millis(10)));
        assert_eq!(paths.timeout(), Some(Duration::from_millis(20)));
    }

    #[test]
    fn unverified_members_count_as_silent_while_most_are() {
        let mut paths = PathStats::UNKNOWN;
        let until = |paths: &mut PathStats, answered, are_silent| {
            (1..).find(|_| {
                paths.on_unverified(answered);
                paths.unverified_are_silent() == are_silent
            })
        };
        assert_eq!(until(&mut paths, false, true), Some(11));
        assert_eq!(until(&mut paths, true, false), Some(1));
        (0..100).for_each(|_| paths.on_unverified(false));
        assert_eq!(until(&mut paths, true, false), Some(11));
    }
}
