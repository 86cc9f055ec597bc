//! Deduplication of datagram payloads, which the network may duplicate.

use alloc::collections::VecDeque;
use core::time::Duration;

use crate::Instant;

const CAPACITY: usize = 256;

/// Entries must expire, because a sender uses one sequence for all receivers. It can wrap while few payloads arrive
/// here.
const TTL: Duration = Duration::from_secs(1);

/// The arrival time, sender's generation tag and sequence number of recent payloads, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct DedupCache(VecDeque<(Instant, u32, u16)>);

impl DedupCache {
    /// Records a payload. Returns whether it is new.
    pub(crate) fn insert(&mut self, now: Instant, generation_tag: u32, number: u16) -> bool {
        while self.0.front().is_some_and(|(at, ..)| *at + TTL <= now) {
            self.0.pop_front();
        }
        if self.0.iter().any(|&(_, tag, seen)| tag == generation_tag && seen == number) {
            return false;
        }
        if self.0.len() == CAPACITY {
            self.0.pop_front();
        }
        self.0.push_back((now, generation_tag, number));
        debug_assert!(self.0.len() <= CAPACITY, "the cache is bounded");
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_is_detected_until_its_entry_is_evicted() {
        let mut recent = DedupCache::default();
        let mut insert =
            |generation_tag, number| recent.insert(Instant::ORIGIN, generation_tag, number);
        assert!(insert(7, 1) && insert(8, 1) && !insert(7, 1));
        assert!((2..=255).all(|number| insert(7, number)));
        assert!(!insert(7, 1));
        assert!(insert(8, 2) && insert(7, 1));
        assert_eq!(recent.0.len(), CAPACITY);
    }

    #[test]
    fn sequence_number_can_be_reused_after_the_ttl() {
        let mut recent = DedupCache::default();
        let mut insert = |millis: u64| recent.insert(Instant::from_micros(1_000 * millis), 7, 1);
        assert_eq!(
            [0, 999, 1_000, 1_999, 2_000].map(&mut insert),
            [true, false, true, false, true]
        );
    }
}
