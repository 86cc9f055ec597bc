//! The messages that the rumour mill wants to send: records, their names, and requests for them.

use alloc::vec::Vec;

use smallvec::SmallVec;

use super::Rumors;
use crate::id::{ShortId, ShortIds};
use crate::membership::context::Context;
use crate::membership::view::write_want;
use crate::replica::Set;
use crate::signed::CLAIM_PROOF;
use crate::wire::{CHECK, ENVELOPE, HEADER, NOT_A_RUMOR, Writer};
use crate::{Address, NodeId};

/// Number of records in one frame. The receiver merges them within a few milliseconds, and then answers pings again.
pub(crate) const MAX_RECORDS: usize = 1_024;

/// Returns the length of a padded request for some records: a reply of three times the length can hold them.
pub(crate) fn padded_want(records: usize, is_signed: bool) -> usize {
    let proof = if is_signed { CLAIM_PROOF.div_ceil(3) } else { 0 };
    ENVELOPE + records * (40 + proof)
}

/// A message about records, not yet written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Draft {
    /// The records being pushed, `hops` ages older than they came, from index `first` on.
    Push {
        set: Set,
        hops: u8,
        first: u8,
    },
    /// The names of old rumours.
    Adverts(Set),
    Records(Set, ShortIds),
    /// A request for records. Padded if the receiver may not have verified this node's address
    /// yet: it then sends at most three times what it received.
    Want {
        set: Set,
        items: ShortIds,
        padded: bool,
    },
}

impl Draft {
    /// Returns a request for one record.
    pub(crate) fn want(set: Set, short: ShortId) -> Self {
        Self::Want { set, items: SmallVec::from_slice(&[short]), padded: true }
    }

    /// Returns the set that the message is about.
    pub(crate) fn set(&self) -> Set {
        match self {
            Self::Push { set, .. } | Self::Want { set, .. } => *set,
            Self::Adverts(set) | Self::Records(set, _) => *set,
        }
    }

    /// Returns the bytes to set aside for this message of those that may go to an unverified
    /// address, if they are few.
    pub(crate) fn reserve(&self, is_signed: bool) -> Option<usize> {
        match self {
            Self::Want { items, padded: true, .. } => {
                Some(CHECK + HEADER + 3 + padded_want(items.len(), is_signed))
            }
            Self::Want { items, .. } => Some(ENVELOPE + CHECK + HEADER + 3 + items.len() * 4),
            _ => None,
        }
    }
}

impl Rumors {
    /// Writes as much of a draft as fits. Returns whether the draft holds a rest for another
    /// datagram or frame.
    pub(crate) fn write<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        receiver: Option<NodeId>,
        draft: &mut Draft,
        writer: &mut Writer<'_>,
        scratch: &mut Vec<u8>,
    ) -> bool {
        match draft {
            Draft::Push { hops, first, .. } => {
                let next = receiver.and_then(|to| self.write_pushes(cx, to, *hops, *first, writer));
                *first = next.unwrap_or(*first);
                next.is_some()
            }
            Draft::Adverts(_) => {
                self.write_adverts(cx, writer);
                false
            }
            Draft::Records(_, items) => self.write_records(cx, items, writer),
            Draft::Want { set, items, padded } => {
                let is_signed = cx.table.proofs.is_some();
                let len = if *padded { padded_want(items.len(), is_signed) } else { 0 };
                let more = write_want(writer, *set, items, scratch);
                writer.pad(len);
                more
            }
        }
    }

    /// Writes the records that fit, the last first, and removes them from `items`. Returns whether
    /// some are left.
    pub(crate) fn write_records<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        items: &mut ShortIds,
        writer: &mut Writer<'_>,
    ) -> bool {
        let peers = cx.table.live().len();
        let view = cx.view(self.set);
        let rest = items.len().saturating_sub(MAX_RECORDS);
        while let Some(&short) = items[rest..].last() {
            let is_first = writer.is_empty();
            for slot in view.slots_of(short) {
                let age = self.age_for_reply(peers, slot).unwrap_or(NOT_A_RUMOR);
                if view.write(writer, slot, age, cx.now) {
                    continue;
                }
                if !is_first {
                    return true;
                }
                if !writer.is_limited() && view.write_without_value(writer, slot, age, cx.now) {
                    continue;
                }
                // It does not fit even alone.
                let limited = writer.is_limited();
                cx.stats.traffic.replies_limited += u64::from(limited);
                cx.stats.members.records_oversize += u64::from(!limited);
            }
            items.pop();
        }
        rest > 0
    }
}
