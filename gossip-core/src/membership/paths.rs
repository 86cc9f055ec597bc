//! Path statistics, aggregated over all members.

use core::time::Duration;

use crate::Instant;
use crate::util::rtt::Rtt;

/// The RTT, and the share of unverified members that answered.
#[derive(Clone, Debug)]
pub(crate) struct PathStats {
    rtt: Rtt,
    /// The RTT of copies that stay in their zone. They are so many that they would hide all others.
    zone_rtt: Rtt,
    /// Moving share of the probed unverified members that answered, in 2^16ths: members that had
    /// never answered this node.
    unverified_ack_rate: u32,
    /// The number of timeouts since the last answer to a first transmission, and the end of the last one. Each but the
    /// first doubles the timeout.
    backoffs: u8,
    backoff_until: Instant,
}

/// Number of consecutive timeouts that count.
const MAX_BACKOFFS: u8 = 8;

impl PathStats {
    pub(crate) const UNKNOWN: Self = Self {
        rtt: Rtt::UNKNOWN,
        zone_rtt: Rtt::UNKNOWN,
        unverified_ack_rate: 1 << 16,
        backoffs: 0,
        backoff_until: Instant::ORIGIN,
    };

    /// Records that a member answered a first transmission after `rtt`.
    pub(crate) fn on_answer(&mut self, rtt: Duration) {
        self.rtt.sample(rtt);
        self.backoffs = 0;
    }

    /// Records such an answer to a copy that stayed in its zone.
    pub(crate) fn on_zone_answer(&mut self, rtt: Duration) {
        self.zone_rtt.sample(rtt);
        self.backoffs = 0;
    }

    /// Returns the RTT to all members together.
    pub(crate) fn rtt(&self) -> Rtt {
        self.rtt
    }

    /// Doubles the timeout after unanswered first transmissions, from the second timeout in a row on: the first may be
    /// a loss. If the RTT has risen, an answer then comes in time and gives a sample: answers to retransmissions give
    /// none (Karn and Partridge, SIGCOMM 1987). What was lost together counts once.
    pub(crate) fn back_off(&mut self, now: Instant, timeout: Duration) {
        if self.backoff_until <= now && self.backoffs < MAX_BACKOFFS {
            self.backoffs += 1;
            self.backoff_until = now + timeout;
        }
    }

    /// Records whether an unverified member answered.
    pub(crate) fn on_unverified(&mut self, answered: bool) {
        self.unverified_ack_rate -= self.unverified_ack_rate / 16;
        self.unverified_ack_rate += if answered { 1 << 12 } else { 0 };
    }

    /// Returns whether most unverified members are silent: many members may not exist.
    pub(crate) fn unverified_are_silent(&self) -> bool {
        self.unverified_ack_rate < 1 << 15
    }

    /// Returns how long to wait for an answer, if an RTT was measured: at least two RTTs. The acks of a burst come
    /// together, so they show no variation, however much the next burst differs.
    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.timeout_by(self.rtt)
    }

    /// Returns the same for a copy that stays in its zone.
    pub(crate) fn zone_timeout(&self) -> Option<Duration> {
        self.timeout_by(self.zone_rtt)
    }

    fn timeout_by(&self, rtt: Rtt) -> Option<Duration> {
        let least = 2 * rtt.smoothed()?;
        rtt.timeout().map(|timeout| self.backed_off(timeout.max(least)))
    }

    /// Returns a time to wait, doubled for each timeout that [counts](Self::back_off).
    pub(crate) fn backed_off(&self, time: Duration) -> Duration {
        time * (1 << self.backoffs.saturating_sub(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_doubles_from_the_second_expiry_on() {
        let mut paths = PathStats::UNKNOWN;
        paths.on_answer(Duration::from_millis(10));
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
        paths.on_answer(Duration::from_millis(10));
        assert!(paths.timeout().unwrap() <= usual);
    }

    #[test]
    fn equal_rtts_leave_room_for_a_longer_one() {
        let mut paths = PathStats::UNKNOWN;
        (0..100).for_each(|_| paths.on_answer(Duration::from_millis(10)));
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
