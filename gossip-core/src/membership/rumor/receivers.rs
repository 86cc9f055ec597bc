//! Selection of the receivers of pushes and adverts.

use super::Rumors;
use super::topology::{Peers, Tier, Topology};
use crate::member::{Sample, Slot};
use crate::membership::context::Context;
use crate::util::small_vec;
use crate::{Address, NodeId};

/// Size of the sample of verified members, and its lifetime in rounds.
const MAX_VERIFIED: usize = 32;
const RESAMPLE_ROUNDS: u32 = 10;

/// Number of members of a branch that a node considers. An honest cluster has fewer than four in an average leaf.
const MAX_CANDIDATES: usize = 16;

impl Rumors {
    /// Returns the receivers of this node's local pushes at an age: one in each of the three sibling branches, or all
    /// in its own branch at the last age.
    pub(super) fn children<A: Address>(&self, cx: &Context<'_, A>, age: u8) -> Sample {
        let topology = Topology::new(cx.table, self.set);
        let own = cx.table.local().short.0;
        let id = |slot: &Slot<A>| slot.member.id;
        if age + 1 == self.age_limit(cx) {
            return small_vec::collect(topology.branch(own, age).take(MAX_CANDIDATES).map(id));
        }
        // A member does not forward its own record, and a verified member needs no ping.
        let drawbacks = |slot: &&Slot<A>| {
            let is_subject = self.hot.iter().any(|rumor| rumor.short == slot.short);
            (!slot.status().is_healthy(), is_subject, !slot.is_verified())
        };
        let sibling = |digit: u32| topology.branch(own ^ digit << (30 - 2 * age), age + 1);
        let child = |digit| sibling(digit).take(MAX_CANDIDATES).min_by_key(drawbacks);
        small_vec::collect((1..4).filter_map(child).map(id))
    }

    /// Draws up to `count` peers in a tier. If many members may be fake, all local draws but one come from the
    /// verified members.
    pub(super) fn sample_receivers<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        tier: Tier,
        count: usize,
    ) -> Sample {
        let topology = Topology::new(cx.table, self.set);
        let mut drawn = Sample::new();
        if tier == Tier::Local && cx.paths.unverified_are_silent() {
            self.resample_verified(cx);
            for _ in 1..count {
                let known = self.verified.get(self.rng.below(self.verified.len())).copied();
                add_new(&mut drawn, known);
            }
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
            add_new(&mut drawn, peer);
        }
        drawn
    }

    /// Removes a random peer from a list.
    pub(super) fn take_random<A>(&mut self, peers: &mut Peers<'_, A>) -> Option<NodeId> {
        (!peers.is_empty()).then(|| peers.swap_remove(self.rng.below(peers.len())).id)
    }

    /// Refreshes the sample of verified members if it has expired. It is cached because sampling may scan the whole table.
    fn resample_verified<A: Address>(&mut self, cx: &Context<'_, A>) {
        if self.resample_at.is_none_or(|at| at <= cx.now) {
            self.resample_at = Some(cx.now + cx.timing.rumor_interval() * RESAMPLE_ROUNDS);
            let topology = Topology::new(cx.table, self.set);
            let peers = topology.branch(self.rng.next_u32(), 0);
            let verified = peers.filter(|slot| slot.is_verified()).map(|slot| slot.member.id);
            self.verified = verified.take(MAX_VERIFIED).collect();
        }
    }
}

fn add_new(drawn: &mut Sample, peer: Option<NodeId>) {
    if let Some(peer) = peer
        && !drawn.contains(&peer)
    {
        drawn.push(peer);
    }
}
