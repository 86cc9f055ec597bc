//! Replay windows, which record the datagrams and frames that have arrived in each *session*.
//!
//! A window spans at least 960 numbers for datagrams and 4,032 for requests. A sender's counter is shared by all its
//! receivers, so its packets to other members use up the window too. Replies need no window, because a request is open
//! only once, and datagrams for another generation are not recorded.
//!
//! A node also remembers the highest number of at least 2 × `members.max` + 256 sessions whose windows it has evicted.
//! A sender uses two sessions per receiver, however many source addresses an attacker replays from.
//!
//! # Limits
//!
//! - Each restart and each `reseed` of a sender starts new sessions, and the adapters reseed a node that is isolated or
//!   marked as dead. After more sessions than it remembers, a receiver accepts recordings of the oldest sessions again,
//!   until it restarts. An on-path attacker can cause this by cutting members off often enough.

use alloc::vec::Vec;

use crate::Instant;
use crate::util::hash::HashKey;
use crate::util::index_map::IndexMap;
use crate::util::oldest::nth_time;

/// The last numbers of one session, a bit each, as a ring of `WORDS` words (RFC 6479).
#[derive(Clone, Debug)]
struct Window<const WORDS: usize> {
    /// Numbers up to this one predate the window, and are rejected.
    floor: u64,
    highest: u64,
    seen: [u64; WORDS],
    /// When this node last received from the session.
    last_seen: Instant,
}

impl<const WORDS: usize> Window<WORDS> {
    /// The word of the highest number is only partly in use, so the window is at least this long.
    const LEN: u64 = 64 * (WORDS as u64 - 1);

    fn is_new(&self, number: u64) -> bool {
        let is_marked = || self.seen[Self::index(number / 64)] >> (number % 64) & 1 == 1;
        let is_late = || self.highest - number < Self::LEN && number > self.floor;
        number > self.highest || (is_late() && !is_marked())
    }

    fn mark(&mut self, number: u64) {
        for passed in (self.highest / 64 + 1..=number / 64).take(WORDS) {
            self.seen[Self::index(passed)] = 0;
        }
        self.highest = self.highest.max(number);
        self.seen[Self::index(number / 64)] |= 1 << (number % 64);
    }

    /// Returns the place of a word in the ring.
    fn index(word: u64) -> usize {
        (word % WORDS as u64) as usize
    }
}

/// The windows of all sessions. Each rejects duplicates, and numbers that are too old to check.
///
/// A session without a window keeps its highest number, and refuses what is not above that.
#[derive(Clone, Debug)]
pub(crate) struct Windows<const WORDS: usize> {
    windows: IndexMap<u64, Window<WORDS>>,
    max: usize,
    /// The highest numbers of evicted sessions, in two batches: the latest, and the one before.
    evicted: [IndexMap<u64, u64>; 2],
    max_evicted: usize,
    /// When the latest evicted sessions last became the earlier ones.
    rotated_at: Option<Instant>,
    /// A time after which no forgotten session was seen, or `None` if none is forgotten.
    forgotten_until: Option<Instant>,
    /// The session of each peer of a swarm, which keeps its window.
    pinned: IndexMap<u64, u64>,
}

impl<const WORDS: usize> Windows<WORDS> {
    /// Creates windows for at most `max` sessions, of which the least recently seen are evicted. At least `max_evicted`
    /// sessions are remembered after that.
    pub(super) fn new(max: usize, max_evicted: usize, secret: HashKey) -> Self {
        let evicted = [(); 2].map(|()| IndexMap::new(secret));
        Self {
            windows: IndexMap::new(secret),
            max,
            evicted,
            max_evicted,
            rotated_at: None,
            forgotten_until: None,
            pinned: IndexMap::new(secret),
        }
    }

    /// Returns whether a session's number is unseen, as far as the windows remember.
    pub(super) fn is_new(&self, session: u64, number: u64) -> bool {
        match self.windows.get(&session) {
            Some(window) => window.is_new(number),
            None => number > self.highest_at_eviction(session),
        }
    }

    /// Records a new number.
    pub(super) fn mark(&mut self, now: Instant, session: u64, number: u64) {
        if !self.windows.contains_key(&session) {
            if self.windows.len() >= self.max {
                self.evict_half(now);
            }
            let floor = self.highest_at_eviction(session);
            let window = Window { floor, highest: floor, seen: [0; WORDS], last_seen: now };
            self.windows.insert(session, window);
        }
        if let Some(window) = self.windows.get_mut(&session) {
            window.mark(number);
            window.last_seen = now;
        }
    }

