//! Unit tests of the descent and its encoding.

use alloc::vec::Vec;

use super::descent::Difference;
use super::message::{Digests, RepairMessage, Sync};
use crate::Config;
use crate::id::ShortId;
use crate::membership::testing::{World, id, in_order};
use crate::replica::{Entry, Prefix, Prefixes, Set};
use crate::transport::draft::{Content, RepairDraft};
use crate::util::hash::{ClusterMark, HashKey};
use crate::wire::kind::{DIGESTS, SYNC};
use crate::wire::{Items, MIN_BUDGET, Writer, frames, open};

const CLUSTER: ClusterMark = ClusterMark { tag: [0; 4], key: HashKey::new(1, 2) };

/// Writes a draft into one datagram of `budget` bytes. Returns its messages, and whether the draft has more.
fn written(
    world: &mut World,
    draft: &mut RepairDraft,
    budget: usize,
) -> (Vec<(u8, Vec<u8>)>, bool) {
    let mut buf = [0; 60_000];
    let mut writer = Writer::datagram(&mut buf, budget, CLUSTER, ShortId(0));
    let more = draft.write(&world.table, &mut writer, &mut Vec::new());
    let (len, _) = writer.finish();
    let frames = frames(open(&buf[..len], CLUSTER).unwrap().1);
    (frames.map(|frame| frame.map(|(kind, body)| (kind, body.into())).unwrap()).collect(), more)
}

fn draft(content: Content) -> RepairDraft {
    RepairDraft { set: Set::Members, content }
}

fn short(world: &World, index: u32) -> ShortId {
    world.table.get(&id(index)).unwrap().short
}

#[test]
fn pages_cover_the_table_once() {
    let mut world = World::new(Config::lan(), 200);
    let mut draft = draft(Content::Sync { first: ShortId(0) });
    let mut listed = Vec::new();
    let mut next = ShortId(0);
    loop {
        let (messages, more) = written(&mut world, &mut draft, 600);
        let [(SYNC, body)] = &messages[..] else { panic!("{messages:?}") };
        let Ok((Set::Members, RepairMessage::Sync(sync))) = RepairMessage::read(SYNC, body) else {
            panic!("{body:?}")
        };
        assert_eq!(sync.first, next);
        listed.extend(sync.iter().map(|(short, _)| short));
        if !more {
            assert_eq!(sync.last, ShortId(u32::MAX));
            break;
        }
        next = ShortId(sync.last.0 + 1);
    }
    let all: Vec<_> = in_order(&world.table.records).map(|slot| slot.short).collect();
    assert_eq!(listed, all);
}

#[test]
fn descent_sends_digests_if_a_list_exceeds_the_datagram() {
    for members in 1..=20 {
        let mut world = World::new(Config::lan(), members - 1);
        let mut draft = draft(Content::Descend(Prefixes::from_iter([Prefix::ROOT])));
        let (messages, _) = written(&mut world, &mut draft, MIN_BUDGET);
        let kinds: Vec<_> = messages.iter().map(|(kind, _)| *kind).collect();
        assert_eq!(kinds, [if members <= 10 { SYNC } else { DIGESTS }], "{members} members");
    }
}

#[test]
fn descent_sends_lists_for_small_subtrees_and_digests_for_large_ones() {
    let mut world = World::new(Config::lan(), 2_000);
    let (messages, more) =
        written(&mut world, &mut draft(Content::Descend(Prefix::ROOT.children(0b11))), 1_200);
    assert!(!more && messages.iter().all(|(kind, _)| *kind == DIGESTS), "{messages:?}");
    let mut world = World::new(Config::lan(), 20);
    let (messages, _) =
        written(&mut world, &mut draft(Content::Descend(Prefix::ROOT.children(0b11))), 1_200);
    assert!(messages.iter().all(|(kind, _)| *kind == SYNC), "{messages:?}");
}

#[test]
fn prefixes_without_room_stay_in_the_draft() {
    let mut world = World::new(Config::lan(), 2_000);
    let mut draft = draft(Content::Descend(Prefix::ROOT.children(u16::MAX)));
    let mut count = 0;
    loop {
        let (messages, more) = written(&mut world, &mut draft, 600);
        count += messages.len();
        if !more {
            break;
        }
    }
    assert_eq!(count, 16);
}

#[test]
fn version_list_yields_records_to_send_and_to_request() {
    let world = World::new(Config::lan(), 9);
    let version = world.table.get(&id(1)).unwrap().version();
    let mut items: Vec<(ShortId, u32)> =
        [(short(&world, 1), version), (short(&world, 2), 7), (ShortId(0), 1)].into();
    items.sort_unstable();
    let items: Vec<u8> = items
        .iter()
        .flat_map(|(short, version)| [short.0.to_le_bytes(), version.to_le_bytes()].concat())
        .collect();
    let sync = Sync { first: ShortId(0), last: ShortId(u32::MAX), items: Items(&items) };
    let mut difference = Difference::default();
    // All but the one that is equal: this node's own record and eight others.
    assert_eq!(difference.on_sync(&world.table, sync, 100), 9);
    assert!(!difference.records.contains(&short(&world, 1)));
    difference.wants.sort_unstable();
    assert_eq!(difference.wants[..], [ShortId(0), short(&world, 2)]);

    assert_eq!(difference.unexplained[..], []);

    let mut bounded = Difference::default();
    assert_eq!(bounded.on_sync(&world.table, sync, 3), 3);
}

#[test]
fn short_matching_list_is_marked_as_unexplained() {
    for (peers, unexplained) in [(15, 16), (16, 0)] {
        let world = World::new(Config::lan(), peers);
        let slots: Vec<_> = in_order(&world.table.records).collect();
        let items: Vec<u8> = slots
            .iter()
            .flat_map(|slot| [slot.short.0.to_le_bytes(), slot.version().to_le_bytes()].concat())
            .collect();
        let sync = Sync { first: ShortId(0), last: ShortId(u32::MAX), items: Items(&items) };
        let mut difference = Difference::default();
        assert_eq!(difference.on_sync(&world.table, sync, 100), 0);
        assert_eq!(difference.unexplained.len(), unexplained);
    }
}

#[test]
fn differing_digests_select_child_prefixes() {
    let world = World::new(Config::lan(), 500);
    let mut digests = world.table.records.digests(Prefix::ROOT).map(u32::to_le_bytes);
    digests[3][0] ^= 1;
    digests[9][2] ^= 1;
    let digests = Digests { first: ShortId(0), digits: 0, digests };
    let mut difference = Difference::default();
    assert_eq!(difference.on_digests(&world.table, &digests, 100), (2, 0));
    let expected: Prefixes = Prefix::ROOT.children(1 << 3 | 1 << 9);
    assert_eq!(difference.prefixes, expected);
    assert_eq!(Difference::default().on_digests(&world.table, &digests, 1), (1, 1));
}
