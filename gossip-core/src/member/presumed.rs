//! The members that this node presumes dead, although their records are live.

use super::{Presumption, Slot, Table};
use crate::{Address, Instant, NodeId};

impl<A: Address> Table<A> {
    /// Returns how many of the [live](Self::live) members are presumed dead.
    pub(crate) fn presumed_count(&self) -> usize {
        self.presumed
    }

    #[inline]
    pub(crate) fn is_presumed(&self, id: &NodeId) -> bool {
        self.presumed > 0 && self.get(id).is_some_and(Slot::is_presumed)
    }

    pub(crate) fn presume(&mut self, now: Instant, id: &NodeId, presumption: Option<Presumption>) {
        let Some(slot) = self.find(id).map(|slot| self.slot_mut(slot)) else { return };
        let was_presumed = slot.is_presumed();
        slot.member.presume(presumption);
        if slot.is_presumed() != was_presumed {
            slot.departed_at = now.as_signed_micros();
            self.presumed = if was_presumed { self.presumed - 1 } else { self.presumed + 1 };
        }
    }
}
