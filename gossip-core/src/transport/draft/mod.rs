//! Drafts: queued messages as plain data. Each protocol encodes its own drafts in its `encode.rs`.
//!
//! A draft is encoded only when the driver takes the datagram, so it carries the latest state, and sending does not
//! allocate once the queues have grown.

mod keys;
mod membership;
mod replica;
mod topics;

pub(crate) use keys::KeysDraft;
pub(crate) use membership::{ClaimDraft, DetectorDraft, DirectDraft, JoinDraft};
pub(crate) use replica::{Content, RepairDraft, RumorDraft, padded_want};
use smallvec::SmallVec;
pub(crate) use topics::{BroadcastDraft, QueryDraft};

use super::unverified::Class;
use crate::SendId;
use crate::id::ShortId;
use crate::replica::Set;
use crate::signed::CLAIM_PROOF;
use crate::wire::{CHECKSUM, ENVELOPE};

/// A message of any module, not yet written. It is encoded when its datagram or frame leaves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Draft {
    Detector(DetectorDraft),
    Rumor(RumorDraft),
    Repair(RepairDraft),
    Join(JoinDraft),
    Direct(DirectDraft),
    /// The payload of a reliable send.
    Reliable(SendId),
    Claim(ClaimDraft),
    Broadcast(BroadcastDraft),
    Query(QueryDraft),
    Keys(KeysDraft),
}

impl Draft {
    /// Returns a draft of one record.
    pub(crate) fn record(short: ShortId) -> Self {
        Self::Rumor(RumorDraft::Records(Set::Members, SmallVec::inline([short])))
    }

    /// Returns how much of the amplification limit this message reserves, or `None` for all of it.
    pub(crate) fn reserve(&self, is_signed: bool) -> Option<usize> {
        let proof = if is_signed { CLAIM_PROOF } else { 0 };
        match self {
            Self::Detector(DetectorDraft::Ack { .. }) => Some(2 * ENVELOPE + 120 + proof),
            Self::Detector(DetectorDraft::Ping { .. }) => Some(ENVELOPE + 19 + CHECKSUM),
            Self::Rumor(draft) => draft.reserve(is_signed),
            Self::Keys(KeysDraft::ImportStatus(_)) => Some(ENVELOPE + 12 + CHECKSUM),
            Self::Claim(_) => Some(ENVELOPE + 140 + proof),
            Self::Broadcast(draft) => draft.reserve(),
            _ => None,
        }
    }

    /// Returns whether the application of this node initiated this message.
    pub(crate) fn is_user_initiated(&self) -> bool {
        matches!(self, Self::Join(_) | Self::Direct(_) | Self::Query(QueryDraft::Question { .. }))
    }

    pub(crate) fn is_ping(&self) -> bool {
        matches!(self, Self::Detector(DetectorDraft::Ping { .. }))
    }

    /// Returns whether this is the push of a rumour, which also pings an unverified receiver.
    pub(crate) fn is_push(&self) -> bool {
        matches!(self, Self::Rumor(RumorDraft::Push { .. }))
    }

    /// Returns whether an unverified receiver answers this immediately.
    pub(crate) fn is_ack_eliciting(&self) -> bool {
        self.is_ping()
            || self.is_push()
            || matches!(self, Self::Broadcast(draft) if draft.is_ack_eliciting())
    }

    /// Returns how this counts against the limit for an unverified address.
    pub(crate) fn class(&self) -> Class {
        match self {
            Self::Query(QueryDraft::Answer(_) | QueryDraft::Refusal { .. }) => Class::Answer,
            Self::Broadcast(draft) if draft.is_pushed_copy() => Class::Copy,
            _ => Class::Other,
        }
    }

    /// Returns whether this is bulk anti-entropy traffic: possibly large and not urgent. This node's own
    /// record, `own`, is never bulk.
    pub(crate) fn is_bulk(&self, own: ShortId) -> bool {
        match self {
            Self::Rumor(RumorDraft::Records(_, items)) => items[..] != [own],
            Self::Repair(draft) => !matches!(draft.content, Content::Answer { .. }),
            Self::Broadcast(draft) => draft.is_bulk(),
            Self::Keys(draft) => matches!(draft, KeysDraft::Pieces { .. }),
            _ => false,
        }
    }

    /// Returns the share of the background queue that this takes: about its memory, and the time that
    /// it needs to leave.
    pub(crate) fn weight(&self) -> usize {
        match self {
            Self::Rumor(RumorDraft::Records(_, items)) => items.len(),
            Self::Repair(RepairDraft { content: Content::Descend(prefixes), .. }) => prefixes.len(),
            Self::Broadcast(BroadcastDraft::Journal(draft)) => draft.datagrams(),
            _ => 1,
        }
    }

    /// Drops the first `count` items that count in [`weight`](Self::weight). Returns `false` if
    /// none would be left.
    pub(crate) fn drop_first(&mut self, count: usize) -> bool {
        let some_left = count < self.weight();
        match self {
            Self::Rumor(RumorDraft::Records(_, items)) if some_left => {
                items.drain(..count);
            }
            Self::Repair(draft) if some_left => {
                if let Content::Descend(prefixes) = &mut draft.content {
                    prefixes.drain(..count);
                }
            }
            // The member asks again for all of it.
            Self::Broadcast(_) => return false,
            _ => {}
        }
        some_left
    }

    /// Returns whether this asks for a comparison of all versions.
    pub(crate) fn is_sync(&self) -> bool {
        matches!(self, Self::Repair(draft) if matches!(draft.content, Content::Sync { .. }))
    }
}

impl From<DetectorDraft> for Draft {
    fn from(draft: DetectorDraft) -> Self {
        Self::Detector(draft)
    }
}

impl From<RumorDraft> for Draft {
    fn from(draft: RumorDraft) -> Self {
        Self::Rumor(draft)
    }
}

impl From<RepairDraft> for Draft {
    fn from(draft: RepairDraft) -> Self {
        Self::Repair(draft)
    }
}

impl From<JoinDraft> for Draft {
    fn from(draft: JoinDraft) -> Self {
        Self::Join(draft)
    }
}

impl From<BroadcastDraft> for Draft {
    fn from(draft: BroadcastDraft) -> Self {
        Self::Broadcast(draft)
    }
}

impl From<QueryDraft> for Draft {
    fn from(draft: QueryDraft) -> Self {
        Self::Query(draft)
    }
}

impl From<KeysDraft> for Draft {
    fn from(draft: KeysDraft) -> Self {
        Self::Keys(draft)
    }
}
