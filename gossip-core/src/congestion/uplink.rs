//! The congestion window for all peers together, and the pacing of all packets.
//!
//! The least queueing delay over all peers is that of the link which they share: this member's uplink.
//!
//! A delay that lasts although the window has shrunk may not be this member's doing. The uplink then *probes*: it
//! drains its packets, and sends one alone. If that one is still delayed, the delay is added to the minimum RTTs. Two
//! such results within 15 s indicate a loss-based flow, to which a delay-based window would yield the whole link. So
//! the windows then *compete*: they shrink only on loss.

use core::time::Duration;

use super::window::{CongestionWindow, INITIAL_WINDOW, Sample};
use super::{Lateness, MILLISECOND, Micros, Pacer, SECOND, after, micros_between};
use crate::Instant;

/// The queueing delay at which the window aims. More adds latency to all traffic on the uplink. With less, jitter
/// shrinks the window and the link runs idle.
const TARGET_DELAY: Micros = 10 * MILLISECOND;

/// The queueing delay at which a peer's window aims. It must exceed [`TARGET_DELAY`], because each path includes the
/// uplink's queue.
pub(super) const PATH_TARGET_DELAY: Micros = 20 * MILLISECOND;

/// Queueing delay that this member's own window cannot explain for long. It must be well above both targets, or the
/// sender would probe its own queue.
pub(super) const LONG_DELAY: Micros = 40 * MILLISECOND;

/// Time with such a delay after which the sender drains its packets and measures the RTT. With less, it probes before
/// the window has had time to shrink. With more, cross traffic starves it for longer.
const PROBE_RTT_AFTER: Micros = SECOND;

/// Time without an ack after which earlier delays are stale. With more, the first delayed ack after a pause starts a
/// probe.
pub(super) const DELAY_LIFETIME: Micros = 2 * SECOND;

/// Time within which recurring cross traffic indicates a loss-based flow. With more, two unrelated delays pass for one.
const CROSS_TRAFFIC_WINDOW: Micros = 15 * SECOND;

/// Time for which the windows then compete. With more, they keep the queue full long after the other flow has ended.
/// With less, they yield to it more often.
const COMPETE_FOR: Micros = 30 * SECOND;

/// Time by which a timer may be late. The pacer makes up for that, so with less, late timers cost throughput. More
/// allows longer bursts.
const GRANULARITY: Micros = 2 * MILLISECOND;

/// The measurement of the RTT without own packets in the queue (BBR's ProbeRTT).
#[derive(Clone, Debug, Default, PartialEq)]
enum ProbeRtt {
    #[default]
    Idle,
    Draining,
    /// The packet with this number was sent alone.
    Sent(u64),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Uplink {
    pub(super) window: CongestionWindow,
    /// Packet numbers count from 1, over all peers.
    pub(super) next_number: u64,
    pub(super) min_rto: Micros,
    /// Raises the timeout of all paths. Paths with little traffic would each learn of a shared queue too late.
    pub(super) lateness: Lateness,
    /// The queueing delay of the last ack.
    pub(super) latest_delay: Micros,
    /// The queueing delay of the last ack from a different peer.
    pub(super) other_delay: Micros,
    pacer: Pacer,
    /// When the pacer lets the next packet go, if one waits for that.
    pub(super) paced_until: Option<Instant>,
    probe_rtt: ProbeRtt,
    /// When the queueing delay was last short, or a probe began.
    low_delay_at: Instant,
    /// When a probe last found a queue of cross traffic.
    cross_traffic_at: Option<Instant>,
    competing_until: Instant,
    /// Until when the window aims at [`PATH_TARGET_DELAY`]. See [`Self::on_two_way_traffic`].
    two_way_until: Instant,
}

impl Uplink {
    pub(super) fn new(datagram_size: u64, min_rto: Micros) -> Self {
        Self {
            window: CongestionWindow::new(datagram_size),
            next_number: 1,
            min_rto,
            ..Self::default()
        }
    }

    pub(super) fn is_competing(&self, now: Instant) -> bool {
        now < self.competing_until
    }

    /// Notes that a busy publisher also receives bulk traffic. Its acks then wait in its downlink, where the other
    /// publishers aim at the delay of a path. With a lower target than theirs, it would starve.
    pub(super) fn on_two_way_traffic(&mut self, now: Instant) {
        self.two_way_until = after(now, DELAY_LIFETIME);
    }

