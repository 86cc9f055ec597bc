//! The sequence numbers of a member's own messages.

use alloc::vec::Vec;

use super::Piece;
use crate::Instant;
use crate::journal::kept::{ForwardState, KeptMessage, published_at};
use crate::journal::message::{ContinuationCount, Fragment};
use crate::journal::origin::Origin;
use crate::journal::seen::SequenceInfo;
use crate::journal::topic::Topic;

/// Maximum number of topics whose last sequence number is remembered, as the predecessor of their next message. The
/// next message on a forgotten topic waits for older messages on all topics. A higher limit makes each lookup scan
/// longer.
const MAX_TOPICS: usize = 1_024;

/// The sequence numbers that one generation of a member has used.
#[derive(Clone, Debug, Default)]
pub(crate) struct Numbering {
    pub(crate) last: u64,
    /// The number of continuations up to `last`.
    pub(crate) continuation_count: u64,
    /// The last sequence number for each topic's short hash, in ascending order.
    topics: Vec<(u32, u64)>,
    /// The highest sequence number on any topic that was evicted from `topics`.
    forgotten: u64,
}

impl Numbering {
    /// Returns the message number that the application sees for the next message.
    pub(super) fn next_message(&self) -> u64 {
        self.last + 1 - self.continuation_count
    }

    /// Assigns the next sequence number to a piece, and records it in this member's own origin. Receivers will request
    /// only the messages published since `recent_since`.
    pub(crate) fn number(
        &mut self,
        now: Instant,
        recent_since: Instant,
        origin: &mut Origin,
        piece: Piece,
    ) -> KeptMessage {
        let Piece { topic, order, predecessor, fragment, is_batched, payload } = piece;
        origin.last_active = now;
        let continues = fragment.is_some_and(Fragment::continues);
        self.last += 1;
        self.continuation_count += u64::from(continues);
        self.record_last_on(topic);
        let sequence = self.last;
        let total = self.continuation_count;
        debug_assert!(total < sequence, "message numbers start at 1");
        let info = SequenceInfo { sequence, continuation_count: total, continues };
        origin.seen.insert(now, info);
        let old = origin
            .kept
            .last_where(&|kept| kept.received < recent_since)
            .map_or(0, |kept| kept.sequence);
        let first = origin.kept.tail(old + 1).next().map_or(info, KeptMessage::info);
        KeptMessage {
            sequence,
            predecessor,
            recent: sequence - first.sequence,
            continuation_count: ContinuationCount {
                total,
                recent: total - first.continuations_before(),
            },
            published: published_at(now, 0),
            received: now,
            topic,
            is_check_signed: false,
            order,
            is_batched,
            fragment,
            hops: 0,
            forward_state: ForwardState::NotForwarded,
            payload,
            signature: None,
        }
    }

    /// Returns the last sequence number on a topic, or zero. For an evicted topic it returns an upper bound.
    pub(super) fn last_on(&self, topic: Topic) -> u64 {
        let known = self.topics.iter().rfind(|(known, _)| *known == topic.short);
        known.map_or(self.forgotten, |(_, sequence)| *sequence)
    }

    /// Records the topic of the last number, and forgets the least recently used topic if there are too many.
    fn record_last_on(&mut self, topic: Topic) {
        if let Some(index) = self.topics.iter().rposition(|(known, _)| *known == topic.short) {
            self.topics.remove(index);
        } else if self.topics.len() == MAX_TOPICS {
            self.forgotten = self.topics.remove(0).1;
        }
        self.topics.push((topic.short, self.last));
    }
}
