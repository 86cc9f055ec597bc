//! Freeing and searching queues that are long only for a short time.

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
            *queue = VecDeque::with_capacity(RETAINED_CAPACITY);
        }
    }
    Some(first)
}

/// The length up to which a container grows one item at a time.
pub(crate) const FEW: usize = 4;

/// Makes room for one more item, without the minimum capacity of four. This suits queues that exist per member.
pub(crate) fn grow<T>(queue: &mut VecDeque<T>) {
    if queue.len() == queue.capacity() {
        queue.reserve_exact(if queue.len() < FEW { 1 } else { queue.len() });
    }
}

/// Number of items for which a trimmed queue keeps room.
const MIN_CAPACITY: usize = 32;

/// Frees the room of a queue that is mostly empty.
pub(crate) fn trim<T>(queue: &mut VecDeque<T>) {
    if queue.capacity() > MIN_CAPACITY.max(4 * queue.len()) {
        queue.shrink_to(2 * queue.len());
    }
}

/// Does a binary search in a queue with strictly ascending numbers. It takes constant time if they are consecutive
/// between the result and one end.
pub(crate) fn find_number<T>(
    queue: &VecDeque<T>,
    number: u64,
    number_of: impl Fn(&T) -> u64,
) -> Result<usize, usize> {
    let Some(from_back) = queue.back().and_then(|last| number_of(last).checked_sub(number)) else {
        return Err(queue.len());
    };
    let from_front = number.checked_sub(number_of(&queue[0])).ok_or(0usize)?;
    let last = queue.len() as u64 - 1;
    let mut low = last.saturating_sub(from_back) as usize;
    let mut high = last.min(from_front) as usize;
    if let Some(index) = [low, high].into_iter().find(|index| number_of(&queue[*index]) == number) {
        return Ok(index);
    }
    while low < high {
        let middle = low.midpoint(high);
        let is_below = number_of(&queue[middle]) < number;
        (low, high) = if is_below { (middle + 1, high) } else { (low, middle) };
    }
    if number_of(&queue[low]) == number { Ok(low) } else { Err(low) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn find_number_agrees_with_a_binary_search() {
        for set in 0..1u32 << 10 {
            let queue: VecDeque<u64> = (0..10).filter(|bit| set >> bit & 1 == 1).collect();
            for number in (0..=10).chain([u64::MAX]) {
                assert_eq!(find_number(&queue, number, |it| *it), queue.binary_search(&number));
            }
        }
    }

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
