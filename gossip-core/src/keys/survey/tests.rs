//! Tests of the zone index, the RTT key and the tag check. Whole surveys are tested in the simulator.

use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use proptest::prelude::*;

use super::agreement::Agreement;
use crate::id::ShortId;
use crate::keys::ReplicatedKeys;
use crate::member::zone::label::Zone;
use crate::member::zone::rtts::read;
use crate::member::{Claim, Level};
use crate::membership::Membership;
use crate::membership::testing::{World, id, tagged};
use crate::util::hash::HashKey;
use crate::{Config, Instant, Tags};

fn zone(path: &str) -> Zone {
    Zone::of(HashKey::of_cluster("test"), &Tags::from_iter([("zone", path)]).to_meta())
}

fn learn(world: &mut World, index: u32, claim: &Claim<u32, impl AsRef<[u8]>>) {
    world.table.merge(Instant::ORIGIN, id(index), claim, None, Duration::ZERO);
}

#[test]
fn first_path_segment_is_the_region() {
    let [one, other, bare, far] = ["eu/a", "eu/b/7", "eu", "us/a"].map(zone);
    assert!(one != other && one != bare);
    assert_eq!([other, bare, far].map(|it| it.region() == one.region()), [true, true, false]);
    assert_eq!(zone(""), Zone::NONE);
    assert_eq!(Zone::of(HashKey::of_cluster("test"), b"zone=a"), Zone::NONE);
}

#[test]
fn index_is_empty_until_a_member_has_a_zone() {
    let mut world = World::new(Config::lan(), 9);
    assert!(!world.table.zones.is_used());
    learn(&mut world, 3, &tagged(3, 1, [("zone", "a")]));
    let sizes: Vec<_> =
        world.table.zones.all().iter().map(|(zone, all)| (*zone, all.len())).collect();
    assert_eq!(sizes, [(Zone::NONE, 9), (zone("a"), 1)]);
}

#[test]
fn zone_routing_is_disabled_above_1024_zones() {
    let paths: Vec<_> = (0..1_100).map(|index| format!("r{}/{index}", index % 50)).collect();
    assert!(World::in_zones(0, &paths[..1_024]).table.zones.is_multi_zone());
    let world = World::in_zones(0, &paths);
    assert_eq!((world.table.zones.all().len(), world.table.zones.is_multi_zone()), (1_024, false));
}

#[test]
fn truncated_rtt_value_yields_its_complete_entries() {
    let value = [7, 0, 0xac, 2, 0, 1, 5, 9, 0, 0x80];
    assert_eq!([7, 256, 9, 1].map(|to| read(&value, to)), [Some(300), Some(5), None, None]);
}

#[test]
fn many_disagreements_are_reported_once() {
    let mut agreement = Agreement::default();
    let mut reports = |wrong_of_eight: u64, wrong: u64| {
        let millis = |probe: u64| if probe % 8 < wrong_of_eight { wrong } else { 42 };
        let measured = (0..400).map(millis).map(Duration::from_millis);
        measured.filter(|it| agreement.record_sample(*it, Duration::from_millis(40))).count()
    };
    assert_eq!([reports(2, 2), reports(8, 79), reports(8, 20)], [0; 3]);
    let [near, busy] = [1, 15].map(Duration::from_millis);
    let mut other = Agreement::default();
    assert!(!(0..400).any(|_| other.record_sample(near, busy)));
    assert_eq!([reports(5, 2), reports(8, 81), reports(0, 0), reports(8, 81)], [1, 0, 0, 1]);
}

proptest! {
    #[test]
    fn index_holds_the_live_members(
        changes in prop::collection::vec((1..12u32, 0..6usize), 0..60),
    ) {
        let mut world = World::new(Config::lan().with(|config| config.members.max = 9), 4);
        for (number, (index, change)) in (1..).zip(changes) {
            match ["", "a/1", "a/2", "b"].get(change) {
                Some(path) => learn(&mut world, index, &tagged(index, number, [("zone", *path)])),
                None if change == 5 => _ = world.table.evict_for(&id(index)),
                None if world.table.get(&id(index)).is_some() => world.accuse(index, Level::Dead, 1),
                None => {}
            }
            let table = &world.table;
            let listed = table.zones.all().iter().flat_map(|(zone, members)| {
                members.slots_from(0).map(|slot| (*zone, table.records.slot(slot).short))
            });
            let live = table.live().chain([table.local()]);
            let mut live: Vec<_> = live.map(|slot| (table.zone_from_tag(&slot.member), slot.short)).collect();
            live.sort_unstable();
            if !table.zones.is_used() {
                live.clear();
            }
            prop_assert_eq!(listed.collect::<Vec<_>>(), live);
        }
    }
}

#[test]
fn survey_pauses_during_a_backoff() {
    let pings = |is_congested: bool| {
        let mut world = World::in_zones(0, &["east", "west"]);
        if is_congested {
            world.back_off(1);
        }
        let mut base = Membership::new(world.now, Config::lan(), world.table.clone(), &[0; 32]);
        base.state.timing = world.timing.clone();
        let mut keys = ReplicatedKeys::new(&base.state, &[0; 32], ShortId(1));
        for _ in 0..10 {
            base.state.now = base.state.now + Duration::from_secs(1);
            keys.survey_zones(&mut base);
        }
        base.state.effects.len()
    };
    assert_ne!(pings(false), 0);
    assert_eq!(pings(true), 0);
}
