//! A delay-based congestion window (TCP Vegas: Brakmo and Peterson, 1995).
//!
//! Bytes in flight are either on the wire or in a queue, and the queue's share is that of the queueing delay in the
//! RTT. Each round closes half of the difference between the queued bytes and a target.

use super::Micros;
use crate::Instant;

/// Datagrams in the initial window and in the smallest one, as in RFC 9002.
pub(super) const INITIAL_WINDOW: u64 = 10;
pub(super) const MINIMUM_WINDOW: u64 = 2;

/// Bytes in the largest window. It caps the throughput at this much per RTT.
const MAX_WINDOW_BYTES: u64 = 8 << 20;

/// Number of acks in the shortest round. A round counts its least delay, so with fewer, one delayed ack passes for a
/// queue. With more, a small window takes several RTTs to react.
const MIN_SAMPLES: u32 = 4;

/// Number of rounds in a row without a queue after which slow start resumes. With fewer, a brief lull makes the window
/// overshoot. With more, it is slow to use freed bandwidth.
const UNCONGESTED_ROUNDS: u8 = 3;

/// The fixed-point scale of loss rates: this value is 100%.
const LOSS_SCALE: u32 = 1 << 16;

/// Number of packets over which the loss rate is averaged. With half as many, a single loss exceeds [`SOME_LOSS`].
const LOSS_SAMPLES: u32 = 64;

/// Loss rate that suggests a queue too shallow for the target. With more, such a queue keeps overflowing. With less,
/// random loss lowers the target too.
const SOME_LOSS: u32 = LOSS_SCALE * 3 / 100;

/// Loss rate that only congestion explains. It must be well above 20%, because the controller is meant to keep its
/// throughput at that much random loss.
const HEAVY_LOSS: u32 = LOSS_SCALE / 3;

/// Bytes that the target delay may stand for. More overflow the buffers of sockets.
const MAX_QUEUED: u64 = 32 << 10;

/// Queueing delay that jitter and delayed acks leave in the least of a round's samples. On a fast link it would stand
/// for more bytes than may queue. With more, a real queue on such a link goes unseen.
const DELAY_NOISE: Micros = 300;

/// Bytes of a window above which slow start adds only an eighth in each round (as in RFC 3742). The first sign of a
/// queue comes a round late, and twice this overflows a socket.
const LIMITED_SLOW_START: u64 = 256 << 10;

/// What a window learns from an ack.
pub(super) struct Sample {
    pub(super) now: Instant,
    /// The number of the packet, and that of the next one to leave.
    pub(super) number: u64,
    pub(super) next_number: u64,
    pub(super) bytes: u64,
    pub(super) rtt: Micros,
    pub(super) queueing_delay: Micros,
    /// Whether loss-based flows fill the queue, so that only a loss shrinks the window.
    pub(super) is_competing: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct CongestionWindow {
    /// Bytes of a full datagram.
    pub(super) datagram_size: u64,
    pub(super) size: u64,
    pub(super) in_flight: u64,
    /// The mean RTT and the least queueing delay of the last round.
    pub(super) rtt: Micros,
    pub(super) queueing_delay: Micros,
    pub(super) largest_acked: u64,
    pub(super) acked_at: Instant,
    uncongested_rounds: u8,
    /// The moving average of the loss rate, scaled by [`LOSS_SCALE`].
    loss_rate: u32,
    round: Round,
}

/// The acks of one RTT.
#[derive(Clone, Copy, Debug, Default)]
struct Round {
    /// The ack of this packet, or of a later one, ends it.
    last: u64,
    samples: u32,
    rtt_sum: Micros,
    min_delay: Micros,
    /// The most bytes in flight.
    max_in_flight: u64,
    /// Whether a packet has waited for the window. An application-limited window does not grow.
    is_limited: bool,
    has_lost: bool,
}

impl CongestionWindow {
    pub(super) fn new(datagram_size: u64) -> Self {
        Self {
            datagram_size,
            size: INITIAL_WINDOW * datagram_size,
            uncongested_rounds: UNCONGESTED_ROUNDS,
            ..Self::default()
        }
    }

    /// Returns the bytes that a publisher may queue for this window. They suffice to refill it after any ack.
    pub(super) fn queue_limit(&self) -> u64 {
        4 * self.datagram_size + self.size / 4
    }

