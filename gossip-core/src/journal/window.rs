//! The messages that a node keeps: those of others of the last half minute, as far as there is room, and
//! its own.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::hash::Hash;
use core::time::Duration;

use hashbrown::HashMap;
use smallvec::SmallVec;

use super::kept::{KEPT, Kept};
use super::origin::{Load, Origin};
use crate::broadcast::message::Have;
use crate::hash::Key;
use crate::{Instant, NodeId, queue};

/// Number of requests that do not bring the first missing number, after which other origins have their turn.
const IN_VAIN: u8 = 3;

/// Number of places in line that even the smallest window has beyond those of its messages.
const SPARE_PLACES: usize = 1_024;

/// A kept message of another origin, by its arrival.
#[derive(Clone, Copy, Debug)]
struct Arrival<K> {
    origin: K,
    sequence: u64,
    at: Instant,
}

/// All origins with their kept messages.
#[derive(Clone, Debug)]
pub(crate) struct Window<K = NodeId> {
    /// This node. Its messages count apart, so no other one makes them leave.
    own: K,
    origins: Vec<Origin<K>>,
    index: HashMap<K, u32, Key>,
    /// The kept messages of others and some that were dropped early, about the oldest first.
    arrivals: VecDeque<Arrival<K>>,
    /// All messages of others.
    load: Load,
    /// How long a message is kept.
    pub(crate) time: Duration,
}

impl<K: Copy + Ord + Hash> Window<K> {
    pub(crate) fn new(own: K, secret: Key, time: Duration) -> Self {
        Self {
            own,
            origins: Vec::new(),
            index: HashMap::with_hasher(secret),
            arrivals: VecDeque::new(),
            load: Load::default(),
            time,
        }
    }

    /// Returns the number of origins.
    pub(crate) fn len(&self) -> usize {
        self.origins.len()
    }

    /// Returns whether no message is kept.
    pub(crate) fn is_empty(&self) -> bool {
        self.load.count == 0 && self.own().is_none_or(|own| own.kept.is_empty())
    }

    /// Returns whether the messages of others take more than `max` bytes.
    pub(crate) fn exceeds(&self, max: usize) -> bool {
        self.load.bytes > max
    }

    pub(crate) fn origins(&self) -> &[Origin<K>] {
        &self.origins
    }

    /// Returns this node as an origin, then those of the messages that arrived last, without those of the
    /// last `settled`.
    pub(crate) fn recent(
        &self,
        now: Instant,
        settled: Duration,
    ) -> impl Iterator<Item = &Origin<K>> {
        let young = move |arrival: &&Arrival<K>| arrival.at + settled > now;
        let arrivals = self.arrivals.iter().rev().skip_while(young);
        let others = arrivals.filter_map(|arrival| self.get(&arrival.origin));
        self.own().into_iter().chain(others)
    }

    pub(crate) fn get(&self, id: &K) -> Option<&Origin<K>> {
        self.index.get(id).map(|&index| &self.origins[index as usize])
    }

    /// Returns this node as an origin, if it has published.
    pub(crate) fn own(&self) -> Option<&Origin<K>> {
        self.get(&self.own)
    }

    /// Returns whether a message is kept.
    pub(crate) fn has(&self, id: &K, sequence: u64) -> bool {
        self.get(id).is_some_and(|origin| origin.get(sequence).is_some())
    }

    /// Returns an origin. What changes its load goes through [`change`](Self::change).
    pub(crate) fn get_mut(&mut self, id: &K) -> Option<&mut Origin<K>> {
        self.index.get(id).map(|&index| &mut self.origins[index as usize])
    }

    /// Changes the messages of an origin.
    pub(crate) fn change<T>(&mut self, id: &K, act: impl FnOnce(&mut Origin<K>) -> T) -> Option<T> {
        let is_own = *id == self.own;
        let origin = self.get_mut(id)?;
        let before = origin.load();
        let result = act(origin);
        let after = origin.load();
        if !is_own {
            self.load = self.load + after - before;
        }
        Some(result)
    }

    /// Returns whether this node may ask for what is missing of an origin: while there is little room, only if it
    /// is the first in line. Origins whose requests stall keep their turn, but hold up nobody behind them.
    pub(crate) fn has_room_for(&self, origin: &Origin<K>, max: usize) -> bool {
        let others = || self.origins.iter().filter(|other| other.id != self.own);
        let lacking = || others().filter(|other| other.seen.has_holes() && other.stalls < IN_VAIN);
        let next = || lacking().filter_map(Origin::place_in_line).min();
        self.load.waiting <= max / 8 * 5
            || next().is_none_or(|next| origin.place_in_line() <= Some(next))
    }

