//! Congestion control for the downloads from one member.

use core::mem;
use core::time::Duration;

use super::{FIRST_PART, MAX_PIECES};
use crate::id::ShortIds;
use crate::keys::message::Piece;
use crate::util::backoff::Backoff;
use crate::util::rng::Rng;
use crate::{Config, Instant, NodeId};

/// Size below which parts on a stream do not shrink, and the greatest factor from one part to the next.
pub(super) const MIN_PART: usize = 8 << 10;
const MAX_GROWTH: usize = 16;

/// Number of parts that fit into `requests.timeout`. The margin is for other members that begin to share the link.
const PARTS_PER_TIMEOUT: u32 = 5;

/// The smallest congestion window for datagrams, and its growth per RTT.
const MIN_WINDOW: usize = 2 << 10;

const MAX_DOUBLINGS: u8 = 6;

/// A request in flight.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) keys: ShortIds,
    /// The requested range of the value. For whole values, `len` is their sum.
    pub(super) offset: usize,
    pub(super) len: usize,
    pub(super) sent_at: Instant,
    /// The timeout of a request by datagram. The transport times those on streams.
    pub(super) deadline: Option<Instant>,
    /// Number of bytes that have arrived, and the length of the longest piece.
    pub(super) received: usize,
    pub(super) longest: usize,
    /// Whether the member had no upload slot.
    pub(super) is_refused: bool,
}

impl Request {
    /// Counts a piece. Returns the offset at which the member stops sending.
    pub(super) fn on_piece(&mut self, now: Instant, piece: &Piece<'_>) -> usize {
        let len = piece.bytes.len();
        self.is_refused = len == 0;
        self.received += len;
        self.longest = self.longest.max(len);
        self.len = self.len.min(piece.record.value.len().saturating_sub(self.offset));
        let end = self.offset + self.len.min(self.longest * usize::from(MAX_PIECES));
        if piece.at.first as usize + len >= end
            && let Some(deadline) = &mut self.deadline
        {
            // The last piece has arrived, so missing pieces are lost or reordered. Wait only briefly for them.
            *deadline = (*deadline).min(now + now.saturating_duration_since(self.sent_at) / 2);
        }
        end
    }
}

/// The recent requests to a member. After each time slice, its downloads try other members, which may be faster.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TimeSlice {
    elapsed: Duration,
    received: usize,
}

impl TimeSlice {
    /// Counts a finished request. If that ends the slice, returns the number of bytes received in it.
    pub(super) fn add(
        &mut self,
        now: Instant,
        config: &Config,
        request: &Request,
    ) -> Option<usize> {
        self.elapsed += now.saturating_duration_since(request.sent_at);
        self.received += request.received;
        (self.elapsed >= config.requests.timeout / 2).then(|| mem::take(self).received)
    }
}

/// A member that offers values. At most one request to it is in flight.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub(super) id: NodeId,
    pub(super) request: Option<Request>,
    /// The earliest time of the next request.
    pub(super) ready_at: Instant,
    pub(super) slice: TimeSlice,
    /// Number of requests in a row that failed or were refused.
    pub(super) failures: u8,
    /// Bytes per request on a stream.
    pub(super) part: usize,
    /// Bytes per request by datagram: the congestion window.
    pub(super) window: usize,
    /// The retransmission timeout for datagrams.
    pub(super) timeout: Duration,
}

impl Peer {
    pub(super) fn new(id: NodeId, now: Instant, config: &Config) -> Self {
        Self {
            id,
            request: None,
            ready_at: now,
            slice: TimeSlice::default(),
            failures: 0,
            part: FIRST_PART,
            window: 2 * MIN_WINDOW,
            timeout: 2 * config.detector.probe_timeout,
        }
    }

    /// Sizes the next part, given the time that a reply of `bytes` took.
    pub(super) fn on_reply(&mut self, config: &Config, bytes: usize, elapsed: Duration) {
        let target = config.requests.timeout / PARTS_PER_TIMEOUT;
        let fitting = (bytes as u64).saturating_mul(target.as_micros() as u64)
            / (elapsed.as_micros() as u64).max(1);
        let limit = bytes.saturating_mul(MAX_GROWTH).min(config.requests.max_frame);
        // A small, timely reply measures latency and not bandwidth, so it must not shrink the part.
        let floor = if elapsed < target { self.part } else { MIN_PART };
        self.part = (fitting.min(limit as u64) as usize).max(floor);
    }

    /// Adapts the congestion window (AIMD) and the timeout after a part by datagram. A long queue counts as a loss.
    pub(super) fn on_datagrams(&mut self, config: &Config, has_loss: bool, elapsed: Duration) {
        let timeout = (elapsed * 3 / 2).max(self.timeout * 3 / 4);
        self.timeout = timeout.min(config.requests.timeout / 2).max(config.detector.probe_timeout);
        let is_congested = has_loss || elapsed > config.requests.timeout / PARTS_PER_TIMEOUT;
        let window = if is_congested { self.window / 2 } else { self.window + MIN_WINDOW };
        self.window = window.min(config.datagram_budget * usize::from(MAX_PIECES)).max(MIN_WINDOW);
    }

    pub(super) fn back_off(&mut self, now: Instant, config: &Config, rng: &mut Rng) {
        let backoff = Backoff::new(self.failures.min(MAX_DOUBLINGS));
        self.ready_at = now + backoff.jittered_delay(config.rumors.interval, rng);
        self.failures = self.failures.saturating_add(1);
        self.part = self.part.min(FIRST_PART);
    }
}
