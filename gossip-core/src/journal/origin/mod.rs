//! The messages of one life of one origin: those seen, those kept, and those that wait for others.

mod loss;
mod pending;
mod requests;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::num::NonZeroU32;
use core::ops::{Add, Sub};
use core::time::Duration;

use super::kept::Kept;
use super::payload::Payload;
use super::seen::{Seen, Span};
use crate::broadcast::message::{Fragment, Have, OriginName, Surplus};
use crate::broadcast::topic::{Order, Topic};
use crate::{Instant, NodeId};

/// Number of messages for which an origin keeps room.
pub(crate) const MIN_ROOM: usize = 32;

/// Number of held messages and fragments behind which a member looks for none to name.
const MAX_HELD: usize = 1_024;

/// A message for the application, put together from its fragments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Whole {
    pub(crate) topic: Topic,
    /// The number of the message, which counts messages.
    pub(crate) number: u64,
    /// Milliseconds since it was published.
    pub(crate) age: u32,
    pub(crate) hops: u8,
    pub(crate) payload: Payload,
}

/// A message for the application of which a part is missing, or one before it on its topic.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiting {
    /// The sequence number of its first fragment.
    pub(crate) base: u64,
    /// The last number that arrived of it.
    last: u64,
    /// The number of fragments that have not arrived, and the bytes of those that have.
    missing: u32,
    bytes: usize,
    predecessor: u64,
    order: Order,
    topic: Topic,
    /// Whether the application has it, since it needs no order. Ordered ones behind it still wait.
    is_told: bool,
    /// Whether it waits for the verdict of the application.
    is_held: bool,
    /// Who brought the last part of a held message, and whether others brought parts as well.
    sender: Option<NonZeroU32>,
    is_pieced: bool,
}

/// The room that kept messages take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) count: usize,
    pub(crate) bytes: usize,
    /// Bytes of those that the application is to have and has not.
    pub(crate) waiting: usize,
    /// Number of places in line, also of messages that the application has.
    pub(crate) places: usize,
}

impl Add for Load {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        let Self { count, bytes, waiting, places } = other;
        let (count, bytes) = (self.count + count, self.bytes + bytes);
        Self { count, bytes, waiting: self.waiting + waiting, places: self.places + places }
    }
}

impl Sub for Load {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        let Self { count, bytes, waiting, places } = other;
        let (count, bytes) = (self.count - count, self.bytes - bytes);
        Self { count, bytes, waiting: self.waiting - waiting, places: self.places - places }
    }
}

/// One life of an origin.
#[derive(Clone, Debug)]
pub(crate) struct Origin<K = NodeId> {
    pub(crate) id: K,
    pub(crate) name: OriginName,
    pub(crate) seen: Seen,
    /// Whether a message has arrived. Before that the node knows names alone, and nobody vouches for them.
    pub(crate) is_confirmed: bool,
    /// The numbers up to this one are gone, as the origin says.
    pub(crate) gone: u64,
    /// The numbers up to this one are older than this node, as a member other than the origin says.
    disputed: (u64, Option<NodeId>),
    /// The number above which this node last asked the origin for the ages of messages.
    pub(crate) questioned: Option<u64>,
    /// The highest number that this node gave up, or never missed.
    lost: u64,
    /// Fragments that have left the window, each with the number of its first one, ascending: the last one, and those
    /// right before a hole, which show whether the hole belongs to their payload.
    dropped: Vec<(u64, Fragment)>,
    /// The kept messages, by sequence number.
    pub(crate) kept: VecDeque<Kept>,
    /// The messages for which the application waits, by number.
    waiting: VecDeque<Waiting>,
    /// Bytes of all kept messages, and of those that wait.
    pub(crate) bytes: usize,
    pub(crate) waiting_bytes: usize,
    pub(crate) active: Instant,
    /// When the last fragment of a payload arrived.
    pub(crate) streamed: Option<Instant>,
    /// When this node asks again for what is missing, and how often it has asked since it last learned
    /// anything.
    pub(crate) ask_after: Instant,
    pub(crate) asked: u8,
    /// Number of requests since the first missing number last arrived. Later ones can be evicted and come again.
    pub(super) stalls: u8,
    /// Whether the next request goes to the origin itself.
    pub(crate) asks_origin: bool,
    /// Whether this node doubts that all members have all messages.
    pub(crate) is_doubted: bool,
}

impl<K: Copy> Origin<K> {
    pub(crate) fn new(now: Instant, id: K, name: OriginName, floor: u64) -> Self {
        Self {
            id,
            name,
            seen: Seen::above(floor, 0),
            is_confirmed: false,
            gone: 0,
            disputed: (0, None),
            questioned: None,
            lost: floor,
            dropped: Vec::new(),
            kept: VecDeque::new(),
            waiting: VecDeque::new(),
            bytes: 0,
            waiting_bytes: 0,
            active: now,
            streamed: None,
            ask_after: Instant::ORIGIN,
            asked: 0,
            stalls: 0,
            asks_origin: false,
            is_doubted: false,
        }
    }

