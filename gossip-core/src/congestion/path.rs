//! The path to one peer: its congestion window, and the detection of losses.
//!
//! A packet is lost once a later one is acknowledged and it has had its RTT (RACK, RFC 8985), or after a probe timeout.
//!
//! Consecutive timeouts restrict the path step by step. An ack ends all of these states.
//!
//! | Timeouts | State | Effect |
//! | --- | --- | --- |
//! | 1 | | Two fragments may be in flight. |
//! | 2 | [silent](Path::is_silent) | One fragment may be in flight, and delegated packets move to other relays. |
//! | 5 | [may be unreachable](Path::may_be_unreachable) | Other members' interactive packets need an empty path. |
//! | 5, over 1 s | [unreachable](Path::is_unreachable) | The queue is emptied, and all packets need an empty path. |

use core::time::Duration;

use super::black_hole::BlackHoleDetector;
use super::load::{Cost, ReportedLoad};
use super::queue::Queue;
use super::rtt::RttEstimator;
use super::sent_packets::{Sent, SentPackets, Slot};
use super::uplink::{LONG_DELAY, PATH_TARGET_DELAY, Uplink};
use super::window::{CongestionWindow, INITIAL_WINDOW, MINIMUM_WINDOW, Sample};
use super::{
    Estimate, Loss, MILLISECOND, Micros, Pacer, Packet, PacketId, SECOND, after, micros,
    micros_between,
};
use crate::Instant;
use crate::util::backoff::Backoff;
use crate::util::hash::HashKey;

/// The longest timeout that backoff leads to, unless the minimum RTO is long. With more, a path recovers later from an
/// outage. With less, retransmissions add more load to a full link.
const MAX_BACKOFF: Micros = SECOND;

/// Extra timeout for the first fragments of a burst: other senders may have filled the peer's queue in the same moment.
/// With less, fragments that are only queued are retransmitted. With more, a real loss stalls the payload for longer.
const COLD_START_GRACE: Micros = 300 * MILLISECOND;

/// Time without an ack after which a burst is a cold start. With less, a steady sender also waits longer for lost
/// fragments.
const COLD_AFTER: Micros = SECOND;

/// Time beyond an RTT without an ack after which a peer gets the initial window again (RFC 5681). The peer may have
/// crashed, and all senders may begin at once. With less, short pauses cost throughput.
const RESTART_AFTER: Micros = 200 * MILLISECOND;

/// Number of fragments in that window. Ten from each sender overflow a slow downlink, and are wasted on a crashed peer.
/// With fewer, a short payload takes another RTT.
const RESTART_WINDOW: u64 = 6;

/// Number of consecutive timeouts after which a peer is silent. With fewer, each lost ack reassigns a group, which then
/// gets duplicates. With more, the group of a crashed relay waits longer.
const SILENT_TIMEOUTS: u8 = 2;

/// Number of consecutive timeouts after which a peer may be unreachable. With fewer, heavy loss drops packets for live
/// peers. With more, streams pause for longer after a crash.
const UNREACHABLE_TIMEOUTS: u8 = 5;

/// Minimum silence before a peer is unreachable. With a short RTT, five timeouts pass while a burst is still queued on
/// the link. Dropping the queue then would let publishers escape backpressure, and their messages would expire.
const UNREACHABLE_AFTER: Micros = SECOND;

/// Time after its last timeout for which a silent peer is avoided as a relay. It then gets one packet at a time. With
/// less, a crashed peer delays more messages. With more, a recovered peer stays unused.
const SILENT_HOLD_DOWN: Micros = 3 * SECOND;

/// Time after its last ack for which a peer counts as in use, and its queueing delay adds to its cost. An avoided peer
/// sends no acks, so with more it stays avoided for longer. With less, a slow peer is soon tried again.
pub(super) const LOAD_LIFETIME: Micros = 10 * SECOND;

/// A peer's backlog, beyond two RTTs, that does not count as an overload. With less, relays run idle before the
/// publisher's next packets arrive. With more, messages spend longer in their queues.
const TOLERATED_BACKLOG: Micros = 250 * MILLISECOND;

/// Number of packets in flight to a peer that has not proven its address. With more, a false address draws more traffic
/// to its victim. With fewer, a burst waits for a ping sooner.
const MAX_UNVERIFIED: usize = 5;

