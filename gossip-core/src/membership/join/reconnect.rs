//! The order in which a node retries dead members.

use alloc::vec::Vec;

use crate::member::{Slot, Table};
use crate::util::rng::Rng;
use crate::{Address, NodeId, Status};

/// A shuffled round of the dead members, each once. Members that die meanwhile enter the current round at a random
/// position.
#[derive(Clone, Debug, Default)]
pub(super) struct ReconnectQueue {
    /// The slots still to be tried. Members that returned are skipped, and flapping members may come
    /// twice.
    rest: Vec<u32>,
}

impl ReconnectQueue {
    /// Adds a member that has just died.
    pub(super) fn add<A: Address>(&mut self, table: &Table<A>, id: &NodeId) {
        let has_room = self.rest.len() < 2 * table.departed_slots().len();
        self.rest.extend(table.find(id).filter(|_| has_room));
    }

    /// Takes the next dead member.
    pub(super) fn take<A: Address>(&mut self, table: &Table<A>, rng: &mut Rng) -> Option<NodeId> {
        for _ in 0..2 {
            while !self.rest.is_empty() {
                let slot = self.rest.swap_remove(rng.below(self.rest.len()));
                if let Some(slot) = table.records.get(slot).filter(|slot| is_dead(slot)) {
                    return Some(slot.member.id);
                }
            }
            self.rest.extend_from_slice(table.departed_slots());
        }
        self.rest.clear();
        None
    }
}

fn is_dead<A>(slot: &Slot<A>) -> bool {
    slot.status() == Status::Dead && !slot.is_hidden()
}
