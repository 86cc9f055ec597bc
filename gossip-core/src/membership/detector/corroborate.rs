//! Corroboration of other nodes' verdicts.
//!
//! After a partition, each side holds well-supported verdicts about the other, and spreads them to nodes that can reach
//! those members. A node therefore applies a verdict immediately only if it expected it: it has held the suspicion for
//! a probe timeout, and the suspect has not acked its ping. Any other verdict is downgraded to a suspicion. If it has
//! enough accusers, the node pings the member, and applies the verdict after two probe timeouts without an ack. This
//! does not delay an ordinary crash, whose suspicion arrives first.

use alloc::boxed::Box;

use super::FailureDetector;
use super::suspicion::{Evaluation, Verification};
use super::target::ProbeTarget;
use crate::member::{Accusation, Level, Slot};
use crate::membership::context::Context;
use crate::membership::effect::{Effect, ReportedVerdict};
use crate::membership::rules::ACCUSERS_NEEDED;
use crate::membership::timing::probe::ProbeTiming;
use crate::membership::timing::suspicion::min_suspicion_timeout;
use crate::util::log::debug;
use crate::{Address, NodeId};

/// Why a verdict is downgraded to a suspicion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// It lacks evidence, or is an order to forget a live member.
    Unfounded,
    /// This node has to verify it first.
    Unexpected,
}

impl FailureDetector {
    /// Returns the reason to downgrade an accusation, if any. The caller merges it as a suspicion, and then calls
    /// [`on_doubted`](Self::on_doubted).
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
        // The backoff does not scale these pings, because they protect members on uncongested paths, and delay the
        // verdict at every hop.
        let gap = cx.config.detector.probe_timeout;
        let timing = ProbeTiming { pings: 2, duration: 2 * gap, ..ProbeTiming::one_ping(gap) };
        if doubt == Doubt::Unfounded {
            cx.stats.detector.deaths_doubted += 1;
            debug!(cx, "treating an unfounded report that {id:.8} is dead as a suspicion");
            if cx.table.is_verified(&id) {
                cx.ping_once(id, Some(id));
            }
        } else if suspicion.verification.is_none()
            && let Some(nonce) = self.start_probe(cx, ProbeTarget::unmonitored(id), timing)
            && let Some(suspicion) = self.suspicions.get_mut(&id)
        {
            if let Some(address) = cx.table.claimed_hash(&id) {
                cx.transport.outbox.unverified.grant_ping(address);
            }
            cx.stats.detector.deaths_checked += 1;
            debug!(cx, "verifying a report that {id:.8} is dead");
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

    /// Probes a live member after an unsigned verdict, at most once per probe interval. Its accusers and its monitors
    /// may all be gone.
    pub(crate) fn on_unsigned_death<A: Address>(&mut self, cx: &mut Context<'_, A>, id: NodeId) {
        let is_peer = cx.table.local_id() != id;
        if is_peer
            && cx.table.is_live(&id)
            && self.next_unsigned_probe <= cx.now
            && self.suspicions.get(&id).is_none()
        {
            self.next_unsigned_probe = cx.now + cx.config.detector.probe_interval;
            self.probe(cx, ProbeTarget { ring: None, ..self.schedule.target(id) });
        }
    }

    /// Returns whether this node's own verdict lacks only a second accuser, which `accusation` supplies. A node that
    /// has marked the member as dead stops suspecting it, so its verdict serves as the confirmation. In a signed
    /// cluster, it must carry another node's signature.
    fn awaits_confirmation<A: Address>(
        &self,
        cx: &Context<'_, A>,
        id: &NodeId,
        accusation: &Accusation,
    ) -> bool {
        let own = cx.table.local().short;
        let is_signed = accusation.accusers.as_slice().iter().any(|&accuser| accuser != own);
        if cx.table.proofs.is_some() && !is_signed {
            return false;
        }
        let Some(suspicion) = self.suspicions.get(id) else { return false };
        suspicion.incarnation == accusation.incarnation
            && suspicion.evidence.is_some()
            && suspicion.deadline() <= cx.now
            && self.evaluate_suspicion(cx, suspicion, suspicion.connectivity_epoch)
                != Evaluation::CutOff
    }
}

/// Returns whether a verdict has enough accusers, one of which this node knows as live.
///
/// In a signed cluster, an accuser counts only if it is live and has been known for a suspicion timeout, so that an
/// attacker cannot corroborate itself with fresh identities.
fn is_supported<A: Address>(cx: &Context<'_, A>, accusation: &Accusation) -> bool {
    let peers = cx.table.live_count();
    let mut live_accusers = cx.table.live_accusers(accusation);
    if let Some(proofs) = &cx.table.proofs {
        let min_age = min_suspicion_timeout(cx);
        let established =
            live_accusers.filter(|slot| proofs.has_known_for(&slot.member.id, cx.now, min_age));
        return established.count() >= ACCUSERS_NEEDED.min(peers);
    }
    let needed = if cx.rules.needs_evidence { ACCUSERS_NEEDED } else { 1 };
    accusation.accusers.as_slice().len() >= needed.min(peers) && live_accusers.next().is_some()
}

/// Returns whether the member answered this node within the shortest suspicion timeout: no node can
/// know yet that it is dead.
fn has_just_answered<A: Address>(cx: &Context<'_, A>, slot: &Slot<A>) -> bool {
    let window = min_suspicion_timeout(cx);
    slot.since_last_ack(cx.now).is_some_and(|ago| ago < window)
}
