//! The choice of the members that receive pushes and adverts.

use smallvec::SmallVec;

use super::Rumors;
use crate::member::{Group, Slot};
use crate::membership::context::Context;
use crate::{Address, NodeId};

/// Number of members that a node keeps as receivers while most unverified members are silent, and number of rounds
/// after which it draws others.
const MAX_VERIFIED: usize = 32;
const RESAMPLE_ROUNDS: u32 = 10;

impl Rumors {
    /// Draws live members other than `source`. If many members may not exist, all but one of these have
    /// answered this node, as far as it knows as many.
    pub(super) fn sample_receivers<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        count: usize,
        source: Option<NodeId>,
    ) -> SmallVec<[NodeId; 8]> {
        let mut drawn = SmallVec::<[NodeId; 8]>::new();
        if cx.paths.unverified_are_silent() {
            self.resample_verified(cx);
            for _ in 1..count {
                let known = self.verified.get(self.rng.below(self.verified.len())).copied();
                drawn.extend(known.filter(|id| Some(*id) != source && !drawn.contains(id)));
            }
        }
        let fits =
            |slot: &Slot<A>| Some(slot.member.id) != source && !drawn.contains(&slot.member.id);
        let rest =
            cx.table.sample_of(Group::of(self.set), &mut self.rng, count - drawn.len(), &fits);
        drawn.extend(rest);
        drawn
    }

    /// Draws members that have answered this node, once in a while: that reads the whole table.
    fn resample_verified<A: Address>(&mut self, cx: &Context<'_, A>) {
        if self.resample_at.is_none_or(|at| at <= cx.now) {
            self.resample_at = Some(cx.now + cx.timing.rumor_interval() * RESAMPLE_ROUNDS);
            self.verified =
                cx.table.sample_verified(Group::of(self.set), &mut self.rng, MAX_VERIFIED);
        }
    }
}
