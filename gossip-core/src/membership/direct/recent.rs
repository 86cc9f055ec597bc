//! Deduplication of payloads that come by datagram. The network may duplicate one.

use alloc::collections::VecDeque;
use core::time::Duration;

use crate::Instant;

/// Number of payloads that a node remembers, and for how long. A sender counts those to all members, so its
/// numbers begin again sooner than 65,535 have come here.
const CAPACITY: usize = 256;
const TTL: Duration = Duration::from_secs(1);

/// The last payloads: when they came, the target tag of the sender's generation, and the payload's number in it.
#[derive(Clone, Debug, Default)]
pub(crate) struct DedupCache(VecDeque<(Instant, u32, u16)>);

impl DedupCache {
    /// Records a payload. Returns whether it is new.
    pub(crate) fn insert(&mut self, now: Instant, generation_tag: u32, number: u16) -> bool {
        while self.0.front().is_some_and(|(at, ..)| *at + TTL <= now) {
            self.0.pop_front();
        }
        let is_new = !self.0.iter().any(|(_, of, known)| (*of, *known) == (generation_tag, number));
        if is_new {
            if self.0.len() == CAPACITY {
                self.0.pop_front();
            }
            self.0.push_back((now, generation_tag, number));
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payload_is_known_until_many_others_came() {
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
    fn number_that_comes_again_later_is_another_payload() {
        let mut recent = DedupCache::default();
        let mut insert = |millis: u64| recent.insert(Instant::from_micros(1_000 * millis), 7, 1);
        assert_eq!(
            [0, 999, 1_000, 1_999, 2_000].map(&mut insert),
            [true, false, true, false, true]
        );
    }
}
