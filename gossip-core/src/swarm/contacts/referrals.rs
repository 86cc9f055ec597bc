//! Referrals: which of its contacts a member names to whom.

use core::cmp::Reverse;

use smallvec::SmallVec;

use super::contact::Contact;
use super::search::RESTLESS_ROUNDS;
use super::table::WANTED;
use crate::Address;
use crate::swarm::Swarm;
use crate::swarm::output::{Answer, Draft};
use crate::swarm::subtree::Name;
use crate::swarm::wire::REFERRAL;
use crate::wire::Writer;

/// Numbers of referrals in an ack, and in that of a walk.
pub(super) const REFERRALS: usize = 8;
const WALK_REFERRALS: usize = 24;

/// Number of other leaves to which a leaf is referred if it asks.
const LEAF_REFERRALS: usize = 2;

/// Number of relatives that hear of a new contact.
const INTRODUCTIONS: usize = 24;

impl<A: Address> Swarm<A> {
    /// Tells relatives of the first contact in a subtree, which probably is empty to them as well. To a newcomer all
    /// subtrees are new, so it tells nobody.
    pub(super) fn introduce(&mut self, name: Name) {
        let subtree = self.name.subtree_of(name);
        if self.table.is_leaf || self.table.within(subtree).len() > 1 {
            return;
        }
        self.search.restless = RESTLESS_ROUNDS;
        if self.state.now < self.journal.started + 2 * self.state.config.ping_interval {
            return;
        }
        let relatives = self.table.below(subtree.level()).iter().map(|contact| contact.name);
        let others = relatives.filter(|relative| *relative != name).take(INTRODUCTIONS);
        for relative in others.collect::<SmallVec<[Name; INTRODUCTIONS]>>() {
            self.send(relative, Draft::Referral(name));
        }
    }

    pub(super) fn write_referrals(&mut self, writer: &mut Writer<'_>, to: Name, answer: Answer) {
        match answer {
            Answer { is_walk: false, filled: u64::MAX, .. } => {}
            Answer { is_for_leaf: true, is_walk, .. } => self.refer_to_hubs(writer, to, is_walk),
            Answer { filled, is_walk, .. } => self.refer_to_tree(writer, to, filled, is_walk),
        }
    }

    /// Refers a leaf to its closest relatives among the known hubs with room, and among the others. Outside a walk it
    /// also hears of other leaves: two that reach each other belong into the tree.
    fn refer_to_hubs(&mut self, writer: &mut Writer<'_>, to: Name, is_walk: bool) {
        let is_fit = |contact: &&Contact<A>| contact.name != to && contact.debts() == 0;
        let mut closest: SmallVec<[_; 128]> = self.table.tree().iter().filter(is_fit).collect();
        closest.sort_unstable_by_key(|contact| to.distance(contact.name));
        let those = |are_hubs| {
            let is_meant = move |it: &&Contact<A>| it.nat.is_some_and(|nat| nat.is_hub == are_hubs);
            closest.iter().copied().filter(is_meant).take(REFERRALS / 2)
        };
        let leaves = if is_walk { &[] } else { self.table.leaves() };
        let (before, behind) = leaves.split_at(self.rng.below(leaves.len()));
        let leaves = behind.iter().chain(before).filter(is_fit).take(LEAF_REFERRALS);
        write_each(writer, leaves.chain(those(true)).chain(those(false)));
    }

    /// Refers a member to contacts in its subtrees that are not `filled`: one in each, the deepest first, then a second
    /// one, and so on. For a walk its closest relative comes first in any case.
    fn refer_to_tree(&mut self, writer: &mut Writer<'_>, to: Name, filled: u64, is_walk: bool) {
        let contacts = self.table.tree();
        let others =
            || contacts.iter().filter(|contact| contact.name != to && contact.debts() == 0);
        let closest =
            is_walk.then(|| others().min_by_key(|contact| to.distance(contact.name))).flatten();
        let lacked = others().filter(|contact| {
            to.subtree_of(contact.name).bit() & filled == 0 && Some(*contact) != closest
        });
        let mut ranked: SmallVec<[_; 128]> =
            lacked.map(|contact| (0, Reverse(to.subtree_of(contact.name)), contact)).collect();
        for group in ranked.chunk_by_mut(|one, other| one.1 == other.1) {
            for place in 0..group.len() {
                group.swap(place, place + self.rng.below(group.len() - place));
                group[place].0 = place;
            }
        }
        ranked.retain(|(rank, ..)| *rank < WANTED);
        ranked.sort_unstable_by_key(|&(rank, subtree, _)| (rank, subtree));
        let chosen = closest.into_iter().chain(ranked.iter().map(|&(.., contact)| contact));
        write_each(writer, chosen.take(if is_walk { WALK_REFERRALS } else { REFERRALS }));
    }
}

/// Writes referrals as far as they fit.
fn write_each<'a, A: Address + 'a>(
    writer: &mut Writer<'_>,
    mut contacts: impl Iterator<Item = &'a Contact<A>>,
) {
    contacts.all(|contact| writer.put(REFERRAL, &contact.peer()));
}
