//! Backpressure: messages stay in a publisher's send buffer while its own packets queue, and while most of its
//! peers report an overload.

use core::time::Duration;

use smallvec::SmallVec;

use super::path::{LOAD_LIFETIME, Path};
use super::sender::Sender;
use super::window::INITIAL_WINDOW;
use super::{Load, MILLISECOND, Micros, micros, micros_between};
use crate::Instant;

/// Bytes of own small messages that may wait for one peer.
const MAX_OWN_QUEUED: u64 = 32 << 10;

/// Time for which a burst may fill it. A standing queue only adds delay, and gets a quarter.
const BURST_TIME: Micros = 10 * MILLISECOND;

/// Number of peers with a full queue that block a publisher, unless fewer are a majority.
const MAX_FULL_PEERS: usize = 3;

/// Number of consecutive fragments that take the same route, so that GSO and GRO can batch them.
const STRIPE: u64 = 16;

/// Time for which a computed backlog is cached.
const BACKLOG_REFRESH: Micros = 5 * MILLISECOND;

impl<P, T: Copy> Sender<P, T> {
    /// Returns whether a publisher may add a fragment. A few wait, so that the link never idles.
    pub(crate) fn has_room_for_bulk(&self) -> bool {
        let window = &self.uplink.window;
        self.own_queued.bulk < 4 * window.datagram_size + window.size / 4 && self.has_capacity()
    }

    /// Returns whether a publisher with some `peers` may add a small message, or a `burst` that can share datagrams.
    pub(crate) fn has_room_for_small(&self, now: Instant, peers: usize, burst: bool) -> bool {
        let limit = if burst { MAX_OWN_QUEUED / 2 } else { MAX_OWN_QUEUED };
        let is_full = |path: &Path<T>| {
            let is_standing =
                path.queue.peek(false).is_some_and(|it| micros_between(it.since, now) > BURST_TIME);
            let limit = if is_standing { limit / 4 } else { limit };
            path.queue.own.small >= limit && !path.is_silent()
        };
        let full = self.paths.iter().filter(|(_, path)| is_full(path));
        let is_blocked =
            self.own_queued.small >= limit / 4 && full.count() >= MAX_FULL_PEERS.min(peers / 2 + 1);
        !is_blocked && self.has_capacity()
    }

    /// Returns whether the queued own fragments and some more `bytes` would leave within a time, at the measured rate.
    pub(crate) fn can_send_within(&self, bytes: usize, time: Duration) -> bool {
        let window = &self.uplink.window;
        let bytes = self.own_queued.bulk + bytes as u64;
        window.largest_acked > INITIAL_WINDOW
            && bytes * window.rtt <= window.in_flight * micros(time)
            && self.has_capacity()
    }

    fn has_capacity(&self) -> bool {
        self.overloaded_until.is_none() && self.in_flight < self.capacity / 4
    }

    /// Finds the time until which most of the peers in use are overloaded.
    pub(super) fn update_overload(&mut self, now: Instant) {
        const SAMPLE: usize = 16;
        let recent = self
            .paths
            .iter()
            .filter(|(_, it)| micros_between(it.window.acked_at, now) < LOAD_LIFETIME);
        let mut ends: SmallVec<[Instant; SAMPLE]> = SmallVec::new();
        for (_, path) in recent.take(SAMPLE) {
            let end = path.overloaded_until();
            ends.insert(ends.partition_point(|other| *other > end), end);
        }
        self.overloaded_until = ends.get(ends.len() / 2).copied().filter(|end| *end > now);
    }

    /// Finds how long a new packet would wait. Peers that others have overtaken are slow themselves, and do not count.
    pub(super) fn update_backlog(&mut self, now: Instant) {
        if self.outstanding.len() == self.in_flight {
            self.backlog = 0;
        } else if micros_between(self.backlog_updated_at, now) >= BACKLOG_REFRESH {
            let keeps_up =
                |path: &&Path<T>| !path.is_silent() && !path.queue.is_behind(self.newest_served);
            let paths = self.paths.iter().map(|(_, path)| &**path).filter(keeps_up);
            let bytes = paths.map(|it| it.queue.bytes).sum::<u64>();
            let window = &self.uplink.window;
            self.backlog = bytes * window.rtt / window.in_flight.max(window.size / 2);
            self.backlog_updated_at = now;
        }
    }

    /// Returns what this member reports in its acks, given the [lag](crate::journal::lag) of copies that reach it.
    pub(crate) fn load(&self, lag: Duration) -> Load {
        Load::new(self.backlog, lag)
    }

    /// Returns whether a new packet would wait for long.
    pub(crate) fn has_backlog(&self) -> bool {
        self.load(Duration::ZERO) != Load::NONE
    }

    /// Returns the stripe of a fragment, which selects its relay, so that all members send about as much as they
    /// receive (SplitStream, SOSP 2003). Under a backlog each fragment is a stripe, or one slow relay would stall the
    /// payload.
    pub(crate) fn stripe(&self, sequence: u64) -> u64 {
        if self.has_backlog() { sequence } else { sequence / STRIPE }
    }

    /// Returns the bytes per second of the uplink while packets queue for it.
    pub(crate) fn congested_rate(&self) -> Option<u64> {
        let is_congested =
            !self.ready.is_empty() && self.has_backlog() && !self.uplink.window.is_in_slow_start();
        if is_congested { self.uplink.rate() } else { None }
    }
}
