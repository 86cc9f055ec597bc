//! Splits the ring of members, ordered by short id, into the parts that a node delegates.
//!
//! A [`Span`] names members on the wire, and a [`Segment`] resolves it against this node's member list. With zones,
//! each zone has its own ring, and the first split is into whole regions and zones.

use core::ops;

use crate::id::ShortId;
use crate::journal::message::{Range, Span};
use crate::member::zone::label::Zone;
use crate::member::{Group, Table};
use crate::replica::Trie;
use crate::{Address, Member, NodeId};

/// The fan-out: a node splits its range into this many parts, and sends one copy to each.
pub(crate) const FANOUT: usize = 5;

/// The distance between successive relay candidates, in sixteenths of a part.
pub(crate) const STEP: usize = 3;

/// A range of indices into an ordered list of members or zones. A range of members may wrap around.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Segment {
    list: List,
    first: usize,
    len: usize,
    /// The number of members by which [`Self::nearest`] shifts all positions.
    rotation: usize,
}

/// The list that a [`Segment`] indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum List {
    /// All members with topics, by short id.
    All,
    /// The members of the zone with this number, by short id.
    Zone(usize),
    /// The zones.
    Zones,
}

/// Returns the span that covers all receivers of this node's own messages.
pub(crate) fn full_span<A: Address>(table: &Table<A>) -> Span {
    if table.zones.is_multi_zone() {
        Span::Zones(Zone::NONE, Zone(u32::MAX))
    } else {
        Span::All(Range::all_but(table.local().short))
    }
}

/// Splits a span into roughly equal parts, excluding this node and the message's origin.
///
/// Given several zones, this node keeps its own zone and splits it like a range. The other zones form parts that divide
/// no region but its own. A message therefore enters each region and each zone once.
pub(crate) fn split_span<A: Address>(
    table: &Table<A>,
    span: Span,
    origin: ShortId,
    count: usize,
) -> impl Iterator<Item = Segment> {
    debug_assert!(count > 0, "a span has at least one part");
    let own = table.own_zone();
    let (kind, range, zones): (fn(Range) -> Span, _, _) = match span {
        Span::All(range) => (Span::All, Some(range), 0..0),
        Span::InZone(range) => (Span::InZone, Some(range), 0..0),
        Span::Zones(first, last) => {
            let keeps_own_zone = count > 1 && (first..=last).contains(&own);
            let range = keeps_own_zone.then(|| Range::all_but(origin));
            (Span::InZone, range, table.zones.between(first, last))
        }
    };
    let short = table.local().short;
    let near =
        range.into_iter().flat_map(move |range| split_range(table, kind, range, short, count));
    let mut rest = zones.clone();
    let far = core::iter::from_fn(move || next_zones(table, &zones, &mut rest, count));
    far.chain(near)
}

/// Takes the next part from the front of `rest`, the unassigned remainder of the zone indices `all`.
fn next_zones<A: Address>(
    table: &Table<A>,
    all: &ops::Range<usize>,
    rest: &mut ops::Range<usize>,
    count: usize,
) -> Option<Segment> {
    let zones = &table.zones;
    let own = table.own_zone();
    let zone = |number: usize| zones.all()[number].0;
    if count > 1 && rest.start < rest.end && zone(rest.start) == own {
        rest.start += 1;
    }
    let first = rest.clone().next()?;
    let region = zones.in_region(own.region());
    // No part crosses this node's zone or the borders of its region.
    let borders = [region.start, zones.before(own), region.end, rest.end];
    let border = borders.into_iter().filter(|border| *border > first).fold(rest.end, usize::min);
    let end = if count == 1 {
        rest.end
    } else if region.contains(&first) {
        border.min(first + region.len().div_ceil(count))
    } else {
        let last = border.min(first + all.len().div_ceil(count)) - 1;
        border.min(zones.in_region(zone(last).region()).end)
    };
    rest.start = end;
    Some(Segment { list: List::Zones, first, len: end - first, rotation: 0 })
}

/// Splits a range into at most `count` non-empty parts of roughly equal size. No part contains the id `without`.
pub(crate) fn split_range<A: Address>(
    table: &Table<A>,
    kind: fn(Range) -> Span,
    range: Range,
    without: ShortId,
    count: usize,
) -> impl Iterator<Item = Segment> + use<A> {
    let (left, right) = range.split(without);
    let [left, right] =
        [left, right].map(|range| range.map_or(EMPTY, |range| Segment::of(table, kind(range))));
    let before = left.len;
    let after = right.len;
    let all = before + after;
    // The two sides share the parts in proportion to their sizes, with at least one each if possible.
    let share = (count * before + all / 2).checked_div(all).unwrap_or(0);
    let least = usize::from(before > 0);
    let most = count - usize::from(after > 0 && count > 1);
    let share = share.clamp(least.min(most), most);
    let parts = left.split(share).chain(right.split(count - share));
    parts.filter(|part| part.len > 0)
}

const EMPTY: Segment = Segment { list: List::All, first: 0, len: 0, rotation: 0 };