    pub(super) fn is_in_slow_start(&self) -> bool {
        self.uncongested_rounds == UNCONGESTED_ROUNDS
    }

    pub(super) fn resume_slow_start(&mut self) {
        self.uncongested_rounds = UNCONGESTED_ROUNDS;
    }

    /// Notes that a packet waits for this window.
    pub(super) fn on_limited(&mut self) {
        self.round.is_limited = true;
    }

    pub(super) fn on_sent(&mut self, bytes: u64) {
        self.in_flight += bytes;
        self.round.max_in_flight = self.round.max_in_flight.max(self.in_flight);
    }

    /// Notes that a packet was lost while others arrived.
    pub(super) fn on_loss(&mut self) {
        self.loss_rate += (LOSS_SCALE - self.loss_rate) / LOSS_SAMPLES;
        self.round.has_lost = true;
    }

    /// Handles an ack. The window aims at a `target` queueing delay, plus two datagrams.
    pub(super) fn on_ack(&mut self, sample: &Sample, target: Micros) {
        let &Sample { number, next_number, rtt, queueing_delay, .. } = sample;
        self.largest_acked = self.largest_acked.max(number);
        self.acked_at = sample.now;
        self.loss_rate -= self.loss_rate.div_ceil(LOSS_SAMPLES);
        if self.rtt == 0 {
            self.rtt = rtt.max(1);
            self.round.last = next_number;
        }
        let is_uncongested = queueing_delay < target && self.loss_rate < HEAVY_LOSS;
        if self.is_in_slow_start() && self.round.is_limited && is_uncongested {
            let growth = sample.bytes / if self.size > LIMITED_SLOW_START { 8 } else { 1 };
            self.size = MAX_WINDOW_BYTES.min(self.size + growth);
        }
        let round = &mut self.round;
        round.samples += 1;
        round.rtt_sum += rtt;
        if round.samples == 1 || queueing_delay < round.min_delay {
            round.min_delay = queueing_delay;
        }
        if number >= round.last && round.samples >= MIN_SAMPLES {
            self.rtt = (round.rtt_sum / u64::from(round.samples)).max(1);
            self.queueing_delay = round.min_delay;
            self.resize(target, sample.is_competing);
            self.round =
                Round { last: next_number, max_in_flight: self.in_flight, ..Round::default() };
        }
    }

    /// Sets the size at the end of a round.
    fn resize(&mut self, target: Micros, is_competing: bool) {
        let Round { max_in_flight, is_limited, has_lost, .. } = self.round;
        // The bytes that were in flight, how many of them were in a queue, and how many may be.
        let used = max_in_flight.clamp(self.size / 2, self.size);
        let queued =
            used * self.queueing_delay.saturating_sub(DELAY_NOISE).min(self.rtt) / self.rtt;
        // A shallow queue overflows before it reaches the target delay, so loss lowers the target.
        let delay = if self.loss_rate > SOME_LOSS { target / 4 } else { target };
        let allowed =
            (used * delay / self.rtt).min(MAX_QUEUED) + MINIMUM_WINDOW * self.datagram_size;
        let is_lossy = self.loss_rate > HEAVY_LOSS;
        // Multiplicative decrease, by the same factor as in CUBIC.
        let size_after_loss = used * 7 / 10;
        let size = match queued.checked_sub(allowed) {
            // This applies even to a window that is not full: an uplink also overflows while packets wait only for the
            // windows of their paths.
            Some(_) if is_lossy || (is_competing && has_lost) => size_after_loss,
            // Otherwise, a round that did not fill the window shows nothing about its size.
            _ if !is_limited => self.size,
            _ if is_lossy => size_after_loss,
            // Additive increase, like the loss-based flow that fills the queue.
            Some(_) if is_competing => self.size + self.datagram_size,
            // Otherwise, close half of the difference between the queued bytes and the allowed ones.
            Some(excess) => used - excess / 2,
            None => self.size + (allowed - queued) / 2,
        };
        self.size = size.clamp(MINIMUM_WINDOW * self.datagram_size, MAX_WINDOW_BYTES);
        if is_limited || queued > allowed {
            let is_uncongested = queued < allowed / 2 && !is_lossy;
            self.uncongested_rounds = if is_uncongested {
                UNCONGESTED_ROUNDS.min(self.uncongested_rounds + 1)
            } else {
                0
            };
        }
    }
}
