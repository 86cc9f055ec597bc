//! The table as a set of records that rumours spread and anti-entropy repairs.

use smallvec::SmallVec;

use super::Table;
use super::message::write_record;
use crate::id::ShortId;
use crate::replica::{Advert, Entry, Prefix, Replica, Set, Trie};
use crate::wire::Writer;
use crate::{Address, Instant};

impl<A: Address> Replica for Table<A> {
    fn set(&self) -> Set {
        Set::Members
    }

    fn order(&self) -> &Trie {
        self.records.order()
    }

    fn is_full(&self) -> bool {
        self.records.is_full()
    }

    fn is_overflowing(&self) -> bool {
        self.records.is_overflowing()
    }

    fn digests(&self, prefix: Prefix) -> [u32; 16] {
        self.records.digests(prefix)
    }

    fn short(&self, slot: u32) -> Option<ShortId> {
        self.records.get(slot).map(Entry::short)
    }

    fn version(&self, slot: u32) -> Option<(ShortId, u32)> {
        self.records.version(slot)
    }

    fn advert(&self, slot: u32) -> Option<Advert> {
        self.records.advert(slot)
    }

    fn slots_of(&self, short: ShortId) -> SmallVec<u32, 2> {
        let mut slots = self.records.sorted_slots(short, |slot| slot.member.id);
        if slots.is_empty() {
            // Fall back to the tombstone, for a peer that missed the departure.
            slots.extend(self.records.find(short, |slot| slot.short == short));
        }
        slots
    }

    fn write(&self, writer: &mut Writer<'_>, slot: u32, round: u8, now: Instant) -> bool {
        self.records.get(slot).is_none_or(|slot| write_record(writer, self, slot, round, now))
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;

    use super::*;
    use crate::Config;
    use crate::membership::testing::{World, id};

    #[test]
    fn colliding_short_ids_are_ordered_identically_on_all_nodes() {
        let alone = || World::new(Config::lan(), 0);
        let world = alone();
        let mut seen = BTreeMap::new();
        let short = |index| world.table.short(&id(index));
        let (low, high) =
            (1..).find_map(|index| Some((seen.insert(short(index), index)?, index))).unwrap();
        for arrivals in [[low, high], [high, low]] {
            let mut world = alone();
            arrivals.into_iter().for_each(|index| world.learn(index, 0));
            let slots = world.table.slots_of(short(low));
            let ids = slots.iter().map(|&slot| world.table.records.slot(slot).member.id);
            assert_eq!(Vec::from_iter(ids), [id(low), id(high)]);
        }
    }
}
