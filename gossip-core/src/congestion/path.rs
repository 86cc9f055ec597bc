//! The path to one peer: its congestion window, its RTT, and the detection of losses.
//!
//! A packet is lost once a later one is acknowledged and it has had its RTT (RACK, RFC 8985), or after a probe timeout.

use alloc::collections::VecDeque;

use super::load::{Cost, Reported};
use super::queue::Queue;
use super::uplink::{LONG_DELAY, Uplink};
use super::window::{INITIAL, MINIMUM, Sample, Window};
use super::{Estimate, Loss, MILLISECOND, Micros, Pacer, Packet, SECOND, after, between, micros};
use crate::Instant;

/// The queueing delay at which a peer's window aims. It exceeds that of the uplink, which each path includes.
const TARGET: Micros = 20 * MILLISECOND;

/// The shortest timeout, and the longest to which backoff raises one.
const MIN_TIMEOUT: Micros = 10 * MILLISECOND;
const MAX_BACKOFF: Micros = SECOND;

/// Time for which a peer may delay an ack.
const MAX_ACK_DELAY: Micros = 2 * MILLISECOND;

/// Extra timeout for the first fragments of a burst: other senders may have filled the peer's queue in the same moment.
const COLD_START: Micros = 300 * MILLISECOND;

/// Time without an ack after which a peer gets the initial window again.
const IDLE: Micros = SECOND;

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

/// Number of large packets that a responsive peer must miss in a row until its path MTU is to blame.
const BLACK_HOLE: u8 = 16;

