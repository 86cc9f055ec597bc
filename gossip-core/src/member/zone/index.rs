//! The live members by zone.

use alloc::vec::Vec;
use core::ops::Range;

use super::label::{Region, Zone};
use crate::id::ShortId;
use crate::replica::{Trie, grow, no_share};

/// Maximum number of zones in the index.
const MAX_ZONES: usize = 1_024;

/// The placement of a member in the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    /// The member is not live.
    Absent,
    /// The member's zone exceeded [`MAX_ZONES`] when its record last changed.
    Unlisted,
    In(Zone),
}

/// The slots of the live members, this node included, in the order of zones and then of short ids. It stays empty until
/// a member has a zone.
#[derive(Clone, Debug, Default)]
pub(crate) struct Zones {
    /// The zones that have members, in order.
    zones: Vec<(Zone, Trie)>,
    /// The placements by slot.
    placements: Vec<Placement>,
    unlisted: u32,
}

impl Zones {
    /// Returns whether any member has had a zone.
    pub(crate) fn is_used(&self) -> bool {
        !self.placements.is_empty()
    }

    /// Returns whether all live members are listed.
    pub(crate) fn is_complete(&self) -> bool {
        self.unlisted == 0
    }

    /// Returns whether messages are routed by zone.
    pub(crate) fn is_multi_zone(&self) -> bool {
        self.zones.len() > 1 && self.is_complete()
    }

    /// Returns the zones with their members, in order.
    pub(crate) fn all(&self) -> &[(Zone, Trie)] {
        &self.zones
    }

    /// Returns the number of zones that sort before `zone`.
    pub(crate) fn before(&self, zone: Zone) -> usize {
        self.zones.partition_point(|(other, _)| *other < zone)
    }

    /// Returns a zone's index in [`all`](Self::all), if it has members.
    pub(crate) fn number(&self, zone: Zone) -> Option<usize> {
        let index = self.before(zone);
        let (found, _) = self.zones.get(index)?;
        (*found == zone).then_some(index)
    }

    /// Returns the number of members of a zone.
    pub(crate) fn size(&self, zone: Zone) -> usize {
        self.number(zone).map_or(0, |number| self.zones[number].1.len())
    }

    /// Returns the indexes of the zones in `first..=last`.
    pub(crate) fn between(&self, first: Zone, last: Zone) -> Range<usize> {
        self.before(first)..self.zones.partition_point(|(zone, _)| *zone <= last)
    }

    /// Returns the indexes of a region's zones.
    pub(crate) fn in_region(&self, region: Region) -> Range<usize> {
        let first = u32::from(region) << 16;
        self.between(Zone(first), Zone(first | 0xffff))
    }

    /// Returns the zone of the member in a slot, or [`Zone::NONE`] if it is not listed.
    pub(crate) fn of(&self, slot: u32) -> Zone {
        match self.placements.get(slot as usize) {
            Some(Placement::In(zone)) => *zone,
            _ => Zone::NONE,
        }
    }

    pub(crate) fn set(&mut self, slot: u32, short: ShortId, placement: Placement) {
        while self.placements.len() <= slot as usize {
            grow(&mut self.placements);
            self.placements.push(Placement::Absent);
        }
        let before = self.placements[slot as usize];
        if before != placement {
            self.remove(slot, short, before);
            self.placements[slot as usize] = self.insert(slot, short, placement);
        }
    }

    fn remove(&mut self, slot: u32, short: ShortId, placement: Placement) {
        self.unlisted -= u32::from(placement == Placement::Unlisted);
        let Placement::In(zone) = placement else { return };
        let number = self.before(zone);
        debug_assert!(self.zones[number].0 == zone, "a listed member's zone is in the index");
        let (_, members) = &mut self.zones[number];
        members.remove(short, slot, &no_share);
        if members.len() == 0 {
            self.zones.remove(number);
        }
    }

    /// Returns the actual placement, which is `Unlisted` if there are too many zones.
    fn insert(&mut self, slot: u32, short: ShortId, mut placement: Placement) -> Placement {
        if let Placement::In(zone) = placement {
            if self.number(zone).is_none() && self.zones.len() < MAX_ZONES {
                self.zones.insert(self.before(zone), (zone, Trie::new()));
            }
            match self.number(zone) {
                Some(number) => self.zones[number].1.insert(short, slot, &no_share),
                None => placement = Placement::Unlisted,
            }
        }
        self.unlisted += u32::from(placement == Placement::Unlisted);
        placement
    }
}
