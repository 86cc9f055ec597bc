//! The packets that wait for one peer.
//!
//! A peer that cannot keep up should get some whole payloads, not a part of each. So fragments that are far behind
//! those for other peers leave in the order of their payload's hash, and all senders complete the same payloads.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::{Micros, Packet, SECOND, micros_between};
use crate::Instant;
use crate::util::queue::grow;

/// Time by which packets for other peers must have overtaken a bulk packet before it is late. At half of this, the peer
/// counts as [behind](Queue::is_behind). With less, a brief stall reorders a peer's payloads. With more, a slow peer
/// gets parts of all payloads for longer.
const LATE_AFTER: Micros = 5 * SECOND;

#[derive(Clone, Debug)]
pub(super) struct Queue<T> {
    interactive: VecDeque<Packet<T>>,
    bulk: VecDeque<Packet<T>>,
    /// Sorted by payload hash.
    late: VecDeque<Packet<T>>,
    pub(super) bytes: u64,
    /// Bytes of own interactive messages.
    pub(super) own_interactive: u64,
}

impl<T: Copy> Queue<T> {
    pub(super) fn new() -> Self {
        Self {
            interactive: VecDeque::new(),
            bulk: VecDeque::new(),
            late: VecDeque::new(),
            bytes: 0,
            own_interactive: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.interactive.len() + self.bulk.len() + self.late.len()
    }

    /// Returns whether other peers are well ahead of this one. `newest_served` is when their last bulk packet was
    /// queued.
    pub(super) fn is_behind(&self, newest_served: Instant) -> bool {
        let mut heads = [self.interactive.front(), self.bulk.front()].into_iter().flatten();
        !self.late.is_empty()
            || heads.any(|head| micros_between(head.since, newest_served) > LATE_AFTER / 2)
    }

    /// Adds a packet. A retransmission goes first, and a repair last.
    pub(super) fn push(&mut self, packet: Packet<T>) {
        self.bytes += packet.bytes();
        if !packet.is_bulk() {
            self.own_interactive += packet.own_bytes();
        }
        // Behind the late packets, a retransmission would expire and leave its payload incomplete. A hash of zero keeps
        // the queue sorted.
        if packet.is_bulk() && packet.tries > 0 && !self.late.is_empty() {
            return self.late.push_front(Packet { payload_hash: 0, ..packet });
        }
        let queue = if packet.is_bulk() { &mut self.bulk } else { &mut self.interactive };
        grow(queue);
        let yields = |other: &Packet<T>| other.priority() > packet.priority();
        if packet.tries > 0 {
            queue.push_front(packet);
        } else if queue.back().is_some_and(|last| last.is_repair && yields(last)) {
            // Queued repairs yield to a first transmission.
            queue.insert(queue.partition_point(|other| !yields(other)), packet);
        } else {
            queue.push_back(packet);
        }
    }

    /// Returns the next interactive or bulk packet.
    pub(super) fn peek(&self, is_bulk: bool) -> Option<&Packet<T>> {
        if is_bulk { self.late.front().or(self.bulk.front()) } else { self.interactive.front() }
    }

    /// Takes the next interactive or bulk packet. Bulk packets that have become late are sorted by payload first.
    pub(super) fn pop(&mut self, is_bulk: bool, newest_served: Instant) -> Option<Packet<T>> {
        let packet = if is_bulk {
            while self
                .bulk
                .front()
                .is_some_and(|head| micros_between(head.since, newest_served) > LATE_AFTER)
            {
                let packet = self.bulk.pop_front()?;
                let index =
                    self.late.partition_point(|other| other.payload_hash <= packet.payload_hash);
                self.late.insert(index, packet);
            }
            self.late.pop_front().or_else(|| self.bulk.pop_front())?
        } else {
            self.interactive.pop_front()?
        };
        self.subtract_bytes(&packet);
        Some(packet)
    }

    /// Removes the packets that match a predicate, and returns them in order.
    pub(super) fn take(&mut self, is_taken: &dyn Fn(&Packet<T>) -> bool) -> Vec<Packet<T>> {
        let mut taken = Vec::new();
        for queue in [&mut self.interactive, &mut self.late, &mut self.bulk] {
            taken.extend(queue.iter().filter(|packet| is_taken(packet)));
            queue.retain(|packet| !is_taken(packet));
        }
        taken.iter().for_each(|packet| self.subtract_bytes(packet));
        taken
    }

    fn subtract_bytes(&mut self, packet: &Packet<T>) {
        self.bytes -= packet.bytes();
        if !packet.is_bulk() {
            self.own_interactive -= packet.own_bytes();
        }
    }
}
