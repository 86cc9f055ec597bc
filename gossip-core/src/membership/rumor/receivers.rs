//! Selection of the receivers of pushes and adverts.

use smallvec::SmallVec;

use super::Rumors;
use super::topology::{Peers, Tier, Topology};
use crate::member::{Group, Slot};
use crate::membership::context::Context;
use crate::{Address, NodeId};

/// Size of the sample of verified members, and its lifetime in rounds.
const MAX_VERIFIED: usize = 32;
const RESAMPLE_ROUNDS: u32 = 10;

impl Rumors {
    /// Draws up to `count` peers in a tier, excluding `source`. If many members may be fake, all local draws but one
    /// come from the verified members.
    pub(super) fn sample_receivers<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        tier: Tier,
        count: usize,
        source: Option<NodeId>,
    ) -> SmallVec<[NodeId; 8]> {
        let topology = Topology::new(cx.table, self.set);
        let mut drawn = SmallVec::<[NodeId; 8]>::new();
        let is_eligible =
            |id: &NodeId, drawn: &[NodeId]| Some(*id) != source && !drawn.contains(id);
        if tier == Tier::Local && cx.paths.unverified_are_silent() {
            self.resample_verified(cx);
            self.verified.retain(|id| topology.remote_zone(Some(*id)).is_none());
            for _ in 1..count {
                let known = self.verified.get(self.rng.below(self.verified.len())).copied();
                drawn.extend(known.filter(|id| is_eligible(id, &drawn)));
            }
        }
        if tier == Tier::Local && !topology.has_zones() {
            let is_eligible = |slot: &Slot<A>| is_eligible(&slot.member.id, &drawn);
            let rest = cx.table.sample_of(
                Group::of(self.set),
                &mut self.rng,
                count - drawn.len(),
                &is_eligible,
            );
            drawn.extend(rest);
            return drawn;
        }
        let size = topology.size(tier);
        let mut small = topology.small(tier);
        for _ in 0..size {
            if drawn.len() == count {
                break;
            }
            let peer = match &mut small {
                Some(peers) => self.take_random(peers),
                None => topology.get(tier, self.rng.below(size)).map(|member| member.id),
            };
            drawn.extend(peer.filter(|id| is_eligible(id, &drawn)));
        }
        drawn
    }

    /// Removes a random peer from a list.
    pub(super) fn take_random<A>(&mut self, peers: &mut Peers<'_, A>) -> Option<NodeId> {
        (!peers.is_empty()).then(|| peers.swap_remove(self.rng.below(peers.len())).id)
    }

    /// Refreshes the sample of verified members if it has expired. It is cached because sampling scans the whole table.
    fn resample_verified<A: Address>(&mut self, cx: &Context<'_, A>) {
        if self.resample_at.is_none_or(|at| at <= cx.now) {
            self.resample_at = Some(cx.now + cx.timing.rumor_interval() * RESAMPLE_ROUNDS);
            self.verified =
                cx.table.sample_verified(Group::of(self.set), &mut self.rng, MAX_VERIFIED);
        }
    }
}

/// Pings an unverified member that depends on this node for a rumour. It would otherwise get only two datagrams, and no
/// large record in reply to a want.
pub(super) fn verify<A: Address>(cx: &mut Context<'_, A>, id: NodeId) {
    if !cx.table.is_verified(&id) && !cx.timing.is_congested() {
        cx.ping_once(id, None);
    }
}
