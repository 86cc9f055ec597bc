//! The head of an origin: its last sequence number, which outlasts the messages.

use alloc::borrow::Cow;
use alloc::boxed::Box;

use super::Origin;
use crate::Instant;
use crate::journal::kept::{DatedSequence, KeptMessage};
use crate::journal::message::MessageCopy;
use crate::wire::Reader;

/// A head that a peer has reported, while this member lacks its message.
#[derive(Clone, Debug)]
pub(crate) struct PeerHead {
    pub(crate) head: DatedSequence,
    proof: Box<[u8]>,
    pub(crate) noticed: Instant,
}

impl Origin {
    /// Returns the number that counts in the sum of all heads, or zero.
    #[cfg_attr(target_os = "none", inline(never))]
    pub(crate) fn head_in_sum(&self) -> u64 {
        if self.is_in_sum { self.head.sequence } else { 0 }
    }

    /// Advances the head to a retained message, if that is higher.
    pub(crate) fn raise_head(&mut self, dated: DatedSequence) {
        if dated.sequence > self.head.sequence {
            self.head = dated;
            self.proof = Box::default();
            self.is_in_sum = true;
        }
    }

    /// Returns a message as a head if this member can prove it. The placeholder of a refused message has no signature.
    pub(super) fn provable(&self, kept: &KeptMessage) -> Option<DatedSequence> {
        (kept.signature.is_some() || !self.author.is_signed()).then(|| kept.dated())
    }

    /// Records a peer's head. This member adopts it only once the message has arrived or been given up, so that it
    /// never announces a number that it cannot account for.
    pub(crate) fn record_head(&mut self, now: Instant, head: DatedSequence, proof: &[u8]) {
        if self.is_new_head(head.sequence) {
            self.peer_head = Some(Box::new(PeerHead { head, proof: proof.into(), noticed: now }));
            self.seen.record_announced(now, head.sequence);
            self.adopt_head();
        } else if let Some(peer_head) = &mut self.peer_head
            && peer_head.head.sequence <= head.sequence
        {
            // Of the times that peers report, the latest counts.
            peer_head.head.published = peer_head.head.published.max(head.published);
        }
    }

    /// Returns whether a head is above all known heads, and its message is missing or was given up.
    pub(crate) fn is_new_head(&self, sequence: u64) -> bool {
        let peer_head = self.peer_head.as_ref().map_or(0, |peer_head| peer_head.head.sequence);
        sequence > peer_head.max(self.head.sequence)
            && (sequence <= self.last_lost || !self.seen.contains(sequence))
    }

    /// Returns the highest number that a copy or a head has shown to exist. A head that is a fragment also shows the
    /// rest of its payload, if it has a proof.
    pub(super) fn highest_known(&self) -> u64 {
        let announced = self.peer_head.as_ref().map_or(0, |peer_head| {
            let fragment =
                MessageCopy::take(&mut Reader(&peer_head.proof)).and_then(|it| it.fragment);
            peer_head.head.sequence + fragment.map_or(0, |it| u64::from(it.remaining()))
        });
        announced.max(self.head.sequence).max(self.seen.highest())
    }

    /// Adopts the peer's head if its number was given up.
    pub(super) fn adopt_head(&mut self) {
        if let Some(peer_head) =
            self.peer_head.take_if(|peer_head| peer_head.head.sequence <= self.seen.floor())
            && peer_head.head.sequence > self.head.sequence
        {
            self.head = peer_head.head;
            self.proof = peer_head.proof;
            self.is_in_sum = true;
        }
    }

    /// Returns the proof of the head, which is empty unless members sign.
    pub(crate) fn head_proof(&self) -> Cow<'_, [u8]> {
        let kept = self.get(self.head.sequence);
        kept.map_or(Cow::Borrowed(&self.proof), |kept| Cow::Owned(kept.proof(self.name)))
    }

    /// Returns the last retained message that has an age of `max_age` milliseconds or more.
    pub(crate) fn last_of_age(&self, now: Instant, max_age: u32) -> Option<&KeptMessage> {
        self.kept.last_where(&|kept| kept.age(now) >= max_age)
    }

    /// Returns the highest number, at most the head, that has been evicted or has reached `max_age`.
    pub(crate) fn last_too_old(&self, now: Instant, max_age: u32) -> DatedSequence {
        let mut old = self.last_evicted;
        let kept = self.last_of_age(now, max_age);
        old.raise(kept.map(KeptMessage::dated).unwrap_or_default());
        if old.sequence > self.head.sequence { self.head } else { old }
    }
}
