//! The pool of incoming streams.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::stats::StreamStats;
use super::{IDLE_TIMEOUT, MAX_AGE, MAX_STREAMS};
use crate::connections::admission::ConnectionId;
use crate::wait::Notifier;

/// How much longer the receiver waits than the dialer, because only the dialer can close without losing a datagram.
const GRACE: Duration = Duration::from_secs(60);

/// Time for which a stream still delivers after its sender has replaced it.
const LINGER: Duration = Duration::from_millis(100);

/// The streams by their numbers. No number is used twice.
#[derive(Default)]
pub(crate) struct Inbound {
    streams: BTreeMap<u64, Stream>,
    accepted: u64,
    evicted: u64,
}

/// What is known about a stream once its first datagram is accepted.
#[derive(Clone, Copy)]
pub(crate) struct StreamInfo {
    pub(crate) sender: SocketAddr,
    /// The ids are in the order in which the connections were accepted.
    pub(crate) connection: ConnectionId,
    /// Whether it replaces a stalled stream. Otherwise a sender may have several, such as one through a load balancer.
    pub(crate) is_replacement: bool,
}

impl StreamInfo {
    fn replaces(self, other: Self) -> bool {
        self.is_replacement && self.sender == other.sender && self.connection > other.connection
    }
}

struct Stream {
    info: StreamInfo,
    opened: Instant,
    ends: Instant,
    last_used: Instant,
    evicted: Notifier,
}

impl Inbound {
    /// Adds a stream. Returns its number, and the notifier of the stream that it evicts.
    pub(crate) fn insert(
        &mut self,
        now: Instant,
        info: StreamInfo,
        evicted: Notifier,
    ) -> (u64, Option<Notifier>) {
        let mut ends = now + MAX_AGE + GRACE;
        for other in self.streams.values_mut() {
            if info.replaces(other.info) {
                other.ends = other.ends.min(now + LINGER);
            } else if other.info.replaces(info) {
                ends = ends.min(other.opened + LINGER);
            }
        }
        let victim = self.evict();
        self.accepted += 1;
        let stream = Stream { info, opened: now, ends, last_used: now, evicted };
        self.streams.insert(self.accepted, stream);
        (self.accepted, victim.map(|stream| stream.evicted))
    }

    /// Removes the least recently used stream of a full pool.
    fn evict(&mut self) -> Option<Stream> {
        if self.streams.len() < MAX_STREAMS {
            return None;
        }
        let (&number, _) = self.streams.iter().min_by_key(|(_, stream)| stream.last_used)?;
        self.evicted += 1;
        self.streams.remove(&number)
    }

    /// Records that the node has accepted a datagram of a stream.
    pub(crate) fn used(&mut self, now: Instant, number: u64) {
        if let Some(stream) = self.streams.get_mut(&number) {
            stream.last_used = now;
        }
    }

    /// Returns until when a stream may stay open without further datagrams, or `None` if it must close.
    pub(crate) fn deadline(&self, now: Instant, number: u64) -> Option<Instant> {
        let stream = self.streams.get(&number)?;
        let deadline = (stream.last_used + IDLE_TIMEOUT + GRACE).min(stream.ends);
        (now < deadline).then_some(deadline)
    }

    pub(crate) fn remove(&mut self, number: u64) {
        self.streams.remove(&number);
    }

    pub(crate) fn add_to(&self, stats: &mut StreamStats) {
        stats.incoming += self.streams.len();
        stats.accepted += self.accepted;
        stats.evicted += self.evicted;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPLACEMENT: ConnectionId = 4;

    /// Adds the stream from a port that was accepted as connection `id`. Returns its number and whether it evicts one.
    fn insert(pool: &mut Inbound, now: Instant, port: usize, id: ConnectionId) -> (u64, bool) {
        let sender = SocketAddr::from(([10, 0, 0, 1], port as u16));
        let info = StreamInfo { sender, connection: id, is_replacement: id == REPLACEMENT };
        let (number, victim) = pool.insert(now, info, Notifier::default());
        (number, victim.is_some())
    }

    #[test]
    fn replaced_stream_ends_even_if_its_first_datagram_is_late() {
        let (mut pool, start) = (Inbound::default(), Instant::now());
        let (stalled, _) = insert(&mut pool, start, 1, 1);
        let (other_sender, _) = insert(&mut pool, start, 2, 2);
        let (current, _) = insert(&mut pool, start, 1, REPLACEMENT);
        let (parallel, _) = insert(&mut pool, start, 1, 5);
        let now = start + LINGER;
        let (late, _) = insert(&mut pool, now, 1, 3);
        let is_open = |number| pool.deadline(now, number).is_some();
        assert_eq!(
            [stalled, other_sender, current, parallel, late].map(is_open),
            [false, true, true, true, false]
        );
    }

    #[test]
    fn stream_closes_when_idle_or_old() {
        let (mut pool, start) = (Inbound::default(), Instant::now());
        let (number, _) = insert(&mut pool, start, 1, 1);
        assert_eq!(pool.deadline(start, number), Some(start + IDLE_TIMEOUT + GRACE));
        pool.used(start + MAX_AGE, number);
        assert_eq!(pool.deadline(start + MAX_AGE, number), Some(start + MAX_AGE + GRACE));
        assert_eq!(pool.deadline(start + MAX_AGE + GRACE, number), None);
    }

    #[test]
    fn least_recently_used_stream_is_evicted() {
        let (mut pool, start) = (Inbound::default(), Instant::now());
        let numbers =
            Vec::from_iter((0..MAX_STREAMS).map(|port| insert(&mut pool, start, port, 1).0));
        let now = start + GRACE;
        pool.used(now, numbers[0]);
        assert!(insert(&mut pool, now, MAX_STREAMS, 1).1);
        let is_open = |index: usize| pool.deadline(now, numbers[index]).is_some();
        assert_eq!([0, 1, 2].map(is_open), [true, false, true]);
    }
}