    /// Frees the memory of messages that have left, if any have come since the last time.
    pub(crate) fn shrink(&mut self) {
        if self.arrivals.capacity() > 0 {
            self.arrivals.shrink_to_fit();
            self.origins.shrink_to_fit();
            self.origins.iter_mut().for_each(Origin::shrink);
        }
    }

    /// Extends the time for which holes may last.
    pub(crate) fn postpone(&mut self, pause: Duration) {
        self.origins.iter_mut().for_each(|origin| origin.seen.postpone(pause));
    }

    /// Takes no origin for doubted any more.
    pub(crate) fn clear_doubts(&mut self) {
        self.origins.iter_mut().for_each(|origin| origin.is_doubted = false);
    }

    pub(crate) fn insert(&mut self, origin: Origin<K>) {
        self.index.insert(origin.id, self.origins.len() as u32);
        self.origins.push(origin);
    }

    pub(crate) fn remove(&mut self, id: &K) {
        let Some(index) = self.index.remove(id) else { return };
        let origin = self.origins.swap_remove(index as usize);
        if let Some(moved) = self.origins.get(index as usize) {
            self.index.insert(moved.id, index);
        }
        if *id != self.own {
            self.load = self.load - origin.load();
        }
    }

    /// Returns the origin that has been silent for longest. Those that are but names go first.
    pub(crate) fn least_active(&self) -> Option<K> {
        let others = self.origins.iter().filter(|origin| origin.id != self.own);
        let activity = |origin: &&Origin<K>| (!origin.kept.is_empty(), origin.active, origin.id);
        others.min_by_key(activity).map(|origin| origin.id)
    }

    /// Returns the name of an origin's newest message that is worth a name.
    pub(crate) fn have(&self, origin: &Origin<K>, now: Instant, settled: Duration) -> Option<Have> {
        let name = origin.have(now, settled)?;
        (Duration::from_millis(name.age.into()) < self.time).then_some(name)
    }

    /// Keeps a message of an origin, which the application may be owed. Returns whether it may have some
    /// now.
    pub(crate) fn keep(&mut self, id: &K, kept: Kept, is_owed: bool) -> bool {
        if *id != self.own {
            let (sequence, at) = (kept.sequence, kept.received);
            self.arrivals.push_back(Arrival { origin: *id, sequence, at });
            self.tidy();
        }
        self.change(id, |origin| origin.keep(kept, is_owed)).unwrap_or(false)
    }

    pub(crate) fn drop(&mut self, id: &K, sequence: u64) {
        self.change(id, |origin| origin.drop(sequence));
    }

    /// Drops messages of others beyond `max` bytes. Returns their number, and the origins of which something is
    /// missing again.
    ///
    /// Those that the application has go first: the oldest, or the oldest of the newest message's origin if
    /// that fills half of the window. Where too much waits for the application, the last one in line
    /// goes, and is fetched again: so the first always gets through.
    pub(crate) fn make_room(
        &mut self,
        now: Instant,
        newest: &K,
        max: usize,
    ) -> (u64, SmallVec<[K; 2]>) {
        let (before, mut forgotten) = (self.load.count, SmallVec::new());
        while self.exceeds(max) {
            let is_crowded = self.load.waiting > max / 4 * 3;
            if is_crowded && let Some(origin) = self.last_in_line(newest, max) {
                self.change(&origin, |origin| origin.forget_last(now));
                forgotten.push(origin);
                continue;
            }
            let Some((origin, sequence)) = self.oldest_done(newest, max) else { break };
            self.drop(&origin, sequence);
        }
        ((before - self.load.count) as u64, forgotten)
    }

    fn oldest_done(&mut self, newest: &K, max: usize) -> Option<(K, u64)> {
        let busy = self.get(newest).filter(|origin| origin.bytes > max / 2);
        let first = busy.and_then(|origin| Some((origin, origin.kept.front()?.sequence)));
        if let Some((_, first)) = first.filter(|(origin, first)| !origin.is_waiting(*first)) {
            return Some((*newest, first));
        }
        for _ in 0..self.arrivals.len() {
            let first = self.oldest()?;
            if self.get(&first.origin).is_some_and(|origin| !origin.is_waiting(first.sequence)) {
                return Some((first.origin, first.sequence));
            }
            self.arrivals.rotate_left(1);
        }
        None
    }

