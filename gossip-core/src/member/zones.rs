//! The zones of the members in the table.

use core::iter;

use super::table::LOCAL;
use super::zone::index::Placement;
use super::zone::label::Zone;
use super::{Group, Member, Phase, Slot, Table};
use crate::util::rng::Rng;
use crate::{Address, NodeId};

/// Number of members that a sample from a zone scans.
const MAX_SCANNED: usize = 16;

impl<A: Address> Table<A> {
    /// Returns the zone that the tags of a member name.
    pub(crate) fn zone_from_tag(&self, member: &Member<A>) -> Zone {
        Zone::of(self.cluster, member.meta())
    }

    /// Returns the zone in which a live member is listed.
    pub(crate) fn zone(&self, id: &NodeId) -> Zone {
        self.find(id).map_or(Zone::NONE, |slot| self.zones.of(slot))
    }

    pub(crate) fn own_zone(&self) -> Zone {
        self.zones.of(LOCAL)
    }

    /// Draws a healthy peer other than `besides` from the zone with index `number`.
    pub(crate) fn sample_in(
        &self,
        rng: &mut Rng,
        number: usize,
        besides: Option<NodeId>,
    ) -> Option<NodeId> {
        let (_, members) = self.zones.all().get(number)?;
        let first = rng.below(members.len());
        (first..first + members.len().min(MAX_SCANNED)).find_map(|place| {
            let slot = members.slots_from(place % members.len()).next()?;
            let Slot { member, .. } = self.slot(slot);
            (slot != LOCAL && member.record_status().is_healthy() && Some(member.id) != besides)
                .then_some(member.id)
        })
    }

    /// Iterates over the members that bring a group's data into a zone: its *gateway* first, and then the fallbacks.
    /// All nodes derive the same order from the member list, so there is no election.
    pub(crate) fn gateways(&self, zone: Zone, group: Group) -> impl Iterator<Item = &Member<A>> {
        let members = self.zones.number(zone).map(|number| &self.zones.all()[number].1);
        let mut slots = members.map(|members| members.slots_from(0));
        iter::from_fn(move || slots.as_mut()?.next())
            .map(|slot| &self.slot(slot).member)
            .filter(move |member| member.claim.is_in(group) && member.claim.phase == Phase::Up)
    }

    /// Returns whether this node has a zone, and a member is outside of it.
    pub(crate) fn is_remote(&self, id: &NodeId) -> bool {
        self.own_zone() != Zone::NONE && self.zone(id) != self.own_zone()
    }

    /// Updates the zone index for a changed member. The first member with a zone builds the index.
    pub(super) fn update_zone_index(&mut self, slot: u32) {
        let slots = if self.zones.is_used() {
            slot..slot + 1
        } else if self.zone_from_tag(&self.slot(slot).member) != Zone::NONE {
            0..self.records.slot_count() as u32
        } else {
            return;
        };
        for slot in slots {
            let Some(Slot { member, short, .. }) = self.records.get(slot) else { continue };
            let placement = if member.record_status().is_live() {
                Placement::In(self.zone_from_tag(member))
            } else {
                Placement::Absent
            };
            self.zones.set(slot, *short, placement);
        }
    }
}
