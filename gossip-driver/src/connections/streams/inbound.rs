//! The pool of incoming streams.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::stats::StreamStats;
use super::{IDLE_TIMEOUT, MAX_AGE, MAX_STREAMS};
use crate::wait::notifier::Notifier;

/// How much longer the receiver waits than the dialer, because only the dialer can close without losing a datagram.
const GRACE: Duration = Duration::from_secs(60);

/// The streams by their numbers. No number is used twice.
#[derive(Debug, Default)]
pub(crate) struct Inbound {
    streams: BTreeMap<u64, Stream>,
    accepted: u64,
    evicted: u64,
}

#[derive(Debug)]
struct Stream {
    opened: Instant,
    last_used: Instant,
    evicted: Notifier,
}

impl Inbound {
    /// Adds a stream. Returns its number, and the notifier of the stream that it evicts.
    pub(crate) fn insert(&mut self, now: Instant, evicted: Notifier) -> (u64, Option<Notifier>) {
        let victim = self.victim().and_then(|number| self.streams.remove(&number));
        self.evicted += u64::from(victim.is_some());
        self.accepted += 1;
        self.streams.insert(self.accepted, Stream { opened: now, last_used: now, evicted });
        (self.accepted, victim.map(|stream| stream.evicted))
    }

    /// Returns the least recently used stream of a full pool.
    fn victim(&self) -> Option<u64> {
        if self.streams.len() < MAX_STREAMS {
            return None;
        }
        self.streams.iter().min_by_key(|(_, stream)| stream.last_used).map(|(number, _)| *number)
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
        let deadline = (stream.last_used + IDLE_TIMEOUT).min(stream.opened + MAX_AGE) + GRACE;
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

    #[test]
    fn stream_closes_when_idle_or_old() {
        let (mut pool, start) = (Inbound::default(), Instant::now());
        let (number, _) = pool.insert(start, Notifier::default());
        assert_eq!(pool.deadline(start, number), Some(start + IDLE_TIMEOUT + GRACE));
        pool.used(start + MAX_AGE, number);
        assert_eq!(pool.deadline(start + MAX_AGE, number), Some(start + MAX_AGE + GRACE));
        assert_eq!(pool.deadline(start + MAX_AGE + GRACE, number), None);
    }

    #[test]
    fn least_recently_used_stream_is_evicted() {
        let (mut pool, start) = (Inbound::default(), Instant::now());
        let insert = |_| pool.insert(start, Notifier::default()).0;
        let numbers: Vec<_> = (0..MAX_STREAMS).map(insert).collect();
        let now = start + GRACE;
        pool.used(now, numbers[0]);
        assert!(pool.insert(now, Notifier::default()).1.is_some());
        let is_open = |index: usize| pool.deadline(now, numbers[index]).is_some();
        assert_eq!([0, 1, 2].map(is_open), [true, false, true]);
    }
}
