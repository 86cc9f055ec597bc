//! An indexed binary min-heap of deadlines. It is not generic, so all timers share one copy of its code.

use alloc::vec::Vec;
use core::time::Duration;

use crate::Instant;

/// Returns whether one item precedes another with the same deadline, given their indices.
pub(super) type TieBreak<'a> = &'a dyn Fn(usize, usize) -> bool;

/// The deadlines of the items in a vector.
#[derive(Clone, Debug, Default)]
pub(super) struct Heap {
    /// Deadlines and item indices, in heap order.
    nodes: Vec<(Instant, usize)>,
    /// The position of each item in `nodes`.
    positions: Vec<u32>,
}

impl Heap {
    /// Returns the earliest deadline, and the index of its item.
    #[inline]
    pub(super) fn first(&self) -> Option<(Instant, usize)> {
        self.nodes.first().copied()
    }

    #[inline]
    pub(super) fn deadline(&self, item: usize) -> Instant {
        self.nodes[self.positions[item] as usize].0
    }

    /// Sets the deadline of an item, which may just have been pushed to the vector.
    pub(super) fn set(&mut self, item: usize, at: Instant, tie_break: TieBreak<'_>) {
        if item == self.nodes.len() {
            self.nodes.push((at, item));
            self.positions.push(item as u32);
        }
        self.sift(self.positions[item] as usize, (at, item), tie_break);
    }

    /// Follows a `swap_remove` of the vector.
    pub(super) fn swap_remove(&mut self, item: usize, tie_break: TieBreak<'_>) {
        let hole = self.positions.swap_remove(item) as usize;
        if let Some(&moved) = self.positions.get(item) {
            self.nodes[moved as usize].1 = item;
        }
        if let Some(last) = self.nodes.pop()
            && hole < self.nodes.len()
        {
            self.sift(hole, last, tie_break);
        }
    }

    pub(super) fn postpone(&mut self, pause: Duration) {
        for (at, _) in &mut self.nodes {
            *at = *at + pause;
        }
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.nodes.shrink_to_fit();
        self.positions.shrink_to_fit();
    }

    /// Moves a hole up or down to where `node` belongs, and puts it there.
    fn sift(&mut self, mut hole: usize, node: (Instant, usize), tie_break: TieBreak<'_>) {
        let precedes = |a: &(Instant, usize), b: &(Instant, usize)| {
            a.0 < b.0 || (a.0 == b.0 && tie_break(a.1, b.1))
        };
        while hole > 0 && precedes(&node, &self.nodes[(hole - 1) / 2]) {
            let parent = (hole - 1) / 2;
            self.put(hole, self.nodes[parent]);
            hole = parent;
        }
        while let Some(left) = self.nodes.get(2 * hole + 1) {
            let is_right_first =
                self.nodes.get(2 * hole + 2).is_some_and(|right| precedes(right, left));
            let child = 2 * hole + 1 + usize::from(is_right_first);
            if !precedes(&self.nodes[child], &node) {
                break;
            }
            self.put(hole, self.nodes[child]);
            hole = child;
        }
        self.put(hole, node);
    }

    fn put(&mut self, position: usize, node: (Instant, usize)) {
        self.nodes[position] = node;
        self.positions[node.1] = position as u32;
    }
}
