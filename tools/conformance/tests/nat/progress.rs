//! What one member has received, and when.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::member::{PAYLOADS, Report};

pub(crate) struct Progress {
    payloads: BTreeSet<usize>,
    pub(crate) gaps: usize,
    /// The time of the last payload, or of the stream's start.
    last: Instant,
    /// The longest time between two payloads. After a move, only those since the move count.
    longest: Duration,
    pub(crate) has_moved: bool,
}

impl Progress {
    pub(crate) fn new(start: Instant) -> Self {
        Self {
            payloads: BTreeSet::new(),
            gaps: 0,
            last: start,
            longest: Duration::ZERO,
            has_moved: false,
        }
    }

    pub(crate) fn record(&mut self, at: Instant, report: Report) {
        match report {
            Report::Payload(number) => {
                self.payloads.insert(number);
                self.longest = self.longest.max(at - self.last);
                self.last = at;
            }
            Report::Gap => self.gaps += 1,
            Report::Joined => {}
        }
    }

    pub(crate) fn moves(&mut self) {
        (self.has_moved, self.longest) = (true, Duration::ZERO);
    }

    pub(crate) fn delivered(&self) -> usize {
        self.payloads.len()
    }

    /// Returns whether the stream has ended here. Payloads come in order.
    pub(crate) fn has_ended(&self) -> bool {
        self.payloads.contains(&(PAYLOADS - 1))
    }

    /// Returns the longest time without a payload, including a silence that still lasts.
    pub(crate) fn longest_silence(&self, now: Instant) -> Duration {
        if self.has_ended() { self.longest } else { self.longest.max(now - self.last) }
    }
}