/// A packet in flight.
#[derive(Clone, Debug)]
struct Sent<T> {
    number: u64,
    at: Instant,
    /// `None` once it is acknowledged, while earlier ones are not.
    packet: Option<Packet<T>>,
}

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
    pub(super) answers: Pacer,
    /// When a packet was last pushed or requested.
    pub(super) used_at: Instant,
    /// When its loss detection timer fires. That may be before anything is due.
    pub(super) timer: Option<Instant>,
    /// The first one is in flight. It has the place `first`, and places count on from there.
    sent: VecDeque<Sent<T>>,
    first: u32,
    min_rtt: Option<Micros>,
    latest_rtt: Micros,
    /// Zero until the first sample.
    smoothed_rtt: Micros,
    rtt_variation: Micros,
    /// The host's timeout, which counts until then.
    initial_timeout: Micros,
    /// Timeouts since the peer was last heard, and since the last RTT sample (Karn's algorithm).
    timeouts: u8,
    backoff: u8,
    /// When the last timeout was, and the first packet that left after it. Those before it share that timeout.
    timed_out: (Instant, u64),
    /// Since when the smallest window has met a long queue.
    starved_since: Option<Instant>,
    /// Large packets lost in a row with a request before each, and whether there was one since the last.
    large_losses: u8,
    has_asked: bool,
    /// The size of the largest of them. Only the ack of one as large ends the row.
    lost_bytes: u32,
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
            sent: VecDeque::new(),
            first: 0,
            min_rtt: None,
            latest_rtt: 0,
            smoothed_rtt: 0,
            rtt_variation: 0,
            initial_timeout: 0,
            timeouts: 0,
            backoff: 0,
            timed_out: (Instant::ORIGIN, 0),
            starved_since: None,
            large_losses: 0,
            has_asked: false,
            lost_bytes: 0,
        }
    }

    /// Returns whether the path needs no [`Estimate`] any more.
    pub(super) fn is_established(&self) -> bool {
        self.is_verified && self.smoothed_rtt > 0
    }

    pub(super) fn estimate(&mut self, estimate: Estimate) {
        (self.initial_timeout, self.is_verified) = (micros(estimate.timeout), estimate.is_verified);
        self.min_rtt = self.min_rtt.or(estimate.rtt.map(micros));
    }

    /// Returns whether nothing waits or is in flight.
    pub(super) fn is_empty(&self) -> bool {
        self.sent.is_empty() && self.queue.len() == 0
    }

    pub(super) fn is_silent(&self) -> bool {
        self.timeouts >= SILENT
    }

    pub(super) fn is_unreachable(&self) -> bool {
        self.timeouts >= UNREACHABLE
    }

    /// Returns the bytes that may be in flight.
    fn limit(&self, now: Instant) -> u64 {
        let Window { datagram, size, acked_at, .. } = self.window;
        if self.is_silent() {
            1
        } else if self.timeouts > 0 || !self.is_verified {
            // Two fragments exceed this.
            datagram * 3 / 2
        } else if between(acked_at, now) > IDLE + self.smoothed_rtt {
            size.min(INITIAL * datagram)
        } else {
            size
        }
    }

    /// Returns whether a packet may leave now. A small one has room beside a full window of fragments.
    pub(super) fn admits(&mut self, now: Instant, is_bulk: bool) -> bool {
        let Window { datagram, size, in_flight, .. } = self.window;
        let spare = if is_bulk || self.is_silent() { 0 } else { datagram };
        let has_room = in_flight < self.limit(now) + spare;
        if !has_room && in_flight >= size {
            self.window.on_limited();
        }
        has_room && (self.is_verified || self.sent.len() < MAX_UNVERIFIED)
    }

    /// Returns how ill the peer is suited for a duty.
    pub(super) fn cost(&self, now: Instant, uplink: &Uplink) -> Cost {
        let Window { datagram, in_flight, queueing_delay, acked_at, .. } = self.window;
        let (limit, bytes) = (self.limit(now).max(datagram), in_flight + self.queue.bytes);
        let rtt = if self.smoothed_rtt > 0 { self.smoothed_rtt } else { self.initial_timeout };
        let here = bytes.saturating_sub(limit) * rtt / limit;
        let latest = self.latest_rtt.saturating_sub(self.min_rtt.unwrap_or(0));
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
        self.load.overloaded_until(TOLERATED_BACKLOG + 2 * self.min_rtt.unwrap_or(0).min(SECOND))
    }

    /// Counts a packet that leaves. Returns its place.
    pub(super) fn on_sent(&mut self, now: Instant, packet: Packet<T>, uplink: &mut Uplink) -> u32 {
        let number = uplink.on_sent(now, packet.bytes());
        self.window.on_sent(packet.bytes());
        self.sent.push_back(Sent { number, at: now, packet: Some(packet) });
        self.first.wrapping_add(self.sent.len() as u32 - 1)
    }

    /// Takes a packet out of flight. Returns it with its number, and when it left.
    pub(super) fn remove(
        &mut self,
        place: u32,
        uplink: &mut Uplink,
    ) -> Option<(Packet<T>, u64, Instant)> {
        let sent = self.sent.get_mut(place.wrapping_sub(self.first) as usize)?;
        let (packet, number, at) = (sent.packet.take()?, sent.number, sent.at);
        self.window.in_flight -= packet.bytes();
        uplink.window.in_flight -= packet.bytes();
        while self.sent.front().is_some_and(|sent| sent.packet.is_none()) {
            self.sent.pop_front();
            self.first = self.first.wrapping_add(1);
        }
        Some((packet, number, at))
    }

    /// Notes that the peer is alive.
    pub(super) fn on_heard(&mut self) {
        self.timeouts = 0;
    }

    /// Notes that the peer asks for messages.
    pub(super) fn on_request(&mut self) {
        self.has_asked = true;
    }

    /// Returns whether to ping the peer now, so that it proves its address. A single small message is worth no ping.
    pub(super) fn needs_ping(&mut self, now: Instant) -> bool {
        let is_burst = self.sent.len() + self.queue.len() > 1 || self.queue.peek(true).is_some();
        let is_due = |at| between(at, now) > self.initial_timeout << self.timeouts.min(8);
        let needs_ping = !self.is_verified && is_burst && self.pinged_at.is_none_or(is_due);
        if needs_ping {
            self.pinged_at = Some(now);
        }
        needs_ping
    }

    /// Notes an RTT that no retransmission makes ambiguous.
    pub(super) fn on_rtt(&mut self, rtt: Micros) {
        let rtt = rtt.max(1);
        // A sample far below the mean shows that the mean has measured a pause.
        if self.smoothed_rtt == 0 || self.smoothed_rtt > 16 * rtt.max(MIN_TIMEOUT) {
            (self.smoothed_rtt, self.rtt_variation) = (rtt, rtt / 4);
        }
        self.rtt_variation = (3 * self.rtt_variation + self.smoothed_rtt.abs_diff(rtt)) / 4;
        self.smoothed_rtt = (7 * self.smoothed_rtt + rtt) / 8;
        (self.latest_rtt, self.backoff) = (rtt, 0);
        self.min_rtt = self.min_rtt.map(|least| least.min(rtt));
    }

    /// Grows or shrinks both windows by the ack of a packet and the latest RTT. Returns the part of that RTT which has
    /// turned out to be no queue of this member, if any.
    pub(super) fn on_ack(
        &mut self,
        now: Instant,
        (packet, number): (&Packet<T>, u64),
        uplink: &mut Uplink,
    ) -> Option<Micros> {
        if packet.bytes >= self.lost_bytes {
            (self.large_losses, self.lost_bytes) = (0, 0);
        }
        let (rtt, shared) = (self.latest_rtt, uplink.window.queueing_delay);
        if rtt == 0 {
            return None;
        }
        // The first packet for a peer has waited in the uplink like all others.
        let min_rtt = *self.min_rtt.get_or_insert(rtt - shared.min(rtt / 2));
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
            self.raise_min_rtt(delay / 2);
            (self.starved_since, self.window.queueing_delay) = (None, 0);
        }
    }

    pub(super) fn raise_min_rtt(&mut self, by: Micros) {
        self.min_rtt = self.min_rtt.map(|least| least + by);
    }

    /// Returns when the oldest packet in flight is lost.
    pub(super) fn loss_time(&self, uplink: &Uplink) -> Option<Instant> {
        let Sent { number, at, ref packet } = *self.sent.front()?;
        let (rtt, is_bulk) = (self.smoothed_rtt, packet.as_ref()?.is_bulk);
        let variation = 4 * self.rtt_variation;
        let timeout = match rtt {
            0 => self.initial_timeout,
            _ => (rtt + variation.max(rtt / 2)).max(MIN_TIMEOUT),
        };
        if self.window.largest_acked > number {
            return Some(after(at, timeout.min(rtt * 5 / 4 + variation + MAX_ACK_DELAY)));
        }
        // While acks for earlier packets arrive, this one may stand in a queue that moves.
        let moved = [&self.window, &uplink.window]
            .map(|window| if window.largest_acked < number { window.acked_at } else { at });
        let is_cold = between(self.window.acked_at, at) > IDLE && self.timeouts == 0;
        let timeout = if is_bulk { timeout * 3 / 2 } else { timeout };
        let backed_off = (timeout << self.backoff.saturating_sub(SILENT).min(8)).min(MAX_BACKOFF);
        let wait = timeout.max(backed_off) + if is_bulk && is_cold { COLD_START } else { 0 };
        Some(after(at.max(moved[0]).max(moved[1]), wait))
    }

    /// Declares the oldest packet in flight lost.
    pub(super) fn lose(&mut self, now: Instant, uplink: &mut Uplink) -> Option<(Packet<T>, Loss)> {
        let (packet, number, at) = self.remove(self.first, uplink)?;
        if packet.bytes() > self.window.datagram / 2 && core::mem::take(&mut self.has_asked) {
            self.lost_bytes = self.lost_bytes.max(packet.bytes);
            self.large_losses = self.large_losses.saturating_add(1);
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

    /// Returns once whether the peer is alive, and gets no large packet (RFC 8899 calls that a black hole).
    pub(super) fn take_black_hole(&mut self) -> bool {
        let is_found = self.large_losses == BLACK_HOLE;
        self.large_losses += u8::from(is_found);
        is_found
    }

    pub(super) fn postpone(&mut self, pause: Micros) {
        self.sent.iter_mut().for_each(|sent| sent.at = after(sent.at, pause));
        self.timer = self.timer.map(|at| after(at, pause));
    }
}
