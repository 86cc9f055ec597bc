//! The annotation in which each region's surveyor publishes its RTTs.
//!
//! Its value is a list of destinations, each two bytes followed by a varint of microseconds. A destination is
//! [`OWN_ZONE`] or a region. The surveyor's own region denotes the other zones in it.

use core::time::Duration;

use super::label::{Region, Zone};
use crate::Address;
use crate::member::annotations::Annotation;
use crate::member::{Slot, Table};
use crate::wire::Reader;

/// The destination that stands for members of the same zone.
pub(crate) const OWN_ZONE: Region = 0;

/// Returns a region's surveyor: its first member that runs the key-value store, preferring zones with several members.
pub(crate) fn surveyor<A: Address>(table: &Table<A>, region: Region) -> Option<&Slot<A>> {
    let zones = &table.zones.all()[table.zones.in_region(region)];
    [true, false].into_iter().find_map(|has_several| {
        let zones = zones.iter().filter(|(_, members)| (members.len() > 1) == has_several);
        let mut slots = zones
            .flat_map(|(_, members)| members.slots_from(0))
            .map(|slot| table.records.slot(slot));
        slots.find(|slot| slot.member.has_keys())
    })
}

/// Returns the RTT to a destination in an annotation value, in microseconds.
pub(crate) fn read(value: &[u8], destination: Region) -> Option<u32> {
    let mut reader = Reader(value);
    loop {
        let region = Region::from_le_bytes(reader.array()?);
        let micros = reader.varint32()?;
        if region == destination {
            return Some(micros);
        }
    }
}

/// Returns the RTT between two zones. For symmetry, it prefers the lower region's measurement, and falls back to the
/// other's.
pub(crate) fn between<A: Address>(table: &Table<A>, zones: [Zone; 2]) -> Option<Duration> {
    let one = zones[0].min(zones[1]);
    let other = zones[0].max(zones[1]);
    let published = |region, destination| {
        let surveyor = surveyor(table, region)?.member.id;
        read(table.annotation(&surveyor, Annotation::ZoneRtts)?, destination)
    };
    let from = one.region();
    let to = other.region();
    let micros = match one {
        Zone::NONE => None,
        _ if one == other => published(from, OWN_ZONE),
        _ => published(from, to).or_else(|| published(to, from)),
    };
    micros.map(|micros| Duration::from_micros(micros.into()))
}
