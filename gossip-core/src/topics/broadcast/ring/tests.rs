//! Tests of ring partitioning.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use proptest::prelude::*;

use super::*;
use crate::Config;
use crate::membership::testing::{World, id};

const ALL: Range = Range { first: ShortId(0), last: ShortId(u32::MAX) };

#[test]
fn parts_cover_a_range_that_wraps_around() {
    let world = World::new(Config::lan(), 40);
    let shorts: BTreeSet<ShortId> = (0..=40).map(|index| world.table.short(&id(index))).collect();
    let shorts: Vec<ShortId> = shorts.into_iter().collect();
    let range = Range { first: shorts[30], last: shorts[9] };
    let ring = Segment::of(&world.table, Span::All(range));
    assert_eq!(ring.len, 21);
    let parts: Vec<Segment> =
        split_range(&world.table, Span::All, range, shorts[30], FANOUT).collect();
    assert_eq!(parts.iter().map(|part| part.len).collect::<Vec<_>>(), [4; 5]);
    let ends: Vec<Range> = parts.iter().filter_map(|part| part.range(&world.table)).collect();
    assert_eq!((ends[0].first, ends[4].last), (shorts[31], shorts[9]));
    let few = Range { first: shorts[3], last: shorts[5] };
    let few = split_range(&world.table, Span::All, few, shorts[4], FANOUT);
    assert_eq!(few.map(|part| part.len).collect::<Vec<_>>(), [1, 1]);
}

#[test]
fn nearest_skips_this_node_and_departed_members() {
    let mut world = World::new(Config::lan(), 3);
    let ring = |world: &World| {
        let nearest = |sixteenths| {
            Segment::of(&world.table, Span::All(ALL)).nearest(&world.table, sixteenths, &|_| true)
        };
        (0..16).map(nearest).collect::<BTreeSet<_>>()
    };
    let peers = [1, 2, 3].map(|index| Some(id(index)));
    assert!(ring(&world).is_subset(&BTreeSet::from(peers)));
    for index in 1..=3 {
        world.accuse(index, crate::member::Level::Dead, 9);
    }
    assert_eq!(ring(&world), BTreeSet::from([None]));
}

/// Follows a range down the tree. Each member of it receives one copy.
fn follow(world: &World, range: Range, turn: usize, from: NodeId, reached: &mut Vec<NodeId>) {
    for part in split_range(&world.table, Span::All, range, world.table.short(&from), FANOUT) {
        let Some(to) = part.nearest(&world.table, turn, &|_| true) else { continue };
        reached.push(to);
        if !part.is_single(&world.table) {
            let range = part.range(&world.table).unwrap();
            follow(world, range, turn, to, reached);
        }
    }
}

#[test]
fn tree_reaches_each_member_once() {
    for peers in [1, 2, 3, 7, 40, 99, 500] {
        let world = World::new(Config::lan(), peers);
        let own = world.table.local().short;
        let all =
            Range { first: ShortId(own.0.wrapping_add(1)), last: ShortId(own.0.wrapping_sub(1)) };
        for turn in [0, 5, 8, 15] {
            let mut reached = Vec::new();
            follow(&world, all, turn, id(0), &mut reached);
            reached.sort_unstable();
            assert_eq!(reached, (1..=peers).map(id).collect::<Vec<_>>(), "{peers} peers");
        }
    }
}

/// Returns a member's zone tag. Region 0 means no tag.
fn path(region: u8, zone: u8) -> String {
    if region == 0 { String::new() } else { format!("r{region}/{zone}") }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Each member splits its span using its own member list.
    #[test]
    fn tree_enters_each_region_and_zone_once(
        places in prop_oneof![
            prop::collection::vec((0..3u8, 0..2u8), 2..40),
            prop::collection::vec((0..14u8, 0..3u8), 2..40),
            prop::collection::vec((1..3u8, 0..14u8), 2..40),
        ],
        turn in 0..16usize,
        is_fragment: bool,
    ) {
        let paths: Vec<String> = places.iter().map(|&(region, zone)| path(region, zone)).collect();
        let number = |member| (0..paths.len()).find(|index| id(*index as u32) == member).unwrap();
        let view = |own| World::in_zones(own as u32, &paths);
        let origin = view(0).table.local().short;
        let mut open = alloc::vec![(0, full_span(&view(0).table), if is_fragment { 1 } else { FANOUT })];
        let mut copies = Vec::new();
        while let Some((from, span, count)) = open.pop() {
            let table = &view(from).table;
            for part in split_span(table, span, origin, count) {
                let Some(to) = part.nearest(table, turn, &|to| *to != id(0)) else { continue };
                copies.push((from, number(to)));
                let span = if part.is_single(table) { None } else { part.span(table) };
                open.extend(span.map(|span| (number(to), span, FANOUT)));
            }
        }
        copies.sort_by_key(|(_, to)| *to);
        prop_assert!(copies.iter().map(|(_, to)| *to).eq(1..paths.len()), "{copies:?}");
        let regions: Vec<String> = places.iter().map(|place| format!("{}", place.0)).collect();
        // A fragment that has to leave the zone of its origin immediately may come back to its region.
        let slack = usize::from(is_fragment && !paths[1..].contains(&paths[0]));
        for (names, slack) in [(&paths, 0), (&regions, slack)] {
            let crossing = copies.iter().filter(|(from, to)| names[*from] != names[*to]).count();
            let others = names.iter().collect::<BTreeSet<_>>().len() - 1;
            prop_assert!((others..=others + slack).contains(&crossing), "{crossing} of {others}");
        }
    }
}
