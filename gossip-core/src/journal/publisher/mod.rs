//! The publisher of nodes and swarms, and its send buffer.
//!
//! As in TCP, the buffer admits messages, and congestion control only paces them. A message gets its sequence numbers
//! and starts to age when it leaves the buffer, so it cannot expire there.
//!
//! The buffer is for bursts. A standing queue would only add latency, so a publisher that has filled the buffer may add
//! only what can leave immediately, until it slows down.
//!
//! Messages start in the order in which they were accepted, because the application already knows their numbers. One
//! payload is fragmented at a time, and small messages on other topics leave between its fragments.
//!
//! # Backpressure
//!
//! The host computes the [`Room`] from congestion control and flow control. [`Publisher::poll`] releases only the
//! pieces that it allows, so any bottleneck fills the buffer, until [`Publisher::push`] refuses a message.
//!
//! | State | `push` accepts | Until |
//! | --- | --- | --- |
//! | Burst | whatever fits | a message is refused. |
//! | Blocked | what can leave immediately | the buffer is empty and there is room. The host then emits `Ready`. |
//! | Recovering | what can leave immediately | [`BURST_INTERVAL`] passes without a refusal, or nothing is in flight. |
//!
//! In each state, a busy topic must not lock out the others, so `push` has two exceptions for them.

mod numbering;
#[cfg(test)]
mod tests;
mod turn;
mod unsent;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use core::time::Duration;

use numbering::Numbering;
use turn::Turn;

use super::message::Fragment;
use super::payload::Shared;
use super::topic::{Order, Topic};
use crate::Instant;
use crate::congestion::{Class, HEADER_BYTES};
use crate::util::queue;

/// Number of pieces at which the buffer is full. The guarantees promise a burst of this size. With more, a burst
/// delays the publisher's other topics for longer.
const CAPACITY: usize = 768;

/// Maximum number of buffered urgent messages, which are accepted beyond the capacity.
const MAX_URGENT: usize = 2 * CAPACITY;

/// Number of pieces up to which the buffer is [short](Offer::is_buffer_short) on any link. With more, topics that take
/// turns keep a longer standing queue. With fewer, they get no turn on a slow link.
const SHORT_PIECES: usize = 16;

/// Time without backpressure after which a publisher that is never idle may fill the buffer again. With less, a
/// saturating publisher refills it at once, and the queue stands. With more, a later burst is refused.
const BURST_INTERVAL: Duration = Duration::from_millis(100);

/// While the publisher batches, one in this many messages stays interactive if its topic is at least as sparse. With
/// less, more messages are uploaded several times on a full uplink. With more, a quiet topic queues at the relays more
/// often.
const SPARSE_DISTANCE: u64 = 64;

/// A message that the application wants to publish.
#[derive(Clone, Copy)]
pub(crate) struct Offer<'a> {
    pub(crate) topic: Topic,
    pub(crate) order: Order,
    pub(crate) payload: &'a [u8],
    pub(crate) fragment_size: usize,
    /// A lower capacity of the buffer in bytes, if a rate limit would drain it too slowly.
    pub(crate) max_buffered: Option<u32>,
    /// Bytes of small messages that a burst may have beyond the capacity.
    pub(crate) headroom: usize,
    /// Whether the buffer drains so soon that another payload would hardly delay the small messages after it.
    pub(crate) is_buffer_short: bool,
}

impl Offer<'_> {
    pub(crate) fn pieces(&self) -> usize {
        self.payload.len().div_ceil(self.fragment_size).max(1)
    }
}

/// Which pieces congestion control, flow control and rate limits allow to be sent now.
#[derive(Clone, Copy)]
pub(crate) struct Room {
    /// The class in which a small message may leave.
    pub(crate) small: Option<Class>,
    pub(crate) first_fragment: bool,
    pub(crate) next_fragment: bool,
}

/// An unfragmented message, or a fragment. Its host must [number](Numbering::number) it before it polls again.
pub(crate) struct Piece {
    topic: Topic,
    order: Order,
    /// The last sequence number of the previous message on this topic, or zero.
    predecessor: u64,
    pub(crate) fragment: Option<Fragment>,
    is_batched: bool,
    pub(crate) payload: Shared,
}

/// A message in the buffer.
#[derive(Clone, Debug)]
struct Buffered {
    topic: Topic,
    order: Order,
    payload: Shared,
    fragment_size: usize,
    pieces: u32,
    /// Whether this is a small message that is blocked only by large payloads on other topics.
    is_urgent: bool,
}

/// The payload that is being fragmented.
#[derive(Clone, Debug)]
pub(crate) struct LargePayload {
    message: Buffered,
    predecessor: u64,
    /// The sequence number of the first fragment.
    pub(crate) base: u64,
    /// The number of fragments sent.
    sent: u32,
    sent_at: Instant,
}

impl LargePayload {
    pub(crate) fn len(&self) -> usize {
        self.message.payload.len()
    }