/// Time for which a queueing delay must persist at the minimum window until it counts as part of the minimum RTT. With
/// less, a real queue passes for a longer route. With more, the path starves for longer after its route has changed.
const RAISE_MIN_RTT_AFTER: Micros = 5 * SECOND;

/// Bytes, and further windows, that may be queued for a peer before its requests are refused. With less, the second
/// response of a fetch finds the queue full during slow start, and the peer waits for a timeout. With more, one
/// requester takes more of the sender's capacity.
const MAX_RESPONSE_BACKLOG: u64 = 96 << 10;
const RESPONSE_WINDOWS: u64 = 8;

/// Time, beyond an RTT for each of these windows, for which one response is sent. On a congested path, repair then
/// pauses until the peer requests more. With more, the peer also fetches the rest elsewhere, and the duplicates keep
/// the link full.
const MAX_RESPONSE_TIME: Micros = SECOND;

/// The burst of the rate limit on responses. With less, a peer catches up more slowly after an outage. With more, one
/// requester can take more of the uplink at once.
const RESPONSE_BURST: Duration = Duration::from_secs(2);

/// Maximum number of times that a timeout doubles.
const MAX_DOUBLINGS: u8 = 8;

/// The priorities with which a path is in the sender's ready queue. Entries with any other priority are stale.
#[derive(Clone, Debug, Default)]
pub(super) struct Scheduled {
    interactive: Option<Instant>,
    bulk: Option<Instant>,
}

