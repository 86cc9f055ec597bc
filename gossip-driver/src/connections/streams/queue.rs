//! The datagrams that wait for one stream.

use std::collections::VecDeque;
use std::time::Instant;

use super::QUEUE_TIMEOUT;
use super::wire::{PREFIX, write_datagram};

/// Number of bytes in a queue: a congestion window of messages.
pub(crate) const CAPACITY: usize = 256 << 10;

/// Number of bytes to take for one write, unless a single datagram is larger: a TLS record. A datagram that has been
/// taken can no longer expire.
const CHUNK: usize = 16 << 10;

/// A queue that drops its oldest datagrams if it is full or they have waited too long.
#[derive(Default)]
pub(crate) struct Queue {
    /// The length-prefixed datagrams.
    bytes: VecDeque<u8>,
    /// The expiry time and prefixed length of each datagram.
    datagrams: VecDeque<(Instant, usize)>,
}

impl Queue {
    /// Returns the number of bytes that wait.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.datagrams.is_empty()
    }

    /// Returns the number of datagrams that wait.
    pub(crate) fn count(&self) -> u64 {
        self.datagrams.len() as u64
    }

    /// Adds a datagram. Returns the number of datagrams that were dropped to make room.
    pub(crate) fn push(&mut self, now: Instant, datagram: &[u8]) -> u64 {
        let len = PREFIX + datagram.len();
        let dropped = self.drop_while(|queue| queue.len() + len > CAPACITY);
        // Doubling from another size would overshoot the capacity.
        self.bytes.reserve_exact((self.len() + len).next_power_of_two() - self.len());
        write_datagram(&mut self.bytes, datagram);
        self.datagrams.push_back((now + QUEUE_TIMEOUT, len));
        dropped
    }

    /// Drops the datagrams that have waited too long, except the `spared` newest. Returns their number.
    pub(crate) fn expire(&mut self, now: Instant, spared: usize) -> u64 {
        self.drop_while(|queue| queue.datagrams.len() > spared && queue.datagrams[0].0 < now)
    }

    /// Moves the oldest datagrams to the end of `chunk`.
    pub(crate) fn take(&mut self, chunk: &mut Vec<u8>) {
        let mut taken = 0;
        while let Some((_, len)) =
            self.datagrams.pop_front_if(|(_, len)| taken == 0 || taken + *len <= CHUNK)
        {
            taken += len;
        }
        let (front, back) = self.bytes.as_slices();
        let front = &front[..taken.min(front.len())];
        chunk.extend_from_slice(front);
        chunk.extend_from_slice(&back[..taken - front.len()]);
        self.bytes.drain(..taken);
    }

    fn drop_while(&mut self, must_drop: impl Fn(&Self) -> bool) -> u64 {
        let mut dropped = 0;
        while let Some(&(_, len)) = self.datagrams.front()
            && must_drop(self)
        {
            self.datagrams.pop_front();
            self.bytes.drain(..len);
            dropped += 1;
        }
        dropped
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn datagrams_leave_in_order_and_in_time_or_are_counted(
            steps in vec((0..400_u64, prop_oneof![8..1_200_usize, 8..65_000_usize], 0..8), 0..60),
        ) {
            let (mut queue, mut now) = (Queue::default(), Instant::now());
            let (mut pushed, mut dropped, mut taken) = (Vec::new(), 0, Vec::new());
            for (pause, len, takes) in steps {
                now += Duration::from_millis(pause);
                dropped += queue.expire(now, 0) + queue.push(now, &vec![pushed.len() as u8; len]);
                pushed.push((now, len));
                prop_assert!(queue.bytes.capacity() <= CAPACITY);
                let mut chunk = Vec::new();
                if takes == 0 {
                    queue.take(&mut chunk);
                }
                let mut rest = chunk.as_slice();
                while let Some(&[high, low, number]) = rest.first_chunk() {
                    let (at, len) = pushed[usize::from(number)];
                    prop_assert_eq!(usize::from(u16::from_be_bytes([high, low])), len);
                    let datagram = &rest.split_off(..PREFIX + len).unwrap()[PREFIX..];
                    prop_assert!(datagram == vec![number; len] && now <= at + QUEUE_TIMEOUT);
                    taken.push(number);
                }
            }
            prop_assert!(taken.is_sorted_by(|one, next| one < next));
            prop_assert_eq!(taken.len() as u64 + dropped + queue.count(), pushed.len() as u64);
        }
    }
}
