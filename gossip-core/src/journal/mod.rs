//! The journal of messages to all members: their numbers and fragments, the window that keeps them, their order and
//! their gaps.
//!
//! It knows no member and sends nothing. The way of a copy is the business of its host: a node
//! hands it around the ring of all members, a swarm down the subtrees of its contacts.

mod delivery;
pub(crate) mod kept;
pub(crate) mod numbering;
pub(crate) mod origin;
pub(crate) mod payload;
pub(crate) mod seen;
pub(crate) mod window;

use alloc::vec::Vec;
use core::hash::Hash;
use core::time::Duration;

use kept::Kept;
use origin::{Origin, Whole};
use seen::Mark;
use smallvec::SmallVec;
use window::Window;

use crate::broadcast::message::{Copy as MessageCopy, Fragment, OriginName};
use crate::broadcast::stats::BroadcastStats;
use crate::broadcast::topic::Topic;
use crate::hash::Key;
use crate::{BroadcastConfig, Instant};

/// The owner of a journal, which tells origins apart by a `K`.
pub(crate) trait Host<K> {
    fn now(&self) -> Instant;

    fn limits(&self) -> &BroadcastConfig;

    fn stats(&mut self) -> &mut BroadcastStats;

    /// Returns whether each message of an origin follows the one before it, because there is one topic.
    fn is_chain(&self) -> bool {
        false
    }

    /// Gives the application a message.
    fn deliver(&mut self, origin: K, whole: Whole);

    /// Tells the application that the messages from one number to another are lost.
    fn report_gap(&mut self, origin: K, topic: Topic, numbers: (u64, u64));
}

/// What a copy is to the journal.
pub(crate) enum Arrival {
    /// Too much before it is missing.
    Refused,
    Repeated,
    /// It is news, which the host has to [keep](Journal::keep).
    New(Kept),
}

/// The consequences of a message that was kept.
pub(crate) struct Entry<K> {
    /// Whether the application may have messages now.
    pub(crate) may_release: bool,
    /// The origins of which something is missing again, because there was no room.
    pub(crate) forgotten: SmallVec<[K; 2]>,
}

/// The messages of all origins, as one member knows them.
#[derive(Clone, Debug)]
pub(crate) struct Journal<K> {
    /// When this member started. It owes its application nothing that is older.
    pub(crate) started: Instant,
    topics: Vec<Topic>,
    pub(crate) window: Window<K>,
}

impl<K: Copy + Ord + Hash> Journal<K> {
    /// Creates a journal that reports the messages on one topic.
    pub(crate) fn new(now: Instant, own: K, topic: Topic, window: Duration, secret: Key) -> Self {
        Self { started: now, topics: Vec::from([topic]), window: Window::new(own, secret, window) }
    }

    pub(crate) fn subscribe(&mut self, topic: Topic) {
        if let Err(index) = self.topics.binary_search(&topic) {
            self.topics.insert(index, topic);
        }
    }

    pub(crate) fn unsubscribe(&mut self, topic: Topic) {
        if let Ok(index) = self.topics.binary_search(&topic) {
            self.topics.remove(index);
        }
    }

    /// Returns whether a message of this age was published since this node started. After a window every one was:
    /// nobody passes on what is older.
    pub(crate) fn is_young(&self, now: Instant, age: u32) -> bool {
        let uptime = now.saturating_duration_since(self.started);
        Duration::from_millis(age.into()).min(self.window.time) <= uptime
    }

    /// Returns the origin that has to [end](Self::end) before this one can be met: its former life, or the least
    /// active one of `max`.
    pub(crate) fn displaced_by(&self, id: K, name: OriginName, max: u32) -> Option<K> {
        match self.window.get(&id) {
            Some(origin) => (origin.name != name).then_some(id),
            None if self.window.len() >= max as usize => self.window.least_active(),
            None => None,
        }
    }

    /// Returns an origin. A new one begins above a floor.
    pub(crate) fn meet(
        &mut self,
        now: Instant,
        id: K,
        name: OriginName,
        floor: u64,
    ) -> &mut Origin<K> {
        if self.window.get(&id).is_none() {
            self.window.insert(Origin::new(now, id, name, floor));
        }
        self.window.get_mut(&id).expect("it was inserted")
    }

    /// Notes the number of a copy whose origin was met.
    pub(crate) fn note(
        &mut self,
        host: &mut impl Host<K>,
        id: K,
        copy: &MessageCopy<'_>,
    ) -> Arrival {
        let now = host.now();
        let origin = self.window.get_mut(&id).expect("it was met");
        let MessageCopy { sequence, surplus, fragment, .. } = *copy;
        if fragment.is_some() {
            origin.streamed = Some(now);
        }
        // The first one that is not gone ends the hole before it.
        if !origin.seen.has_room_for(sequence) && sequence != origin.gone + 1 {
            host.stats().refused += 1;
            return Arrival::Refused;
        }
        let continues = fragment.is_some_and(Fragment::continues);
        let mark = Mark { sequence, surplus: surplus.total, continues };
        let is_first_missing = sequence == origin.seen.floor() + 1;
        let Some(total) = origin.seen.insert(now, mark) else {
            host.stats().repeated += 1;
            return Arrival::Repeated;
        };
        host.stats().learned += 1;
        origin.asked = 0;
        if is_first_missing {
            origin.stalls = 0;
        }
        origin.gone = origin.gone.max(copy.floor());
        let mut kept = Kept::of(copy, now);
        kept.surplus.total = total;
        Arrival::New(kept)
    }

    /// Keeps a message for others, makes room for it, and gives up what its origin no longer has.
    pub(crate) fn keep(&mut self, host: &mut impl Host<K>, id: K, kept: Kept) -> Entry<K> {
        let now = host.now();
        let is_young = self.is_young(now, kept.age(now));
        let is_owed = is_young && self.topics.binary_search(&kept.topic).is_ok();
        let (sequence, floor) = (kept.sequence, kept.sequence - kept.recent - 1);
        let may_release = self.window.keep(&id, kept, is_owed);
        if !is_young {
            self.waive(host, id, sequence);
        }
        let origin = self.window.get(&id).expect("it was met");
        let gone = if origin.gone < sequence { origin.gone } else { floor };
        let (dropped, forgotten) = self.window.make_room(now, &id, host.limits().window_bytes);
        host.stats().evicted += dropped;
        self.give_up(host, id, gone);
        // A payload around lost numbers cannot be fetched again, so it makes room only as a gap.
        if self.window.exceeds(host.limits().window_bytes) {
            self.drop(host, id, sequence);
        }
        self.shorten_line(host);
        Entry { may_release, forgotten }
    }
}
