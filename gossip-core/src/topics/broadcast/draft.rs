//! The messages of broadcasts that wait to be sent.

use smallvec::SmallVec;

use super::Broadcast;
use crate::congestion::Load;
use crate::journal::draft::Draft as JournalDraft;
use crate::journal::message::{COPY, OriginName, Part, RECEIVED, Range, Receipt, Receipts};
use crate::membership::context::Context;
use crate::wire::{Bytes, CHECK, ENVELOPE, HEADER, Rest, SEAL, Writer};
use crate::{Address, Instant};

/// Bytes of the ping that goes before the answer to an unverified node.
const PING: usize = ENVELOPE + 19 + SEAL;

/// Bytes of the shortest comparison of buckets. An unverified node gets three times as many: a ping and a signed head.
const COMPARISON: usize = 160;

/// Number of receipts from which on a draft takes no further ones.
const MAX_RECEIPTS: usize = 128;

/// A message of broadcasts, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Draft {
    /// The copies of `count` messages in a row, from `first` on.
    Copies {
        origin: OriginName,
        first: u64,
        count: u8,
        part: Part,
    },
    Received(Receipts),
    Journal(JournalDraft),
    StabilityCheck {
        origin: OriginName,
        range: Range,
    },
    StabilityAnswer {
        origin: OriginName,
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
            Self::Journal(draft) => !draft.is_answer(),
            _ => self.is_pushed_copy(),
        }
    }

    /// Returns whether this acknowledges copies, and so overtakes them.
    pub(crate) fn is_ack(&self) -> bool {
        matches!(self, Self::Received(_))
    }

    /// Returns whether this may be large, and is not urgent.
    pub(crate) fn is_bulk(&self) -> bool {
        matches!(self, Self::Journal(draft) if draft.is_answer())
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
                Some(ENVELOPE + CHECK + HEADER + 3 + Receipt::SIZE * receipts.len())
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
                // One that fits into no datagram is left out.
                while *count > 0
                    && (self.write_copy(cx.now, *origin, *first, *part, writer)
                        || writer.is_empty())
                {
                    (*first, *count) = (*first + 1, *count - 1);
                }
                *count > 0
            }
            Draft::Received(receipts) => {
                let count = writer.room().saturating_sub(HEADER + 3) / Receipt::SIZE;
                let fitting = receipts.drain(..count.min(receipts.len()));
                let items: SmallVec<[_; 16]> = fitting.map(Receipt::to_bytes).collect();
                let load = self.sender.load(self.journal.lag.reported(cx.now));
                let tail = if load == Load::NONE { &[][..] } else { &[load.0] };
                if !items.is_empty() {
                    writer.put(RECEIVED, &(Bytes(items.as_flattened()), Rest(tail)));
                }
                !receipts.is_empty()
            }
            Draft::Journal(draft) => {
                let has_rest =
                    self.journal.write(cx.now, draft, writer, |writer, origin, sequence| {
                        self.write_copy(cx.now, origin, sequence, Part::Pulled, writer)
                    });
                // A node that has not verified this one answers with at most three times as much.
                match draft {
                    JournalDraft::Request { .. } => {
                        writer.pad((cx.config.datagram_budget + PING) / 3 + 2);
                    }
                    JournalDraft::Buckets { .. } => writer.pad(COMPARISON),
                    _ => {}
                }
                has_rest
            }
            Draft::StabilityCheck { origin, range } => {
                self.write_stability_check(cx, *origin, *range, writer);
                false
            }
            Draft::StabilityAnswer { origin } => {
                self.write_stability_answer(*origin, writer);
                false
            }
        }
    }

    /// Writes a copy, if its message is still kept. Returns `false` if it does not fit.
    fn write_copy(
        &self,
        now: Instant,
        name: OriginName,
        sequence: u64,
        part: Part,
        writer: &mut Writer<'_>,
    ) -> bool {
        let Some(origin) = self.journal.window.get(&name) else { return true };
        let Some(kept) = origin.get(sequence) else { return true };
        let fits = writer.put(COPY, &kept.signed_copy(name, now, part));
        if fits {
            self.journal.write_comeback(now, origin, sequence, writer);
        }
        fits
    }
}
