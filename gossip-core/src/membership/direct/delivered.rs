//! Deduplication of reliable payloads, which their senders retry.

use core::time::Duration;

use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::wire::SendSequence;
use crate::{Config, Instant};

/// The longest time for which any configuration retries a send.
const TTL: Duration = Duration::from_hours(1);

/// As many as a member usually has sends in flight to one receiver.
const SLOTS_PER_MEMBER: usize = 16;

/// The number of the last delivered payload in each slot.
#[derive(Clone, Debug)]
pub(crate) struct DeliveredPayloads {
    numbers: Deadlines<u64, u64>,
    capacity: usize,
    /// The time for which a sender with this node's configuration retries.
    retry_time: Duration,
}

impl DeliveredPayloads {
    pub(crate) fn new(config: &Config, secret: HashKey) -> Self {
        // Even in the smallest cluster, one member may use many more.
        let capacity =
            SLOTS_PER_MEMBER * config.members.max as usize + 4 * config.queues.max_pending;
        Self {
            numbers: Deadlines::new(secret),
            capacity,
            retry_time: config.requests.max_timeout(),
        }
    }

    pub(super) fn last(&self, slot: u64) -> Option<u64> {
        self.numbers.get(&slot).copied()
    }

    /// Returns whether a slot fits without evicting one that may still get a retry.
    pub(super) fn has_room(&self, now: Instant, slot: u64) -> bool {
        self.numbers.len() < self.capacity
            || self.last(slot).is_some()
            || self.numbers.next().is_some_and(|expiry| expiry + self.retry_time <= now + TTL)
    }

    /// Records a delivery, and drops the slots that have expired or are least recently used.
    pub(super) fn insert(&mut self, now: Instant, sequence: SendSequence) {
        self.numbers.set(sequence.slot, now + TTL, sequence.number);
        while self.numbers.pop(now).is_some() {}
        if self.numbers.len() > self.capacity {
            self.numbers.pop(now + TTL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_bounded_and_expire() {
        let mut config = Config::lan();
        config.members.max = 2;
        config.queues.max_pending = 16;
        let mut delivered = DeliveredPayloads::new(&config, HashKey::new(1, 2));
        for slot in 0..1_000 {
            delivered.insert(Instant::from_micros(slot), SendSequence { slot, number: 7 });
        }
        assert_eq!([903, 904, 999].map(|slot| delivered.last(slot)), [None, Some(7), Some(7)]);
        let has_room = |seconds: u64, slot| {
            delivered.has_room(Instant::from_micros(seconds * 1_000_000), slot)
        };
        assert_eq!([has_room(60, 0), has_room(60, 904), has_room(61, 0)], [false, true, true]);
        delivered.insert(Instant::from_micros(999) + TTL, SendSequence { slot: 0, number: 8 });
        assert_eq!(delivered.numbers.len(), 1);
    }
}
