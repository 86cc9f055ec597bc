//! The path to one peer: its congestion window, and the detection of losses.
//!
//! A packet is lost once a later one is acknowledged and it has had its RTT (RACK, RFC 8985), or after a probe timeout.

use core::time::Duration;

use super::black_hole::BlackHoleDetector;
use super::flight::{Flight, Place, Sent};
use super::load::{Cost, Reported};
use super::queue::Queue;
use super::rtt::RttEstimator;
use super::uplink::{LONG_DELAY, Uplink};
use super::window::{INITIAL, MINIMUM, Sample, Window};
use super::{Estimate, Loss, MILLISECOND, Micros, Pacer, Packet, SECOND, after, between, micros};
use crate::Instant;

/// The queueing delay at which a peer's window aims. It exceeds that of the uplink, which each path includes.
const TARGET: Micros = 20 * MILLISECOND;

/// The longest timeout that backoff leads to.
const MAX_BACKOFF: Micros = SECOND;

/// Extra timeout for the first fragments of a burst: other senders may have filled the peer's queue in the same moment.
const COLD_START: Micros = 300 * MILLISECOND;

/// Time without an ack after which a burst is a cold start.
const COLD: Micros = SECOND;

/// Time beyond an RTT without an ack after which a peer gets the initial window again (RFC 5681), and the number of
/// fragments in that. The peer may have crashed, and all senders may begin at once.
const IDLE: Micros = 200 * MILLISECOND;
const RESTART: u64 = 6;

/// Numbers of timeouts in a row after which a peer is silent, and loses its duties, and after which nothing waits for it.
const SILENT: u8 = 2;
const UNREACHABLE: u8 = 5;

/// Time after its last timeout for which a silent peer gets no duty. Then it gets one at a time.
const AVOIDED_FOR: Micros = 3 * SECOND;

/// Time for which an ack says something about the load of its peer.
pub(super) const RECENT: Micros = 10 * SECOND;

/// Backlog of a peer, beyond two RTTs, that holds up no publisher.
const TOLERATED_BACKLOG: Micros = 250 * MILLISECOND;

/// Number of packets in flight to a peer that has not proven its address.
const MAX_UNVERIFIED: usize = 5;

/// Time for which a queueing delay must outlast the smallest window until it counts as part of the route.
const REBASE_AFTER: Micros = 5 * SECOND;

/// Bytes, and further windows, that may wait for a peer until its requests get no more. Slow start soon sends these, while a
/// peer that is refused waits for a timeout.
const MAX_ANSWERS: u64 = 96 << 10;
const ANSWER_WINDOWS: u64 = 8;

/// The burst of the rate limit of answers.
const ANSWER_BURST: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub(super) struct Path<T> {
    pub(super) window: Window,
    pub(super) queue: Queue<T>,
    /// Whether it is in line for a small packet, and for a fragment.
    pub(super) is_scheduled: [bool; 2],
    pub(super) is_verified: bool,
    pinged_at: Option<Instant>,
    pub(super) load: Reported,
    /// The rate limit of answers to its requests.
    answers: Pacer,
    /// When a packet was last pushed or requested.
    pub(super) used_at: Instant,
    /// When its loss detection timer fires. That may be before anything is due.
    pub(super) timer: Option<Instant>,
    pub(super) rtt: RttEstimator,
    pub(super) black_hole: BlackHoleDetector,
    flight: Flight<T>,
    /// Timeouts since the peer was last heard, and since the last RTT sample (Karn's algorithm).
    timeouts: u8,
    backoff: u8,
    /// When the last timeout was, and the first packet that left after it. Those before it share that timeout.
    timed_out: (Instant, u64),
    /// Since when the smallest window has met a long queue.
    starved_since: Option<Instant>,
}

impl<T: Copy> Path<T> {
    pub(super) fn new(datagram: u64) -> Self {
        Self {
            window: Window::new(datagram),
            queue: Queue::new(),
            is_scheduled: [false; 2],
            is_verified: false,
            pinged_at: None,
            load: Reported::default(),
            answers: Pacer::default(),
            used_at: Instant::ORIGIN,
            timer: None,
            rtt: RttEstimator::default(),
            black_hole: BlackHoleDetector::default(),
            flight: Flight::new(),
            timeouts: 0,
            backoff: 0,
            timed_out: (Instant::ORIGIN, 0),
            starved_since: None,
        }
    }

    /// Returns whether the path needs no [`Estimate`] any more.
    pub(super) fn is_established(&self) -> bool {
        self.is_verified && self.rtt.smoothed > 0
    }

