//! Referrals: which of its peers a member recommends to whom.
//!
//! An ack refers to one peer in each unfilled subtree before a second, deepest subtree first. A member that gains its
//! first peer in a subtree introduces it to its peers on that level and deeper ones.
//!
//! A leaf is referred to up to four peers that accept leaves and four others, closest first. On request it is also
//! referred to two other leaves, which may find that they can reach each other.

use core::cmp::Reverse;

use smallvec::SmallVec;

use super::contact::Contact;
use super::discovery::EAGER_ROUNDS;
use super::table::WANTED;
use crate::Address;
use crate::swarm::Swarm;
use crate::swarm::output::{AckDraft, Draft};
use crate::swarm::subtree::Name;
use crate::swarm::wire::REFERRAL;
use crate::wire::Writer;

/// Maximum numbers of referrals in an ordinary ack, and in the ack of a walk. More make acks larger, and with fewer a
/// newcomer needs more pings to fill its table.
pub(super) const MAX_REFERRALS: usize = 8;
const MAX_WALK_REFERRALS: usize = 24;

/// Number of other leaves to which a leaf is referred if it asks. Attempts between symmetric NATs fail, so more would
/// waste pings.
const MAX_LEAF_REFERRALS: usize = 2;

/// Number of neighbours to which a new peer is introduced. Each of them may ping it, and the others must find it
/// themselves.
const MAX_INTRODUCTIONS: usize = 24;

impl<A: Address> Swarm<A> {
    /// Refers neighbours to the first peer in a subtree, which probably is empty in their tables too. To a newcomer all
    /// subtrees are new, so it refers nobody.
    pub(super) fn introduce_peer(&mut self, name: Name) {
        let subtree = self.name.subtree_of(name);
        if self.table.is_leaf || self.table.in_subtree(subtree).len() > 1 {
            return;
        }
        self.discovery.eager_rounds = EAGER_ROUNDS;
        let is_newcomer =
            self.state.now < self.journal.started + 2 * self.state.config.ping_interval;
        if is_newcomer {
            return;
        }
        let neighbors = self.table.below(subtree.level()).iter().map(|peer| peer.name);
        let others = neighbors.filter(|neighbor| *neighbor != name).take(MAX_INTRODUCTIONS);
        for neighbor in others.collect::<SmallVec<Name, MAX_INTRODUCTIONS>>() {
            self.send(neighbor, Draft::Referral(name));
        }
    }

    pub(super) fn write_referrals(&mut self, writer: &mut Writer<'_>, to: Name, ack: AckDraft) {
        let AckDraft { filled, is_walk, is_for_leaf, .. } = ack;
        if !is_walk && filled == u64::MAX {
            return;
        }
        if is_for_leaf {
            self.refer_to_hubs(writer, to, is_walk);
        } else {
            self.refer_to_tree(writer, to, filled, is_walk);
        }
    }

    /// Refers a leaf to the closest known hubs with space, and to the closest other peers. Outside a walk it is also
    /// referred to other leaves: two that reach each other belong in the tree.
    fn refer_to_hubs(&mut self, writer: &mut Writer<'_>, to: Name, is_walk: bool) {
        let is_eligible = |peer: &&Contact<A>| peer.name != to && peer.missed_acks() == 0;
        let mut closest: SmallVec<_, 128> = self.table.tree().iter().filter(is_eligible).collect();
        closest.sort_unstable_by_key(|peer| to.distance(peer.name));
        let closest_of = |are_hubs| {
            let is_match = move |it: &&Contact<A>| it.nat.is_hub == are_hubs;
            closest.iter().copied().filter(is_match).take(MAX_REFERRALS / 2)
        };
        let leaves = if is_walk { &[] } else { self.table.leaves() };
        let (before, after) = leaves.split_at(self.rng.below(leaves.len()));
        let leaves = after.iter().chain(before).filter(is_eligible).take(MAX_LEAF_REFERRALS);
        write_each(writer, leaves.chain(closest_of(true)).chain(closest_of(false)));
    }

    /// Refers a member to peers in its subtrees that are not `filled`: one in each, the deepest first, then a second
    /// one, and so on. For a walk the peer closest to it comes first in any case.
    fn refer_to_tree(&mut self, writer: &mut Writer<'_>, to: Name, filled: u64, is_walk: bool) {
        let peers = self.table.tree();
        let others = || peers.iter().filter(|peer| peer.name != to && peer.missed_acks() == 0);
        let closest =
            if is_walk { others().min_by_key(|peer| to.distance(peer.name)) } else { None };
        let missing = others()
            .filter(|peer| to.subtree_of(peer.name).bit() & filled == 0 && Some(*peer) != closest);
        let mut ranked: SmallVec<_, 128> =
            missing.map(|peer| (0, Reverse(to.subtree_of(peer.name)), peer)).collect();
        // Shuffle each subtree's peers, and rank them by their new order.
        for group in ranked.chunk_by_mut(|one, other| one.1 == other.1) {
            for index in 0..group.len() {
                group.swap(index, index + self.rng.below(group.len() - index));
                group[index].0 = index;
            }
        }
        ranked.retain(|(rank, ..)| *rank < WANTED);
        ranked.sort_unstable_by_key(|&(rank, subtree, _)| (rank, subtree));
        let chosen = closest.into_iter().chain(ranked.iter().map(|&(.., peer)| peer));
        write_each(writer, chosen.take(if is_walk { MAX_WALK_REFERRALS } else { MAX_REFERRALS }));
    }
}

/// Writes referrals as far as they fit.
fn write_each<'a, A: Address + 'a>(
    writer: &mut Writer<'_>,
    peers: impl Iterator<Item = &'a Contact<A>>,
) {
    for peer in peers {
        if !writer.put(REFERRAL, &peer.info()) {
            break;
        }
    }
}
