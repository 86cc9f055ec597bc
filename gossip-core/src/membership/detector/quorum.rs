//! The quorum of recently heard peers, which shows that this node is connected enough to mark a suspect as dead.

use crate::member::Slot;
use crate::membership::context::Context;
use crate::{Instant, NodeId};

/// Number of other members that a node must have heard from since a suspicion began, before it may
/// declare the suspect dead.
pub(super) const QUORUM_SIZE: usize = 3;

/// Number of probe intervals for which a member that answered counts as reachable: two rounds of the
/// rings.
const REACHABLE_INTERVALS: u32 = 16;

/// The peers that this node heard from last.
#[derive(Clone, Debug, Default)]
pub(super) struct Quorum {
    /// Newest first. There is one spare entry, because the suspect may be among them.
    heard: [Option<(NodeId, Instant)>; QUORUM_SIZE + 1],
}

impl Quorum {
    /// Moves a verified member to the front of the list.
    pub(super) fn on_heard(&mut self, now: Instant, id: NodeId) {
        let mut displaced = Some((id, now));
        for entry in &mut self.heard {
            core::mem::swap(entry, &mut displaced);
            if displaced.is_none_or(|(other, _)| other == id) {
                break;
            }
        }
    }

    pub(super) fn recent_peers(&self) -> impl Iterator<Item = NodeId> {
        self.heard.iter().flatten().map(|(id, _)| *id)
    }

    pub(super) fn last_heard(&self) -> Option<Instant> {
        self.heard[0].map(|(_, at)| at)
    }

    #[cfg(test)]
    pub(super) fn has_heard(&self, id: NodeId) -> bool {
        self.heard.iter().flatten().any(|(other, _)| *other == id)
    }

    /// Returns whether enough other members were heard from `since` a suspicion began. `peers` counts all live peers,
    /// and `reachable` the healthy ones that acked recently.
    ///
    /// Two members lost at once cannot count for each other's quorum. The lone survivor of three has no quorum and
    /// declares no member dead.
    pub(super) fn is_met(
        &self,
        since: Instant,
        suspect: NodeId,
        reachable: usize,
        peers: usize,
    ) -> bool {
        let needed = if peers > 1 { reachable.clamp(1, QUORUM_SIZE) } else { 0 };
        let heard = |&&(id, at): &&(NodeId, Instant)| id != suspect && at >= since;
        self.heard.iter().flatten().filter(heard).count() >= needed
    }
}

/// Returns whether a member has recently acked a ping from this node.
pub(super) fn is_reachable<A>(cx: &Context<'_, A>, slot: &Slot<A>) -> bool {
    let window = cx.config.detector.probe_interval * REACHABLE_INTERVALS;
    slot.since_last_ack(cx.now).is_some_and(|ago| ago < window)
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::*;
    use crate::membership::testing::id;

    fn at(seconds: u64) -> Instant {
        Instant::ORIGIN + Duration::from_secs(seconds)
    }

    #[test]
    fn quorum_needs_three_recent_peers() {
        let mut quorum = Quorum::default();
        for (index, second) in [(1, 1), (2, 2), (9, 3), (9, 4), (3, 5)] {
            quorum.on_heard(at(second), id(index));
        }
        assert!(quorum.is_met(at(1), id(9), 3, 50));
        assert!(!quorum.is_met(at(2), id(9), 3, 50));
        assert!(quorum.is_met(at(2), id(7), 3, 50));
        quorum.on_heard(at(6), id(1));
        assert!(quorum.is_met(at(2), id(9), 3, 50));
        // A small cluster needs all reachable members, and at least one. The survivor of two needs none.
        assert!(quorum.is_met(at(6), id(9), 1, 4));
        assert!(!quorum.is_met(at(7), id(9), 0, 4));
        assert!(quorum.is_met(at(7), id(9), 0, 1));
    }
}