impl Scheduled {
    pub(super) fn get_mut(&mut self, is_bulk: bool) -> &mut Option<Instant> {
        if is_bulk { &mut self.bulk } else { &mut self.interactive }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Path<T> {
    pub(super) window: CongestionWindow,
    pub(super) queue: Queue<T>,
    pub(super) scheduled: Scheduled,
    /// The sequence number of the last own interactive message that was queued here.
    pub(super) last_own: u32,
    /// When such messages began to queue here, and the bytes that all peers had acknowledged by then.
    pub(super) queued_since: Instant,
    pub(super) acked_before_queue: u64,
    pub(super) is_verified: bool,
    pinged_at: Option<Instant>,
    pub(super) load: ReportedLoad,
    /// The rate limit on responses to its requests.
    response_pacer: Pacer,
    /// When the current response was queued, and when its first packet left.
    response_queued: Instant,
    response_began: Instant,
    /// When a packet was last pushed or requested.
    pub(super) used_at: Instant,
    /// When its loss detection timer fires. That may be before anything is due.
    pub(super) timer: Option<Instant>,
    pub(super) rtt: RttEstimator,
    pub(super) black_hole: BlackHoleDetector,
    sent_packets: SentPackets<T>,
    /// Timeouts since the peer was last heard, and since the last RTT sample (Karn's algorithm).
    timeouts: u8,
    backoff: u8,
    last_timeout_at: Instant,
    /// When the packet of the first of these timeouts left.
    unanswered_since: Instant,
    /// The first packet sent after the last timeout. Losing an earlier packet is not a new timeout.
    first_after_timeout: u64,
    /// The last packet that timed out, and when it had left.
    pub(super) last_lost: Option<(PacketId, Instant)>,
    /// Since when the queueing delay has been long despite the minimum window.
    starved_since: Option<Instant>,
}

impl<T: Copy> Path<T> {
    pub(super) fn new(datagram_size: u64) -> Self {
        Self {
            window: CongestionWindow::new(datagram_size),
            queue: Queue::new(),
            scheduled: Scheduled::default(),
            last_own: 0,
            queued_since: Instant::ORIGIN,
            acked_before_queue: 0,
            last_lost: None,
            response_queued: Instant::ORIGIN,
            response_began: Instant::ORIGIN,
            is_verified: false,
            pinged_at: None,
            load: ReportedLoad::default(),
            response_pacer: Pacer::default(),
            used_at: Instant::ORIGIN,
            timer: None,
            rtt: RttEstimator::default(),
            black_hole: BlackHoleDetector::default(),
            sent_packets: SentPackets::new(),
            timeouts: 0,
            backoff: 0,
            last_timeout_at: Instant::ORIGIN,
            unanswered_since: Instant::ORIGIN,
            first_after_timeout: 0,
            starved_since: None,
        }
    }

    /// Returns whether the path needs no [`Estimate`] any more.
    pub(super) fn is_established(&self) -> bool {
        self.is_verified && self.rtt.smoothed() > 0
    }

    pub(super) fn set_estimate(&mut self, estimate: Estimate) {
        self.is_verified = estimate.is_verified;
        self.rtt.initial_timeout = micros(estimate.timeout);
        self.rtt.min = self.rtt.min.or(estimate.rtt.map(micros));
    }

    /// Returns whether nothing waits or is in flight.
    pub(super) fn is_empty(&self) -> bool {
        self.sent_packets.len() + self.queue.len() == 0
    }

    /// Returns whether the path is empty, and has no rate limit to enforce and no sign of a fault to remember.
    pub(super) fn is_disposable(&self, now: Instant) -> bool {
        let is_healthy = self.timeouts == 0 && !self.black_hole.is_suspected();
        self.is_empty() && is_healthy && self.response_pacer.ready_at(Duration::ZERO) <= now
    }

    pub(super) fn is_silent(&self) -> bool {
        self.timeouts >= SILENT_TIMEOUTS
    }

    pub(super) fn may_be_unreachable(&self) -> bool {
        self.timeouts >= UNREACHABLE_TIMEOUTS
    }

    pub(super) fn is_unreachable(&self) -> bool {
        self.may_be_unreachable()
            && micros_between(self.unanswered_since, self.last_timeout_at) >= UNREACHABLE_AFTER
    }

    /// Returns the bytes that may be in flight.
    fn in_flight_limit(&self, now: Instant, is_bulk: bool) -> u64 {
        let CongestionWindow { datagram_size, size, acked_at, .. } = self.window;
        if self.is_silent() {
            // One fragment exceeds this.
            datagram_size / 2
        } else if self.timeouts > 0 || !self.is_verified {
            // Two fragments exceed this.
            datagram_size * 3 / 2
        } else if micros_between(acked_at, now) > RESTART_AFTER + self.rtt.smoothed() {
            size.min(if is_bulk { RESTART_WINDOW } else { INITIAL_WINDOW } * datagram_size)
        } else {
            size
        }
    }

    /// Returns whether a packet may leave now. An interactive one has room alongside a full window of bulk packets.
    pub(super) fn can_send(&mut self, now: Instant, is_bulk: bool) -> bool {
        let CongestionWindow { datagram_size, size, in_flight, .. } = self.window;
        let headroom = if is_bulk || self.is_silent() { 0 } else { datagram_size };
        let has_room = in_flight < self.in_flight_limit(now, is_bulk) + headroom;
        // If a lower limit has stopped the packet, the window is not full, and must not grow.
        if !has_room && in_flight >= size {
            self.window.on_limited();
        }
        has_room && (self.is_verified || self.sent_packets.len() < MAX_UNVERIFIED)
    }

    /// Charges requested `bytes` to the peer's `rate`. Returns whether they may be sent.
    pub(super) fn admit_response(&mut self, now: Instant, bytes: u64, rate: u32) -> bool {
        let is_loaded =
            self.queue.bytes > MAX_RESPONSE_BACKLOG + RESPONSE_WINDOWS * self.window.size;
        !is_loaded && self.response_pacer.admit(now, bytes, rate.into(), RESPONSE_BURST)
    }

    /// Returns whether to drop a dequeued packet because its response has taken too long. The peer may have turned
    /// elsewhere.
    pub(super) fn cuts_off_response(&mut self, now: Instant, packet: &Packet<T>) -> bool {
        if !packet.is_repair || packet.tries > 0 {
            return false;
        }
        // The packets of one response were queued at the same time.
        if core::mem::replace(&mut self.response_queued, packet.since) != packet.since {
            self.response_began = now;
        }
        let limit =
            MAX_RESPONSE_TIME + RESPONSE_WINDOWS * self.rtt.min.unwrap_or(0).min(SECOND / 4);
        micros_between(self.response_began, now) > limit
    }

    /// Returns the cost of delegating to the peer. Its delay adds up three queues: this path's, the peer's downlink,
    /// and the backlog that the peer reports.
    pub(super) fn cost(&self, now: Instant, uplink: &Uplink) -> Cost {
        let CongestionWindow { datagram_size, in_flight, queueing_delay, acked_at, .. } =
            self.window;
        let limit = self.in_flight_limit(now, true).max(datagram_size);
        let bytes = in_flight + self.queue.bytes;
        let local = bytes.saturating_sub(limit) * self.rtt.conservative() / limit;
        let latest = self.rtt.latest_queueing_delay();
        let downlink = queueing_delay.max(latest).saturating_sub(uplink.window.queueing_delay);
        let downlink = if micros_between(acked_at, now) < LOAD_LIFETIME { downlink } else { 0 };
        let delay = local + downlink + self.load.backlog(now);
        // Requiring an empty path limits the retry to one packet, instead of a whole burst.
        let may_retry =
            self.is_empty() && micros_between(self.last_timeout_at, now) >= SILENT_HOLD_DOWN;
        Cost {
            is_silent: self.is_silent() && !may_retry,
            is_lagging: self.load.is_lagging(now),
            delay: delay / LONG_DELAY,
            is_full: bytes >= limit,
        }
    }

    /// Returns until when the peer is lagging, or reports more backlog than it needs to keep its link busy.
    pub(super) fn overloaded_until(&self) -> Instant {
        self.load.overloaded_until(TOLERATED_BACKLOG + 2 * self.rtt.min.unwrap_or(0).min(SECOND))
    }

    /// Counts a packet that leaves.
    pub(super) fn on_sent(&mut self, now: Instant, packet: Packet<T>, uplink: &mut Uplink) -> Slot {
        let number = uplink.on_sent(now, packet.bytes());
        self.window.on_sent(packet.bytes());
        self.sent_packets.push(Sent { packet, number, at: now })
    }

    /// Removes a packet from those in flight.
    pub(super) fn remove(&mut self, slot: Slot, uplink: &mut Uplink) -> Option<Sent<T>> {
        let sent = self.sent_packets.remove(slot)?;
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
        let is_burst =
            self.sent_packets.len() + self.queue.len() > 1 || self.queue.peek(true).is_some();
        let is_due =
            |at| micros_between(at, now) > backed_off(self.rtt.initial_timeout, self.timeouts);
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

    /// Updates both windows with the ack of a packet and the latest RTT. Returns the part of that RTT which a probe has
    /// shown not to be this member's own queueing, if any.
    pub(super) fn on_ack(
        &mut self,
        now: Instant,
        &Sent { ref packet, number, .. }: &Sent<T>,
        uplink: &mut Uplink,
    ) -> Option<Micros> {
        self.black_hole.on_ack(packet.bytes);
        let rtt = self.rtt.latest;
        // The delay of a single peer may be its own, and would make a healthy path look congested.
        let shared = uplink.latest_delay.min(uplink.other_delay).max(uplink.window.queueing_delay);
        // All acks so far were ambiguous, so there is no RTT sample yet.
        if rtt == 0 {
            return None;
        }
        // The first packet for a peer has waited in the uplink like those before it. A round's least delay alone would
        // miss a queue that is growing, and each new path would then hide that queue from the window.
        let min_rtt = *self.rtt.min.get_or_insert(rtt - shared.min(rtt / 2));
        let sample = Sample {
            now,
            number,
            next_number: uplink.next_number,
            bytes: packet.bytes(),
            rtt,
            queueing_delay: rtt.saturating_sub(min_rtt),
            is_competing: uplink.is_competing(now),
        };
        let is_other_peer = self.window.acked_at != uplink.window.acked_at;
        if is_other_peer {
            uplink.other_delay = uplink.latest_delay;
        }
        self.window.on_ack(&sample, PATH_TARGET_DELAY);
        self.raise_min_rtt_if_starved(now, uplink);
        uplink.on_ack(&sample).then_some(sample.queueing_delay)
    }

    /// Attributes a delay that persists at the minimum window to a longer route or to cross traffic.
    fn raise_min_rtt_if_starved(&mut self, now: Instant, uplink: &Uplink) {
        let is_minimal =
            |window: &CongestionWindow| window.size <= 2 * MINIMUM_WINDOW * window.datagram_size;
        let delay = self.window.queueing_delay;
        // A smaller uplink window could still remove a delay that all paths share.
        let is_own =
            !is_minimal(&uplink.window) && delay < uplink.window.queueing_delay + LONG_DELAY;
        if !is_minimal(&self.window) || delay < LONG_DELAY || is_own {
            self.starved_since = None;
        } else if micros_between(*self.starved_since.get_or_insert(now), now) > RAISE_MIN_RTT_AFTER
        {
            self.rtt.raise_min(delay / 2);
            self.starved_since = None;
            self.window.queueing_delay = 0;
        }
    }

    /// Returns when the oldest packet in flight is lost.
    pub(super) fn loss_time(&self, uplink: &Uplink) -> Option<Instant> {
        let (_, &Sent { packet: Packet { class, tries, .. }, number, at }) =
            self.sent_packets.oldest()?;
        let is_bulk = class.is_bulk();
        let is_overtaken = self.window.largest_acked > number;
        if is_overtaken {
            return Some(after(at, self.rtt.loss_delay()));
        }
        // While acks for earlier packets arrive, this one may be in a queue that is draining.
        let [path_progress, uplink_progress] = [&self.window, &uplink.window]
            .map(|window| if window.largest_acked < number { window.acked_at } else { at });
        let is_cold = micros_between(self.window.acked_at, at) > COLD_AFTER && self.timeouts == 0;
        let rto = self.rtt.probe_timeout().max(uplink.min_rto);
        let timeout = if is_bulk { rto * 3 / 2 } else { rto };
        // A few timeouts in a row are common under heavy loss, and an interactive packet is cheap to repeat.
        let tries_without_backoff = if is_bulk { SILENT_TIMEOUTS } else { 2 * SILENT_TIMEOUTS };
        // A delegated packet moves from path to path, so each packet also has a backoff of its own.
        let doublings = self.backoff.max(tries).saturating_sub(tries_without_backoff);
        let longest = MAX_BACKOFF.max(4 * uplink.min_rto);
        let mut wait = backed_off(timeout, doublings).min(longest).max(timeout);
        // Fragments that have overflowed a queue together must not return together.
        let jitter = |range: Micros| HashKey::new(at.as_micros(), number).hash(&[]) % range.max(1);
        if is_bulk && is_cold {
            wait += COLD_START_GRACE / 2 + jitter(COLD_START_GRACE);
        } else if is_bulk && tries > 1 {
            wait += jitter(wait.min(COLD_START_GRACE));
        }
        let wait = wait.max(uplink.lateness.lasting(at));
        Some(after(at.max(path_progress).max(uplink_progress), wait))
    }

    /// Declares the oldest packet in flight lost.
    pub(super) fn declare_oldest_lost(
        &mut self,
        now: Instant,
        uplink: &mut Uplink,
    ) -> Option<(Packet<T>, Loss)> {
        let Sent { packet, number, at } = self.remove(self.sent_packets.oldest()?.0, uplink)?;
        // Only the loss of a large packet can indicate a small path MTU.
        if packet.bytes() > self.window.datagram_size / 2 {
            self.black_hole.on_large_loss(packet.bytes);
        }
        // No later packet has overtaken it, so its ack may still come and prove the timeout spurious.
        if self.window.largest_acked < number {
            self.last_lost = Some((packet.id, at));
        }
        // Only a loss amid acks counts towards the loss rate. Silence restricts the path through `timeouts` instead.
        if self.window.acked_at > at {
            self.window.on_loss();
            uplink.window.on_loss();
            return Some((packet, Loss::Dropped));
        }
        if number >= self.first_after_timeout {
            if self.timeouts == 0 {
                self.unanswered_since = at;
            }
            self.last_timeout_at = now;
            self.first_after_timeout = uplink.next_number;
            self.timeouts = self.timeouts.saturating_add(1);
            self.backoff = self.backoff.saturating_add(1);
        }
        Some((packet, Loss::Timeout))
    }

    pub(super) fn postpone(&mut self, pause: Micros) {
        self.sent_packets.postpone(pause);
        self.timer = self.timer.map(|at| after(at, pause));
    }
}

fn backed_off(timeout: Micros, doublings: u8) -> Micros {
    timeout * Micros::from(Backoff::new(doublings.min(MAX_DOUBLINGS)).factor())
}