    pub(crate) fn load(&self) -> Load {
        let (count, places) = (self.kept.len(), self.waiting.len());
        Load { count, bytes: self.bytes, waiting: self.waiting_bytes, places }
    }

    /// Notes that a message has arrived. Of the first one's origin nothing up to `floor` is missing.
    pub(crate) fn begin(&mut self, floor: u64, surplus: Surplus) {
        let surplus = surplus.total.saturating_sub(surplus.recent);
        if !core::mem::replace(&mut self.is_confirmed, true) {
            (self.seen, self.lost) = (Seen::above(floor, surplus), floor);
        }
    }

    pub(crate) fn shrink(&mut self) {
        self.kept.shrink_to_fit();
        self.waiting.shrink_to_fit();
    }

    /// Takes more as missing, as long as nobody vouches for the floor.
    pub(crate) fn lower(&mut self, floor: u64) {
        if !self.is_confirmed && floor < self.seen.floor() {
            (self.seen, self.lost) = (Seen::above(floor, 0), floor);
        }
    }

    /// Notes that somebody other than the origin calls a message older than this node. That counts once two members
    /// have said so. Returns whether it does not count yet: then the message is missing, and has a name.
    pub(crate) fn dispute(&mut self, now: Instant, sequence: u64, by: Option<NodeId>) -> bool {
        let (disputed, first) = self.disputed;
        let is_agreed = sequence <= disputed && by.is_some() && by != first;
        if is_agreed || self.seen.contains(sequence) {
            return false;
        }
        if by.is_some() {
            self.disputed = (disputed.max(sequence), by);
        }
        self.seen.tell(now, sequence);
        true
    }

    /// Returns whether a member has said that the first missing message is older than this node, and nobody else has.
    pub(crate) fn is_disputed_by(&self, member: NodeId) -> bool {
        self.disputed.0 > self.seen.floor() && self.disputed.1 == Some(member)
    }

    /// Returns the number of kept messages below a sequence number.
    ///
    /// The numbers of both ends bound it, and leave only as many places to search as there are holes. A search through
    /// a full window would miss the cache at each step.
    pub(crate) fn below(&self, sequence: u64) -> usize {
        let (Some(first), Some(last)) = (self.kept.front(), self.kept.back()) else { return 0 };
        let at_most = |count: u64| count.min(self.kept.len() as u64) as usize;
        let mut low = self.kept.len() - at_most((last.sequence + 1).saturating_sub(sequence));
        let mut high = at_most(sequence.saturating_sub(first.sequence));
        while low < high {
            let middle = low.midpoint(high);
            let is_below = self.kept[middle].sequence < sequence;
            (low, high) = if is_below { (middle + 1, high) } else { (low, middle) };
        }
        low
    }

    fn index(&self, sequence: u64) -> Result<usize, usize> {
        let index = self.below(sequence);
        let is_kept = self.kept.get(index).is_some_and(|kept| kept.sequence == sequence);
        if is_kept { Ok(index) } else { Err(index) }
    }

    /// Returns the place of a message among those that wait.
    fn place(&self, base: u64) -> Result<usize, usize> {
        self.waiting.binary_search_by_key(&base, |waiting| waiting.base)
    }

    pub(crate) fn get(&self, sequence: u64) -> Option<&Kept> {
        self.index(sequence).ok().map(|index| &self.kept[index])
    }

    pub(crate) fn get_mut(&mut self, sequence: u64) -> Option<&mut Kept> {
        self.index(sequence).ok().map(|index| &mut self.kept[index])
    }

    /// Keeps a message. One that is not `owed` to the application never reaches it, and neither does a
    /// payload with such a fragment. Returns whether this may release messages.
    pub(crate) fn keep(&mut self, kept: Kept, is_owed: bool) -> bool {
        let Err(index) = self.index(kept.sequence) else { return false };
        let base = kept.base();
        let begun = self.place(base).ok().map(|place| self.waiting[place].missing > 0);
        let missing = match begun {
            // A liar continues what is whole.
            Some(false) => 0,
            Some(true) if is_owed => self.note_arrival(&kept),
            None if is_owed && !self.has_lost_part_of(&kept) => self.note_arrival(&kept),
            _ => {
                self.give_up_payload(base);
                0
            }
        };
        self.bytes += kept.weight();
        self.kept.insert(index, kept);
        missing == 0
    }

