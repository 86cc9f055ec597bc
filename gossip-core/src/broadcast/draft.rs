//! The messages of broadcasts that wait to be sent.

use alloc::vec::Vec;

use smallvec::SmallVec;

use super::Broadcast;
use super::message::{
    ASK, Ask, COPY, HAVE, Have, Part, RECEIVED, Range, Receipt, Receipts, write_items,
};
use crate::context::Context;
use crate::wire::{CHECK, ENVELOPE, HEADER, Writer};
use crate::{Address, NodeId};

/// Number of receipts from which on a draft takes no further ones.
const MAX_RECEIPTS: usize = 128;

/// A message of broadcasts, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Draft {
    /// The copies of `count` messages in a row, from `first` on.
    Copies {
        origin: NodeId,
        first: u64,
        count: u8,
        part: Part,
    },
    Received(Receipts),
    /// The names of the doubted messages.
    Doubted,
    /// How far this node has published.
    Own,
    /// A request for all that is missing of an origin.
    Ask {
        origin: NodeId,
    },
    /// The answer to a request, the last message first.
    Answer {
        origin: NodeId,
        sequences: SmallVec<[u64; 4]>,
    },
    StabilityCheck {
        origin: NodeId,
        range: Range,
    },
    StabilityAnswer {
        origin: NodeId,
    },
}

impl Draft {
    /// Takes over a later draft for the same member if both can share datagrams. Returns whether it did.
    pub(crate) fn absorb(&mut self, later: &Self) -> bool {
        match (self, later) {
            (
                Self::Copies { origin, first, count, part },
                Self::Copies { origin: of, first: next, count: more, part: duty },
            ) if (*origin, *first + u64::from(*count), *part) == (*of, *next, *duty) => {
                count.checked_add(*more).map(|sum| *count = sum).is_some()
            }
            (Self::Received(receipts), Self::Received(more)) if receipts.len() < MAX_RECEIPTS => {
                receipts.extend(more.iter().copied());
                true
            }
            _ => false,
        }
    }

    /// Returns whether the receiver answers this at once.
    pub(crate) fn is_answered(&self) -> bool {
        match self {
            Self::Ask { .. } => true,
            _ => self.is_pushed_copy(),
        }
    }

    /// Returns whether this is a copy that its receiver acknowledges.
    pub(crate) fn is_pushed_copy(&self) -> bool {
        matches!(self, Self::Copies { part, .. } if *part != Part::Pulled)
    }

    /// Returns the bytes to set aside for this message of those that may go to an unverified address,
    /// if they are few.
    pub(crate) fn reserve(&self) -> Option<usize> {
        match self {
            Self::Received(receipts) => {
                Some(ENVELOPE + CHECK + HEADER + 2 + Receipt::SIZE * receipts.len())
            }
            _ => None,
        }
    }
}

impl Broadcast {
    /// Writes as much of a draft as fits. Returns whether the draft holds a rest for another datagram.
    pub(crate) fn write<A: Address>(
        &self,
        cx: &mut Context<'_, A>,
        draft: &mut Draft,
        writer: &mut Writer<'_>,
    ) -> bool {
        match draft {
            Draft::Copies { origin, first, count, part } => {
                while *count > 0 && self.write_copy(cx, origin, *first, *part, writer) {
                    (*first, *count) = (*first + 1, *count - 1);
                }
                *count > 0
            }
            Draft::Received(receipts) => {
                let items: SmallVec<[_; 16]> =
                    receipts.iter().map(|receipt| receipt.to_bytes()).collect();
                let written = write_items(writer, RECEIVED, &items);
                receipts.drain(..written);
                !receipts.is_empty()
            }
            Draft::Doubted => {
                let items: Vec<_> = self.doubted(cx).into_iter().map(Have::to_bytes).collect();
                write_items(writer, HAVE, &items);
                false
            }
            Draft::Own => {
                self.write_own(cx, writer);
                false
            }
            Draft::Ask { origin } => {
                let settled = cx.now.saturating_sub(Self::patience(cx) / 2);
                let asks = self.journal.window.get(origin).map(|origin| origin.asks(settled));
                let items: SmallVec<[_; 16]> =
                    asks.unwrap_or_default().into_iter().map(Ask::to_bytes).collect();
                write_items(writer, ASK, &items);
                // A node that has not verified this one answers with at most three times as much.
                writer.pad(cx.config.datagram_budget / 3 + 1);
                false
            }
            Draft::StabilityCheck { origin, range } => {
                self.write_stability_check(cx, origin, *range, writer);
                false
            }
            Draft::StabilityAnswer { origin } => {
                self.write_stability_answer(origin, writer);
                false
            }
            Draft::Answer { origin, sequences } => {
                while let Some(&sequence) = sequences.last()
                    && self.write_copy(cx, origin, sequence, Part::Pulled, writer)
                {
                    sequences.pop();
                }
                !sequences.is_empty()
            }
        }
    }

    /// Writes a copy. Returns `false` if it has to wait for the next datagram. One that fits into none is left out.
    fn write_copy<A: Address>(
        &self,
        cx: &mut Context<'_, A>,
        id: &NodeId,
        sequence: u64,
        part: Part,
        writer: &mut Writer<'_>,
    ) -> bool {
        let Some(origin) = self.journal.window.get(id) else { return true };
        let Some(kept) = origin.get(sequence) else { return true };
        writer.put(COPY, &kept.signed_copy(origin.name, cx.now, part)) || writer.is_empty()
    }

    /// Writes how far this node has published, and how much of it members may still hold.
    fn write_own<A: Address>(&self, cx: &Context<'_, A>, writer: &mut Writer<'_>) {
        let own = cx.table.local().member.id;
        let kept = self.journal.window.get(&own).map_or(0, |origin| origin.kept.len());
        let count = u16::try_from(kept).unwrap_or(u16::MAX);
        let origin = self.own_name(cx);
        let have = Have { origin, high: self.own_last(), count, age: 0 };
        write_items(writer, HAVE, &[have.to_bytes()]);
    }

    /// Adds a summary to a ping or ack.
    pub(crate) fn write_summary<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        writer: &mut Writer<'_>,
    ) {
        if self.journal.window.is_empty() {
            return;
        }
        let items: SmallVec<[_; 16]> = self.summary(cx).into_iter().map(Have::to_bytes).collect();
        write_items(writer, HAVE, &items);
    }
}
