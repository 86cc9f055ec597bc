//! The packets in flight to one peer, in the order in which they were sent.

use alloc::collections::VecDeque;

use super::{Micros, Packet, after};
use crate::Instant;
use crate::util::queue;

/// A packet in flight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sent<T> {
    pub(super) packet: Packet<T>,
    pub(super) number: u64,
    pub(super) at: Instant,
}

/// The index of a packet in [`SentPackets`], which stays valid when others are removed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slot(u32);

#[derive(Clone, Debug)]
pub(super) struct SentPackets<T> {
    /// A packet leaves a `None` if it is acknowledged before earlier ones. The first entry is never one.
    sent: VecDeque<Option<Sent<T>>>,
    /// The slot of the first entry. Slots count on from there.
    first: u32,
}

impl<T> SentPackets<T> {
    pub(super) const fn new() -> Self {
        Self { sent: VecDeque::new(), first: 0 }
    }

    /// Returns the number of packets since the oldest one in flight.
    pub(super) fn len(&self) -> usize {
        self.sent.len()
    }

    pub(super) fn oldest(&self) -> Option<(Slot, &Sent<T>)> {
        Some((Slot(self.first), self.sent.front()?.as_ref()?))
    }

    pub(super) fn push(&mut self, sent: Sent<T>) -> Slot {
        queue::grow(&mut self.sent);
        self.sent.push_back(Some(sent));
        Slot(self.first.wrapping_add(self.sent.len() as u32 - 1))
    }

    pub(super) fn remove(&mut self, Slot(slot): Slot) -> Option<Sent<T>> {
        let sent = self.sent.get_mut(slot.wrapping_sub(self.first) as usize)?.take();
        while self.sent.pop_front_if(|packet| packet.is_none()).is_some() {
            self.first = self.first.wrapping_add(1);
        }
        sent
    }

    pub(super) fn postpone(&mut self, pause: Micros) {
        self.sent.iter_mut().flatten().for_each(|sent| sent.at = after(sent.at, pause));
    }
}
