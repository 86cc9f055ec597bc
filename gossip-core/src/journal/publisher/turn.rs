//! Fairness between topics: they take turns by bytes.
//!
//! Messages leave in the order in which they were accepted, so admission decides each topic's share. After a message,
//! any other topic may add smaller messages of about as many bytes in total, before the next turn begins. That
//! allowance is the turn's *credit*, which is unrelated to the credit of flow control.

use crate::journal::topic::Topic;

/// Bytes that a message counts besides its payload. Without them, a turn would admit any number of empty messages.
const OVERHEAD: usize = 64;

/// Unused credit that the next turn inherits. One ack makes room for several short turns in a row. With less, a larger
/// message of another topic never fits. With more, one topic saves up for a longer burst.
const MAX_CARRY: usize = 16 << 10;

/// Number of buckets into which topics are hashed, as in stochastic fair queueing. Topics in one bucket have one share
/// between them.
const BUCKETS: usize = 16;

#[derive(Clone, Debug, Default)]
pub(super) struct Turn {
    /// The topic of the message that began the turn.
    topic: Option<Topic>,
    /// At least twice that message's bytes, minus those that other topics have added since.
    credit: usize,
    used: [usize; BUCKETS],
}

impl Turn {
    pub(super) fn begin(&mut self, topic: Topic, len: usize) {
        let bytes = len + OVERHEAD;
        let credit = bytes + bytes.max(self.credit.min(MAX_CARRY));
        *self = Self { topic: Some(topic), credit, used: [0; BUCKETS] };
    }

    /// Adds a message if it fits. A topic leaves more credit than it has used, so a busy one cannot lock out the rest.
    pub(super) fn admit(&mut self, topic: Topic, len: usize) -> bool {
        let bytes = len + OVERHEAD;
        let used = &mut self.used[topic.short as usize % BUCKETS];
        let fits = self.topic != Some(topic) && *used + 2 * bytes < self.credit;
        if fits {
            self.credit -= bytes;
            *used += bytes;
        }
        fits
    }
}
