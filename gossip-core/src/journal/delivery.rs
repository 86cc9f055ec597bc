//! What the application hears: messages in their order, and the gaps between them.

use core::hash::Hash;
use core::time::Duration;

use smallvec::SmallVec;

use super::kept::Kept;
use super::origin::{Origin, Whole};
use super::seen::Lost;
use super::{Host, Journal};
use crate::broadcast::topic::Topic;

impl<K: Copy + Ord + Hash> Journal<K> {
    /// Ends the life of an origin: what is missing of it stays so.
    pub(crate) fn end(&mut self, host: &mut impl Host<K>, id: &K) {
        let Some(top) = self.window.get(id).map(|origin| origin.seen.top()) else { return };
        self.give_up(host, *id, top);
        self.release(host, *id, 0);
        self.lose_payloads(host, id);
        self.window.remove(id);
    }

    /// Gives up what has been missing of an origin for the time `hold`.
    pub(crate) fn give_up_old(&mut self, host: &mut impl Host<K>, id: K, hold: Duration) {
        while let Some(origin) = self.window.get_mut(&id) {
            let oldest = origin.seen.holes().next();
            let Some((hole, _)) = oldest.filter(|(_, noticed)| *noticed + hold <= host.now())
            else {
                return;
            };
            if hole.first > origin.seen.top() {
                // Members named it, but none of them gave it.
                origin.seen.forget_told();
            } else {
                self.give_up(host, id, hole.last);
                self.release(host, id, 0);
            }
        }
    }

    /// Gives up the holes of an origin before messages that have had their time: nobody answers with older ones.
    pub(crate) fn give_up_expired(&mut self, host: &mut impl Host<K>, id: K) {
        let Some(origin) = self.window.get(&id) else { return };
        let is_expired =
            |kept: &&Kept| Duration::from_millis(kept.age(host.now()).into()) >= self.window.time;
        let behind = origin.seen.holes().map_while(|(hole, _)| origin.get(hole.last + 1));
        if let Some(last) = behind.take_while(is_expired).last() {
            self.give_up(host, id, last.sequence);
        }
    }

    /// Gives up the lowest hole of an origin if a number would make one too many.
    pub(crate) fn make_room_for(&mut self, host: &mut impl Host<K>, id: K, sequence: u64) {
        let seen = self.window.get(&id).map(|origin| &origin.seen);
        let full = seen.filter(|seen| !seen.has_room_for(sequence));
        if let Some((lowest, _)) = full.and_then(|seen| seen.holes().next()) {
            self.give_up(host, id, lowest.last);
        }
    }

    /// Gives up the holes of an origin if too many messages have passed them.
    pub(super) fn shorten_line(&mut self, host: &mut impl Host<K>) {
        let Some(origin) = self.window.overlong(host.limits().window_bytes) else { return };
        let id = origin.id;
        self.give_up(host, id, u64::MAX);
        self.window.change(&id, Origin::close_ranks);
        self.release(host, id, 0);
    }

    /// Gives up all payloads of an origin that are incomplete.
    pub(crate) fn lose_payloads(&mut self, host: &mut impl Host<K>, id: &K) {
        while let Some(base) =
            self.window.get(id).and_then(|origin| Some(origin.first_waiting()?.base))
        {
            self.lose_payload(host, *id, base);
            self.release(host, *id, 0);
        }
    }

    /// Drops messages that have been kept for long enough.
    pub(crate) fn expire(&mut self, host: &mut impl Host<K>) {
        while let Some((origin, sequence)) = self.window.expired(host.now()) {
            self.drop(host, origin, sequence);
        }
    }

