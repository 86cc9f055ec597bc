//! Determines which payloads and topics a range of lost sequence numbers affects.
//!
//! A lost number reveals nothing about its message, so this reasons from the messages on both sides of the hole. In
//! doubt it reports a loss, because a false gap is allowed and a silent loss is not.

use alloc::vec::Vec;

use super::{Origin, QueueEntry, sequence_of};
use crate::journal::kept::KeptMessage;
use crate::journal::seen::Span;
use crate::journal::topic::Topic;

/// Number of retained messages that are searched for a fragment on each side of a hole. With fewer, small messages
/// between fragments cause more false gaps. With more, each lost hole takes longer.
const MAX_FRAGMENT_DISTANCE: usize = 64;

impl Origin {
    /// Records a loss, and gives up the payloads that may have had fragments in it. Returns the topic and message
    /// number of each such payload that was undelivered.
    pub(crate) fn mark_lost(&mut self, lost: Span, is_gap: bool) -> Vec<(Topic, u64)> {
        if is_gap {
            self.known_at_gap = self.highest_known();
        } else if !self.follows_loss(lost) {
            // An earlier gap covers only the losses directly after it.
            self.known_at_gap = 0;
        }
        self.last_lost = self.last_lost.max(lost.last);
        self.adopt_head();
        self.shrink();
        let begun = self.queue.iter().take_while(|entry| entry.base <= lost.last);
        let incomplete: Vec<u64> = begun
            .filter(|entry| entry.missing > 0 && self.may_lack_fragments(**entry, lost))
            .map(|entry| entry.base)
            .collect();
        incomplete.into_iter().filter_map(|base| self.give_up_payload(base)).collect()
    }

    /// Returns whether `lost` may contain fragments of a payload. Consecutive fragments on its two sides rule that out.
    fn may_lack_fragments(&self, entry: QueueEntry, lost: Span) -> bool {
        let index = |kept: &KeptMessage| kept.fragment.map(|fragment| fragment.index);
        let before =
            self.fragments_of(entry).rfind(|kept| kept.sequence < lost.first).and_then(index);
        let after = self.fragments_of(entry).find(|kept| kept.sequence > lost.last).and_then(index);
        before.zip(after).is_none_or(|(before, after)| before + 1 != after)
    }

    /// Returns whether `lost` may contain messages with a short hash. A later message whose predecessor is below `lost`
    /// rules that out.
    pub(crate) fn may_include_topic(&self, lost: Span, short: u32) -> bool {
        let next =
            self.kept.tail(lost.last.saturating_add(1)).find(|kept| kept.topic.short == short);
        next.is_none_or(|next| next.predecessor >= lost.first)
    }

    /// Returns whether `lost` may consist entirely of continuations of an earlier payload, judging by the fragments
    /// around it.
    pub(crate) fn may_continue_payload(&self, lost: Span) -> bool {
        let before = self
            .kept
            .range(0..lost.first)
            .rev()
            .take(MAX_FRAGMENT_DISTANCE)
            .find_map(KeptMessage::base_and_fragment);
        let after = self
            .kept
            .tail(lost.first)
            .take(MAX_FRAGMENT_DISTANCE)
            .find_map(KeptMessage::base_and_fragment);
        let dropped =
            self.dropped_fragments.iter().copied().rfind(|part| sequence_of(part) < lost.first);
        let before = before.into_iter().chain(dropped).max_by_key(sequence_of);
        let missing_fragments = match (before, after) {
            // The hole lies between two fragments of one payload.
            (Some((base, before)), Some((same, after))) if base == same => {
                after.index.saturating_sub(before.index + 1)
            }
            // The payload after the hole began before it.
            (_, Some((base, after))) if base < lost.first => after.index.saturating_sub(1),
            // The payload before the hole lacks its end.
            (Some((_, before)), _) => before.remaining(),
            _ => 0,
        };
        if lost.len() <= missing_fragments.into() {
            return true;
        }
        // No known payload explains the hole, but one may have started in the previous gap. The hole then needs no gap
        // of its own, because it holds only the rest of that payload.
        if self.author.is_signed() {
            // A forged count must hide nothing, so that gap covers only the numbers that existed when it was reported.
            return self.follows_loss(lost) && lost.last <= self.known_at_gap;
        }
        // Small messages may lie between the fragments of a lost payload, so the previous loss need not be adjacent. It
        // is enough that no known fragment lies between it and the hole.
        let previous_fragment = before.map_or(0, |part| sequence_of(&part));
        self.follows_loss(lost) || previous_fragment < self.last_lost
    }

    /// Returns whether `lost` directly follows the previous loss.
    fn follows_loss(&self, lost: Span) -> bool {
        self.last_lost > 0 && self.last_lost + 1 == lost.first
    }
}
