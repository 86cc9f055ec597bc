//! The two tiers in which a rumour spreads: between zones, and within each.

use core::ops::Range;

use smallvec::SmallVec;

use crate::id::ShortId;
use crate::member::zone::label::Zone;
use crate::member::{Group, Member, Slot, Table};
use crate::replica::Set;
use crate::util::small_vec;
use crate::{Address, NodeId};

/// Maximum size, including this node, of a *small* tier, which allows direct pushes.
const MAX_SMALL: usize = 64;

/// Number of members of a zone that get adverts from other zones: its gateway and the first fallback.
pub(super) const GATEWAYS: usize = 2;

/// A set of peers among which a rumour spreads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tier {
    /// The peers in this node's zone, or all peers if zones do not apply.
    Local,
    /// The gateways of the other zones.
    Remote,
}

/// The members of a small tier.
pub(super) type Peers<'a, A> = SmallVec<&'a Member<A>, MAX_SMALL>;

/// The peers that replicate a set, by tier.
pub(super) struct Topology<'a, A> {
    table: &'a Table<A>,
    group: Group,
    /// This node's zone, if zones apply.
    zone: Option<Zone>,
}

impl<'a, A: Address> Topology<'a, A> {
    pub(super) fn new(table: &'a Table<A>, set: Set) -> Self {
        let has_zones = set == Set::Keys && table.zones.is_multi_zone();
        Self { table, group: Group::of(set), zone: has_zones.then(|| table.own_zone()) }
    }

    /// Returns the zone of a member, unless it is in the local tier.
    pub(super) fn remote_zone(&self, id: Option<NodeId>) -> Option<Zone> {
        let own = self.zone?;
        Some(self.table.zone(&id?)).filter(|zone| *zone != own)
    }

    /// Returns the healthy gateway of a zone at rank 0, and its fallbacks after that. A zone that has too few is still
    /// reached through its first member.
    pub(super) fn gateway(&self, zone: Zone, rank: usize) -> Option<&'a Member<A>> {
        let all = || self.table.gateways(zone, self.group);
        all()
            .filter(|member| member.record_status().is_healthy())
            .nth(rank)
            .or_else(|| all().next())
    }

    /// Returns whether this node is among the first `ranks` gateways of its zone.
    pub(super) fn is_gateway(&self, ranks: usize) -> bool {
        let mut gateways = (0..ranks).filter_map(|rank| self.gateway(self.zone?, rank));
        gateways.any(|member| member.id == self.table.local_id())
    }

    /// Returns an upper bound of the number of members in a tier, this node included.
    pub(super) fn size(&self, tier: Tier) -> usize {
        match (tier, self.zone) {
            (Tier::Local, None) => self.table.peer_count(self.group) + 1,
            (Tier::Local, Some(zone)) => self.table.zones.size(zone).max(1),
            (Tier::Remote, None) => 1,
            (Tier::Remote, Some(_)) => self.table.zones.all().len(),
        }
    }

    /// Returns the peer at an index below [`size`](Self::size), if there is one.
    pub(super) fn get(&self, tier: Tier, index: usize) -> Option<&'a Member<A>> {
        let Some(own) = self.zone else {
            let is_peer = tier == Tier::Local && index < self.table.peer_count(self.group);
            return is_peer.then(|| &self.table.peer(self.group, index).member);
        };
        let zones = &self.table.zones;
        if tier == Tier::Remote {
            let (zone, _) = zones.all().get(index).filter(|(zone, _)| *zone != own)?;
            return self.gateway(*zone, 0);
        }
        let (_, slots) = &zones.all()[zones.number(own)?];
        let member = &self.table.records.slot(slots.slots_from(index).next()?).member;
        let is_peer = member.is_live_in(self.group) && member.id != self.table.local_id();
        is_peer.then_some(member)
    }

    /// Iterates over the local peers whose short ids share their first base-4 `digits` with `short`. It starts at
    /// `short` and wraps around.
    pub(super) fn branch(&self, short: u32, digits: u8) -> impl Iterator<Item = &'a Slot<A>> {
        let Self { table, group, zone } = *self;
        let zone = zone.and_then(|zone| table.zones.number(zone));
        let order = zone.map_or(table.order_of(group), |number| &table.zones.all()[number].1);
        let rest = u32::MAX >> (2 * digits);
        let all = order.between(ShortId(short & !rest), ShortId(short | rest));
        let after = order.between(ShortId(short), ShortId(short | rest));
        let slots = |ranks: Range<usize>| order.slots_from(ranks.start).take(ranks.len());
        slots(after.clone())
            .chain(slots(all.start..after.start))
            .map(|slot| table.records.slot(slot))
            .filter(move |slot| slot.member.is_live_in(group) && slot.short != table.local().short)
    }

    /// Returns all peers in a tier, if it is small.
    pub(super) fn small(&self, tier: Tier) -> Option<Peers<'a, A>> {
        let all = (0..self.size(tier)).filter_map(|index| self.get(tier, index));
        let peers: Peers<'a, A> = small_vec::collect(all.take(MAX_SMALL));
        (peers.len() < MAX_SMALL).then_some(peers)
    }
}