impl Segment {
    /// Resolves a span. A node that knows no zones yet treats all members as being in its own zone.
    pub(crate) fn of<A: Address>(table: &Table<A>, span: Span) -> Self {
        let (list, Range { first, last }) = match span {
            Span::All(range) => (List::All, range),
            Span::InZone(range) => {
                (table.zones.number(table.own_zone()).map_or(List::All, List::Zone), range)
            }
            Span::Zones(first, last) => {
                let numbers = table.zones.between(first, last);
                return Self {
                    list: List::Zones,
                    first: numbers.start,
                    len: numbers.len(),
                    rotation: 0,
                };
            }
        };
        let members = list.members(table);
        if first <= last {
            let indices = members.between(first, last);
            Self { list, first: indices.start, len: indices.len(), rotation: 0 }
        } else {
            let head = members.between(first, ShortId(u32::MAX));
            let tail = members.between(ShortId(0), last);
            Self { list, first: head.start, len: head.len() + tail.len(), rotation: 0 }
        }
    }

    /// Returns all members of a zone.
    fn whole_zone<A: Address>(table: &Table<A>, zone: usize) -> Self {
        let list = List::Zone(zone);
        Self { list, first: 0, len: list.members(table).len(), rotation: 0 }
    }

    /// Returns the member at an offset from the start.
    fn member<A: Address>(self, table: &Table<A>, offset: usize) -> Option<(ShortId, &Member<A>)> {
        let members = self.list.members(table);
        let offset = self.first + offset;
        let len = members.len();
        let slot = members.slots_from(if offset < len { offset } else { offset - len }).next()?;
        table.records.get(slot).map(|slot| (slot.short, &slot.member))
    }

    /// Splits the segment into `count` equal parts.
    fn split(self, count: usize) -> impl Iterator<Item = Self> {
        let offset = move |part| part * self.len / count;
        (0..count).map(move |part| Self {
            first: self.first + offset(part),
            len: offset(part + 1) - offset(part),
            ..self
        })
    }

    /// Returns the range from the first to the last member.
    pub(crate) fn range<A: Address>(self, table: &Table<A>) -> Option<Range> {
        debug_assert_ne!(self.list, List::Zones, "zones have no range of short ids");
        let short = |offset| self.member(table, offset).map(|(short, _)| short);
        let last = self.len.checked_sub(1)?;
        Some(Range { first: short(0)?, last: short(last)? })
    }

    /// Returns the span from the first to the last member.
    pub(crate) fn span<A: Address>(self, table: &Table<A>) -> Option<Span> {
        match self.list {
            List::All => self.range(table).map(Span::All),
            List::Zone(_) => self.range(table).map(Span::InZone),
            List::Zones => {
                let zones = &table.zones.all()[self.first..self.first + self.len];
                Some(Span::Zones(zones.first()?.0, zones.last()?.0))
            }
        }
    }

    pub(crate) fn rotated(self, rotation: usize) -> Self {
        Self { rotation, ..self }
    }

    /// Returns the eligible live member nearest to a position, given in `sixteenths` of the segment. It never returns
    /// this node.
    ///
    /// In a segment of zones it prefers this node's own zone, and otherwise moves to the next zone with each [`STEP`].
    /// Each node enters a zone at a different position, so that no member carries all cross-zone traffic.
    pub(crate) fn nearest<A: Address>(
        self,
        table: &Table<A>,
        sixteenths: usize,
        is_eligible: &dyn Fn(&NodeId) -> bool,
    ) -> Option<NodeId> {
        let len = self.len;
        if self.list == List::Zones {
            let own = table.zones.number(table.own_zone());
            let own = own.filter(|own| (self.first..self.first + len).contains(own));
            let offset = sixteenths + table.local().short.0 as usize % (16 * STEP);
            let others = (0..len)
                .map(|step| self.first + (offset / STEP + self.rotation % len + step) % len);
            let mut zones = own.into_iter().chain(others);
            return zones.find_map(|zone| {
                let visits = if Some(zone) == own { self.rotation } else { self.rotation / len };
                Self::whole_zone(table, zone).rotated(visits).nearest(table, offset, is_eligible)
            });
        }
        let offset = len * (sixteenths % 16) / 16 + self.rotation % len.max(1);
        let outwards = (0..len).map(|step| {
            let half = step.div_ceil(2);
            if step % 2 == 0 { (offset + half) % len } else { (offset + len - half) % len }
        });
        outwards.filter_map(|offset| self.live_at(table, offset)).find(is_eligible)
    }

    /// Returns the member at an offset, if it is live, supports topics, and is not this node.
    fn live_at<A: Address>(self, table: &Table<A>, offset: usize) -> Option<NodeId> {
        let (_, member) = self.member(table, offset)?;
        (member.is_live_in(Group::Topics) && member.id != table.local().member.id)
            .then_some(member.id)
    }

    /// Returns whether there is exactly one member.
    pub(crate) fn is_single<A: Address>(self, table: &Table<A>) -> bool {
        self.len == 1 && (self.list != List::Zones || Self::whole_zone(table, self.first).len == 1)
    }
}

impl List {
    fn members<A: Address>(self, table: &Table<A>) -> &Trie {
        match self {
            Self::Zone(number) => &table.zones.all()[number].1,
            Self::All | Self::Zones => table.order_of(Group::Topics),
        }
    }
}

#[cfg(test)]
mod tests;
