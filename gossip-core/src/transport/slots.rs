//! Limits on the requests in flight.
//!
//! Application data is limited per member and *class*. Calls, responses and reliable sends each have four classes by
//! size, so that a small payload does not wait for bulk transfers.
//!
//! All members share `requests.max_in_flight` slots, and application data waits once three quarters of them are taken.
//! Three unresponsive members can hold that many, so the others need slots of their own. These come from the *reserve*
//! if the driver has enabled it. Each request that a member has in flight halves the part of the reserve that is open
//! to it, so busy members cannot exhaust it. Without a reserve, a member's only request may use another eighth of the
//! shared slots.

use alloc::vec::Vec;
use core::ops::Range;
use core::time::Duration;

use super::window::{Flow, Operation, Windows};
use crate::{Instant, NodeId};

/// Number of requests of one member and class at which further ones wait.
pub(crate) const MAX_PER_CLASS: usize = 16;

/// Bytes in flight per member and class. One request may be larger. More would share a slow link, and time out together.
pub(crate) const MAX_BYTES_PER_CLASS: usize = 1 << 20;

/// RTTs that a request can take on an idle link: it waits for a connection, which needs a handshake and slow start.
const COLD_START_RTTS: u32 = 4;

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
    /// The limit for one member, across all topics. It may apply only to payloads of a similar
    /// [size](crate::RequestInfo::size_class).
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

/// What a request carries.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Traffic {
    Protocol,
    Call,
    Response,
    Send,
}

/// What a request counts as towards the limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) to: NodeId,
    class: u32,
    pub(crate) len: usize,
}

pub(super) fn size_class(len: usize) -> u8 {
    [4 << 10, 32 << 10, 256 << 10].partition_point(|&bound| bound <= len) as u8
}

impl Usage {
    pub(crate) fn new(to: NodeId, traffic: Traffic, len: usize) -> Self {
        Self { to, class: u32::from_le_bytes([traffic as u8, size_class(len), 0, 0]), len }
    }

    pub(crate) fn flow(self) -> Flow {
        (self.to, self.class.into())
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Slots {
    max_shared: usize,
    max_reserved: usize,
    reserved: usize,
    /// The requests in flight, sorted by member.
    taken: Vec<Usage>,
    pub(crate) windows: Windows,
    /// [`Windows::on_finished`], from the first operation on. A program that starts none does not link it.
    on_finished: fn(&mut Windows, Instant, &Operation, u32),
}

impl Slots {
    pub(super) fn new(max_shared: usize) -> Self {
        let windows = Windows::new(MAX_PER_CLASS, MAX_PER_CLASS);
        Self {
            max_shared,
            max_reserved: 0,
            reserved: 0,
            taken: Vec::new(),
            windows,
            on_finished: |_, _, _, _| {},
        }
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
    pub(crate) fn find(&self, now: Instant, new: Usage) -> Result<SlotKind, Bottleneck> {
        let (count, bytes) = self.of_class(new);
        // A member with several busy classes must leave shared slots to others.
        let is_modest =
            self.of_member(new.to).len() < MAX_PER_CLASS || 2 * self.shared() < self.max_shared;
        let fits =
            count < self.windows.size(now, new.flow()) && bytes + new.len <= MAX_BYTES_PER_CLASS;
        let has_room = count == 0 || (fits && is_modest);
        self.find_for(new.to, has_room)
    }

    /// Returns a slot unless a member's own limit is reached, or the limit to wait for.
    pub(crate) fn find_for(&self, to: NodeId, has_room: bool) -> Result<SlotKind, Bottleneck> {
        let slot = self.find_beside(self.of_member(to).len()).filter(|_| has_room);
        slot.ok_or_else(|| match self.find_beside(0) {
            Some(_) => Bottleneck::Member,
            None => Bottleneck::Node,
        })
    }

    /// Returns a slot for a request that cannot wait.
    pub(super) fn find_shared(&self) -> Option<SlotKind> {
        (self.shared() < self.max_shared).then_some(SlotKind::Shared)
    }

    pub(super) fn acquire(&mut self, usage: Usage, slot: Option<SlotKind>) {
        let Some(kind) = slot else { return };
        self.taken.insert(self.of_member(usage.to).start, usage);
        self.reserved += usize::from(kind == SlotKind::Reserve);
    }

    pub(super) fn release(&mut self, usage: Usage, slot: Option<SlotKind>) {
        let Some(kind) = slot else { return };
        if let Some(index) = self.of_member(usage.to).find(|&index| self.taken[index] == usage) {
            self.taken.remove(index);
        }
        self.reserved -= usize::from(kind == SlotKind::Reserve);
    }

    /// Describes a request that is about to start, for its window.
    pub(crate) fn begin_operation(&mut self, new: Usage, awaited: Range<Instant>) -> Operation {
        self.on_finished = Windows::on_finished;
        Operation { flow: new.flow(), concurrent: self.of_class(new).0 + 1, awaited }
    }

    /// Adjusts the window of a request that has ended.
    pub(crate) fn adjust_window(&mut self, now: Instant, operation: &Operation, rtt: Duration) {
        // On a long path, new connections alone can make two rounds late. A smaller window would only limit throughput.
        let may_be_cold_start = now < operation.awaited.start + rtt * COLD_START_RTTS
            && self.windows.size(now, operation.flow) == MAX_PER_CLASS;
        let tolerance =
            if may_be_cold_start { 2 * MAX_PER_CLASS as u32 } else { operation.tolerance(rtt) };
        (self.on_finished)(&mut self.windows, now, operation, tolerance);
    }

    /// Returns the positions of a member's requests.
    pub(crate) fn of_member(&self, to: NodeId) -> Range<usize> {
        self.taken.partition_point(|it| it.to < to)..self.taken.partition_point(|it| it.to <= to)
    }

    /// Returns the number and the bytes of the requests with the same member and class.
    fn of_class(&self, usage: Usage) -> (usize, usize) {
        let same = self.taken[self.of_member(usage.to)].iter().filter(|it| it.class == usage.class);
        same.fold((0, 0), |(count, bytes), it| (count + 1, bytes + it.len))
    }

    /// Returns a slot for a member that already has `in_flight` requests.
    fn find_beside(&self, in_flight: usize) -> Option<SlotKind> {
        if !self.are_scarce() {
            Some(SlotKind::Shared)
        } else if self.max_reserved > 0 {
            let open = self.max_reserved.unbounded_shr(in_flight as u32);
            (self.reserved < open).then_some(SlotKind::Reserve)
        } else {
            (in_flight == 0 && self.shared() < 7 * self.max_shared / 8).then_some(SlotKind::Shared)
        }
    }

    fn shared(&self) -> usize {
        self.taken.len() - self.reserved
    }
}
