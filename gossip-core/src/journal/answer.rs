//! Responses to requests for missing messages.
//!
//! The response carries the first 64 kB retained in these holes, the head if their start is missing, and the number at
//! which the next request continues immediately. Expired numbers therefore block nothing. A node responds at no more
//! than `repair.bytes_per_second`, and pings a source whose address is unverified.

use alloc::vec::Vec;

use super::Journal;
use super::draft::JournalDraft;
use super::kept::KeptMessage;
use super::message::Asks;
use super::requests::MAX_HOLES_PER_REQUEST;
use super::seen::Span;
use crate::Instant;

/// What a host does with a requested message.
pub(crate) enum Disposition {
    /// The copy is part of the response, because the peer would not acknowledge it.
    Inline,
    /// The copy is sent separately, under congestion control.
    Queued,
    /// The peer's queue or rate limit is exhausted. The response ends here, without a continuation.
    Refused,
}

impl<P: Copy + Eq> Journal<P> {
    /// Returns the response to a request. Each copy is charged to `budget` with its payload plus `overhead`.
    pub(crate) fn answer(
        &self,
        now: Instant,
        asks: Asks<'_>,
        budget: &mut usize,
        overhead: usize,
        mut serve: impl FnMut(&KeptMessage) -> Disposition,
    ) -> Option<JournalDraft> {
        if *budget == 0 {
            return None;
        }
        let first_ask = asks.iter().next()?;
        let name = first_ask.origin;
        let origin = self.window.get(&name)?;
        // The requester would retain an expired message for another whole window.
        let max_age = asks.max_age.min(self.window.retention.as_millis() as u32);
        let mut spans = Vec::<Span>::new();
        let mut next = 0;
        let mut is_first_served = false;
        // Start after the messages that are too old.
        let mut from = origin.last_of_age(now, max_age).map_or(0, |kept| kept.sequence + 1);
        'asks: for (index, ask) in asks.iter().enumerate().filter(|(_, it)| it.origin == name) {
            let end =
                if ask.is_open() { u64::MAX } else { ask.first.saturating_add(ask.count.into()) };
            from = from.max(ask.first);
            for kept in origin.kept.range(from..end) {
                let sequence = kept.sequence;
                let cost = kept.payload.len() + overhead;
                // The first inline copy may exceed the remaining budget, so that each response makes progress.
                if cost > *budget && (*budget == 0 || !spans.is_empty()) {
                    next = sequence;
                    break 'asks;
                }
                from = sequence + 1;
                *budget = budget.saturating_sub(cost);
                if kept.age(now) >= max_age || kept.is_held() {
                    continue;
                }
                is_first_served |= sequence == first_ask.first;
                match serve(kept) {
                    Disposition::Inline => match spans.last_mut() {
                        Some(span) if span.last + 1 == sequence => span.last = sequence,
                        _ => spans.push(Span { first: sequence, last: sequence }),
                    },
                    Disposition::Queued => {}
                    Disposition::Refused => {
                        next = 0;
                        break 'asks;
                    }
                }
            }
            // The request may have had no space for further holes.
            next = if index + 1 == MAX_HOLES_PER_REQUEST { end } else { 0 };
        }
        *budget = budget.saturating_sub(overhead);
        spans.reverse();
        // The head tells the requester whether its first missing message is too old, or whether to ask another peer.
        let head = (!is_first_served).then_some(max_age);
        let is_empty = spans.is_empty() && head.is_none() && next == 0;
        (!is_empty).then_some(JournalDraft::Answer { origin: name, spans, head, next })
    }
}
