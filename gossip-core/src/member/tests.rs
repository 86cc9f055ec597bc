//! Property and unit tests of the member table.

use alloc::vec::Vec;
use core::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::id::ShortId;
use crate::membership::testing::in_order;
use crate::replica::{Advert, Entry, View};
use crate::util::hash::HashKey;
use crate::util::rng::Rng;
use crate::{Config, Epoch, Incarnation, Instant, NodeId};

const NOW: Instant = Instant::from_micros(5_000_000);

fn claim(epoch: u64, number: u32, phase: Phase, address: u32) -> Claim<u32, Meta> {
    let incarnation = Incarnation { epoch: Epoch::new(epoch).unwrap(), nonce: 7, number };
    Claim { incarnation, phase, versions: VERSIONS, address, meta: Meta::new() }
}

fn table(config: &Config) -> Table<u32> {
    let own = Member::new(NodeId::from_u128(1_000), claim(1, 0, Phase::Up, 0));
    Table::new(own, config, HashKey::of_cluster("test"), HashKey::new(1, 2))
}

/// A record to merge: id, claim and accusation.
type Update = (u128, Claim<u32, Meta>, Option<Accusation>);

fn update() -> impl Strategy<Value = Update> {
    let phase =
        prop_oneof![4 => Just(Phase::Up), 1 => Just(Phase::Leaving), 1 => Just(Phase::Left)];
    let level = prop_oneof![Just(Level::Suspect), Just(Level::Dead)];
    let accusation = prop::option::of((1..3u64, 0..3u32, level, 0..9u32)).prop_map(|accused| {
        accused.map(|(epoch, number, level, accuser)| {
            Accusation::new(claim(epoch, number, Phase::Up, 0).incarnation, level, ShortId(accuser))
        })
    });
    (0..12u128, 1..3u64, 0..3u32, phase, 1..3u32, accusation).prop_map(
        |(id, epoch, number, phase, address, accusation)| {
            (id, claim(epoch, number, phase, address), accusation)
        },
    )
}

fn learn(table: &mut Table<u32>, (id, claim, accusation): &Update) -> Merge {
    let id = NodeId::from_u128(*id);
    table.merge(NOW, id, claim, accusation.as_ref(), Duration::ZERO)
}

/// Returns all visible members and their versions, in the order of ids.
fn contents(table: &Table<u32>) -> Vec<(Member<u32>, u32)> {
    let mut all: Vec<_> =
        table.records.iter().map(|slot| (slot.member.clone(), slot.version())).collect();
    all.sort_by_key(|(member, _)| member.id);
    all
}

