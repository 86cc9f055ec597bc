//! Queries over the live peers: counts, status and random samples.

use smallvec::SmallVec;

use super::table::LOCAL;
use super::{Accusation, Group, Slot, Table};
use crate::id::ShortId;
use crate::replica::{Trie, no_share};
use crate::util::rng::Rng;
use crate::{Address, NodeId, Status};

/// A few members. It holds the widest round of adverts of any preset without an allocation.
pub(crate) type Sample = SmallVec<NodeId, 16>;

/// Maximum length of a list that sampling shuffles.
const MAX_SHUFFLED: usize = 64;

impl<A: Address> Table<A> {
    /// Returns the number of live peers in a group to which this node belongs.
    pub(crate) fn peer_count(&self, group: Group) -> usize {
        self.groups.get(group).map_or(self.live_count(), Trie::len)
    }

    /// Iterates over the live peers in a group, in an arbitrary but reproducible order.
    pub(crate) fn peers(&self, group: Group) -> impl ExactSizeIterator<Item = &Slot<A>> {
        (0..self.peer_count(group)).map(move |index| self.peer(group, index))
    }

    pub(crate) fn peer(&self, group: Group, index: usize) -> &Slot<A> {
        let indexed = self.groups.get(group).and_then(|slots| slots.slots_from(index).next());
        self.slot(indexed.unwrap_or_else(|| self.live_slots()[index]))
    }

    pub(crate) fn is_live(&self, id: &NodeId) -> bool {
        self.is_live_in(id, Group::All)
    }

    pub(crate) fn is_live_in(&self, id: &NodeId, group: Group) -> bool {
        self.get(id).is_some_and(|slot| slot.member.is_live_in(group))
    }

    pub(crate) fn is_suspect(&self, id: &NodeId) -> bool {
        self.get(id).is_some_and(|slot| slot.status() == Status::Suspect)
    }

    pub(crate) fn is_leaving(&self, id: &NodeId) -> bool {
        self.get(id).is_some_and(|slot| slot.status() == Status::Leaving)
    }

    /// Iterates over the accusers that this node knows as live.
    pub(crate) fn live_accusers(&self, accusation: &Accusation) -> impl Iterator<Item = &Slot<A>> {
        let known = accusation.accusers.as_slice().iter().filter_map(|&short| self.by_short(short));
        known.filter(|slot| slot.status().is_live())
    }

    /// Returns whether this node knows a member to be outside a group.
    pub(crate) fn is_outside(&self, id: &NodeId, group: Group) -> bool {
        self.groups.get(group).is_some()
            && self.get(id).is_some_and(|slot| !slot.member.claim.is_in(group))
    }

    /// Returns the smallest index by short id that contains all live peers of a group.
    pub(crate) fn order_of(&self, group: Group) -> &Trie {
        self.groups.get(group).unwrap_or(self.records.order())
    }

    /// Draws up to `count` distinct, eligible live peers at random.
    pub(crate) fn sample(
        &self,
        rng: &mut Rng,
        count: usize,
        is_eligible: impl Fn(&Slot<A>) -> bool,
    ) -> Sample {
        self.sample_of(Group::All, rng, count, &is_eligible)
    }

    /// Samples within a group. A short list is shuffled, so no eligible member is missed. A long list gets a bounded
    /// number of independent draws.
    pub(crate) fn sample_of(
        &self,
        group: Group,
        rng: &mut Rng,
        count: usize,
        is_eligible: &dyn Fn(&Slot<A>) -> bool,
    ) -> Sample {
        let len = self.peer_count(group);
        let shuffles = len <= MAX_SHUFFLED;
        let max_draws = if shuffles { len } else { 4 * count + 16 };
        let mut order: [u8; MAX_SHUFFLED] = core::array::from_fn(|index| index as u8);
        let mut drawn = SmallVec::new();
        for draw in 0..max_draws {
            if drawn.len() == count {
                break;
            }
            let index = if shuffles {
                let last = len - draw - 1;
                order.swap(rng.below(last + 1), last);
                usize::from(order[last])
            } else {
                rng.below(len)
            };
            let slot = self.peer(group, index);
            if !drawn.contains(&slot.member.id) && is_eligible(slot) {
                drawn.push(slot.member.id);
            }
        }
        drawn
    }

    /// Updates the group indexes for a changed member. The first member outside a group of this node builds its index.
    pub(super) fn update_groups(&mut self, slot: u32) {
        for group in Group::OPTIONAL {
            let is_in = |slot| self.slot(slot).member.claim.is_in(group);
            let slots = if self.groups.get(group).is_some() {
                slot..slot + 1
            } else if !is_in(slot) && is_in(LOCAL) {
                0..self.records.slot_count() as u32
            } else {
                continue;
            };
            let index = self.groups.get_mut(group).get_or_insert_with(Trie::new);
            for slot in slots {
                let Some(Slot { member, short, .. }) = self.records.get(slot) else { continue };
                set_listed(index, *short, slot, slot != LOCAL && member.is_live_in(group));
            }
        }
    }

    /// Removes a member from the group indexes.
    pub(super) fn remove_from_groups(&mut self, short: ShortId, slot: u32) {
        for group in Group::OPTIONAL {
            if let Some(index) = self.groups.get_mut(group) {
                set_listed(index, short, slot, false);
            }
        }
    }
}

fn set_listed(index: &mut Trie, short: ShortId, slot: u32, is_listed: bool) {
    let was_listed = index.find(short).any(|listed| listed == slot);
    match (was_listed, is_listed) {
        (false, true) => index.insert(short, slot, &no_share),
        (true, false) => index.remove(short, slot, &no_share),
        _ => {}
    }
}
