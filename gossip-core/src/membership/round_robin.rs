//! Shuffled round-robin over members, for SWIM's probes and for retrying dead members.

use alloc::vec::Vec;

use crate::member::{Slot, Table};
use crate::util::rng::Rng;
use crate::{Address, NodeId};

/// Visits each member of a list once per round, in random order. The caller passes the current list as `slots`.
#[derive(Clone, Debug, Default)]
pub(super) struct RoundRobin {
    /// The slots left in this round. A flapping member may appear twice.
    remaining: Vec<u32>,
}

impl RoundRobin {
    /// Adds a member that has just entered `slots` to the current round.
    pub(super) fn add<A: Address>(&mut self, table: &Table<A>, slots: &[u32], id: &NodeId) {
        if self.remaining.len() < 2 * slots.len() {
            self.remaining.extend(table.find(id));
        }
    }

    /// Takes the next eligible member.
    pub(super) fn take<A: Address>(
        &mut self,
        table: &Table<A>,
        slots: &[u32],
        rng: &mut Rng,
        is_eligible: fn(&Slot<A>) -> bool,
    ) -> Option<NodeId> {
        // Try the rest of this round, and then one new round.
        for _ in 0..2 {
            while !self.remaining.is_empty() {
                let slot = self.remaining.swap_remove(rng.below(self.remaining.len()));
                if let Some(slot) = table.records.get(slot)
                    && is_eligible(slot)
                {
                    return Some(slot.member.id);
                }
            }
            self.remaining.extend_from_slice(slots);
        }
        self.remaining.clear();
        None
    }
}