proptest! {
    #[test]
    fn table_ignores_order_and_duplicates_of_updates(
        updates in prop::collection::vec(update(), 0..60),
        seed in any::<u8>(),
    ) {
        let config = Config::lan();
let mut one = table(&config);
let mut other = table(&config);
        let mut rng = Rng::new(&[seed; 32], "test");
        let mut shuffled: Vec<_> = updates.iter().chain(&updates).collect();
        for index in (1..shuffled.len()).rev() {
            shuffled.swap(index, rng.below(index + 1));
        }
        for update in &updates {
            learn(&mut one, update);
        }
        for update in shuffled {
            learn(&mut other, update);
        }
        prop_assert_eq!(contents(&one), contents(&other));
        prop_assert_eq!(one.records.fingerprint(), other.records.fingerprint());
    }

    #[test]
    fn lists_index_and_fingerprint_agree_with_slots(
        updates in prop::collection::vec(update(), 0..60),
        late in 0..4u64,
    ) {
        let config = Config::lan().with(|config| config.members.retention = Duration::from_secs(1));
        let mut table = table(&config);
        for update in &updates {
            let before = table.get(&NodeId::from_u128(update.0)).map(|slot| slot.member.status());
            if let Merge::Changed(change) = learn(&mut table, update) {
                prop_assert_eq!(change.before, before);
                let after = table.get(&NodeId::from_u128(update.0)).unwrap().member.status();
                prop_assert_eq!(change.after, after);
            }
        }
        while table.expire(NOW + Duration::from_secs(late)).is_some() {}

        let visible: Vec<_> = table.records.iter().collect();
        let sum = visible.iter().fold(0u64, |sum, slot| sum.wrapping_add(slot.share));
        prop_assert_eq!(table.records.fingerprint(), sum);
        let local = table.local().member.id;
        let mut live: Vec<_> = visible.iter().map(|slot| &slot.member).filter(|m| m.id != local).collect();
        live.retain(|member| member.status().is_live());
        let mut listed: Vec<_> = table.live().map(|slot| &slot.member).collect();
        live.sort_by_key(|member| member.id);
        listed.sort_by_key(|member| member.id);
        prop_assert_eq!(live, listed);
        for slot in &visible {
            prop_assert_eq!(&table.get(&slot.member.id).unwrap().member, &slot.member);
            prop_assert!(table.records.all_by_short(slot.short).any(|other| other.member == slot.member));
            let version = merge::version(table.cluster, &slot.member);
            let advert = Advert { short: slot.short, version };
            prop_assert_eq!((&table as View<'_>).advert_of(slot.short), Some(advert));
            prop_assert!(late < 1 || slot.member.status().is_live() || slot.member.id == local);
        }
        for address in 0..4 {
            let others = (1..table.records.slot_count() as u32).filter_map(|slot| table.records.get(slot));
            let there = others.filter(|slot| slot.member.claim.address == address);
            prop_assert!(there.map(|slot| slot.short).eq(table.at_address(&address).map(|slot| slot.short)));
        }
        let adverts = (0..table.records.slot_count() as u32).filter_map(|slot| table.records.advert(slot));
        prop_assert_eq!(adverts.count(), visible.len());
        let walked: Vec<_> = in_order(&table.records).map(|slot| slot.short).collect();
        prop_assert!(walked.is_sorted());
        prop_assert_eq!(walked.len(), visible.len());
    }
}

#[test]
fn updated_member_shows_its_new_versions() {
    let mut table = table(&Config::lan());
    let id = NodeId::from_u128(1);
    for minor in [0, 1] {
        let claim = Claim { versions: [0, minor], ..claim(1, u32::from(minor), Phase::Up, 1) };
        table.merge(Instant::ORIGIN, id, &claim, None, Duration::ZERO);
        assert_eq!(table.get(&id).unwrap().member.claim.versions, [0, minor]);
    }
}

#[test]
fn departed_member_is_forgotten_after_retention() {
    let config = Config::lan().with(|config| config.members.retention = Duration::from_secs(100));
    let mut table = table(&config);
    let left = claim(1, 0, Phase::Left, 1);
    let id = NodeId::from_u128(3);
    let merge_with_age = |table: &mut Table<u32>, at, age| {
        table.merge(at, id, &left, None, Duration::from_secs(age))
    };
    let alone = table.records.fingerprint();

    // The oldest reported age wins.
    assert!(matches!(merge_with_age(&mut table, NOW, 20), Merge::Changed(_)));
    assert_eq!(merge_with_age(&mut table, NOW, 80), Merge::Known);
    assert_eq!(merge_with_age(&mut table, NOW, 10), Merge::Known);
    assert_eq!(table.get(&id).unwrap().age(NOW), Duration::from_secs(80));

    let end = NOW + Duration::from_secs(20);
    assert_eq!(table.expire(end.saturating_sub(Duration::from_micros(1))), None);
    assert_eq!(table.expire(end), Some((id, true)));
    assert_eq!((table.visible(&id).is_none(), table.records.fingerprint()), (true, alone));
    // The table ignores a late record, from a node that still remembers the member.
    assert_eq!(merge_with_age(&mut table, end, 99), Merge::Known);
    assert!(table.visible(&id).is_none());

    // A day later the table forgets the member, and refuses records of its old departure.
    let later = end + Duration::from_hours(24);
    assert_eq!(table.expire(later.saturating_sub(Duration::from_micros(1))), None);
    assert!(table.get(&id).is_some());
    assert_eq!(table.expire(later), None);
    assert!(table.get(&id).is_none());
    assert_eq!(merge_with_age(&mut table, later, 160), Merge::Refused { full: false });
    assert_eq!(table.next_expiry(), None);

    // The table accepts a new generation at any time.
    let back = claim(2, 0, Phase::Up, 1);
    let merged = table.merge(later, id, &back, None, Duration::ZERO);
    let change = Change {
        before: None,
        after: Status::Up,
        visible: None,
        should_spread: true,
        forgotten: false,
    };
    assert_eq!(merged, Merge::Changed(change));
}

#[test]
fn expired_member_counts_as_forgotten_while_a_peer_retains_it() {
    let config = Config::lan().with(|config| config.members.retention = Duration::from_secs(100));
    let mut peer = table(&config);
    let mut table = table(&config);
    let id = NodeId::from_u128(3);
    let left = claim(1, 0, Phase::Left, 1);
    let seconds = Duration::from_secs;
    let alone = table.records.fingerprint();
    let forgotten = Accusation::anonymous(left.incarnation, Level::Forgotten);
    learn(&mut peer, &(3, left.clone(), Some(forgotten)));
    learn(&mut table, &(3, left, None));
    let now = NOW + seconds(100);
    assert_eq!(table.expire(now), Some((id, true)));

    assert!(!table.retain_forgotten(now, &id, seconds(98), seconds(2)), "too little is left");
    assert_eq!(table.records.fingerprint(), alone);
    assert!(table.retain_forgotten(now, &id, seconds(70), seconds(2)));
    assert_eq!(table.records.fingerprint(), peer.records.fingerprint());
    assert!(table.get(&id).unwrap().is_hidden());

    assert_eq!(table.next_expiry(), Some(now + seconds(30)));
    assert_eq!(table.expire(now + seconds(30)), Some((id, false)));
    assert_eq!(table.records.fingerprint(), alone);
}

#[test]
fn tombstones_do_not_block_newcomers() {
    let mut config = Config::lan().with(|config| config.members.retention = Duration::from_secs(1));
    config.members.max = 100;
    let mut table = table(&config);
    for id in 1..=50 {
        learn(&mut table, &(id, claim(1, 0, Phase::Left, 1), None));
    }
    while table.expire(NOW + Duration::from_secs(1)).is_some() {}
    for id in 51..150 {
        let merged = learn(&mut table, &(id, claim(1, 0, Phase::Up, 1), None));
        assert!(matches!(merged, Merge::Changed(_)), "{id} {merged:?}");
    }
}

#[test]
fn crowded_table_evicts_tombstones_and_shortens_their_ttl() {
    let mut config = Config::lan().with(|config| config.members.retention = Duration::from_secs(1));
    config.members.max = 8;
    let mut table = table(&config);
    let end = NOW + Duration::from_secs(1);
    let after = |table: &Table<u32>| table.next_expiry().unwrap().saturating_duration_since(end);
    for id in 1..4 {
        learn(&mut table, &(id, claim(1, 0, Phase::Left, 1), None));
    }
    while table.expire(end).is_some() {}
    assert_eq!(after(&table), Duration::from_hours(24));

    for id in 4..11 {
        learn(&mut table, &(id, claim(1, 0, Phase::Left, 1), None));
    }
    assert!(table.records.is_full() && table.get(&NodeId::from_u128(1)).is_none());
    while table.expire(end).is_some() {}
    assert!(after(&table) < Duration::from_secs(60), "the table is more than half full");

    let newcomer = NodeId::from_u128(99);
    let (_, was_shown) = table.evict_for(&newcomer).unwrap();
    assert!(!was_shown && !table.records.is_overflowing(), "evicting a tombstone is invisible");
}

/// Applies each `(incarnation, level, accuser)` to member 7. Returns whether each spreads, or `None` if it changes
/// nothing. Also checks that `accuse` and `merge` agree.
fn spread_flags(accusations: &[(u32, Level, u32)]) -> Vec<Option<bool>> {
    let config = Config::lan();
    let mut accused = table(&config);
    let mut merged = table(&config);
    let up = |number| claim(1, number, Phase::Up, 1);
    for table in [&mut accused, &mut merged] {
        learn(table, &(7, up(0), None));
    }
    let flags = accusations.iter().map(|&(number, level, accuser)| {
        let accusation = Accusation::new(up(number).incarnation, level, ShortId(accuser));
        let outcome = accused.accuse(NOW, &NodeId::from_u128(7), &accusation, Duration::ZERO);
        assert_eq!(learn(&mut merged, &(7, up(0), Some(accusation))), outcome);
        match outcome {
            Merge::Changed(change) => Some(change.should_spread),
            _ => None,
        }
    });
    flags.collect()
}

#[test]
fn accusers_beyond_the_limit_do_not_spread() {
    let suspected = |accuser| (0, Level::Suspect, accuser);
    let flags = spread_flags(&[50, 40, 60, 40, 30, 20, 90].map(suspected));
    // The fourth repeats the second. The fifth fills the list, the sixth replaces another accuser,
    // and the seventh does not.
    let [yes, no] = [Some(true), Some(false)];
    assert_eq!(flags, [yes, yes, yes, None, yes, no, None]);

    let mut accusations = [5, 4, 3, 2].map(suspected).to_vec();
    // A verdict, other accusers with it, and the next incarnation.
    accusations.extend([(0, Level::Dead, 9), (0, Level::Dead, 8), (0, Level::Dead, 1)]);
    accusations.push((1, Level::Suspect, 7));
    assert_eq!(spread_flags(&accusations), [yes, yes, yes, yes, yes, None, no, yes]);
}

#[test]
fn full_table_refuses_newcomers_but_not_updates() {
    let config = Config::lan().with(|config| config.members.max = 3);
    let mut table = table(&config);
    let up = |id| (id, claim(1, 0, Phase::Up, 1), None);
    assert!(matches!(learn(&mut table, &up(1)), Merge::Changed(_)));
    assert!(matches!(learn(&mut table, &up(2)), Merge::Changed(_)));
    assert_eq!(learn(&mut table, &up(3)), Merge::Refused { full: true });
    assert!(matches!(learn(&mut table, &(2, claim(2, 0, Phase::Up, 1), None)), Merge::Changed(_)));
    assert_eq!(table.records.len(), 3);
}

#[test]
fn samples_are_distinct_and_exhaustive_for_short_lists() {
    let mut table = table(&Config::lan());
    for id in 0..200 {
        learn(&mut table, &(id, claim(1, 0, Phase::Up, 1), None));
    }
    let mut rng = Rng::new(&[3; 32], "test");
    let mut drawn = table.sample(&mut rng, 8, |_| true);
    assert_eq!(drawn.len(), 8);
    drawn.sort();
    drawn.dedup();
    assert_eq!(drawn.len(), 8);

    // Sampling finds the only eligible member of a short list.
    for id in 30..200 {
        learn(&mut table, &(id, claim(1, 0, Phase::Left, 1), None));
    }
    let only = NodeId::from_u128(17);
    let drawn = table.sample(&mut rng, 3, |slot| slot.member.id == only);
    assert_eq!(drawn.as_slice(), [only]);
}

#[test]
fn refutation_is_larger_claim_in_same_generation() {
    let up = |epoch, number| claim(epoch, number, Phase::Up, 1);
    let against = |number, level| Accusation::new(up(1, number).incarnation, level, ShortId(9));
    let refutations = |accused: &[Accusation], then: &Claim<u32, Meta>| {
        let mut table = table(&Config::lan());
        for accusation in accused {
            learn(&mut table, &(1, up(1, 0), Some(accusation.clone())));
        }
        learn(&mut table, &(1, then.clone(), None));
        table.get(&NodeId::from_u128(1)).unwrap().refutations(NOW)
    };
    let suspect = against(0, Level::Suspect);
    let dead = against(0, Level::Dead);
    assert_eq!(refutations(core::slice::from_ref(&suspect), &up(1, 1)), 1);
    assert_eq!(
        refutations(&[suspect.clone(), dead.clone()], &up(1, 1)),
        1,
        "the verdict was wrong"
    );
    assert_eq!(refutations(&[], &up(1, 1)), 0, "not accused");
    assert_eq!(refutations(&[suspect.clone(), dead], &up(1, 0)), 0, "no larger claim");
    assert_eq!(refutations(&[suspect.clone(), against(5, Level::Suspect)], &up(1, 0)), 0);
    assert_eq!(
        refutations(core::slice::from_ref(&suspect), &claim(1, 1, Phase::Left, 1)),
        0,
        "it left"
    );
    let leaving = claim(1, 0, Phase::Leaving, 1);
    assert_eq!(refutations(core::slice::from_ref(&suspect), &leaving), 0, "same number");
    assert_eq!(
        refutations(core::slice::from_ref(&suspect), &up(2, 0)),
        0,
        "it crashed and came back"
    );

    // A new generation forgets the refutations of an earlier one.
    let mut table = table(&Config::lan());
    let counts = [1, 2].map(|epoch| {
        let accusation = Accusation::new(up(epoch, 0).incarnation, Level::Suspect, ShortId(9));
        learn(&mut table, &(1, up(epoch, 0), Some(accusation)));
        learn(&mut table, &(1, up(epoch, 1), None));
        table.get(&NodeId::from_u128(1)).unwrap().refutations(NOW)
    });
    assert_eq!(counts, [1, 1]);
}

#[test]
fn refutation_expires_at_any_clock_origin() {
    let years = |years: u64| Duration::from_secs(years * 365 * 86_400);
    for origin in [0, 136, 425] {
        let then = NOW + years(origin);
        let mut table = table(&Config::lan());
        let up = |number| claim(1, number, Phase::Up, 1);
        let accusation = Accusation::new(up(0).incarnation, Level::Suspect, ShortId(9));
        let one = NodeId::from_u128(1);
        table.merge(then, one, &up(0), Some(&accusation), Duration::ZERO);
        table.merge(then, one, &up(1), None, Duration::ZERO);
        let after = |seconds| then + Duration::from_secs(seconds);
        let slot = table.get(&one).unwrap();
        assert_eq!([0, 580, 610].map(|seconds| slot.refutations(after(seconds))), [1, 1, 0]);
    }
}

#[test]
fn time_since_last_ack_survives_counter_wraparound() {
    let one = NodeId::from_u128(1);
    // A counter of tenths of a second in 32 bits wraps here.
    let wrap = Instant::from_micros((1 << 32) * 100_000);
    for then in [Instant::ORIGIN, wrap.saturating_sub(Duration::from_secs(1)), wrap] {
        let mut table = table(&Config::lan());
        learn(&mut table, &(1, claim(1, 0, Phase::Up, 1), None));
        assert!(table.verify(then, &one, &1));
        let slot = table.get(&one).unwrap();
        for age in [0, 2, 60].map(Duration::from_secs) {
            assert_eq!(slot.since_last_ack(then + age), Some(age));
        }
    }
}

#[test]
fn reported_age_neither_ends_nor_extends_the_retention() {
    let config = Config::lan().with(|config| config.members.retention = Duration::from_secs(100));
    let id = NodeId::from_u128(1);
    let huge_age = Duration::from_secs(u64::from(u32::MAX));
    for answered in [false, true] {
        let mut table = table(&config);
        learn(&mut table, &(1, claim(1, 0, Phase::Up, 1), None));
        let now = NOW + Duration::from_secs(5);
        assert!(!answered || table.verify(NOW, &id, &1));
        for number in 1..9 {
            table.merge(now, id, &claim(1, number, Phase::Left, 1), None, huge_age);
        }
        let age = if answered { Duration::from_secs(5) } else { Duration::from_millis(87_500) };
        assert_eq!(table.get(&id).unwrap().age(now), age);
        // A younger age does not extend the retention.
        let later = now + Duration::from_secs(10);
        table.merge(later, id, &claim(1, 9, Phase::Left, 1), None, Duration::ZERO);
        assert_eq!(table.get(&id).unwrap().age(later), age + Duration::from_secs(10));
    }
}

#[test]
fn accusation_without_effect_leaves_advert_unchanged() {
    let mut table = table(&Config::lan());
    let left = claim(1, 0, Phase::Left, 1);
    learn(&mut table, &(3, left.clone(), None));
    let advert =
        |table: &Table<u32>| table.records.advert(table.find(&NodeId::from_u128(3)).unwrap());
    let before = advert(&table);
    let accused = |level| Some(Accusation::new(left.incarnation, level, ShortId(5)));
    let merged = learn(&mut table, &(3, left.clone(), accused(Level::Dead)));
    assert!(matches!(merged, Merge::Changed(_)), "the table holds the accusation");
    assert_eq!(advert(&table), before);
    learn(&mut table, &(3, left.clone(), accused(Level::Forgotten)));
    assert_ne!(advert(&table), before);
}

/// The order matters because a record's signatures follow it.
#[test]
fn unsorted_or_duplicate_accusers_are_rejected() {
    let read = |ids: &[u32]| {
        let ids: Vec<_> = ids.iter().flat_map(|id| id.to_le_bytes()).collect();
        let bytes = [&[ids.len() as u8][..], &ids].concat();
        postcard::from_bytes::<Accusers>(&bytes).ok().map(|accusers| accusers.as_slice().len())
    };
    assert_eq!(read(&[1, 2, 300, u32::MAX]), Some(4));
    assert_eq!([read(&[2, 1]), read(&[1, 3, 2]), read(&[1, 1])], [None; 3]);
}
