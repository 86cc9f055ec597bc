//! The numbers and fragments of a member's own messages.

use alloc::boxed::Box;
use core::time::Duration;

use super::kept::KeptMessage;
use super::message::{Fragment, MessageCopy, Part, Surplus};
use super::origin::Origin;
use super::seen::SequenceInfo;
use super::topic::{Order, Topic};
use crate::Instant;

/// What all fragments of a message have in common.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageHeader {
    pub(crate) topic: Topic,
    pub(crate) order: Order,
    /// The last sequence number of the message before on this topic, or zero.
    pub(crate) predecessor: u64,
}

/// A message of one datagram, or a fragment, before it has a number.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Piece<'a> {
    pub(crate) header: MessageHeader,
    pub(crate) fragment: Option<Fragment>,
    pub(crate) payload: &'a [u8],
}

/// The sequence numbers that one generation of a member has used.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Numbering {
    pub(crate) last: u64,
    /// The numbers up to it that continue a payload, and whether they are counted: from the first payload on for which
    /// all members forward the count.
    pub(crate) surplus: u64,
    pub(crate) has_surplus: bool,
}

impl Numbering {
    /// Returns the number that the application sees of the next message.
    pub(crate) fn next_message(&self) -> u64 {
        self.last + 1 - self.surplus
    }

    /// Gives a piece the next sequence number, and notes that in `ours`, this member as an origin. The messages
    /// published `since` then count as recent: members request these.
    pub(crate) fn number<'a>(
        &mut self,
        (since, now): (Instant, Instant),
        ours: &mut Origin,
        piece: Piece<'a>,
    ) -> MessageCopy<'a> {
        let Piece { header: MessageHeader { topic, order, predecessor }, fragment, payload } =
            piece;
        ours.last_active = now;
        let continues = fragment.is_some_and(Fragment::continues);
        self.last += 1;
        self.surplus += u64::from(self.has_surplus && continues);
        let (sequence, total) = (self.last, self.surplus);
        let info = SequenceInfo { sequence, surplus: total, continues };
        ours.seen.insert(now, info);
        let old = ours.kept.partition_point(|kept| kept.received < since);
        let first = ours.kept.get(old).map_or(info, KeptMessage::info);
        MessageCopy {
            origin: ours.name,
            sequence,
            predecessor: if predecessor == 0 { 0 } else { sequence - predecessor },
            recent: sequence - first.sequence,
            age: 0,
            hops: 0,
            order,
            topic,
            fragment,
            part: Part::Leaf,
            payload,
            surplus: Surplus { total, recent: total - first.surplus_before() },
        }
    }
}

/// A payload that is sent in fragments.
#[derive(Clone, Debug)]
pub(crate) struct LargePayload {
    pub(crate) header: MessageHeader,
    pub(crate) payload: Box<[u8]>,
    /// The sequence number of the first fragment.
    pub(crate) base: u64,
    /// The number of fragments sent, and of all.
    sent: u32,
    count: u32,
    /// When the last one left.
    sent_at: Instant,
}

impl LargePayload {
    /// Cuts a payload into fragments of `size` bytes, of which the first takes the next number.
    pub(crate) fn new(
        header: MessageHeader,
        payload: &[u8],
        size: usize,
        numbering: &Numbering,
    ) -> Self {
        let count = payload.len().div_ceil(size) as u32;
        let (payload, base) = (payload.into(), numbering.last + 1);
        Self { header, payload, base, sent: 0, count, sent_at: Instant::ORIGIN }
    }

    /// Takes the fragment for the next number.
    pub(crate) fn next(&mut self, now: Instant, size: usize, numbering: &Numbering) -> Piece<'_> {
        let Self { header, sent: index, count, .. } = *self;
        (self.sent, self.sent_at) = (index + 1, now);
        let fragment = Fragment { distance: numbering.last + 1 - self.base, index, count };
        let from = index as usize * size;
        let payload = &self.payload[from..self.payload.len().min(from + size)];
        Piece { header, fragment: Some(fragment), payload }
    }

    /// Returns when the next fragment has to leave whatever the load. Members drop a payload that has stopped growing
    /// for half of a `window`, and the fragment may be in flight for long.
    pub(crate) fn deadline(&self, window: Duration) -> Instant {
        self.sent_at + window / 8
    }

    pub(crate) fn is_sent(&self) -> bool {
        self.sent == self.count
    }
}
