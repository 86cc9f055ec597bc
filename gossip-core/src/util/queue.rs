//! Queues that are long only for a short time.

use alloc::collections::VecDeque;

/// Capacity that an empty queue keeps, more than steady state needs.
const RETAINED_CAPACITY: usize = 64;

/// Takes the first item. An empty queue that was long, as after a join, frees its memory. Any empty
/// queue begins again at its front, which is in the cache.
pub(crate) fn pop<T>(queue: &mut VecDeque<T>) -> Option<T> {
    let first = queue.pop_front()?;
    if queue.is_empty() {
        queue.clear();
        if queue.capacity() > 2 * RETAINED_CAPACITY {
            queue.shrink_to(RETAINED_CAPACITY);
        }
    }
    Some(first)
}

/// Number of items for which a trimmed queue keeps room.
const MIN_CAPACITY: usize = 32;

/// Frees the room of a queue that is mostly empty.
pub(crate) fn trim<T>(queue: &mut VecDeque<T>) {
    if queue.capacity() > MIN_CAPACITY.max(4 * queue.len()) {
        queue.shrink_to(2 * queue.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_empty_long_queue_frees_memory() {
        let room = |len: usize, taken: usize| {
            let mut queue: VecDeque<usize> = (0..len).collect();
            (0..taken)
                .for_each(|place| assert_eq!(pop(&mut queue), (place < len).then_some(place)));
            queue.capacity()
        };
        assert!(room(1_000, 999) >= 1_000);
        assert!((RETAINED_CAPACITY..=2 * RETAINED_CAPACITY).contains(&room(1_000, 1_000)));
        assert!(
            room(2 * RETAINED_CAPACITY, 2 * RETAINED_CAPACITY) >= 2 * RETAINED_CAPACITY,
            "or steady state allocates"
        );
    }
}
