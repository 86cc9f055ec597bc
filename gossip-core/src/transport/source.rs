//! The source of a message, and the reply to it.

use alloc::vec::Vec;

use super::draft::Draft;
use crate::id::{ShortId, ShortIds};
use crate::journal::draft::MAX_RESPONSE_BYTES;
use crate::member::message::Record;
use crate::member::{Phase, Slot, Table};
use crate::wire::{AMPLIFICATION, Protection, Unsealed};
use crate::{Address, Incarnation, NodeId};

/// Number of records and prefixes with which a node answers one datagram or frame.
const MAX_ITEMS: usize = 4_096;

/// Bytes of messages or heads that count as one record.
const ITEM_BYTES: usize = MAX_RESPONSE_BYTES / MAX_ITEMS;

/// Number of *questions* (messages that demand a reply) answered per datagram or frame. Nodes send two at most.
const MAX_QUESTIONS: usize = 4;

/// Number of unknown owners of keys that a node requests after one datagram or frame.
const MAX_OWNERS: usize = 16;

/// Number of messages in the reply to a request.
const MAX_REPLY_DRAFTS: usize = 256;

/// The channel on which a message came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Via {
    Datagram,
    /// A request of another node. Answers go into the reply.
    Request,
    /// The reply to a request of this node.
    Reply,
}

/// The source of a message.
#[derive(Clone, Debug)]
pub(crate) struct Source<'a, A> {
    pub(crate) address: &'a A,
    pub(crate) via: Via,
    /// The short id in the envelope.
    pub(crate) sender: ShortId,
    /// The member that the sender says it is, if this node knows it.
    pub(crate) member: Option<NodeId>,
    /// Whether the member was verified at this address before.
    pub(crate) is_verified: bool,
    /// Whether the sender has just answered a ping of this node.
    pub(crate) has_answered: bool,
    /// Whether a signature in this datagram or frame was wrong. The node checks no further one.
    pub(crate) has_forged: bool,
    /// Whether the table had no room for a member named in this datagram or frame, and whether one of them was live: a
    /// full table makes room for those, as long as it holds departed ones.
    pub(crate) was_refused: bool,
    pub(crate) was_live_refused: bool,
    /// The protection of the datagram or frame. The answer has the same, or a better one that both know.
    pub(crate) protection: Protection,
    /// Whether it was made for this generation of this node, or is not encrypted.
    pub(crate) is_for_us: bool,
}

impl<'a, A: Address> Source<'a, A> {
    /// Returns the source of bytes from `address`.
    pub(crate) fn new(table: &Table<A>, address: &'a A, content: &Unsealed<'_>, via: Via) -> Self {
        let &Unsealed { sender, protection, is_for_us, .. } = content;
        let slot = if sender == table.local().short { None } else { table.sender(sender, address) };
        let is_here = |slot: &Slot<A>| slot.is_verified() && slot.member.claim.address == *address;
        Self {
            address,
            via,
            sender,
            member: slot.map(|slot| slot.member.id),
            // A recorded datagram for another node proves nothing here.
            is_verified: is_for_us && slot.is_some_and(is_here),
            has_answered: false,
            has_forged: false,
            was_refused: false,
            was_live_refused: false,
            protection,
            is_for_us,
        }
    }

    /// Returns the member that sent the message, if it has proven its address.
    pub(crate) fn proven_member(&self) -> Option<NodeId> {
        let is_proven = match self.via {
            Via::Datagram => self.is_verified || self.has_answered,
            Via::Request => false,
            Via::Reply => true,
        };
        if is_proven { self.member } else { None }
    }

    /// Returns whether the table had no room for a member like the one in this record.
    pub(crate) fn was_refused<M>(&self, record: &Record<A, M>) -> bool {
        if record.displaces_departed() { self.was_live_refused } else { self.was_refused }
    }
}

/// The reply to one datagram or frame, and its budgets.
#[derive(Debug, Default)]
pub(crate) struct Reply {
    /// Bytes that may still go to the source; `None` if its address is verified or validated.
    pub(crate) bytes: Option<usize>,
    /// Bytes that may go to an address that is not verified.
    limit: usize,
    /// Records and prefixes that may still be sent.
    pub(crate) items: usize,
    /// Questions that may still be answered.
    questions: usize,
    /// The messages of a reply frame.
    pub(crate) drafts: Vec<Draft>,
    /// The owners of keys that this node does not know, to be requested.
    pub(crate) owners: ShortIds,
    /// Whether an attached protocol has handled a message, and may have more to answer at the end.
    pub(crate) involves_protocols: bool,
    /// Whether the source should receive this node's own record.
    pub(crate) own_record: bool,
    /// Whether the source has shown itself to be another process with this node's id.
    pub(crate) is_for_duplicate: bool,
    /// Whether the claimed sender has been pinged in response.
    pub(crate) has_pinged: bool,
    /// The sender, and its own claim as it last showed it in this datagram or frame.
    pub(crate) sender_claim: Option<(NodeId, Incarnation, Phase)>,
}

impl Reply {
    /// Begins the reply to `len` bytes from a source.
    pub(crate) fn new<A>(source: &Source<'_, A>, len: usize, drafts: Vec<Draft>) -> Self {
        let limited = source.via == Via::Datagram && !source.is_verified;
        let limit = AMPLIFICATION * len;
        Self {
            bytes: limited.then_some(limit),
            limit,
            items: MAX_ITEMS,
            questions: MAX_QUESTIONS,
            drafts,
            ..Self::default()
        }
    }

    /// Takes up to `count` items from the budget. Returns how many it took.
    pub(crate) fn take_items(&mut self, count: usize) -> usize {
        let taken = count.min(self.items);
        self.items -= taken;
        taken
    }

    /// Takes all items from the budget, for an answer with messages or heads. Returns the bytes that it may have.
    pub(crate) fn take_answer(&mut self) -> usize {
        // An unverified source also gets a ping, the head, and where to continue.
        const OVERHEAD: usize = 256;
        let bytes = self.bytes.map_or(usize::MAX, |bytes| bytes.saturating_sub(OVERHEAD).max(1));
        (self.take_items(MAX_ITEMS) * ITEM_BYTES).min(bytes)
    }

    /// Takes a question from the budget. Returns whether to answer it.
    pub(crate) fn take_question(&mut self) -> bool {
        let is_left = self.questions > 0;
        self.questions -= usize::from(is_left);
        is_left
    }

    /// Limits the bytes as if the address were not verified.
    pub(crate) fn limit_bytes(&mut self) {
        self.bytes.get_or_insert(self.limit);
    }

    /// Records an unknown key owner, to request its record.
    pub(crate) fn want_owner(&mut self, owner: ShortId) {
        if self.owners.len() < MAX_OWNERS && !self.owners.contains(&owner) {
            self.owners.push(owner);
        }
    }

    /// Takes what a datagram may use of the budget: `reserve` bytes, or all. Returns its limit.
    pub(crate) fn take_bytes(&mut self, reserve: Option<usize>) -> usize {
        let Some(left) = &mut self.bytes else { return usize::MAX };
        let taken = reserve.unwrap_or(usize::MAX).min(*left);
        *left -= taken;
        taken
    }

    /// Adds a message to a reply frame, if it has room.
    pub(crate) fn push(&mut self, draft: Draft) {
        if self.drafts.len() < MAX_REPLY_DRAFTS {
            self.drafts.push(draft);
        }
    }
}
