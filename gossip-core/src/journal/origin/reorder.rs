//! The reorder queue of an origin: messages that wait for their fragments or their predecessors.

use alloc::vec::Vec;

use super::{CompleteMessage, Origin, QueueEntry};
use crate::journal::author::Author;
use crate::journal::kept::KeptMessage;
use crate::journal::payload::Payload;
use crate::journal::topic::{Order, Topic};
use crate::util::queue::trim;
use crate::{Instant, NodeId};

/// Maximum number of blocked entries on other topics that are scanned after an arrival. With more, each arrival behind
/// a hole costs more. With fewer, more messages wait for the request timer, which releases those beyond the limit.
const MAX_SKIPPED: usize = 32;

impl Origin {
    /// Returns the queue entry that a sequence number belongs to, if its message is undelivered. A number that has left
    /// the window counts as unfragmented.
    pub(crate) fn undelivered(&self, sequence: u64) -> Option<&QueueEntry> {
        let base = self.get(sequence).map_or(sequence, KeptMessage::base);
        let entry = &self.queue[self.queue_index(base).ok()?];
        (!entry.is_delivered).then_some(entry)
    }

    /// Returns the priority of the first missing or incomplete message. If the window cannot hold the messages of all
    /// origins, the lowest value goes first. All members compute the same order.
    pub(crate) fn queue_position(&self) -> Option<(u64, NodeId)> {
        let missing = self.seen.has_holes().then(|| self.seen.floor() + 1);
        let queued = self.queue.front().map(|first| first.base);
        missing.into_iter().chain(queued).min().map(|number| (number, self.author.id))
    }

    pub(crate) fn first_waiting(&self) -> Option<&QueueEntry> {
        self.queue.front()
    }

    /// Returns the last undelivered message, if it can be fetched again. A payload that starts at or below a lost
    /// number cannot, because it would count as incomplete.
    pub(crate) fn last_waiting(&self) -> Option<&QueueEntry> {
        let last = self.queue.iter().rfind(|entry| !entry.is_delivered);
        last.filter(|entry| entry.base > self.last_lost)
    }

    /// Delivers the unblocked messages in order, starting at `from`.
    ///
    /// The scan stops at the first blocked message on the same topic as `from`, or at any blocked message if there is
    /// only one topic. With several topics, a `from` of zero scans the whole queue.
    pub(crate) fn release(
        &mut self,
        now: Instant,
        from: u64,
        is_single_topic: bool,
        mut deliver: impl FnMut(&Author, CompleteMessage),
    ) {
        let (Ok(mut position) | Err(mut position)) = self.queue_index(from);
        let limit = position + MAX_SKIPPED;
        while let Some(&entry) = self.queue.get(position) {
            let is_next = if is_single_topic {
                position == 0 && entry.predecessor <= self.seen.floor()
            } else {
                self.is_predecessor_done(entry.predecessor, entry.short_topic)
            };
            let is_ready = entry.missing == 0 && !entry.is_held;
            if !entry.is_delivered && is_ready && (is_next || entry.order == Order::None) {
                deliver(&self.author, self.reassemble(now, entry));
                self.waiting_bytes -= entry.bytes;
                self.queue[position].is_delivered = true;
            }
            // An unordered message keeps its entry until its predecessor is done, so that later ordered messages wait
            // for that too.
            if self.queue[position].is_delivered && is_next {
                self.queue.remove(position);
                continue;
            }
            let ends_scan =
                |start: &KeptMessage| start.topic.short == entry.short_topic || position == limit;
            if is_single_topic || self.get(from).is_some_and(ends_scan) {
                break;
            }
            position += 1;
        }
        trim(&mut self.queue);
    }

    /// Returns whether a message's predecessor no longer blocks it.
    fn is_predecessor_done(&self, predecessor: u64, short_topic: u32) -> bool {
        if predecessor == 0 {
            return true;
        }
        let before = self.get(predecessor);
        if before.is_some_and(|kept| kept.topic.short != short_topic) {
            // The origin has forgotten the real predecessor, so every earlier message must be done.
            let first = self.queue.front().map_or(u64::MAX, |entry| entry.base);
            return self.seen.floor() >= predecessor && first > predecessor;
        }
        // The payload of an evicted number is unknown, so then any earlier entry on the topic blocks.
        let mut earlier = self.queue.iter().take_while(|entry| entry.base <= predecessor);
        self.seen.contains(predecessor)
            && self.queue_index(before.map_or(predecessor, KeptMessage::base)).is_err()
            && (before.is_some() || earlier.all(|entry| entry.short_topic != short_topic))
    }