    /// Returns when the next fragment must be sent regardless of load. Receivers drop a payload that makes no progress
    /// for half a `window`, and the fragment needs time to reach them.
    pub(crate) fn deadline(&self, window: Duration) -> Instant {
        self.sent_at + window / 8
    }

    fn next_fragment(&mut self, now: Instant, sequence: u64) -> Piece {
        let Buffered { topic, order, ref payload, fragment_size, pieces, .. } = self.message;
        let fragment = Fragment::new(sequence - self.base, self.sent, pieces);
        // Receivers need the check only once per payload.
        let topic = if fragment.continues() { Topic::from_short(topic.short) } else { topic };
        let from = self.sent as usize * fragment_size;
        let payload = payload[from..payload.len().min(from + fragment_size)].into();
        self.sent += 1;
        self.sent_at = now;
        Piece {
            topic,
            order,
            predecessor: self.predecessor,
            fragment: Some(fragment),
            is_batched: false,
            payload,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Publisher {
    pub(crate) numbering: Numbering,
    large: Option<Box<LargePayload>>,
    /// The messages that have not been started.
    queue: VecDeque<Buffered>,
    /// The number of unsent pieces.
    pub(crate) pieces: usize,
    /// The number of unsent payload bytes.
    pub(crate) bytes: usize,
    /// The small messages of this burst that use its [headroom](Offer::headroom), and their bytes.
    headroom_pieces: usize,
    headroom_bytes: usize,
    turn: Turn,
    /// The sequence number up to which all members are known to have every message.
    delivered: u64,
    /// The first sequence number of the last payload that was counted as unsent.
    unsent_payload: u64,
    /// The sequence number before the last interactive message.
    last_interactive: u64,
    /// The number of urgent messages.
    urgent: usize,
    /// Whether the application was refused, and has yet to learn that it may retry.
    pub(crate) is_blocked: bool,
    /// The earliest time at which the application may fill the buffer again.
    next_burst: Instant,
    /// The sequence number at which the last message that had to wait will end.
    pub(crate) burst_end: u64,
}

impl Publisher {
    pub(crate) fn is_empty(&self) -> bool {
        self.pieces == 0
    }

    /// Returns whether any buffered message has not been started.
    pub(crate) fn has_queue(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Returns whether the buffer holds a payload of more than one datagram.
    pub(crate) fn has_fragments(&self) -> bool {
        self.pieces > self.queue.len()
    }

    pub(crate) fn large(&self) -> Option<&LargePayload> {
        self.large.as_deref()
    }

    /// Returns an upper bound on the bytes ahead of the urgent messages, if any are blocked.
    pub(crate) fn bytes_before_urgent(&self) -> Option<usize> {
        let next = self.queue.front().filter(|next| self.urgent > 0 && !next.is_urgent)?;
        Some(self.bytes.min(CAPACITY * next.fragment_size))
    }

    /// Accepts a message and returns its number, or returns `None` to apply backpressure. `is_idle` means that no
    /// earlier message is in flight.
    ///
    /// A message is accepted if it can start now, or if it is part of a burst that fits. Failing that, it is accepted
    /// as an *urgent* small message that only other topics' large payloads hold up, or within another topic's [turn].
    pub(crate) fn push(
        &mut self,
        now: Instant,
        offer: Offer<'_>,
        room: Room,
        is_idle: bool,
    ) -> Option<u64> {
        if is_idle {
            self.next_burst = now;
        }
        // The previous burst is over.
        if self.is_empty() {
            self.headroom_pieces = 0;
            self.headroom_bytes = 0;
        }
        let Offer { topic, order, payload, fragment_size, max_buffered, .. } = offer;
        let pieces = offer.pieces();
        let starts_now = self.queue.is_empty() && self.may_start(topic, pieces, room);
        let is_urgent = !starts_now && pieces == 1 && self.may_overtake(topic);
        let capacity =
            max_buffered.map_or(CAPACITY, |bytes| (bytes as usize).div_ceil(fragment_size));
        let uses_headroom = pieces == 1 && self.headroom_bytes < offer.headroom;
        // The test ignores the new message's size, so the last payload may exceed the capacity. Messages in the
        // headroom do not count. `headroom_pieces` does not fall as they leave, so the queue's length bounds it.
        let fits =
            self.pieces < capacity.min(CAPACITY) + self.headroom_pieces.min(self.queue.len());
        let is_burst = !self.is_blocked && self.next_burst <= now;
        let has_room = starts_now || (is_urgent && room.small.is_some()) || (is_burst && fits);
        // Even without room, another topic may use the current turn while the buffer is short. `admit` charges the
        // turn, so it is called only if the message could be accepted.
        let is_short = offer.is_buffer_short || self.pieces <= SHORT_PIECES;
        let is_in_turn = (has_room || is_short) && self.turn.admit(topic, payload.len());
        if !has_room && !is_in_turn {
            self.is_blocked = true;
            return None;
        }
        // A small message that leaves between fragments does not end their turn.
        if !is_in_turn && (pieces > 1 || !self.has_fragments()) {
            self.turn.begin(topic, payload.len());
        }
        if uses_headroom {
            self.headroom_pieces += 1;
            self.headroom_bytes += payload.len() + HEADER_BYTES;
        }
        let number = self.numbering.next_message() + self.queue.len() as u64;
        self.pieces += pieces;
        self.bytes += payload.len();
        if !starts_now {
            self.burst_end = self.numbering.last + self.pieces as u64;
        }
        self.urgent += usize::from(is_urgent);
        self.queue.push_back(Buffered {
            topic,
            order,
            payload: payload.into(),
            fragment_size,
            pieces: pieces as u32,
            is_urgent,
        });
        Some(number)
    }

    /// Returns whether a message may leave now. A small one must not overtake a payload with its topic's short hash,
    /// which is its predecessor, and only one payload is fragmented at a time.
    fn may_start(&self, topic: Topic, pieces: usize, room: Room) -> bool {
        match pieces {
            1 => {
                room.small.is_some()
                    && self.large().is_none_or(|large| large.message.topic.short != topic.short)
            }
            _ => room.first_fragment && self.large.is_none(),
        }
    }

    /// Returns whether a small message may overtake the buffered large payloads, because none has its short hash.
    fn may_overtake(&self, topic: Topic) -> bool {
        let buffered = self.large().map(|large| &large.message).into_iter().chain(&self.queue);
        let mut payloads = buffered.filter(|message| message.pieces > 1);
        self.has_fragments()
            && self.urgent < MAX_URGENT
            && payloads.all(|message| message.topic.short != topic.short)
    }

    /// Returns the next piece for which there is room.
    pub(crate) fn poll(&mut self, now: Instant, room: Room) -> Option<Piece> {
        let may_start = self
            .queue
            .front()
            .is_some_and(|next| self.may_start(next.topic, next.pieces as usize, room));
        let piece = if may_start {
            self.start_next(now, room.small == Some(Class::Batched))?
        } else if room.next_fragment {
            self.next_fragment(now)?
        } else {
            return None;
        };
        self.pieces -= 1;
        self.bytes -= piece.payload.len();
        debug_assert_eq!(
            self.is_empty(),
            self.queue.is_empty() && self.large.is_none(),
            "the piece count matches the buffer"
        );
        Some(piece)
    }

    fn start_next(&mut self, now: Instant, is_batched: bool) -> Option<Piece> {
        let message = queue::pop(&mut self.queue)?;
        let predecessor = self.numbering.last_on(message.topic);
        self.urgent -= usize::from(message.is_urgent);
        if let Buffered { pieces: 1, topic, order, payload, .. } = message {
            let is_sparse =
                self.numbering.last >= predecessor.max(self.last_interactive) + SPARSE_DISTANCE;
            let is_batched = is_batched && !is_sparse;
            if !is_batched {
                self.last_interactive = self.numbering.last;
            }
            return Some(Piece { topic, order, predecessor, fragment: None, is_batched, payload });
        }
        debug_assert!(self.large.is_none(), "one payload is fragmented at a time");
        let base = self.numbering.last + 1;
        self.large =
            Some(Box::new(LargePayload { message, predecessor, base, sent: 0, sent_at: now }));
        self.next_fragment(now)
    }

    fn next_fragment(&mut self, now: Instant) -> Option<Piece> {
        let piece = self.large.as_mut()?.next_fragment(now, self.numbering.last + 1);
        self.large.take_if(|large| large.sent == large.message.pieces);
        Some(piece)
    }

    /// Returns whether the application should retry as soon as there is room. Retrying before the buffer is empty would
    /// keep a standing queue.
    pub(crate) fn awaits_room(&self) -> bool {
        self.is_blocked && self.is_empty()
    }

    /// Records that the application was told to retry.
    pub(crate) fn on_ready(&mut self, now: Instant) {
        self.is_blocked = false;
        self.next_burst = now + BURST_INTERVAL;
    }

    /// Jumps to a higher sequence number, which renumbers the buffered messages.
    pub(crate) fn skip_to(&mut self, sequence: u64) {
        debug_assert!(sequence > self.numbering.last, "sequence numbers only increase");
        self.numbering.last = sequence;
    }

    /// Restarts numbering at 1 for a new generation. Buffered messages are renumbered, and sent from their start.
    pub(crate) fn restart(&mut self) {
        let begun = self.large.take().map(|large| large.message);
        let waiting = core::mem::take(&mut self.queue);
        *self = Self { is_blocked: self.is_blocked, urgent: self.urgent, ..Self::default() };
        for message in begun.into_iter().chain(waiting) {
            self.pieces += message.pieces as usize;
            self.bytes += message.payload.len();
            self.queue.push_back(message);
        }
    }
}
