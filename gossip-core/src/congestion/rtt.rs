//! The RTT of a path, and the timeouts that follow from it (RFC 9002, sections 5 and 6).

use super::{MILLISECOND, Micros};
use crate::util::rtt::RttFilter;

/// The shortest timeout. With less, delayed acks and late timers cause spurious retransmissions. With more, a fast
/// network recovers from a loss later.
const MIN_TIMEOUT: Micros = 10 * MILLISECOND;

/// Time for which a peer may delay an ack. It must exceed the real delay, or a delayed ack looks like a loss.
const MAX_ACK_DELAY: Micros = 2 * MILLISECOND;

/// A mean of more than this many times a new sample has measured a pause, and is discarded. With a lower factor, the
/// estimate would also forget real queues.
const PAUSE_FACTOR: u64 = 16;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RttEstimator {
    /// The RTT without any queue.
    pub(super) min: Option<Micros>,
    /// The last sample, or zero before the first.
    pub(super) latest: Micros,
    filter: RttFilter,
    /// The host's timeout, which applies until the first sample.
    pub(super) initial_timeout: Micros,
}

impl RttEstimator {
    /// Notes an RTT that no retransmission makes ambiguous.
    pub(super) fn update(&mut self, rtt: Micros) {
        let rtt = rtt.max(1);
        if self.smoothed() == 0 || self.smoothed() > PAUSE_FACTOR * rtt.max(MIN_TIMEOUT) {
            self.filter = RttFilter { smoothed: rtt, variation: rtt / 4 };
        }
        self.filter.update(rtt);
        self.latest = rtt;
        self.min = self.min.map(|min| min.min(rtt));
    }

    pub(super) fn smoothed(&self) -> Micros {
        self.filter.smoothed
    }

    /// Counts a queueing delay as part of the route.
    pub(super) fn raise_min(&mut self, by: Micros) {
        self.min = self.min.map(|min| min + by);
    }

    pub(super) fn latest_queueing_delay(&self) -> Micros {
        self.latest.saturating_sub(self.min.unwrap_or(0))
    }

    /// Returns the smoothed RTT, or a guess that errs on the long side.
    pub(super) fn conservative(&self) -> Micros {
        if self.smoothed() > 0 { self.smoothed() } else { self.initial_timeout }
    }

    /// Returns the time after which a packet is lost if the peer acknowledges nothing.
    pub(super) fn probe_timeout(&self) -> Micros {
        match self.smoothed() {
            0 => self.initial_timeout,
            rtt => (rtt + self.filter.margin().max(rtt / 2)).max(MIN_TIMEOUT),
        }
    }

    /// Returns the time after which a packet is lost if the peer has acknowledged a later one.
    pub(super) fn loss_delay(&self) -> Micros {
        self.probe_timeout().min(self.smoothed() * 5 / 4 + self.filter.margin() + MAX_ACK_DELAY)
    }
}
