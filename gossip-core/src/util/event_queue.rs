//! The bounded queue of events.

use alloc::collections::VecDeque;
use core::time::Duration;

use super::queue;

/// Time for the driver to drain a full queue.
pub(crate) const DRAIN_TIME: Duration = Duration::from_millis(1);

/// An event, as its queue sees it.
pub(crate) trait Queued {
    /// The minimum size of a broadcast in the retransmit buffer.
    const MIN_BROADCAST: usize;

    /// Returns the event that reports lost ones.
    fn lagged(lost: u64) -> Self;

    /// Returns the length of this event's payload, if it has one.
    fn payload_len(&self) -> Option<usize>;

    /// Returns whether this event is a broadcast.
    fn is_broadcast(&self) -> bool;
}

/// Events that wait for the application. A full queue drops new events, and reports their number with
/// [`Queued::lagged`].
///
/// Peers control how many payloads arrive. Payloads therefore have their own quota, half as large as that of all other
/// events, and never displace those. Broadcasts may exceed it up to a whole retransmit buffer, which filling one gap
/// can release at once.
#[derive(Clone, Debug)]
pub(crate) struct EventQueue<E> {
    events: VecDeque<E>,
    /// The events without a payload.
    others: Quota,
    payloads: Quota,
    /// Bytes of the queued payloads, and their bound.
    bytes: usize,
    max_bytes: usize,
}

/// A part of the queue. After a loss it takes nothing more until the reader has drained the queue.
#[derive(Clone, Debug)]
struct Quota {
    len: usize,
    capacity: usize,
    lost: u64,
}

impl Quota {
    fn new(capacity: usize) -> Self {
        Self { len: 0, capacity, lost: 0 }
    }

    /// Reserves room for an event that `fits` otherwise, with a capacity of at least `least`. Returns whether there was
    /// room.
    fn take(&mut self, fits: bool, least: usize) -> bool {
        let has_room = fits && self.lost == 0 && self.len < self.capacity.max(least);
        self.len += usize::from(has_room);
        self.lost += u64::from(!has_room);
        has_room
    }
}

impl<E: Queued> EventQueue<E> {
    /// Creates a queue for `capacity` events, and in addition for half as many payloads of at most
    /// `max_bytes` in all.
    pub(crate) fn new(capacity: usize, max_bytes: usize) -> Self {
        Self {
            events: VecDeque::new(),
            others: Quota::new(capacity),
            payloads: Quota::new(capacity / 2),
            bytes: 0,
            max_bytes,
        }
    }

    /// Queues an event and returns whether it was kept.
    pub(crate) fn push(&mut self, event: E) -> bool {
        let kept = match event.payload_len() {
            Some(len) => {
                let least =
                    if event.is_broadcast() { self.max_bytes / E::MIN_BROADCAST } else { 0 };
                let kept = self.payloads.take(self.bytes + len <= self.max_bytes, least);
                self.bytes += if kept { len } else { 0 };
                kept
            }
            None => self.others.take(true, 0),
        };
        if kept {
            self.events.push_back(event);
        }
        kept
    }

    /// Returns whether payloads take less than half of their quota, and `bytes` more would fit.
    pub(crate) fn has_headroom(&self, bytes: usize) -> bool {
        let Quota { len, capacity, lost } = self.payloads;
        lost == 0 && 2 * len < capacity && self.bytes + bytes <= self.max_bytes
    }

    /// Returns whether the events without a payload take less than half of their quota.
    pub(crate) fn has_room_for_outcomes(&self) -> bool {
        self.others.lost == 0 && 2 * self.others.len < self.others.capacity
    }

    /// Frees the memory that no event takes.
    pub(crate) fn shrink(&mut self) {
        self.events.shrink_to_fit();
    }

    /// Returns the oldest event, and leaves it in the queue.
    #[cfg(target_has_atomic = "ptr")]
    pub(crate) fn peek(&self) -> Option<&E> {
        self.events.front()
    }

    pub(crate) fn pop(&mut self) -> Option<E> {
        let Some(event) = queue::pop(&mut self.events) else {
            let lost = [&mut self.others, &mut self.payloads]
                .map(|quota| core::mem::take(&mut quota.lost))
                .iter()
                .sum();
            return (lost > 0).then_some(E::lagged(lost));
        };
        match event.payload_len() {
            Some(len) => {
                self.payloads.len -= 1;
                self.bytes -= len;
            }
            None => self.others.len -= 1,
        }
        Some(event)
    }
}
