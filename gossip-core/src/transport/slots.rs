//! Limits on the requests in flight.
//!
//! All members share `requests.max_in_flight` slots, and application data waits once three quarters of them are taken.
//! Three unresponsive members can hold that many, so the others need slots of their own. These come from the *reserve*
//! if the driver has enabled it. Each request that a member has in flight halves the part of the reserve that is open
//! to it, so busy members cannot exhaust it. Without a reserve, a member's only request may use another eighth of the
//! shared slots.

use alloc::vec::Vec;

use crate::NodeId;

/// Number of requests to one member at which application data waits.
const MAX_PER_MEMBER: usize = 16;

/// Number of slots in the reserve.
const RESERVE: usize = 192;

/// The preset of `requests.max_in_flight`. An application that lowers it is short of sockets, and gets no reserve.
const MIN_SHARED_FOR_RESERVE: usize = 64;

/// The limit that is blocking a call or a reliable send.
///
/// A driver can use it to skip the other operations in its backlog that the same limit blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Bottleneck {
    /// The limit for one topic on one member.
    Topic,
    /// The limit for one member, across all topics.
    Member,
    /// This node's limit across all members.
    Node,
}

/// The pool that a request's slot belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SlotKind {
    Shared,
    Reserve,
}

#[derive(Clone, Debug)]
pub(crate) struct Slots {
    max_shared: usize,
    max_reserved: usize,
    reserved: usize,
    /// The member of each request, sorted.
    members: Vec<NodeId>,
}

impl Slots {
    pub(super) fn new(max_shared: usize) -> Self {
        Self { max_shared, max_reserved: 0, reserved: 0, members: Vec::new() }
    }

    pub(crate) fn enable_reserve(&mut self) {
        if self.max_shared >= MIN_SHARED_FOR_RESERVE {
            self.max_reserved = RESERVE;
        }
    }

    /// Returns whether three quarters of the shared slots are taken.
    pub(crate) fn are_scarce(&self) -> bool {
        4 * self.shared() >= 3 * self.max_shared
    }

    /// Returns a slot for application data, or the limit to wait for.
    pub(crate) fn find(&self, to: NodeId) -> Result<SlotKind, Bottleneck> {
        let in_flight = self.members.partition_point(|id| *id <= to) - self.position(to);
        self.find_beside(in_flight).ok_or_else(|| match self.find_beside(0) {
            Some(_) => Bottleneck::Member,
            None => Bottleneck::Node,
        })
    }

    /// Returns a slot for a request that cannot wait.
    pub(super) fn find_shared(&self) -> Option<SlotKind> {
        (self.shared() < self.max_shared).then_some(SlotKind::Shared)
    }

    pub(super) fn acquire(&mut self, to: NodeId, kind: SlotKind) {
        self.members.insert(self.position(to), to);
        self.reserved += usize::from(kind == SlotKind::Reserve);
    }

    pub(super) fn release(&mut self, to: NodeId, kind: SlotKind) {
        let released = self.members.remove(self.position(to));
        debug_assert_eq!(released, to);
        self.reserved -= usize::from(kind == SlotKind::Reserve);
    }

    /// Returns a slot for a member that already has `in_flight` requests.
    fn find_beside(&self, in_flight: usize) -> Option<SlotKind> {
        if in_flight >= MAX_PER_MEMBER {
            None
        } else if !self.are_scarce() {
            Some(SlotKind::Shared)
        } else if self.max_reserved > 0 {
            (self.reserved < self.max_reserved >> in_flight).then_some(SlotKind::Reserve)
        } else {
            (in_flight == 0 && self.shared() < 7 * self.max_shared / 8).then_some(SlotKind::Shared)
        }
    }

    fn shared(&self) -> usize {
        self.members.len() - self.reserved
    }

    fn position(&self, member: NodeId) -> usize {
        self.members.partition_point(|id| *id < member)
    }
}
