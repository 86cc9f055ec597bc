//! A drop-tail queue that drains at a fixed rate.

const NANOS_PER_MICRO: u64 = 1_000;
const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// A queue that stores no packets: in FIFO order at a fixed rate, the departure time of a packet is
/// known when it arrives.
#[derive(Clone, Copy, Debug)]
pub(super) struct Queue {
    bits_per_second: u64,
    /// The longest wait, in microseconds.
    limit: u64,
    /// When the last packet has left. In nanoseconds, because a packet on a fast link takes less
    /// than a microsecond.
    empty_at: u64,
}

impl Queue {
    /// Creates a queue that takes over the packets of an earlier one.
    pub(super) fn new(bits_per_second: u64, limit: u64, earlier: Option<Self>) -> Self {
        Self { bits_per_second, limit, empty_at: earlier.map_or(0, |queue| queue.empty_at) }
    }

    /// Adds a packet of `size` bytes. Returns the microsecond in which it has left, or `None` if the
    /// queue is full.
    pub(super) fn push(&mut self, now: u64, size: usize) -> Option<u64> {
        let start = self.empty_at.max(now * NANOS_PER_MICRO);
        if start / NANOS_PER_MICRO - now > self.limit {
            return None;
        }
        let bits = 8 * size as u64;
        self.empty_at = start + bits * NANOS_PER_SECOND / self.bits_per_second;
        Some(self.empty_at.div_ceil(NANOS_PER_MICRO))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_leave_at_the_rate_and_the_tail_is_dropped() {
        let mut queue = Queue::new(1_000_000, 20_000, None);
        let burst = [0; 4].map(|now| queue.push(now, 1_250));
        assert_eq!(burst, [Some(10_000), Some(20_000), Some(30_000), None]);
        assert_eq!(queue.push(10_000, 125), Some(31_000));
        assert_eq!(queue.push(90_000, 125), Some(91_000), "an idle link earns no credit");
    }

    #[test]
    fn fractions_of_microseconds_add_up() {
        let mut queue = Queue::new(10_000_000_000, 1_000, None);
        assert_eq!((0..1_000).filter_map(|_| queue.push(0, 125)).last(), Some(100));
    }
}
