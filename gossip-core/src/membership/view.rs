//! A view of any set of records, for the machines that spread and repair them.

use alloc::vec::Vec;

use smallvec::SmallVec;

use crate::id::{ShortId, ShortIds};
use crate::keys::message::{KeyRecord, Value};
use crate::keys::store::Store;
use crate::member::Table;
use crate::member::message::write_record;
use crate::replica::{Advert, Entry, Prefix, Set, Want};
use crate::wire::kind::{KEY, KEY_WANT, WANT};
use crate::wire::{HEADER, Items, Rest, Writer};
use crate::{Address, Instant};

/// A set of records that a machine reads.
#[derive(Debug)]
pub(crate) enum View<'a, A> {
    Members(&'a Table<A>),
    Keys(&'a Store),
}

impl<A> Clone for View<'_, A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A> Copy for View<'_, A> {}

/// Calls a method of the records of either set.
macro_rules! records {
    ($view:expr, $records:ident => $call:expr) => {
        match $view {
            View::Members(Table { records: $records, .. }) => $call,
            View::Keys(Store { records: $records, .. }) => $call,
        }
    };
}

impl<'a, A: Address> View<'a, A> {
    pub(crate) fn len(self) -> usize {
        records!(self, records => records.len())
    }

    pub(crate) fn is_full(self) -> bool {
        match self {
            View::Members(table) => table.records.is_full(),
            View::Keys(store) => store.is_full(),
        }
    }

    pub(crate) fn is_overflowing(self) -> bool {
        records!(self, records => records.is_overflowing())
    }

    pub(crate) fn fingerprint(self) -> u64 {
        records!(self, records => records.fingerprint())
    }

    pub(crate) fn digest(self) -> u32 {
        records!(self, records => records.digest())
    }

    pub(crate) fn digests(self, prefix: Prefix) -> [u32; 16] {
        records!(self, records => records.digests(prefix))
    }

    pub(crate) fn count(self, prefix: Prefix) -> usize {
        records!(self, records => records.count(prefix))
    }

    pub(crate) fn advert(self, slot: u32) -> Option<Advert> {
        records!(self, records => records.advert(slot))
    }

    pub(crate) fn advert_of(self, short: ShortId) -> Option<Advert> {
        records!(self, records => records.advert_of(short))
    }

    /// Returns the short id of the record in a slot, if the slot is taken.
    pub(crate) fn short(self, slot: u32) -> Option<ShortId> {
        records!(self, records => records.get(slot).map(Entry::short))
    }

    /// Returns the slots of the visible records with a short id, usually one, in an order that all
    /// nodes share.
    pub(crate) fn slots_of(self, short: ShortId) -> SmallVec<[u32; 2]> {
        let mut slots = SmallVec::<[u32; 2]>::new();
        // A call of `sort` would take kilobytes of a firmware's code and stack.
        let insert = |slot| {
            slots.insert(slots.partition_point(|&other| !self.precedes(slot, other)), slot);
        };
        records!(self, records => records.slots_by_short(short).for_each(insert));
        if let View::Members(table) = self
            && slots.is_empty()
        {
            // For a node that missed the end of the member.
            slots.extend(table.records.find(short, |slot| slot.short == short));
        }
        slots
    }

    /// Returns whether the record in one slot comes before that in another with the same short id.
    fn precedes(self, one: u32, other: u32) -> bool {
        match self {
            View::Members(Table { records, .. }) => {
                records.slot(one).member.id < records.slot(other).member.id
            }
            View::Keys(Store { records, .. }) => {
                records.slot(one).share() < records.slot(other).share()
            }
        }
    }

    /// Returns short id and version of the visible records from short id `first` on, in this order.
    pub(crate) fn versions(self, first: ShortId) -> impl Iterator<Item = (ShortId, u32)> + 'a {
        let (members, keys) = match self {
            View::Members(table) => (Some(table), None),
            View::Keys(store) => (None, Some(store)),
        };
        let members = members.into_iter().flat_map(move |table| table.records.versions(first));
        let keys = keys.into_iter().flat_map(move |store| store.records.versions(first));
        members.chain(keys)
    }

    /// Appends the record in a slot. Returns whether it fits.
    pub(crate) fn write(self, writer: &mut Writer<'_>, slot: u32, round: u8, now: Instant) -> bool {
        match self {
            View::Members(table) => {
                let slot = table.records.get(slot);
                slot.is_none_or(|slot| write_record(writer, table, slot, round, now))
            }
            View::Keys(store) => {
                let record = store.record(slot, round, now);
                let signature = Rest(store.records.slot(slot).signature());
                record.is_none_or(|record| writer.put(KEY, &(record, signature, record.more)))
            }
        }
    }

    /// Appends a record that does not fit whole, without its value. Returns whether that is possible,
    /// and fits.
    pub(crate) fn write_without_value(
        self,
        writer: &mut Writer<'_>,
        slot: u32,
        round: u8,
        now: Instant,
    ) -> bool {
        let View::Keys(store) = self else { return false };
        let Some(record) = store.record(slot, round, now) else { return true };
        let value = Value::Absent(u32::try_from(record.value.len()).unwrap_or(u32::MAX));
        !record.deleted && writer.put(KEY, &(KeyRecord { value, ..record }, record.more))
    }
}

/// Appends a request for as many of `items` as fit, and removes those. Returns whether another
/// request is needed for the rest.
pub(crate) fn write_want(
    writer: &mut Writer<'_>,
    set: Set,
    items: &mut ShortIds,
    scratch: &mut Vec<u8>,
) -> bool {
    let fitting = items.len().min(writer.room().saturating_sub(HEADER + 3) / 4);
    scratch.clear();
    for short in items.drain(items.len() - fitting..) {
        scratch.extend_from_slice(&short.0.to_le_bytes());
    }
    if fitting > 0 {
        let want = Want { items: Items(scratch) };
        match set {
            Set::Members => writer.put(WANT, &want),
            Set::Keys => writer.put(KEY_WANT, &want),
        };
    }
    fitting > 0 && !items.is_empty()
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use super::*;
    use crate::Config;
    use crate::membership::testing::{World, id};

    #[test]
    fn members_with_one_short_id_have_one_order_on_all_nodes() {
        let alone = || World::new(Config::lan(), 0);
        let (world, mut seen) = (alone(), BTreeMap::new());
        let short = |index| world.table.short(&id(index));
        let (low, high) =
            (1..).find_map(|index| Some((seen.insert(short(index), index)?, index))).unwrap();
        for arrivals in [[low, high], [high, low]] {
            let mut world = alone();
            arrivals.into_iter().for_each(|index| world.learn(index, 0));
            let slots = View::Members(&world.table).slots_of(short(low));
            let ids = slots.iter().map(|&slot| world.table.records.slot(slot).member.id);
            assert_eq!(Vec::from_iter(ids), [id(low), id(high)]);
        }
    }
}
