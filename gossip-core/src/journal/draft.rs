//! Drafts of the journal's outgoing messages, and their encoding.

use alloc::vec::Vec;

use super::Journal;
use super::message::heads::HeadsMessage;
use super::message::{Ask, OriginName as Name};
use super::seen::Span;
use crate::Instant;
use crate::wire::{Bytes, Writer};

/// Maximum size of the response to one request or comparison. With less, catching up takes more RTTs. With more, one
/// small request causes a longer burst.
pub(crate) const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// A low estimate of the number of heads in a datagram.
const HEADS_PER_DATAGRAM: usize = 4;

/// An outgoing message that is not yet encoded. The requester needs only messages younger than `max_age` milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum JournalDraft {
    Buckets {
        salt: u8,
        max_age: u32,
    },
    /// The response to `Buckets`. The origins are in reverse order, so that the encoder can pop them.
    Heads {
        origins: Vec<Name>,
        max_age: u32,
    },
    Request {
        origin: Name,
        spans: Vec<Span>,
        max_age: u32,
    },
    /// The response to `Request`.
    Answer {
        origin: Name,
        /// The copies to send, in reverse order.
        spans: Vec<Span>,
        /// The request's `max_age`, if the head is to be sent.
        head: Option<u32>,
        /// The number at which the next request should start, or zero.
        next: u64,
    },
}

impl JournalDraft {
    /// Returns whether this is a response, which may fill many datagrams.
    pub(crate) fn is_answer(&self) -> bool {
        matches!(self, Self::Heads { .. } | Self::Answer { .. })
    }

    /// Returns a rough upper bound on the number of datagrams that this draft fills.
    pub(crate) fn datagrams(&self) -> usize {
        let items = match self {
            Self::Heads { origins, .. } => origins.len() / HEADS_PER_DATAGRAM,
            Self::Answer { spans, .. } => spans.iter().map(|span| span.len() as usize).sum(),
            _ => 1,
        };
        // A full datagram has about 1 KiB.
        items.clamp(1, MAX_RESPONSE_BYTES >> 10)
    }
}

impl<P: Copy + Eq> Journal<P> {
    /// Encodes as much of a draft as fits. Returns whether the remainder needs another datagram.
    ///
    /// `write_copy` returns `false` if the copy does not fit. An item that exceeds even an empty datagram is skipped.
    pub(crate) fn write(
        &self,
        now: Instant,
        draft: &mut JournalDraft,
        writer: &mut Writer<'_>,
        write_copy: impl Fn(&mut Writer<'_>, Name, u64) -> bool,
    ) -> bool {
        match *draft {
            JournalDraft::Buckets { salt, max_age } => {
                self.write_buckets(now, salt, max_age, writer);
            }
            JournalDraft::Heads { ref mut origins, max_age } => {
                while let Some(&name) = origins.last()
                    && self.write_head(now, name, max_age, writer)
                {
                    origins.pop();
                }
                return !origins.is_empty() && !writer.is_empty();
            }
            JournalDraft::Request { origin, ref spans, max_age } => {
                let asks = spans.iter().flat_map(|span| Ask::of(origin, *span).to_bytes());
                writer.put(self.format.ask_kind, &(Bytes(&asks.collect::<Vec<_>>()), max_age));
            }
            JournalDraft::Answer { origin, ref mut spans, ref mut head, next: sequence } => {
                while let Some(span) = spans.last_mut() {
                    if !write_copy(writer, origin, span.first) && !writer.is_empty() {
                        return true;
                    }
                    span.first += 1;
                    spans.pop_if(|span| span.first > span.last);
                }
                // The head and the continuation follow the copies, in that order.
                head.take_if(|max_age| self.write_head(now, origin, *max_age, writer));
                let next = HeadsMessage::Next { origin, sequence };
                let is_written =
                    head.is_none() && (sequence == 0 || writer.put(self.format.heads_kind, &next));
                return !is_written && !writer.is_empty();
            }
        }
        false
    }
}
