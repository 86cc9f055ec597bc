//! Requests for the missing messages of an origin, and the answers to them.

use core::time::Duration;

use smallvec::SmallVec;

use super::Origin;
use crate::Instant;
use crate::broadcast::message::Ask;
use crate::journal::kept::Kept;
use crate::journal::seen::Span;

/// Number of ranges in a request.
const MAX_ASKS: usize = 16;

/// Number of messages in a request.
const MAX_ASKED: u64 = 128;

/// Number of the first and of the last messages above all that arrived for which a node asks at once. Only
/// names say that they exist.
const MAX_ASKED_ABOVE: u64 = 32;

impl<K: Copy> Origin<K> {
    /// Returns the requests for what is missing, the lowest first. Holes that are younger than `settled` wait.
    ///
    /// Above all that arrived it asks for the first messages and for the last ones. The first may have
    /// left all windows. If so, the last ones turn the names into a hole that this node can give up.
    pub(crate) fn asks(&self, settled: Instant) -> SmallVec<[Ask; MAX_ASKS]> {
        self.asks_from(0, MAX_ASKS, settled)
    }

    /// Returns at most `max` such requests for what is missing from a number on.
    pub(crate) fn asks_from(
        &self,
        from: u64,
        max: usize,
        settled: Instant,
    ) -> SmallVec<[Ask; MAX_ASKS]> {
        let mut asks = SmallVec::new();
        let mut left = MAX_ASKED;
        let mut ask = |span: Span, most: u64| {
            let count = span.len().min(most).min(left);
            if count > 0 && asks.len() < max {
                left -= count;
                asks.push(Ask { origin: self.name, first: span.first, count: count as u16 });
            }
        };
        for (mut span, noticed) in self.seen.holes().filter(|(span, _)| span.last >= from) {
            span.first = span.first.max(from);
            // If all is said to be gone, a liar may have said it.
            if self.gone < span.last {
                span.first = span.first.max(self.gone + 1);
            }
            if span.first <= self.seen.top() {
                // A message that overtook others a moment ago leaves them on their way.
                ask(span, if noticed <= settled { MAX_ASKED } else { 0 });
            } else if span.len() <= 2 * MAX_ASKED_ABOVE {
                ask(span, span.len());
            } else {
                ask(span, MAX_ASKED_ABOVE);
                ask(Span { first: span.last - MAX_ASKED_ABOVE + 1, ..span }, MAX_ASKED_ABOVE);
            }
        }
        asks
    }

    /// Returns the messages that answer a request. Nobody is to keep for another `window` what has had its time.
    pub(crate) fn answer(
        &self,
        ask: Ask,
        now: Instant,
        window: Duration,
    ) -> impl Iterator<Item = &Kept> {
        let end = ask.first.saturating_add(ask.count.into());
        let first = self.below(ask.first);
        let asked = self.kept.range(first..).take_while(move |kept| kept.sequence < end);
        let is_young = move |kept: &Kept| Duration::from_millis(kept.age(now).into()) < window;
        asked.filter(move |kept| is_young(kept) && !kept.is_held())
    }
}
