//! The evidence that an accuser needs, besides its failed final probe, to mark a suspect as dead.
//!
//! - **A second accuser**, so that a single node on a lossy link cannot evict healthy members. It is required only if
//!   another healthy member exists, and a signed cluster waits at most 20 probe intervals for it.
//! - **A quorum**: packets from three other members since the suspicion began. If fewer have responded recently, those
//!   suffice, but there must be at least one unless the suspect is the only peer. With a threshold above three, one
//!   half of a small cluster could never mark the other half as dead.

use super::FailureDetector;
use super::quorum::{QUORUM_SIZE, is_reachable};
use super::suspicion::{Evaluation, Suspicion};
use crate::membership::context::Context;
use crate::membership::rules::ACCUSERS_NEEDED;
use crate::{Address, Incarnation, NodeId};

/// Number of probe intervals after the suspicion timeout after which one accuser suffices in a signed cluster. Peers
/// that have long known the member as dead sign no accusation, and a live member would have refuted by then.
const SINGLE_ACCUSER_INTERVALS: u32 = 20;

impl FailureDetector {
    /// Evaluates a suspicion whose last failed probe started in `connectivity_epoch`. The caller checks the deadline.
    pub(super) fn evaluate_suspicion<A: Address>(
        &self,
        cx: &Context<'_, A>,
        suspicion: &Suspicion,
        connectivity_epoch: u32,
    ) -> Evaluation {
        if connectivity_epoch != self.search.connectivity_epoch() {
            return Evaluation::CutOff;
        }
        let id = suspicion.target.id;
        let healthy =
            || cx.table.live().filter(|slot| slot.member.id != id && slot.status().is_healthy());
        // After a mass crash, the reachable members are the survivors.
        let reachable = healthy().filter(|slot| is_reachable(cx, slot)).take(QUORUM_SIZE).count();
        if !self.quorum.is_met(suspicion.heard_at, id, reachable, cx.table.live_count()) {
            return Evaluation::CutOff;
        }
        let max_wait = cx.config.detector.probe_interval * SINGLE_ACCUSER_INTERVALS;
        let decides_alone = cx.table.proofs.is_some() && suspicion.expires_at + max_wait <= cx.now;
        let confirmations =
            if decides_alone { 0 } else { healthy().take(ACCUSERS_NEEDED - 1).count() };
        let needed = 1 + confirmations;
        if accusers(cx, &id, suspicion.incarnation) >= needed {
            Evaluation::Dead
        } else {
            Evaluation::Unconfirmed
        }
    }
}

/// Returns the number of accusers of this incarnation of a member.
fn accusers<A: Address>(cx: &Context<'_, A>, id: &NodeId, incarnation: Incarnation) -> usize {
    let accusation = cx.table.get(id).and_then(|slot| slot.member.accusation());
    let accusation = accusation.filter(|accusation| accusation.incarnation == incarnation);
    accusation.map_or(0, |accusation| accusation.accusers.as_slice().len())
}
