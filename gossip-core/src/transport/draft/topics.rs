//! The drafts of broadcasts and queries.

use crate::QuestionId;
use crate::journal::draft::JournalDraft;
use crate::journal::message::{CopyAck, CopyAcks, OriginName, Part, Range};
use crate::wire::{CHECKSUM, ENVELOPE, HEADER};

/// Number of acks from which on a draft takes no further ones.
const MAX_COPY_ACKS: usize = 128;

/// A message of broadcasts, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BroadcastDraft {
    /// The copies of `count` messages in a row, from `first` on.
    Copies {
        origin: OriginName,
        first: u64,
        count: u8,
        part: Part,
    },
    Received(CopyAcks),
    Journal(JournalDraft),
    StabilityCheck {
        origin: OriginName,
        range: Range,
    },
    StabilityAnswer {
        origin: OriginName,
    },
}

impl BroadcastDraft {
    /// Merges a later draft for the same member if both can share datagrams. Returns whether it did.
    pub(crate) fn absorb(&mut self, later: &Self) -> bool {
        match (self, later) {
            (
                Self::Copies { origin, first, count, part },
                Self::Copies { origin: of, first: next, count: more, part: duty },
            ) if (*origin, *first + u64::from(*count), *part) == (*of, *next, *duty) => {
                count.checked_add(*more).map(|sum| *count = sum).is_some()
            }
            (Self::Received(copy_acks), Self::Received(more))
                if copy_acks.len() < MAX_COPY_ACKS =>
            {
                copy_acks.extend_from_slice_copy(more);
                true
            }
            _ => false,
        }
    }

    /// Returns whether the receiver answers this immediately.
    pub(crate) fn is_ack_eliciting(&self) -> bool {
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

    /// Returns how much of the amplification limit this message reserves, or `None` for all of it.
    pub(crate) fn reserve(&self) -> Option<usize> {
        match self {
            Self::Received(copy_acks) => {
                Some(ENVELOPE + CHECKSUM + HEADER + 3 + CopyAck::SIZE * copy_acks.len())
            }
            _ => None,
        }
    }
}

/// A message of queries, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueryDraft {
    /// A query, or the notice that it has finished.
    Question {
        id: u32,
    },
    Answer(QuestionId),
    /// A leaving node refuses a call, and has admitted no copy of it in the last `history` milliseconds.
    Refusal {
        id: u32,
        history: u32,
    },
}