    pub(super) fn estimate(&mut self, estimate: Estimate) {
        self.is_verified = estimate.is_verified;
        self.rtt.initial_timeout = micros(estimate.timeout);
        self.rtt.min = self.rtt.min.or(estimate.rtt.map(micros));
    }

    /// Returns whether nothing waits or is in flight.
    pub(super) fn is_empty(&self) -> bool {
        self.flight.len() + self.queue.len() == 0
    }

    pub(super) fn is_silent(&self) -> bool {
        self.timeouts >= SILENT
    }

    pub(super) fn is_unreachable(&self) -> bool {
        self.timeouts >= UNREACHABLE
    }

    /// Returns the bytes that may be in flight.
    fn limit(&self, now: Instant, is_bulk: bool) -> u64 {
        let Window { datagram, size, acked_at, .. } = self.window;
        if self.is_silent() {
            // One fragment exceeds this.
            datagram / 2
        } else if self.timeouts > 0 || !self.is_verified {
            // Two fragments exceed this.
            datagram * 3 / 2
        } else if between(acked_at, now) > IDLE + self.rtt.smoothed {
            size.min(if is_bulk { RESTART } else { INITIAL } * datagram)
        } else {
            size
        }
    }

    /// Returns whether a packet may leave now. A small one has room beside a full window of fragments.
    pub(super) fn admits(&mut self, now: Instant, is_bulk: bool) -> bool {
        let Window { datagram, size, in_flight, .. } = self.window;
        let spare = if is_bulk || self.is_silent() { 0 } else { datagram };
        let has_room = in_flight < self.limit(now, is_bulk) + spare;
        if !has_room && in_flight >= size {
            self.window.on_limited();
        }
        has_room && (self.is_verified || self.flight.len() < MAX_UNVERIFIED)
    }

    /// Counts `bytes` that the peer has asked for against its `rate`. Returns whether it may have them.
    pub(super) fn admit_answer(&mut self, now: Instant, bytes: u64, rate: u32) -> bool {
        let is_loaded = self.queue.bytes > MAX_ANSWERS + ANSWER_WINDOWS * self.window.size;
        !is_loaded && self.answers.admit(now, bytes, rate.into(), ANSWER_BURST)
    }

    /// Returns how ill the peer is suited for a duty.
    pub(super) fn cost(&self, now: Instant, uplink: &Uplink) -> Cost {
        let Window { datagram, in_flight, queueing_delay, acked_at, .. } = self.window;
        let (limit, bytes) = (self.limit(now, true).max(datagram), in_flight + self.queue.bytes);
        let here = bytes.saturating_sub(limit) * self.rtt.conservative() / limit;
        let latest = self.rtt.latest_queueing_delay();
        let downlink = queueing_delay.max(latest).saturating_sub(uplink.window.queueing_delay);
        let downlink = if between(acked_at, now) < RECENT { downlink } else { 0 };
        // All senders hear the same backlog, and at its full weight they would all turn to the same other peer.
        let delay = here + downlink + self.load.backlog(now) / 4;
        let may_retry = self.is_empty() && between(self.timed_out.0, now) >= AVOIDED_FOR;
        Cost {
            is_silent: self.is_silent() && !may_retry,
            is_behind: self.load.is_behind(now),
            delay: delay / LONG_DELAY,
            is_full: bytes >= limit,
        }
    }

    /// Returns until when the peer reports more backlog than it needs to keep its link busy.
    pub(super) fn overloaded_until(&self) -> Instant {
        self.load.overloaded_until(TOLERATED_BACKLOG + 2 * self.rtt.min.unwrap_or(0).min(SECOND))
    }

    /// Counts a packet that leaves.
    pub(super) fn on_sent(
        &mut self,
        now: Instant,
        packet: Packet<T>,
        uplink: &mut Uplink,
    ) -> Place {
        let number = uplink.on_sent(now, packet.bytes());
        self.window.on_sent(packet.bytes());
        self.flight.push(Sent { packet, number, at: now })
    }

    /// Takes a packet out of flight.
    pub(super) fn remove(&mut self, place: Place, uplink: &mut Uplink) -> Option<Sent<T>> {
        let sent = self.flight.remove(place)?;
        self.window.in_flight -= sent.packet.bytes();
        uplink.window.in_flight -= sent.packet.bytes();
        Some(sent)
    }

    /// Notes that the peer is alive.
    pub(super) fn on_heard(&mut self) {
        self.timeouts = 0;
    }

