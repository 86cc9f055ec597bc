//! A message in the retransmit buffer, and conversions between ages and local times.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::Serialize;

use super::message::heads::AgedSequence;
use super::message::{ContinuationCount, Fragment, Have, MessageCopy, OriginName, Part};
use super::payload::{Shared, recycle};
use super::seen::SequenceInfo;
use super::topic::{Order, Topic};
use crate::Instant;
use crate::congestion::{Class, Packet, PacketId};
use crate::signed::{Signature, digest};
use crate::wire::Rest;

/// Memory that a retained message is charged for in addition to its payload. It must cover a [`KeptMessage`], or empty
/// messages would exceed the window's byte limit.
pub(crate) const KEPT_OVERHEAD: usize = 112;
const _: () = assert!(size_of::<KeptMessage>() <= KEPT_OVERHEAD);

/// Whether a member has forwarded a message to the members for which it is responsible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForwardState {
    /// No copy has asked this member to forward the message.
    NotForwarded,
    Forwarded,
    ForwardedTwice,
    /// The message is withheld until the application accepts it. Copies then go to the subtrees from this level on.
    HeldCopies(u8),
    /// Like `HeldCopies`, but this member requested the message, so it sends only haves.
    HeldHaves(u8),
}

impl ForwardState {
    /// Releases a held message. Returns the previous state, which tells the caller what to send.
    pub(crate) fn end_hold(&mut self) -> Self {
        let next = if matches!(self, Self::NotForwarded | Self::HeldHaves(_)) {
            Self::NotForwarded
        } else {
            Self::Forwarded
        };
        core::mem::replace(self, next)
    }
}

/// A message or fragment that this member retains for delivery and retransmission.
#[derive(Clone, Debug)]
pub(crate) struct KeptMessage {
    pub(crate) sequence: u64,
    /// The sequence number of the previous message with this topic's short hash, or zero.
    pub(crate) predecessor: u64,
    /// See [`MessageCopy::recent`].
    pub(crate) recent: u64,
    pub(crate) continuation_count: ContinuationCount,
    /// The publication time in microseconds on this member's clock. It is negative before the clock's origin.
    pub(crate) published: i64,
    pub(crate) received: Instant,
    pub(crate) topic: Topic,
    /// See [`MessageCopy::is_check_signed`].
    pub(crate) is_check_signed: bool,
    pub(crate) order: Order,
    /// See [`MessageCopy::is_batched`].
    pub(crate) is_batched: bool,
    pub(crate) fragment: Option<Fragment>,
    pub(crate) hops: u8,
    pub(crate) forward_state: ForwardState,
    pub(crate) payload: Shared,
    /// The signature of the origin, in a signed cluster.
    pub(crate) signature: Option<Box<Signature>>,
}

impl KeptMessage {
    pub(crate) fn of(copy: &MessageCopy<'_>, now: Instant, spare: Option<Shared>) -> Self {
        Self {
            sequence: copy.sequence,
            predecessor: if copy.predecessor == 0 { 0 } else { copy.sequence - copy.predecessor },
            recent: copy.recent,
            continuation_count: copy.continuation_count,
            published: published_at(now, copy.age.into()),
            received: now,
            topic: copy.topic,
            is_check_signed: copy.is_check_signed,
            order: copy.order,
            is_batched: copy.is_batched,
            fragment: copy.fragment,
            hops: copy.hops,
            forward_state: if matches!(copy.part, Part::Span(_)) {
                ForwardState::Forwarded
            } else {
                ForwardState::NotForwarded
            },
            payload: recycle(spare, copy.payload),
            signature: None,
        }
    }