    /// Drops a message. If the application does not have it yet, it does not wait any longer for what is
    /// before.
    pub(crate) fn drop(&mut self, host: &mut impl Host<K>, id: K, sequence: u64) {
        if self.window.get(&id).is_some_and(|origin| origin.is_waiting(sequence)) {
            self.give_up(host, id, sequence);
            self.release(host, id, 0);
            let kept = self.window.get(&id).and_then(|origin| origin.get(sequence)).map(Kept::base);
            if let Some(base) = kept.filter(|_| self.is_waiting(&id, sequence)) {
                self.lose_payload(host, id, base);
                self.release(host, id, 0);
            }
        }
        self.window.drop(&id, sequence);
    }

    fn is_waiting(&self, id: &K, sequence: u64) -> bool {
        self.window.get(id).is_some_and(|origin| origin.is_waiting(sequence))
    }

    /// Gives up a payload of which fragments are missing, and tells the application.
    fn lose_payload(&mut self, host: &mut impl Host<K>, id: K, base: u64) {
        let lost = self.window.change(&id, |origin| origin.give_up_payload(base)).flatten();
        if let Some((topic, number)) = lost {
            self.report_gap(host, id, topic, (number, number));
        }
    }

    /// Gives up the holes of an origin that end up to a number, one after the other: what waits between two is
    /// reported between them.
    pub(crate) fn give_up(&mut self, host: &mut impl Host<K>, id: K, number: u64) {
        while let Some(lost) =
            self.window.get_mut(&id).and_then(|origin| origin.seen.give_up(number))
        {
            self.lose(host, id, lost);
            self.release(host, id, 0);
        }
    }

    /// Gives up without a gap what is missing before a message that is older than this member. Ages lack the time on the
    /// wire, so messages that seemed younger may have waited for that.
    pub(super) fn waive(&mut self, host: &mut impl Host<K>, id: K, old: u64) {
        self.window.change(&id, |origin| {
            while let Some(lost) = origin.seen.give_up(old) {
                origin.lose(lost.span);
            }
        });
        self.release(host, id, 0);
    }

    /// Tells the application which messages are lost with some numbers, for each topic on which they may be.
    fn lose(&mut self, host: &mut impl Host<K>, id: K, lost: Lost) {
        let Lost { span, number: first, count } = lost;
        let stats = host.stats();
        stats.lost = stats.lost.saturating_add(span.len());
        let Some(origin) = self.window.get(&id) else { return };
        // Nobody has signed the count, so it hides no loss: the hole may belong to the message before it.
        let is_hidden = count == 0 && !origin.may_continue(span);
        let (first, count) = if is_hidden { ((first - 1).max(1), 1) } else { (first, count) };
        let is_lost = |topic: &Topic| {
            count > 0 && *topic != Topic::QUERIES && origin.may_include(span, *topic)
        };
        let topics: SmallVec<[Topic; 4]> =
            self.topics.iter().copied().filter(|topic| is_lost(topic)).collect();
        let payloads = self.window.change(&id, |origin| origin.lose(span)).unwrap_or_default();
        for (topic, number) in payloads {
            if !topics.contains(&topic) || !(first..first + count).contains(&number) {
                self.report_gap(host, id, topic, (number, number));
            }
        }
        for topic in topics {
            self.report_gap(host, id, topic, (first, first + count - 1));
        }
    }

    /// Tells the application that messages on a topic are lost. Questions come again.
    fn report_gap(
        &self,
        host: &mut impl Host<K>,
        origin: K,
        topic: Topic,
        (first, last): (u64, u64),
    ) {
        if topic != Topic::QUERIES && self.topics.binary_search(&topic).is_ok() {
            host.report_gap(origin, topic, (first, last));
        }
    }

    /// Reports the messages of an origin from a number on that wait for nothing any more.
    pub(crate) fn release(&mut self, host: &mut impl Host<K>, id: K, from: u64) {
        let (topics, now, is_chain) = (&self.topics, host.now(), host.is_chain());
        let report = |whole: Whole| {
            if topics.binary_search(&whole.topic).is_ok() {
                host.deliver(id, whole);
            }
        };
        self.window.change(&id, |origin| origin.release(now, from, is_chain, report));
    }
}