    /// Notes that a message or a fragment for the application has arrived. Returns the number of fragments
    /// that its payload still lacks.
    fn note_arrival(&mut self, kept: &Kept) -> u32 {
        let base = kept.base();
        let place = self.place(base).unwrap_or_else(|place| {
            let Kept { sequence, predecessor, order, topic, .. } = *kept;
            let missing = kept.fragment.map_or(1, |fragment| fragment.count);
            let (last, is_told, is_held) = (sequence, false, kept.is_held());
            let waiting = Waiting {
                base,
                last,
                missing,
                bytes: 0,
                predecessor,
                order,
                topic,
                is_told,
                is_held,
                sender: None,
                is_pieced: false,
            };
            self.waiting.insert(place, waiting);
            place
        });
        let waiting = &mut self.waiting[place];
        waiting.bytes += kept.weight();
        self.waiting_bytes += kept.weight();
        waiting.last = waiting.last.max(kept.sequence);
        waiting.missing = waiting.missing.saturating_sub(1);
        waiting.missing
    }

    /// Returns whether the payload of a fragment, none of which waits, can never be whole.
    fn has_lost_part_of(&self, kept: &Kept) -> bool {
        let base = kept.base();
        // A first fragment that is not the first comes from a liar.
        let is_false = |fragment: Fragment| fragment.index == 0 && fragment.distance > 0;
        kept.fragment.is_some_and(|fragment| {
            base <= self.lost
                || self.dropped.last().is_some_and(|(dropped, _)| *dropped == base)
                || is_false(fragment)
                || self.kept.range(self.below(base)..).any(|other| other.base() == base)
        })
    }

    /// Drops a message for which the application does not wait.
    pub(crate) fn drop(&mut self, sequence: u64) {
        if let Some(part) = self.get(sequence).and_then(Kept::part) {
            let last = self.dropped.last().map_or(0, sequence_of).max(sequence);
            let is_needed = |number| number == last || !self.seen.contains(number + 1);
            let place = self.dropped.partition_point(|other| sequence_of(other) < sequence);
            self.dropped.insert(place, part);
            self.dropped.retain(|part| is_needed(sequence_of(part)));
        }
        self.remove(sequence);
    }

    fn remove(&mut self, sequence: u64) {
        let Some(kept) = self.index(sequence).ok().and_then(|index| self.kept.remove(index)) else {
            return;
        };
        self.bytes -= kept.weight();
        trim(&mut self.kept);
        trim(&mut self.waiting);
    }

    /// Returns the message that waits with this number. What has left the window is taken for no fragment.
    fn waiting_with(&self, sequence: u64) -> Option<&Waiting> {
        let base = self.get(sequence).map_or(sequence, Kept::base);
        self.place(base).ok().map(|place| &self.waiting[place])
    }

    /// Returns whether the application is to have a message, or the payload of a fragment, and has not.
    pub(crate) fn is_waiting(&self, sequence: u64) -> bool {
        self.waiting_with(sequence).is_some_and(|waiting| !waiting.is_told)
    }

    /// Returns the place in line of the first message that is missing or incomplete: where there is no room for
    /// all, they get through in this order, which is the same on all nodes.
    pub(crate) fn place_in_line(&self) -> Option<(u64, K)> {
        let missing = self.seen.has_holes().then(|| self.seen.floor() + 1);
        let waiting = self.waiting.front().map(|first| first.base);
        missing.into_iter().chain(waiting).min().map(|number| (number, self.id))
    }

    /// Counts a request for what is missing.
    pub(crate) fn on_request(&mut self) {
        self.asked = self.asked.saturating_add(1);
        self.stalls = self.stalls.saturating_add(1);
    }

    /// Returns the first message that waits.
    pub(crate) fn first_waiting(&self) -> Option<&Waiting> {
        self.waiting.front()
    }

    /// Returns the last message that the application is to have and has not, if it can come again: with lost numbers
    /// behind its beginning it would be taken for incomplete.
    pub(crate) fn last_waiting(&self) -> Option<&Waiting> {
        let last = self.waiting.iter().rfind(|waiting| !waiting.is_told);
        last.filter(|waiting| waiting.base > self.lost)
    }

    /// Takes the messages from a number on that the application may have now, in order. In a chain the first one
    /// that stays holds up all others.
    pub(crate) fn release(
        &mut self,
        now: Instant,
        from: u64,
        is_chain: bool,
        mut deliver: impl FnMut(Whole),
    ) {
        let mut place = self.waiting.partition_point(|waiting| waiting.base < from);
        while let Some(&waiting) = self.waiting.get(place) {
            let is_next = if is_chain {
                place == 0 && waiting.predecessor <= self.seen.floor()
            } else {
                self.is_past(waiting.predecessor, waiting.topic)
            };
            let is_ready = waiting.missing == 0 && !waiting.is_held;
            if !waiting.is_told && is_ready && (is_next || waiting.order == Order::None) {
                deliver(self.put_together(now, waiting));
                self.waiting_bytes -= waiting.bytes;
                self.waiting[place].is_told = true;
            }
            if self.waiting[place].is_told && is_next {
                self.waiting.remove(place);
            } else if is_chain {
                break;
            } else {
                place += 1;
            }
        }
        trim(&mut self.waiting);
    }

