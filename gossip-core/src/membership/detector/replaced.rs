//! Detection of a replaced member: another member responds at its address.

use super::FailureDetector;
use super::suspicion::{Suspicion, announce_suspicion};
use crate::member::Slot;
use crate::membership::context::Context;
use crate::membership::timing::suspicion::suspicion_timeout_for;
use crate::{Address, FailedProbe, Incarnation, NodeId};

/// Maximum number of members that one replacement makes suspect.
const MAX_REPLACED: usize = 16;

impl FailureDetector {
    /// Suspects the other live members at a newly verified member's address, because an address belongs to one process.
    /// They can still refute, and a verdict still needs a failed final probe.
    pub(super) fn suspect_replaced<A: Address>(&mut self, cx: &mut Context<'_, A>, new: &Slot<A>) {
        let is_replaced =
            |slot: &&Slot<A>| slot.member.id != new.member.id && slot.status().is_live();
        let at_address = cx.table.at_address(&new.member.claim.address);
        for slot in at_address.filter(is_replaced).take(MAX_REPLACED) {
            cx.stats.detector.members_replaced += 1;
            self.suspect_immediately(cx, slot.member.id, slot.member.incarnation());
        }
    }

    /// Starts a suspicion that this node announces without delay.
    fn suspect_immediately<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: NodeId,
        incarnation: Incarnation,
    ) {
        let connectivity_epoch = self.search.connectivity_epoch();
        let known = self.suspicions.remove(&id);
        let known = known.filter(|known| known.incarnation == incarnation);
        let mut suspicion = known.unwrap_or_else(|| {
            let target = self.schedule.target(id);
            let mut suspicion = Suspicion::new(cx.now, target, incarnation, connectivity_epoch);
            suspicion.expires_at = cx.now + suspicion_timeout_for(cx, &id, 1);
            suspicion
        });
        let was_private = suspicion.private_until.take().is_some();
        let is_first = suspicion.evidence.replace(FailedProbe::misdirected(cx.now)).is_none();
        self.reschedule(cx, suspicion);
        if is_first || was_private {
            announce_suspicion(cx, id, incarnation);
        }
        self.keep_probing(cx, &id, connectivity_epoch);
    }
}
