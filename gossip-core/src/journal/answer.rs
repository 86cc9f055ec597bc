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
use super::requests::MAX_SPANS;
use super::seen::Span;
use crate::Instant;

/// What a host does with a requested message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    /// It travels in the answer, because the peer would not acknowledge it.
    Inline,
    /// It travels under congestion control.
    Queued,
    /// The peer has enough to wait for. It gets no more, and is not invited to continue.
    Refused,
}

impl<P: Copy + Eq> Journal<P> {
    /// Returns the answer to a request, and takes its bytes from a budget: for each copy the payload and an overhead.
    pub(crate) fn answer(
        &self,
        now: Instant,
        asks: Asks<'_>,
        (budget, overhead): (&mut usize, usize),
        mut serve: impl FnMut(&KeptMessage) -> Service,
    ) -> Option<JournalDraft> {
        let front = asks.iter().next().filter(|_| *budget > 0)?;
        let (name, origin) = (front.origin, self.window.get(&front.origin)?);
        // Nobody is to keep for another window what has expired.
        let max_age = asks.max_age.unwrap_or(u32::MAX).min(self.window.time.as_millis() as u32);
        let (mut spans, mut next, mut has_front) = (Vec::<Span>::new(), 0, false);
        let mut from = origin.last_of_age(now, max_age).map_or(0, |kept| kept.sequence + 1);
        'asks: for (index, ask) in asks.iter().enumerate().filter(|(_, it)| it.origin == name) {
            let is_open = ask.is_open() && asks.max_age.is_some();
            let end = if is_open { u64::MAX } else { ask.first.saturating_add(ask.count.into()) };
            from = from.max(ask.first);
            for kept in origin.kept.range(from..end) {
                let (sequence, cost) = (kept.sequence, kept.payload.len() + overhead);
                if cost > *budget && (*budget == 0 || !spans.is_empty()) {
                    next = sequence;
                    break 'asks;
                }
                from = sequence + 1;
                *budget = budget.saturating_sub(cost);
                let is_served = kept.age(now) < max_age && !kept.is_held();
                has_front |= is_served && sequence == front.first;
                match (is_served.then(|| serve(kept)), spans.last_mut()) {
                    (None | Some(Service::Queued), _) => {}
                    (Some(Service::Refused), _) => {
                        next = 0;
                        break 'asks;
                    }
                    (_, Some(span)) if span.last + 1 == sequence => span.last = sequence,
                    _ => spans.push(Span { first: sequence, last: sequence }),
                }
            }
            // The request may have had no space for further holes.
            next = if index + 1 == MAX_SPANS { end } else { 0 };
        }
        *budget = budget.saturating_sub(overhead);
        spans.reverse();
        let head = asks.max_age.filter(|_| !has_front).map(|_| max_age);
        let next = if asks.max_age.is_some() { next } else { 0 };
        let is_empty = spans.is_empty() && head.is_none() && next == 0;
        (!is_empty).then_some(JournalDraft::Answer { origin: name, spans, head, next })
    }
}