    /// Returns whether to ping the peer now, so that it proves its address. A single small message is worth no ping.
    pub(super) fn needs_ping(&mut self, now: Instant) -> bool {
        let is_burst = self.flight.len() + self.queue.len() > 1 || self.queue.peek(true).is_some();
        let is_due = |at| between(at, now) > self.rtt.initial_timeout << self.timeouts.min(8);
        let needs_ping = !self.is_verified && is_burst && self.pinged_at.is_none_or(is_due);
        if needs_ping {
            self.pinged_at = Some(now);
        }
        needs_ping
    }

    /// Notes an RTT that no retransmission makes ambiguous.
    pub(super) fn on_rtt(&mut self, rtt: Micros) {
        self.rtt.update(rtt);
        self.backoff = 0;
    }

    /// Grows or shrinks both windows by the ack of a packet and the latest RTT. Returns the part of that RTT which has
    /// turned out to be no queue of this member, if any.
    pub(super) fn on_ack(
        &mut self,
        now: Instant,
        &Sent { ref packet, number, .. }: &Sent<T>,
        uplink: &mut Uplink,
    ) -> Option<Micros> {
        self.black_hole.on_ack(packet.bytes());
        let (rtt, shared) = (self.rtt.latest, uplink.window.queueing_delay);
        if rtt == 0 {
            return None;
        }
        // The first packet for a peer has waited in the uplink like all others.
        let min_rtt = *self.rtt.min.get_or_insert(rtt - shared.min(rtt / 2));
        let sample = Sample {
            now,
            number,
            next_number: uplink.next_number,
            bytes: packet.bytes(),
            rtt,
            queueing_delay: rtt.saturating_sub(min_rtt),
            competes: uplink.competes(now),
        };
        self.window.on_ack(&sample, TARGET);
        self.watch_starvation(now, uplink);
        uplink.on_ack(&sample).then_some(sample.queueing_delay)
    }

    /// Takes a queue that stays beside the smallest window for a longer route, or for the work of others.
    fn watch_starvation(&mut self, now: Instant, uplink: &Uplink) {
        let is_least = |window: &Window| window.size <= 2 * MINIMUM * window.datagram;
        let delay = self.window.queueing_delay;
        let is_own = !is_least(&uplink.window) && delay < uplink.window.queueing_delay + LONG_DELAY;
        if !is_least(&self.window) || delay < LONG_DELAY || is_own {
            self.starved_since = None;
        } else if between(*self.starved_since.get_or_insert(now), now) > REBASE_AFTER {
            self.rtt.raise_min(delay / 2);
            (self.starved_since, self.window.queueing_delay) = (None, 0);
        }
    }

    /// Returns when the oldest packet in flight is lost.
    pub(super) fn loss_time(&self, uplink: &Uplink) -> Option<Instant> {
        let (_, &Sent { packet: Packet { is_bulk, .. }, number, at }) = self.flight.oldest()?;
        if self.window.largest_acked > number {
            return Some(after(at, self.rtt.loss_delay()));
        }
        // While acks for earlier packets arrive, this one may stand in a queue that moves.
        let moved = [&self.window, &uplink.window]
            .map(|window| if window.largest_acked < number { window.acked_at } else { at });
        let is_cold = between(self.window.acked_at, at) > COLD && self.timeouts == 0;
        let timeout = self.rtt.probe_timeout() * if is_bulk { 3 } else { 2 } / 2;
        // A few timeouts in a row are common under heavy loss, and a small packet is cheap to repeat.
        let doublings = self.backoff.saturating_sub(if is_bulk { SILENT } else { 2 * SILENT });
        let backed_off = (timeout << doublings.min(8)).min(MAX_BACKOFF);
        let wait = timeout.max(backed_off) + if is_bulk && is_cold { COLD_START } else { 0 };
        Some(after(at.max(moved[0]).max(moved[1]), wait))
    }

    /// Declares the oldest packet in flight lost.
    pub(super) fn lose(&mut self, now: Instant, uplink: &mut Uplink) -> Option<(Packet<T>, Loss)> {
        let Sent { packet, number, at } = self.remove(self.flight.oldest()?.0, uplink)?;
        if packet.bytes() > self.window.datagram / 2 {
            self.black_hole.on_large_loss(packet.bytes());
        }
        if self.window.acked_at > at {
            self.window.on_loss();
            uplink.window.on_loss();
            return Some((packet, Loss::Dropped));
        }
        if number >= self.timed_out.1 {
            self.timed_out = (now, uplink.next_number);
            self.timeouts = self.timeouts.saturating_add(1);
            self.backoff = self.backoff.saturating_add(1);
        }
        Some((packet, Loss::Timeout))
    }

    pub(super) fn postpone(&mut self, pause: Micros) {
        self.flight.postpone(pause);
        self.timer = self.timer.map(|at| after(at, pause));
    }
}
