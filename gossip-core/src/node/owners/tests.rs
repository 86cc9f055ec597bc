//! Tests of the choice of owners.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::membership::testing::{id, tagged};
use crate::{Config, Epoch, Instant, Local};

const KEYS: u32 = 10_000;

/// Returns node 0, which knows so many members with these tags, itself included.
fn cluster<const N: usize>(
    members: u32,
    tags: impl Fn(u32) -> [(&'static str, String); N],
) -> Node<u32> {
    let local = Local::new(id(0), Epoch::default(), 0).tags(tags(0));
    let mut node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
    for index in 1..members {
        let claim = tagged(index, 0, tags(index));
        node.membership.state.table.merge(Instant::ORIGIN, id(index), &claim, None, Duration::ZERO);
    }
    node
}

fn numbers(members: Vec<&Member<u32>>) -> Vec<u32> {
    members.into_iter().map(|member| *member.address()).collect()
}

/// The table comes from an implementation of the documented scores in another language.
#[test]
fn owners_equal_stored_table() {
    let table: [(&[u8], u64, [u32; 8]); 8] = [
        (b"", 0x7251_3ed8_49d8_1586, [2, 5, 4, 1, 6, 0, 3, 7]),
        (b"\0", 0xb8a2_0e9a_9df5_c3b1, [5, 2, 0, 6, 4, 1, 3, 7]),
        (b"a", 0xa396_ccc9_e413_f0ff, [3, 4, 0, 5, 2, 6, 1, 7]),
        (b"b", 0x9f51_f9ab_7453_2ce4, [5, 3, 2, 0, 7, 6, 4, 1]),
        (b"job-7", 0xd675_9c31_8150_23fb, [1, 0, 2, 7, 3, 5, 4, 6]),
        (b"job-8", 0x12a6_b11e_6ee4_a9a3, [5, 1, 4, 2, 6, 7, 0, 3]),
        ("\u{1f980}".as_bytes(), 0xe684_953a_4659_7ae9, [7, 0, 3, 1, 2, 5, 4, 6]),
        (&[0xa5; 100], 0x567d_b3a9_13f7_14ed, [3, 6, 1, 2, 0, 4, 5, 7]),
    ];
    let node = cluster(8, |_| []);
    for (key, score, members) in table {
        assert_eq!(Scores::of(key).get(&id(0)), score, "{}", key.escape_ascii());
        assert_eq!(numbers(node.owners(key).take(8)), members, "{}", key.escape_ascii());
        assert_eq!(node.owner_of(key).map(Member::id), Some(id(members[0])));
    }
}

/// So does this one, with the logarithm of that language.
#[test]
fn weighted_owners_equal_stored_table() {
    let weights = ["1", "0.5", "8", "none", "0", "2.25", "-3", "1e1"];
    let node = cluster(8, |index| [("size", weights[index as usize].into())]);
    let table: [(&str, [u32; 7]); 3] = [
        ("a", [2, 3, 7, 5, 0, 6, 1]),
        ("b", [5, 2, 7, 3, 0, 6, 1]),
        ("job-7", [2, 7, 1, 0, 5, 3, 6]),
    ];
    for (key, members) in table {
        assert_eq!(numbers(node.owners(key).weighted("size").take(8)), members, "{key}");
    }
}

#[test]
fn join_moves_only_keys_of_newcomer() {
    let tags = |index| [("zone", format!("{}", index % 3)), ("size", "2".into())];
    for members in [2, 3, 10, 50] {
        let before = cluster(members - 1, tags);
        let after = cluster(members, tags);
        let mut moved = 0;
        for key in (0..KEYS / 4).map(u32::to_le_bytes) {
            let [before, after] = [&before, &after]
                .map(|node| numbers(node.owners(key).weighted("size").apart("zone").take(3)));
            assert!(after.iter().all(|owner| before.contains(owner) || *owner == members - 1));
            moved += u32::from(before[0] != after[0]);
        }
        assert!((1..=(KEYS / members + KEYS / 50) / 4).contains(&moved), "{moved} of {members}");
    }
}

#[test]
fn shares_follow_weights() {
    let node = cluster(4, |index| [("size", format!("{}", [1.0, 2.5, 0.0, 6.5][index as usize]))]);
    let mut shares = [0u32; 4];
    for key in (0..KEYS).map(u32::to_le_bytes) {
        shares[numbers(node.owners(key).weighted("size").take(1))[0] as usize] += 1;
    }
    let expected = [1_000, 2_500, 0, 6_500];
    assert!(
        shares.iter().zip(expected).all(|(share, of)| share.abs_diff(of) <= of / 20),
        "{shares:?}"
    );
}

#[test]
fn filter_is_evaluated_lazily() {
    let node = cluster(1_000, |_| []);
    let mut seen = 0;
    let tenth = |member: &Member<u32>| {
        seen += 1;
        member.address().is_multiple_of(10)
    };
    assert_eq!(node.owners("job").among(tenth).take(3).len(), 3);
    assert!(seen < 100, "{seen}");
}

proptest! {
    #[test]
    fn lazy_ranking_matches_a_full_sort(
        key: [u8; 4], members in 1..200u32, zones in 1..5u32, every in 1..4u32, count in 0..9usize,
    ) {
        let node = cluster(members, |index| [("zone", format!("{}", index % zones))]);
        let mut all: Vec<u32> = (0..members).collect();
        all.sort_by_key(|index| Reverse(Scores::of(&key).get(&id(*index))));
        prop_assert_eq!(&numbers(node.owners(key).weighted("zone?").take(usize::MAX)), &all);
        all.retain(|index| index % every == 0);
        let owners = || node.owners(key).among(|member| member.address() % every == 0);
        prop_assert_eq!(numbers(owners().take(count)), &all[..count.min(all.len())]);
        let round = |place: usize| all[..place].iter().filter(|index| *index % zones == all[place] % zones).count();
        let mut places: Vec<usize> = (0..all.len()).collect();
        places.sort_by_key(|place| round(*place));
        let apart: Vec<u32> = places.into_iter().take(count).map(|place| all[place]).collect();
        prop_assert_eq!(numbers(owners().apart("zone").take(count)), apart);
    }
}