    /// Returns the bytes per second of one window in each RTT, once that is measured.
    pub(super) fn rate(&self) -> Option<u64> {
        (self.window.size * SECOND).checked_div(self.window.rtt)
    }

    /// Returns the pacing rate, which leaves the window room to grow.
    fn pacing_rate(&self) -> Option<u64> {
        self.rate().map(|rate| if self.window.is_in_slow_start() { 2 * rate } else { rate * 5 / 4 })
    }

    /// Returns whether a packet may leave now. An interactive one has room alongside a full window of bulk packets.
    pub(super) fn can_send(&mut self, now: Instant, is_bulk: bool) -> bool {
        let CongestionWindow { datagram_size, size, in_flight, rtt, .. } = self.window;
        if self.probe_rtt == ProbeRtt::Draining {
            // The probe is abandoned if packets are still in flight after two RTTs.
            if in_flight > 0 && micros_between(self.low_delay_at, now) < 2 * rtt {
                self.paced_until = Some(after(self.low_delay_at, 2 * rtt));
                return false;
            }
            self.probe_rtt =
                if in_flight == 0 { ProbeRtt::Sent(self.next_number) } else { ProbeRtt::Idle };
        }
        let headroom = match (is_bulk, self.window.is_in_slow_start()) {
            (true, _) => 0,
            (false, true) => INITIAL_WINDOW * datagram_size,
            (false, false) => datagram_size,
        };
        // An RTT that has measured a pause must not stall what follows. No burst is as long as this.
        self.pacer
            .cap(after(now, rtt * (2 * INITIAL_WINDOW + 1) * datagram_size / size + GRANULARITY));
        // The pacer allows a burst of one initial window, which is converted to time here.
        let burst = rtt * (INITIAL_WINDOW * datagram_size + headroom) / size + GRANULARITY;
        let ready_at = self.pacer.ready_at(Duration::from_micros(burst));
        let has_room = in_flight < size + headroom;
        if has_room && ready_at <= now {
            return true;
        }
        // A full window needs no timer, because an ack or a loss opens it.
        self.paced_until = has_room.then(|| ready_at.max(after(now, GRANULARITY / 2)));
        self.window.on_limited();
        false
    }

    /// Counts a packet that leaves. Returns its number.
    pub(super) fn on_sent(&mut self, now: Instant, bytes: u64) -> u64 {
        if let Some(rate) = self.pacing_rate() {
            self.pacer.spend(now, bytes, rate);
        }
        self.window.on_sent(bytes);
        self.next_number += 1;
        self.next_number - 1
    }

    /// Handles an ack. Returns whether its queueing delay has an external cause: a longer route, or cross traffic.
    pub(super) fn on_ack(&mut self, sample: &Sample) -> bool {
        let now = sample.now;
        let is_long = sample.queueing_delay > LONG_DELAY;
        let was_idle = micros_between(self.window.acked_at, now) > DELAY_LIFETIME;
        self.latest_delay = sample.queueing_delay;
        let target = if now < self.two_way_until { PATH_TARGET_DELAY } else { TARGET_DELAY };
        self.window.on_ack(sample, target);
        let is_probe = self.probe_rtt == ProbeRtt::Sent(sample.number);
        if is_probe {
            self.probe_rtt = ProbeRtt::Idle;
        }
        let is_external = is_probe && is_long;
        if is_external {
            let previous = self.cross_traffic_at.replace(now);
            if previous.is_some_and(|at| micros_between(at, now) < CROSS_TRAFFIC_WINDOW) {
                self.competing_until = after(now, COMPETE_FOR);
            }
            // The window has shrunk for a delay that it did not cause.
            self.window.resume_slow_start();
        }
        let is_due = micros_between(self.low_delay_at, now) > PROBE_RTT_AFTER + 4 * self.window.rtt;
        if !is_long || was_idle {
            self.low_delay_at = now;
        } else if is_due && !self.is_competing(after(now, DELAY_LIFETIME)) {
            // A competing sender expects the delay, so it probes only when that period is about to end.
            self.probe_rtt = ProbeRtt::Draining;
            self.low_delay_at = now;
        }
        is_external
    }
}