    /// Returns the first hole if nothing has arrived before it.
    pub(crate) fn backlog(&self) -> Option<Span> {
        let (first, _) = self.seen.holes().next()?;
        (self.seen.floor() == self.lost).then_some(first)
    }

    /// Returns whether no message on a topic need wait for the one before it. If that was on another topic, the
    /// origin does not remember the right one, and all before it have to be here.
    fn is_past(&self, predecessor: u64, topic: Topic) -> bool {
        if predecessor == 0 {
            return true;
        }
        let before = self.get(predecessor);
        if before.is_some_and(|kept| kept.topic != topic) {
            let first = self.waiting.front().map_or(u64::MAX, |waiting| waiting.base);
            return self.seen.floor() >= predecessor && first > predecessor;
        }
        // Of a number that has left the window nobody knows the payload, so all before it on the topic count.
        let mut earlier = self.waiting.iter().take_while(|waiting| waiting.base <= predecessor);
        self.seen.contains(predecessor)
            && self.waiting_with(predecessor).is_none()
            && (before.is_some() || earlier.all(|waiting| waiting.topic != topic))
    }

    /// Returns the kept parts of a message.
    fn parts(&self, waiting: Waiting) -> impl DoubleEndedIterator<Item = &Kept> {
        let Waiting { base, last, .. } = waiting;
        self.kept
            .range(self.below(base)..self.below(last + 1))
            .filter(move |kept| kept.base() == base)
    }

    fn put_together(&self, now: Instant, waiting: Waiting) -> Whole {
        let last = self.parts(waiting).next_back();
        let (hops, age) = last.map_or((0, 0), |kept| (kept.hops, kept.age(now)));
        let payload = match last {
            Some(kept) if kept.sequence == waiting.base => Payload::Shared(kept.payload.clone()),
            _ => {
                let len = self.parts(waiting).map(|kept| kept.payload.len()).sum();
                let mut joined = Vec::with_capacity(len);
                self.parts(waiting).for_each(|kept| joined.extend_from_slice(&kept.payload));
                Payload::Joined(joined)
            }
        };
        Whole { topic: waiting.topic, number: self.number(waiting), age, hops, payload }
    }

    /// Returns the number of a message, which counts messages.
    fn number(&self, waiting: Waiting) -> u64 {
        self.parts(waiting).next().map_or(waiting.base, Kept::number)
    }

    /// Gives up a payload. Returns its topic and its number if the application is to have it and has not.
    pub(crate) fn give_up_payload(&mut self, base: u64) -> Option<(Topic, u64)> {
        let place = self.place(base).ok()?;
        let number = self.number(self.waiting[place]);
        let waiting = self.waiting.remove(place).filter(|waiting| !waiting.is_told)?;
        self.waiting_bytes -= waiting.bytes;
        Some((waiting.topic, number))
    }

    /// Frees the places in line of messages that have left the window. Without holes no order depends on them.
    pub(crate) fn close_ranks(&mut self) {
        let mut line = core::mem::take(&mut self.waiting);
        line.retain(|waiting| !waiting.is_told || self.get(waiting.last).is_some());
        self.waiting = line;
    }

    /// Makes room: forgets the last message that waits, as if nothing of it had arrived. Its origin still
    /// has it.
    pub(crate) fn forget_last(&mut self, now: Instant) {
        let Some(waiting) = self.last_waiting().copied() else { return };
        self.give_up_payload(waiting.base);
        let parts: Vec<_> = self.parts(waiting).map(Kept::mark).collect();
        for mark in parts {
            self.remove(mark.sequence);
            self.seen.forget(now, mark);
        }
    }

    /// Returns the name of the highest kept message that is at least `settled` old: those on their way
    /// need no name.
    pub(crate) fn have(&self, now: Instant, settled: Duration) -> Option<Have> {
        let old = self.kept.partition_point(|kept| kept.received + settled <= now);
        let high = self.kept.range(..old).rev().take(MAX_HELD).find(|kept| !kept.is_held())?;
        Some(high.have(self.name, now))
    }
}

/// Returns the sequence number of a fragment, given that of its payload's first one.
fn sequence_of((base, fragment): &(u64, Fragment)) -> u64 {
    base + fragment.distance
}

/// Frees the room of a queue that is mostly empty.
fn trim<T>(queue: &mut VecDeque<T>) {
    if queue.capacity() > MIN_ROOM.max(4 * queue.len()) {
        queue.shrink_to(2 * queue.len());
    }
}