    /// Returns the kept fragments of a message.
    pub(super) fn fragments_of(
        &self,
        entry: QueueEntry,
    ) -> impl DoubleEndedIterator<Item = &KeptMessage> {
        let QueueEntry { base, last, .. } = entry;
        self.kept.range(base..last + 1).filter(move |kept| kept.base() == base)
    }

    /// Returns the received length of a payload that lacks exactly one fragment.
    pub(crate) fn len_if_one_fragment_missing(&self, base: u64) -> Option<usize> {
        let entry = self.queue[self.queue_index(base).ok()?];
        (entry.missing == 1).then(|| self.fragments_of(entry).map(|kept| kept.payload.len()).sum())
    }

    pub(super) fn reassemble(&self, now: Instant, entry: QueueEntry) -> CompleteMessage {
        debug_assert_eq!(entry.missing, 0, "only complete messages are reassembled");
        let last = self.get(entry.last);
        let hops = last.map_or(0, |kept| kept.hops);
        let age = last.map_or(0, |kept| kept.age(now));
        let (number, payload) = match last {
            Some(kept) if kept.sequence == entry.base => {
                (kept.number(), Payload::Shared(kept.payload.clone()))
            }
            _ => {
                let len = self.fragments_of(entry).map(|kept| kept.payload.len()).sum();
                let mut joined = Vec::with_capacity(len);
                self.fragments_of(entry).for_each(|kept| joined.extend_from_slice(&kept.payload));
                (self.number(entry), Payload::Joined(joined))
            }
        };
        let first = self.get(entry.base);
        let topic =
            Topic { short: entry.short_topic, check: first.map_or(0, |kept| kept.topic.check) };
        let is_check_trusted = first.is_some_and(KeptMessage::is_check_trusted);
        CompleteMessage { topic, is_check_trusted, number, age, hops, payload }
    }

    /// Returns the message number, which counts whole messages.
    fn number(&self, entry: QueueEntry) -> u64 {
        self.fragments_of(entry).next().map_or(entry.base, KeptMessage::number)
    }

    /// Gives up a payload. Returns its topic and its number if it was still to be delivered.
    ///
    /// The head then covers its fragments even if they were never validated, so that peers learn of the loss.
    pub(crate) fn give_up_payload(&mut self, base: u64) -> Option<(Topic, u64)> {
        let entry = self.dequeue(base)?;
        let last = self.fragments_of(entry).rev().find_map(|kept| self.provable(kept));
        self.raise_head(last.unwrap_or_default());
        // Without a trusted check, the payload may belong to any topic with its short hash.
        let first = self.get(base).filter(|kept| kept.is_check_trusted());
        let topic =
            Topic { short: entry.short_topic, check: first.map_or(0, |kept| kept.topic.check) };
        Some((topic, self.number(entry)))
    }

    /// Removes a message from the reorder queue. Returns its entry if it was still to be delivered.
    fn dequeue(&mut self, base: u64) -> Option<QueueEntry> {
        let position = self.queue_index(base).ok()?;
        let entry = self.queue.remove(position).filter(|entry| !entry.is_delivered)?;
        self.waiting_bytes -= entry.bytes;
        Some(entry)
    }

    /// Removes the queue entries of delivered messages that have left the window. Without holes no order depends on
    /// them.
    pub(crate) fn compact_queue(&mut self) {
        self.queue.retain(|entry| !entry.is_delivered || self.kept.get(entry.last).is_some());
    }

    /// Evicts the last undelivered message and marks it as missing again. Its origin still retains it.
    pub(crate) fn evict_last_waiting(&mut self, now: Instant) {
        let Some(entry) = self.last_waiting().copied() else { return };
        self.dequeue(entry.base);
        let fragments: Vec<_> = self.fragments_of(entry).map(KeptMessage::info).collect();
        for info in fragments {
            self.remove(info.sequence);
            self.seen.forget(now, info);
        }
    }
}