    /// Returns whether a number that passes as new in this session of a peer is certainly no replay.
    pub(crate) fn is_replay_safe(&self, peer: u64, session: u64) -> bool {
        self.forgotten_until.is_none() || self.pinned.get(&peer) == Some(&session)
    }

    /// Returns whether all numbers that arrived at or after `time` are still rejected.
    pub(crate) fn remembers_since(&self, time: Instant) -> bool {
        self.forgotten_until.is_none_or(|until| until < time)
    }

    /// Keeps the window of a session, in place of the peer's former one. `number` has just come, and is certainly no
    /// replay. Earlier numbers are refused from now on if they may have been forgotten.
    pub(crate) fn pin(&mut self, peer: u64, session: u64, number: u64) {
        if !self.is_replay_safe(peer, session)
            && let Some(window) = self.windows.get_mut(&session)
        {
            window.floor = number;
        }
        self.pinned.insert(peer, session);
    }

    pub(crate) fn unpin(&mut self, peer: u64) {
        self.pinned.remove(&peer);
    }

    /// Returns the highest number of a session when its window was evicted, or 0.
    fn highest_at_eviction(&self, session: u64) -> u64 {
        let known = self.evicted.iter().filter_map(|evicted| evicted.get(&session));
        known.copied().max().unwrap_or(0)
    }

    /// Evicts the windows of the least recently seen sessions: about half of those that are not pinned.
    fn evict_half(&mut self, now: Instant) {
        let pinned = self
            .pinned
            .values()
            .filter_map(|session| Some((*session, self.windows.remove(session)?)));
        let pinned: Vec<_> = pinned.collect();
        let last_seen: Vec<_> = self.windows.values().map(|window| window.last_seen).collect();
        let median = nth_time(&last_seen, last_seen.len() / 2);
        self.windows.retain(|&session, window| {
            if window.last_seen > median {
                return true;
            }
            if self.evicted[0].len() >= self.max_evicted {
                self.evicted.swap(0, 1);
                self.evicted[0].clear();
                self.forgotten_until = self.rotated_at.replace(now);
            }
            self.evicted[0].insert(session, window.highest);
            false
        });
        for (session, window) in pinned {
            self.windows.insert(session, window);
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// No number passes twice, and each of the last ones passes once.
        #[test]
        fn window_behaves_like_a_set(steps in prop::collection::vec(0u64..400, 1..200)) {
            let mut windows = Windows::<4>::new(1, 1, HashKey::new(1, 2));
            let mut seen = BTreeSet::new();
            let mut highest = 0;
            let mut base = 1u64;
            for step in steps {
                // Numbers mostly grow, with some that come late.
                base += step / 8;
                let number = base + step % 200;
                let is_new = windows.is_new(7, number);
                prop_assert!(!(is_new && seen.contains(&number)));
                if highest < number + 192 {
                    prop_assert_eq!(is_new, !seen.contains(&number));
                }
                if is_new {
                    windows.mark(Instant::ORIGIN, 7, number);
                    seen.insert(number);
                    highest = highest.max(number);
                }
            }
        }
    }

    #[test]
    fn sessions_without_window_are_remembered() {
        let mut windows = Windows::<4>::new(10, 50, HashKey::new(1, 2));
        for session in 0..1_000 {
            windows.mark(Instant::from_micros(session), session, 7);
            assert!(windows.windows.len() <= 10);
            assert!(windows.evicted.iter().all(|evicted| evicted.len() <= 50));
            for known in session.saturating_sub(50)..=session {
                assert_eq!([7, 8].map(|number| windows.is_new(known, number)), [false, true]);
            }
        }
        windows.mark(Instant::from_micros(1_000), 960, 9);
        assert_eq!([7, 8, 9].map(|number| windows.is_new(960, number)), [false, true, false]);
    }

    #[test]
    fn replay_passes_only_for_sessions_reported_as_forgotten() {
        let mut windows = Windows::<4>::new(10, 50, HashKey::new(1, 2));
        let at = Instant::from_micros;
        for session in 0..300 {
            windows.mark(at(session), session, 7);
            for forgotten in (0..session).filter(|known| windows.is_new(*known, 7)) {
                assert!(!windows.remembers_since(at(forgotten)));
                assert!(!windows.is_replay_safe(1, forgotten));
            }
            assert!(windows.remembers_since(at(session.saturating_sub(40))));
        }
        windows.mark(at(300), 0, 9);
        windows.pin(1, 0, 9);
        (300..600).for_each(|session| windows.mark(at(session), session, 7));
        assert!(windows.is_replay_safe(1, 0));
        assert_eq!([7, 9, 10].map(|number| windows.is_new(0, number)), [false, false, true]);
        windows.unpin(1);
        assert!(!windows.is_replay_safe(1, 0));
    }
}
