//! Corroboration of the deaths that others report.

use super::FailureDetector;
use super::suspicion::{ACCUSERS_NEEDED, Evaluation};
use super::target::ProbeTarget;
use crate::id::ShortId;
use crate::member::{Accusation, Level, Slot};
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::membership::timing::suspicion::min_suspicion_timeout;
use crate::{Address, NodeId};

impl FailureDetector {
    /// Downgrades a death without evidence, or an order to forget a live member, to a suspicion. Returns the suspicion,
    /// and notifies the suspect.
    pub(crate) fn downgrade_unfounded<A: Address>(
        &self,
        cx: &mut Context<'_, A>,
        id: &NodeId,
        accusation: &Accusation,
    ) -> Option<Accusation> {
        let slot = cx.table.get(id)?;
        let member = &slot.member;
        let is_verdict = accusation.level >= Level::Dead
            && member.status().is_live()
            && accusation.incarnation >= member.incarnation();
        let is_death = accusation.level == Level::Dead;
        let is_founded = is_death && is_supported(cx, accusation) && !has_just_answered(cx, slot);
        if !is_verdict || is_founded || self.awaits_confirmation(cx, id, accusation) {
            return None;
        }
        cx.stats.detector.deaths_doubted += 1;
        if slot.is_verified() {
            let nonce = cx.table.cookie(id, 0);
            cx.push(Effect::Ping { to: *id, nonce, attach: Some(*id), ring: None });
        }
        Some(Accusation { level: Level::Suspect, ..accusation.clone() })
    }

    /// Probes a live member whose death no node has signed, at most one per probe interval. Its accusers may be gone,
    /// and so may its monitors.
    pub(crate) fn on_unsigned_death<A: Address>(&mut self, cx: &mut Context<'_, A>, id: NodeId) {
        let is_peer = cx.table.local().member.id != id;
        let is_live = cx.table.get(&id).is_some_and(|slot| slot.member.status().is_live());
        if is_peer
            && is_live
            && self.next_unsigned_probe <= cx.now
            && self.suspicions.get(&id).is_none()
        {
            self.next_unsigned_probe = cx.now + cx.config.detector.probe_interval;
            self.probe(cx, ProbeTarget { ring: None, ..self.schedule.target(id) });
        }
    }

    /// Returns whether this node would declare the member dead if another accused it as well. A node that has marked
    /// the member as dead accuses it no more, but its record confirms. In a signed cluster that takes another node's
    /// signature.
    fn awaits_confirmation<A: Address>(
        &self,
        cx: &Context<'_, A>,
        id: &NodeId,
        accusation: &Accusation,
    ) -> bool {
        let own = cx.table.local().short;
        let is_signed = accusation.accusers.as_slice().iter().any(|&accuser| accuser != own);
        let known = self.suspicions.get(id);
        let known = known.filter(|known| known.incarnation == accusation.incarnation);
        (is_signed || cx.table.proofs.is_none())
            && known.is_some_and(|suspicion| {
                let is_current =
                    suspicion.connectivity_epoch == self.isolation.connectivity_epoch();
                suspicion.evidence.is_some()
                    && suspicion.expires_at <= cx.now
                    && self.evaluate_suspicion(cx, suspicion, is_current) != Evaluation::CutOff
            })
    }
}

/// Returns whether enough members accuse, and this node knows one of them as live. In a signed cluster all
/// must be live, and known for as long as a suspicion lasts: one holder of many keys is one accuser.
fn is_supported<A: Address>(cx: &Context<'_, A>, accusation: &Accusation) -> bool {
    if let Some(proofs) = &cx.table.proofs {
        let lasts = min_suspicion_timeout(cx);
        let counts = |short: &&ShortId| {
            let slot = cx.table.by_short(**short).filter(|slot| slot.member.status().is_live());
            slot.is_some_and(|slot| proofs.has_known_for(&slot.member.id, cx.now, lasts))
        };
        let accusers = accusation.accusers.as_slice().iter().filter(counts).count();
        return accusers >= ACCUSERS_NEEDED.min(cx.table.live().len());
    }
    let needed = if cx.rules.needs_evidence { ACCUSERS_NEEDED } else { 1 };
    let accusers = accusation.accusers.as_slice();
    let known = |short| {
        let slot = cx.table.by_short(short);
        slot.is_some_and(|slot| slot.member.status().is_live())
    };
    accusers.len() >= needed.min(cx.table.live().len()) && accusers.iter().any(|&by| known(by))
}

/// Returns whether the member answered this node within the shortest suspicion timeout: no node can
/// know yet that it is dead.
fn has_just_answered<A: Address>(cx: &Context<'_, A>, slot: &Slot<A>) -> bool {
    let window = min_suspicion_timeout(cx);
    slot.since_last_ack(cx.now).is_some_and(|ago| ago < window)
}
