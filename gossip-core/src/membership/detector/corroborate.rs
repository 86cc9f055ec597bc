//! Corroboration of the deaths that others report.
//!
//! After a partition, each side holds well-supported verdicts about the other, and hands them to the neighbours of
//! the accused. So a node applies a verdict at once only if it saw it coming: it has held the suspicion for a probe
//! timeout, and the suspect has not answered its ping. Any other verdict counts as a suspicion. If it has enough
//! accusers, the node pings the member, and applies it after two probe timeouts without an answer. An ordinary crash is
//! not delayed, because its suspicion arrives first.

use alloc::boxed::Box;

use super::FailureDetector;
use super::suspicion::{Evaluation, Verification};
use super::target::ProbeTarget;
use crate::id::ShortId;
use crate::member::{Accusation, Level, Slot};
use crate::membership::context::Context;
use crate::membership::effect::{Effect, ReportedVerdict};
use crate::membership::rules::ACCUSERS_NEEDED;
use crate::membership::timing::probe::ProbeTiming;
use crate::membership::timing::suspicion::min_suspicion_timeout;
use crate::{Address, NodeId};

/// Why the report of a death counts only as a suspicion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// It lacks evidence, or is an order to forget a live member.
    Unfounded,
    /// This node has to verify it first.
    Unexpected,
}

impl FailureDetector {
    /// Returns why an accusation must be merged as a suspicion, if it must. [`on_doubted`](Self::on_doubted) follows.
    pub(crate) fn doubt<A: Address>(
        &self,
        cx: &Context<'_, A>,
        id: &NodeId,
        accusation: &Accusation,
    ) -> Option<Doubt> {
        let slot = cx.table.get(id)?;
        let is_verdict = accusation.level >= Level::Dead
            && slot.status().is_live()
            && accusation.incarnation >= slot.member.incarnation();
        if !is_verdict || self.awaits_confirmation(cx, id, accusation) {
            return None;
        }
        let suspicion =
            self.suspicions.get(id).filter(|it| it.incarnation == accusation.incarnation);
        if accusation.level != Level::Dead
            || !is_supported(cx, accusation)
            || has_just_answered(cx, slot)
        {
            return Some(Doubt::Unfounded);
        }
        let is_expected = suspicion.is_some_and(|it| it.expects_verdict(cx));
        (cx.rules.verifies_verdicts && !is_expected).then_some(Doubt::Unexpected)
    }

    /// Pings a member whose reported death was merged as a suspicion, so that it can refute.
    pub(crate) fn on_doubted<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        id: NodeId,
        doubt: Doubt,
        verdict: ReportedVerdict,
    ) {
        let Some(suspicion) = self.suspicions.get_mut(&id) else { return };
        suspicion.is_contested = true;
        if doubt == Doubt::Unfounded {
            cx.stats.detector.deaths_doubted += 1;
            if cx.table.is_verified(&id) {
                cx.ping_once(id, Some(id));
            }
        } else if suspicion.verification.is_none()
            && let Some(nonce) =
                self.ping_suspect(cx, ProbeTarget::unmonitored(id), ProbeTiming::verification(cx))
            && let Some(suspicion) = self.suspicions.get_mut(&id)
        {
            if let Some(address) = cx.table.claimed_hash(&id) {
                cx.transport.outbox.unverified.grant_ping(address);
            }
            cx.stats.detector.deaths_checked += 1;
            suspicion.verification = Some(Box::new(Verification { nonce, verdict }));
        }
    }

    /// Applies the verdict that these unanswered pings were to verify, if there is one.
    pub(super) fn end_verification<A>(&mut self, cx: &mut Context<'_, A>, id: NodeId, nonce: u32) {
        if let Some(suspicion) = self.suspicions.get_mut(&id)
            && let Some(ended) = suspicion.verification.take_if(|it| it.nonce == nonce)
        {
            cx.push(Effect::ApplyVerdict { id, verdict: Box::new(ended.verdict) });
        }
    }

    /// Probes a live member whose death no node has signed, at most one per probe interval. Its accusers may be gone,
    /// and so may its monitors.
    pub(crate) fn on_unsigned_death<A: Address>(&mut self, cx: &mut Context<'_, A>, id: NodeId) {
        let is_peer = cx.table.local().member.id != id;
        let is_live = cx.table.get(&id).is_some_and(|slot| slot.status().is_live());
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
                let is_current = suspicion.connectivity_epoch == self.search.connectivity_epoch();
                suspicion.evidence.is_some()
                    && suspicion.deadline() <= cx.now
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
            let slot = cx.table.by_short(**short).filter(|slot| slot.status().is_live());
            slot.is_some_and(|slot| proofs.has_known_for(&slot.member.id, cx.now, lasts))
        };
        let accusers = accusation.accusers.as_slice().iter().filter(counts).count();
        return accusers >= ACCUSERS_NEEDED.min(cx.table.live().len());
    }
    let needed = if cx.rules.needs_evidence { ACCUSERS_NEEDED } else { 1 };
    let accusers = accusation.accusers.as_slice();
    let known = |short| {
        let slot = cx.table.by_short(short);
        slot.is_some_and(|slot| slot.status().is_live())
    };
    accusers.len() >= needed.min(cx.table.live().len()) && accusers.iter().any(|&by| known(by))
}

/// Returns whether the member answered this node within the shortest suspicion timeout: no node can
/// know yet that it is dead.
fn has_just_answered<A: Address>(cx: &Context<'_, A>, slot: &Slot<A>) -> bool {
    let window = min_suspicion_timeout(cx);
    slot.since_last_ack(cx.now).is_some_and(|ago| ago < window)
}