    pub(crate) fn copy(&self, origin: OriginName, now: Instant, part: Part) -> MessageCopy<'_> {
        MessageCopy {
            origin,
            sequence: self.sequence,
            predecessor: if self.predecessor == 0 { 0 } else { self.sequence - self.predecessor },
            recent: self.recent,
            age: self.age(now),
            hops: self.hops.saturating_add(1),
            order: self.order,
            topic: self.topic,
            is_check_signed: self.is_check_signed,
            fragment: self.fragment,
            is_batched: self.is_batched,
            part,
            payload: &self.payload,
            continuation_count: self.continuation_count,
        }
    }

    /// Returns the full wire encoding: the copy, its signature and its trailer.
    pub(crate) fn signed_copy(
        &self,
        origin: OriginName,
        now: Instant,
        part: Part,
    ) -> impl Serialize {
        let signature = self.signature.as_deref().map_or(&[][..], |signature| signature);
        let copy = self.copy(origin, now, part);
        (copy, Rest(signature), copy.trailer())
    }

    /// Returns the packet that represents a copy in congestion control.
    pub(crate) fn packet<T>(&self, origin: OriginName, now: Instant, route: T) -> Packet<T> {
        let id = PacketId { origin: origin.short, sequence: self.sequence as u32, level: 0 };
        let class = Class::new(self.fragment.is_some(), self.is_batched);
        Packet::new(now, id, self.payload.len(), class, self.base(), route)
    }

    /// Returns the proof that the origin has published this sequence number. It is empty in unsigned mode.
    pub(crate) fn proof(&self, origin: OriginName) -> Vec<u8> {
        let Some(signature) = self.signature.as_deref() else { return Vec::new() };
        let copy = self.copy(origin, Instant::ORIGIN, Part::Pulled);
        // An unsigned check proves nothing.
        let copy = if self.is_check_signed { copy } else { copy.without_check() };
        let copy = MessageCopy { age: 0, hops: 0, payload: &digest(&self.payload), ..copy };
        postcard::to_vec(&(copy, Rest(signature), copy.trailer())).unwrap_or_default()
    }

    /// Returns whether the topic's check is as trustworthy as the payload.
    pub(crate) fn is_check_trusted(&self) -> bool {
        self.is_check_signed || self.signature.is_none()
    }

    pub(crate) fn age(&self, now: Instant) -> u32 {
        u32::try_from(age_of(now, self.published)).unwrap_or(u32::MAX)
    }

    pub(crate) fn dated(&self) -> DatedSequence {
        DatedSequence {
            sequence: self.sequence,
            continuation_count: self.continuation_count.total,
            published: self.published,
        }
    }

    /// Returns the announcement of this message.
    pub(crate) fn have(&self, origin: OriginName, now: Instant) -> Have {
        let count = u16::try_from(self.recent + 1).unwrap_or(u16::MAX);
        Have { origin, high: self.sequence, count, age: self.age(now) }
    }

    pub(crate) fn is_held(&self) -> bool {
        matches!(self.forward_state, ForwardState::HeldCopies(_) | ForwardState::HeldHaves(_))
    }

    pub(crate) fn memory_size(&self) -> usize {
        KEPT_OVERHEAD + self.payload.len()
    }

    pub(crate) fn info(&self) -> SequenceInfo {
        let continues = self.fragment.is_some_and(Fragment::continues);
        SequenceInfo {
            sequence: self.sequence,
            continuation_count: self.continuation_count.total,
            continues,
        }
    }

    /// Returns the message number that the application sees, which counts payloads instead of fragments.
    ///
    /// Payloads do not interleave, so all continuations since the first fragment belong to this payload.
    pub(crate) fn number(&self) -> u64 {
        let continued = self.fragment.map_or(0, |fragment| fragment.index.into());
        let base = self.base();
        base - self.continuation_count.total.saturating_sub(continued).min(base - 1)
    }

    /// Returns the [base](Self::base) of a fragment, and its position in the payload.
    pub(crate) fn base_and_fragment(&self) -> Option<(u64, Fragment)> {
        Some((self.base(), self.fragment?))
    }

    /// Returns the sequence number of the whole payload: that of its first fragment.
    #[cfg_attr(target_os = "none", inline(never))]
    pub(crate) fn base(&self) -> u64 {
        self.fragment.map_or(self.sequence, |fragment| self.sequence - fragment.distance)
    }
}

/// A sequence number with its continuation count, and an upper bound on its publication time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DatedSequence {
    pub(crate) sequence: u64,
    pub(crate) continuation_count: u64,
    pub(crate) published: i64,
}

impl DatedSequence {
    pub(crate) fn read(now: Instant, aged: AgedSequence) -> Self {
        let AgedSequence { sequence, continuation_count, age } = aged;
        Self { sequence, continuation_count, published: published_at(now, age) }
    }

    pub(crate) fn aged(self, now: Instant) -> AgedSequence {
        let Self { sequence, continuation_count, published } = self;
        AgedSequence {
            sequence,
            continuation_count,
            age: if sequence == 0 { 0 } else { age_of(now, published) },
        }
    }

    /// Replaces `self` if `other` has a higher sequence number.
    pub(crate) fn raise(&mut self, other: Self) {
        if other.sequence > self.sequence {
            *self = other;
        }
    }
}

/// Returns the milliseconds since a time.
#[cfg_attr(target_os = "none", inline(never))]
pub(crate) fn age_of(now: Instant, published: i64) -> u64 {
    now.as_signed_micros().saturating_sub(published).max(0) as u64 / 1_000
}

/// Converts an age in milliseconds to a publication time. Ages saturate at 34 years.
#[cfg_attr(target_os = "none", inline(never))]
pub(crate) fn published_at(now: Instant, age: u64) -> i64 {
    now.as_signed_micros() - age.min(1 << 40) as i64 * 1_000
}