    /// Returns the origin of the last message in line of those that wait for the application: of all, or of
    /// the newest message's origin if that fills half of the window.
    fn last_in_line(&self, newest: &K, max: usize) -> Option<K> {
        let is_busy = self.get(newest).is_some_and(|origin| origin.waiting_bytes > max / 2);
        let others = self.origins.iter().filter(|origin| origin.id != self.own);
        let others = others.filter(|origin| !is_busy || origin.id == *newest);
        let last = others.filter_map(|origin| Some((origin.last_waiting()?.base, origin.id)));
        last.max().map(|(_, last)| last)
    }

    /// Returns the origin with the most places in line beyond its kept messages, if all have more than twice as many as
    /// `max` bytes can hold. A message without order keeps its place behind a hole when it leaves the window.
    pub(crate) fn overlong(&self, max: usize) -> Option<&Origin<K>> {
        let excess = |origin: &&Origin<K>| origin.load().places.saturating_sub(origin.kept.len());
        let is_overlong = self.load.places > max / KEPT * 2 + SPARE_PLACES;
        is_overlong.then(|| self.origins.iter().max_by_key(excess))?
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.arrivals.front().map(|first| first.at + self.time)
    }

    /// Returns a message of another origin that was kept for long enough.
    pub(crate) fn expired(&mut self, now: Instant) -> Option<(K, u64)> {
        let first = self.oldest().filter(|first| first.at + self.time <= now)?;
        Some((first.origin, first.sequence))
    }

    /// Returns the arrival of the oldest message that is kept.
    fn oldest(&mut self) -> Option<Arrival<K>> {
        while let Some(&first) = self.arrivals.front() {
            if self.is_kept(&first) {
                return Some(first);
            }
            queue::pop(&mut self.arrivals);
        }
        None
    }

    fn is_kept(&self, arrival: &Arrival<K>) -> bool {
        let kept = self.get(&arrival.origin).and_then(|origin| origin.get(arrival.sequence));
        kept.is_some_and(|kept| kept.received == arrival.at)
    }

    /// Drops the arrivals of dropped messages if they are most.
    fn tidy(&mut self) {
        if self.arrivals.len() > 2 * self.load.count + 64 {
            let mut arrivals = core::mem::take(&mut self.arrivals);
            arrivals.retain(|arrival| self.is_kept(arrival));
            self.arrivals = arrivals;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::origin::MIN_ROOM;
    use super::*;
    use crate::broadcast::message::{Copy, OriginName, Part, Surplus};
    use crate::broadcast::topic::{Order, Topic};
    use crate::id::ShortId;
    use crate::testing::id;

    const NAME: OriginName = OriginName { short: ShortId(1), life: 1 };

    fn window() -> Window {
        Window::new(id(0), Key::new(1, 2), Duration::from_secs(30))
    }

    fn meet(window: &mut Window, index: u32) {
        window.insert(Origin::new(Instant::ORIGIN, id(index), NAME, 0));
    }

    fn keep(window: &mut Window, index: u32, sequence: u64) {
        let copy = Copy {
            origin: NAME,
            sequence,
            predecessor: 0,
            recent: 0,
            age: 0,
            hops: 1,
            order: Order::None,
            topic: Topic(1),
            fragment: None,
            part: Part::Leaf,
            payload: &[0; 4],
            surplus: Surplus::default(),
        };
        window.keep(&id(index), Kept::of(&copy, Instant::ORIGIN), false);
    }

    #[test]
    fn ended_origins_leave_no_arrivals() {
        let mut window = window();
        for index in 0..1_000 {
            meet(&mut window, index);
            (1..=10).for_each(|sequence| keep(&mut window, index, sequence));
            window.remove(&id(index));
            assert!(window.arrivals.len() <= 64 + 2 * 10, "{} arrivals", window.arrivals.len());
        }
        assert_eq!((window.load, window.len()), (Load::default(), 0));
    }

    proptest::proptest! {
        #[test]
        fn place_of_a_number_counts_those_below(
            numbers in proptest::collection::btree_set(1..60u64, 0..50),
        ) {
            let mut window = window();
            meet(&mut window, 1);
            numbers.iter().rev().for_each(|sequence| keep(&mut window, 1, *sequence));
            for sequence in (0..62).chain([u64::MAX]) {
                assert_eq!(window.origins[0].below(sequence), numbers.range(..sequence).count());
            }
        }
    }

    #[test]
    fn dropped_messages_leave_no_room_behind() {
        let mut window = window();
        meet(&mut window, 1);
        (1..=1_000).for_each(|sequence| keep(&mut window, 1, sequence));
        (1..=1_000).for_each(|sequence| window.drop(&id(1), sequence));
        assert!(window.origins[0].kept.capacity() <= 2 * MIN_ROOM);
        assert_eq!((window.load, window.origins[0].load()), (Load::default(), Load::default()));
    }
}
