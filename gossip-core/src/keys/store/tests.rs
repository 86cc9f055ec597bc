//! Tests of the store's merge laws, quotas and expiry.

use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use proptest::prelude::*;

use super::sequence::KeyWriter;
use super::*;
use crate::keys::message::{KeyRecord, Value};
use crate::replica::Entry;
use crate::time::WallTime;
use crate::util::rng::Rng;
use crate::wire::NOT_A_RUMOR;
use crate::{Config, Instant, NodeId};

const NOW: Instant = Instant::from_micros(5_000_000_000);
const CLUSTER: HashKey = HashKey::new(7, 8);

fn store(config: &Config) -> Store {
    let id = NodeId::from_u128(1_000);
    let own = OwnWriter { id, short: CLUSTER.short(&id), generation_tag: 1, name: ShortId(7) };
    Store::new(config, own, CLUSTER, HashKey::new(1, 2))
}

/// A record to merge.
#[derive(Clone, Debug)]
struct Update {
    owner: Option<u128>,
    writer: u128,
    stamp: u64,
    deleted: bool,
    ttl: Option<u32>,
    key: u8,
    value: Vec<u8>,
}

impl Update {
    fn writer_id(&self) -> WriterId {
        match self.owner {
            Some(owner) => WriterId::Owner(NodeId::from_u128(owner)),
            None => WriterId::Shared(CLUSTER.short(&NodeId::from_u128(self.writer))),
        }
    }

    fn merge(&self, store: &mut Store) -> KeyMerge {
        let writer = match self.owner {
            Some(owner) => KeyWriter::Owner {
                short: CLUSTER.short(&NodeId::from_u128(owner)),
                generation_tag: 1,
            },
            None => KeyWriter::Shared {
                short: CLUSTER.short(&NodeId::from_u128(self.writer)),
                counts: false,
            },
        };
        let record = KeyRecord {
            round: NOT_A_RUMOR,
            age: 0,
            writer,
            // No two keys have the same version of one writer.
            stamp: self.stamp << 8 | u64::from(self.key),
            deleted: self.deleted,
            ttl: if self.deleted { None } else { self.ttl },
            extra_ttl: ExtraTtl(0),
            key: &[self.key],
            value: Value::Whole(if self.deleted { &[] } else { &self.value }),
        };
        store.merge(NOW, self.writer_id(), &record)
    }
}

fn update() -> impl Strategy<Value = Update> {
    let value = prop::collection::vec(0..3u8, 0..3);
    let ttl = prop::option::of(1_000..1_003u32);
    (prop::option::of(0..3u128), 0..3u128, 1..5u64, prop::bool::weighted(0.3), ttl, 0..6u8, value)
        .prop_map(|(owner, writer, stamp, deleted, ttl, key, value)| Update {
            owner,
            writer,
            stamp,
            deleted,
            ttl,
            key,
            value,
        })
}

/// Owner, key, version, whether it is a tombstone, and value.
type Content = (Option<NodeId>, Vec<u8>, u64, bool, Vec<u8>);

/// Returns the replicated state, sorted.
fn contents(store: &Store) -> Vec<Content> {
    let item = |stored: &StoredKey| {
        let owner = store.owner(stored);
        (owner, stored.key().into(), stored.stamp, stored.is_deleted(), stored.value().into())
    };
    let mut all: Vec<_> = store.records.iter().map(item).collect();
    all.sort();
    all
}

/// Checks prefix reads against a sorted scan.
fn check_index(store: &Store) {
    let name = |stored: &StoredKey| (stored.key().to_vec(), store.owner(stored));
    for prefix in [&[][..], &[0], &[3], &[3, 0], &[255]] {
        let visible = store.records.all().filter(|stored| stored.is_visible());
        let mut scan: Vec<_> =
            visible.filter(|stored| stored.key().starts_with(prefix)).map(name).collect();
        scan.sort();
        assert_eq!(store.with_prefix(prefix).map(name).collect::<Vec<_>>(), scan);
    }
}

/// Checks that the sums and the index of the store match its records.
fn check_sums(store: &Store) {
    check_index(store);
    let slots = (0..store.records.slot_count() as u32).filter_map(|slot| store.records.get(slot));
    let all: Vec<&StoredKey> = slots.collect();
    assert_eq!(store.bytes, all.iter().map(|stored| stored.len()).sum::<usize>());
    let shares = all.iter().fold(0u64, |sum, stored| sum.wrapping_add(stored.fingerprint_share()));
    assert_eq!(store.records.fingerprint(), shares);
    assert_eq!(store.records.len(), all.len());
    let usage = all.iter().fold(Usage::default(), |sum, stored| sum + stored.usage());
    assert_eq!(store.usage, [usage, Usage::default()]);
    for stored in all.into_iter().filter(|stored| !stored.is_shared()) {
        let writer = stored.writer();
        let mut listed = store.writers.keys(writer).chain(store.writers.tombstones(writer));
        assert!(listed.any(|slot| core::ptr::eq(store.records.slot(slot), stored)));
    }
}

fn shuffled(updates: &[Update], seed: u8) -> Vec<&Update> {
    let mut rng = Rng::new(&[seed; 32], "test");
    let mut shuffled: Vec<_> = updates.iter().chain(updates).collect();
    for index in (1..shuffled.len()).rev() {
        shuffled.swap(index, rng.below(index + 1));
    }
    shuffled
}

proptest! {
    #[test]
    fn store_converges_despite_reordered_and_duplicate_updates(
        updates in prop::collection::vec(update(), 0..60),
        seed in any::<u8>(),
    ) {
        let mut one = store(&Config::lan());
        let mut other = store(&Config::lan());
        for update in &updates {
            update.merge(&mut one);
            check_sums(&one);
        }
        for update in shuffled(&updates, seed) {
            update.merge(&mut other);
        }
        check_sums(&other);
        prop_assert_eq!(contents(&one), contents(&other));
        prop_assert_eq!(one.records.fingerprint(), other.records.fingerprint());
    }

    #[test]
    fn quota_keeps_the_same_keys_in_any_order(
        keys in prop::collection::vec(any::<u8>(), 0..40),
        seed in any::<u8>(),
    ) {
        let config = Config::lan().with(|config| config.keys.max_per_member = 5);
        let updates: Vec<_> = keys
            .iter()
            .map(|&key| Update {
                owner: Some(1),
                writer: 1,
                stamp: 1,
                deleted: false,
                ttl: None,
                key,
                value: [key].into(),
            })
            .collect();
        let mut one = store(&config);
        let mut other = store(&config);
        for update in &updates {
            update.merge(&mut one);
        }
        for update in shuffled(&updates, seed) {
            update.merge(&mut other);
        }
        check_sums(&one);
        prop_assert_eq!(contents(&one), contents(&other));
        let mut distinct = keys.clone();
        distinct.sort_unstable();
        distinct.dedup();
        prop_assert_eq!(one.records.len(), distinct.len().min(10), "twice the quota");
    }

    #[test]
    fn nothing_is_left_after_the_last_expiry(updates in prop::collection::vec(update(), 0..40)) {
        let mut store = store(&Config::lan());
        for update in &updates {
            update.merge(&mut store);
        }
        for owner in 0..3 {
            store.remove_keys_of(NodeId::from_u128(owner), None);
            check_sums(&store);
        }
        for slot in 0..store.records.slot_count() as u32 {
            if store.records.get(slot).is_some() {
                store.remove(slot);
            }
        }
        check_sums(&store);
        while let Some(at) = store.next_expiry() {
            store.expire(at);
            check_sums(&store);
        }
        prop_assert_eq!((store.records.len(), store.bytes), (0, 0));
    }
}

#[test]
fn owners_of_one_key_stay_sorted_across_pages() {
    let mut store = store(&Config::lan());
    let writes: Vec<_> =
        (0..900).map(|number| write_of(Some(number / 3), number as u8 % 4)).collect();
    for write in shuffled(&writes, 1) {
        write.merge(&mut store);
    }
    for owner in 0..300 {
        check_index(&store);
        store.remove_keys_of(NodeId::from_u128(owner), None);
    }
}

#[test]
fn owner_refutes_forged_records() {
    let mut store = store(&Config::lan());
    store.set(NOW, Scope::Own, b"a", b"mine", None).unwrap();
    let generation_tag = 1;
    let forged = |key: &'static [u8], stamp| KeyRecord {
        round: NOT_A_RUMOR,
        age: 0,
        writer: KeyWriter::Owner { short: store_short(), generation_tag },
        stamp,
        deleted: false,
        ttl: None,
        extra_ttl: ExtraTtl(0),
        key,
        value: Value::Whole(b"forged"),
    };
    let is_changed = |merge| matches!(merge, KeyMerge::Changed(_));
    assert!(is_changed(store.refute(NOW, &forged(b"a", 9))));
    let stored = store.get(store.writer_id(Scope::Own), b"a").unwrap();
    assert_eq!((stored.value(), stored.stamp), (&b"mine"[..], 10));
    assert!(is_changed(store.refute(NOW, &forged(b"b", 20))));
    let slot = store.find(store.writer_id(Scope::Own), b"b").unwrap();
    assert!(store.records.slot(slot).is_deleted());
    assert!(store.records.slot(slot).stamp > 20);
    assert_eq!(store.refute(NOW, &forged(b"b", 20)), KeyMerge::Known, "the record is older");
    store.set(NOW, Scope::Own, b"c", b"mine", None).unwrap();
    let stored = store.get(store.writer_id(Scope::Own), b"c").unwrap();
    assert_eq!(stored.stamp, 22, "no two keys have the same version");
    store.set(NOW, Scope::Own, b"d", b"mine", Some(1)).unwrap();
    store.expire(NOW + Duration::from_millis(1)).unwrap();
    assert!(is_changed(store.refute(NOW, &forged(b"d", 9))), "the key has expired");
    // A peer that was suspended sends expired records.
    let late = |deleted| KeyRecord {
        age: u32::MAX,
        deleted,
        ttl: if deleted { None } else { Some(5) },
        value: Value::Whole(&[]),
        ..forged(b"e", 9)
    };
    assert_eq!(store.refute(NOW, &late(true)), KeyMerge::Known);
    assert_eq!(store.refute(NOW, &late(false)), KeyMerge::Refused(Refusal::Expired));
    let tombstone = KeyRecord { age: 1, ..late(true) };
    assert!(is_changed(store.refute(NOW, &tombstone)), "the tombstone is adopted");
    let slot = store.find(store.writer_id(Scope::Own), b"e").unwrap();
    assert_eq!(store.records.slot(slot).stamp, 9);
    let refused = KeyMerge::Refused(Refusal::Implausible);
    assert_eq!(store.refute(NOW, &forged(b"a", u64::MAX - 1)), refused, "needs a new generation");
    check_sums(&store);
}

fn store_short() -> ShortId {
    CLUSTER.short(&NodeId::from_u128(1_000))
}

#[test]
fn new_generation_needs_no_tombstones() {
    let config = Config::lan().with(|config| config.keys.max_per_member = 2);
    let mut store = store(&config);
    store.set(NOW, Scope::Own, b"a", b"1", None).unwrap();
    store.set(NOW, Scope::Own, b"b", b"1", None).unwrap();
    store.unset(NOW, Scope::Own, b"b").unwrap();
    assert!(!store.begin_generation(1), "the generation is unchanged");
    assert_eq!(store.records.len(), 2);
    assert!(store.begin_generation(2));
    assert_eq!(store.records.len(), 1);
    check_sums(&store);
    let slot = store.find(store.writer_id(Scope::Own), b"a").unwrap();
    let record = store.record(slot, 0, NOW).unwrap();
    assert_eq!(record.writer, KeyWriter::Owner { short: store_short(), generation_tag: 2 });
}

#[test]
fn record_without_value_and_with_another_ttl_changes_nothing() {
    let mut store = store(&Config::lan());
    let id = NodeId::from_u128(3);
    let record = KeyRecord {
        round: NOT_A_RUMOR,
        age: 0,
        writer: KeyWriter::Owner { short: CLUSTER.short(&id), generation_tag: 5 },
        stamp: 1,
        deleted: false,
        ttl: Some(1_000),
        extra_ttl: ExtraTtl(0),
        key: b"a",
        value: Value::Whole(b"1"),
    };
    store.merge(NOW, WriterId::Owner(id), &record);
    let end = store.next_expiry();
    let other = KeyRecord { ttl: None, value: Value::Absent(1), ..record };
    assert_eq!(store.merge(NOW, WriterId::Owner(id), &other), KeyMerge::Known);
    assert_eq!(store.next_expiry(), end);
    let later = KeyRecord { ttl: Some(2_000), ..other };
    let needed = store.merge(NOW, WriterId::Owner(id), &later);
    assert!(matches!(needed, KeyMerge::NeedsValue { .. }), "{needed:?}");
    assert_eq!(store.next_expiry(), end);
}

/// Returns a node-owned key with a long value, or a shared tombstone if there is no `owner`.
fn write_of(owner: Option<u128>, key: u8) -> Update {
    let value = if owner.is_some() { vec![0; 1_000] } else { Vec::new() };
    Update { owner, writer: 1, stamp: 1, deleted: owner.is_none(), ttl: None, key, value }
}

#[test]
fn byte_limit_applies_across_owners() {
    let config = Config::lan().with(|config| {
        config.keys.max_bytes = 64 << 10;
        config.keys.max_bytes_per_member = 8 << 10;
    });
    let mut store = store(&config);
    let writes = (0..20).flat_map(|owner| (0..5).map(move |key| write_of(Some(owner), key)));
    let merged: Vec<KeyMerge> = writes.map(|write| write.merge(&mut store)).collect();
    assert_eq!(merged.last(), Some(&KeyMerge::Refused(Refusal::Exceeds(Limit::Bytes))));
    let limit = config.keys.max_bytes * 9 / 8;
    assert!((limit - 1_001..=limit).contains(&store.bytes), "{} bytes", store.bytes);
}

#[test]
fn nearly_expired_tombstone_is_kept_long_enough_to_spread() {
    let mut store = store(&Config::lan());
    let record = KeyRecord {
        round: NOT_A_RUMOR,
        age: 3_599_999,
        writer: KeyWriter::Shared { short: ShortId(1), counts: true },
        stamp: 1,
        deleted: true,
        ttl: None,
        extra_ttl: ExtraTtl(0),
        key: b"a",
        value: Value::Whole(&[]),
    };
    assert!(matches!(
        store.merge(NOW, WriterId::Shared(ShortId(1)), &record),
        KeyMerge::Changed(_)
    ));
    assert_eq!(store.next_expiry(), Some(NOW + Duration::from_secs(60)));
}

#[test]
fn grace_may_be_shorter_than_the_spread_time() {
    let config = Config::wan().with(|config| config.keys.grace = Duration::from_secs(1));
    let mut store = store(&config);
    let update = write_of(None, 1);
    update.merge(&mut store);
    assert_eq!(update.merge(&mut store), KeyMerge::Known);
}

#[test]
fn writes_succeed_after_the_wall_clock_steps_back() {
    let mut store = store(&Config::lan());
    store.clock.set(WallTime::at(NOW, 10_000_000));
    store.set(NOW, Scope::Shared, b"a", b"1", None).unwrap();
    store.clock.set(WallTime::at(NOW, 1_000_000));
    assert!(store.set(NOW, Scope::Shared, b"a", b"2", None).unwrap().is_some());
    assert_eq!(store.get(store.writer_id(Scope::Shared), b"a").unwrap().value(), b"2");
}

#[test]
fn overhead_per_key_is_at_most_64_bytes() {
    // The index has a load factor of at least 7/16, with one byte per bucket.
    let index = 4 + 3;
    let order = 4;
    let advert = 7;
    let listed = 4;
    let version = size_of::<u64>();
    let bytes = size_of::<Option<StoredKey>>() - version + index + order + advert + listed;
    assert!(bytes <= 64, "{bytes}");
}

#[test]
fn expired_key_leaves_no_tombstone() {
    let mut store = store(&Config::lan());
    store.set(NOW, Scope::Own, b"a", b"1", Some(1_000)).unwrap();
    let at = store.next_expiry().unwrap();
    assert_eq!(at, NOW + Duration::from_secs(1));
    assert_eq!(
        store.expire(at).map(|(name, visible)| (name.1, visible)),
        Some((b"a"[..].into(), true))
    );
    assert_eq!((store.records.len(), store.records.fingerprint()), (0, 0));
}

/// Sets a shared key, and returns its slot.
fn written(store: &mut Store, key: &[u8], value: &[u8]) -> u32 {
    store.set(NOW, Scope::Shared, key, value, None).unwrap().unwrap().slot
}

/// Merges the records in `slots` into another store. Returns whether each one changed it.
fn replicate(from: &Store, to: &mut Store, slots: &[u32]) -> Vec<bool> {
    let merge = |&slot: &u32| {
        let record = from.record(slot, NOT_A_RUMOR, NOW).unwrap();
        let writer_id = WriterId::Shared(record.writer.short());
        matches!(to.merge(NOW, writer_id, &record), KeyMerge::Changed(_))
    };
    slots.iter().map(merge).collect()
}

#[test]
fn write_counter_rollover_does_not_hide_earlier_writes() {
    let mut here = store(&Config::lan());
    let mut there = store(&Config::lan());
    there.set_writer_name(ShortId(8));
    let [first, second] = [b"a", b"b"].map(|key| written(&mut here, key, b"1"));
    let last = (3..=65_538u32).map(|write| written(&mut here, b"c", &write.to_le_bytes()));
    let last = last.last().unwrap();
    assert_eq!(replicate(&here, &mut there, &[first, last, second]), [true; 3]);
}

#[test]
fn write_above_the_maximum_stamp_does_not_hide_later_writes() {
    let mut here = store(&Config::lan());
    let mut there = store(&Config::lan());
    there.set_writer_name(ShortId(8));
    let record = KeyRecord {
        round: NOT_A_RUMOR,
        age: 0,
        writer: KeyWriter::Shared { short: ShortId(1), counts: false },
        stamp: (1 << 63) - (1 << 30),
        deleted: false,
        ttl: None,
        extra_ttl: ExtraTtl(0),
        key: b"a",
        value: Value::Whole(b"forged"),
    };
    assert!(matches!(here.merge(NOW, WriterId::Shared(ShortId(1)), &record), KeyMerge::Changed(_)));
    let slots = [b"a", b"b", b"c"].map(|key| written(&mut here, key, b"1"));
    assert_eq!(replicate(&here, &mut there, &slots), [true; 3]);
}

#[test]
fn reordered_writes_of_minor_version_0_are_all_accepted() {
    let mut store = store(&Config::lan());
    let millis = |millis: u64, count: u64| (1_700_000_000_000 + millis) << 16 | count;
    // The last two were written within one millisecond, and the counter of the clock tells them apart.
    let writes = [(b"x", millis(0, 0)), (b"y", millis(9, 0)), (b"z", millis(9, 1))];
    for (key, stamp) in writes.into_iter().rev() {
        let writer = KeyWriter::Shared { short: ShortId(1), counts: false };
        let value = Value::Whole(b"1");
        let record = KeyRecord {
            round: NOT_A_RUMOR,
            age: 0,
            writer,
            stamp,
            deleted: false,
            ttl: None,
            extra_ttl: ExtraTtl(0),
            key,
            value,
        };
        let merged = store.merge(NOW, WriterId::Shared(ShortId(1)), &record);
        assert!(matches!(merged, KeyMerge::Changed(_)), "{merged:?}");
    }
}

#[test]
fn growing_shared_key_counts_towards_the_byte_limit() {
    let config = Config::lan().with(|config| config.keys.max_bytes = 8 << 10);
    let mut store = store(&config);
    let set = |store: &mut Store, key: &[u8], len: usize| {
        store.set(NOW, Scope::Shared, key, &vec![7; len], None).map(|_| ())
    };
    assert_eq!([b"a", b"b", b"c"].map(|key| set(&mut store, key, 1)), [Ok(()); 3]);
    assert_eq!(
        (set(&mut store, b"a", 7_000), set(&mut store, b"b", 7_000)),
        (Ok(()), Err(Refusal::Quota))
    );
}

/// Returns a write of the shared key `a` that another node made, with a TTL of a minute.
fn remote_write(name: u32, stamp: u64) -> KeyRecord<'static> {
    KeyRecord {
        round: NOT_A_RUMOR,
        age: 0,
        writer: KeyWriter::Shared { short: ShortId(name), counts: false },
        stamp,
        deleted: false,
        ttl: Some(60_000),
        extra_ttl: ExtraTtl(0),
        key: b"a",
        value: Value::Whole(&[]),
    }
}

fn merge_shared(store: &mut Store, record: &KeyRecord<'_>) -> KeyMerge {
    store.merge(NOW, WriterId::Shared(record.writer.short()), record)
}

#[test]
fn record_that_arrives_expired_supersedes_earlier_writes() {
    let value = KeyRecord { age: u32::MAX, ..remote_write(1, 20) };
    let tombstone = KeyRecord { deleted: true, ttl: None, ..value };
    for expired in [value, tombstone] {
        let mut store = store(&Config::lan());
        assert_eq!(merge_shared(&mut store, &expired), KeyMerge::Refused(Refusal::Expired));
        assert_eq!(merge_shared(&mut store, &remote_write(2, 19)), KeyMerge::Zombie);
        assert!(matches!(merge_shared(&mut store, &remote_write(2, 21)), KeyMerge::Changed(_)));
    }
}

#[test]
fn expiry_of_a_node_owned_key_supersedes_earlier_writes_like_a_tombstone() {
    let owner = NodeId::from_u128(1);
    let writer = KeyWriter::Owner { short: CLUSTER.short(&owner), generation_tag: 1 };
    let write = |stamp| KeyRecord { writer, ..remote_write(1, stamp) };
    let merge = |store: &mut Store, seconds, record: KeyRecord<'_>| {
        store.merge(NOW + Duration::from_secs(seconds), WriterId::Owner(owner), &record)
    };
    for age in [0, 1_000] {
        let mut store = store(&Config::lan());
        merge(&mut store, 0, KeyRecord { age, ttl: Some(1_000), ..write(20) });
        store.expire(NOW + Duration::from_secs(1));
        assert_eq!(merge(&mut store, 3_000, write(18)), KeyMerge::Zombie);
        assert!(matches!(merge(&mut store.clone(), 3_000, write(21)), KeyMerge::Changed(_)));

        // The owner must learn the version that it has to overtake if 20 is forged.
        store.delete_zombie(NOW + Duration::from_secs(3_000), WriterId::Owner(owner), &write(18));
        assert!(store.knows(WriterId::Owner(owner), &write(20)));
    }
}

#[test]
fn key_that_a_wrong_clock_has_expired_is_accepted_again() {
    let mut store = store(&Config::lan());
    let saved = remote_write(1, 20);
    merge_shared(&mut store, &KeyRecord { age: u32::MAX, ..saved });
    store.forget_version(NOW, &saved);
    assert!(matches!(merge_shared(&mut store, &saved), KeyMerge::Changed(_)));
}

#[test]
fn zombies_of_an_expired_key_add_no_removal() {
    for zombie in [remote_write(2, 10), remote_write(1, 20)] {
        let mut store = store(&Config::lan());
        merge_shared(&mut store, &KeyRecord { age: u32::MAX, ..remote_write(1, 20) });
        store.delete_zombie(NOW, WriterId::Shared(zombie.writer.short()), &zombie);
        store.expire(store.next_expiry().unwrap()).unwrap();
        let [removal, expiry] = store.end_sequences(b"a");
        assert!(store.history.knows(expiry) && !store.history.knows(removal));
    }
}

#[test]
fn system_keys_have_limits_of_their_own() {
    let mut store = store(&Config::lan().with(|config| config.keys.max = 2));
    for prefix in ["gossip/", "data/"] {
        let written = ["a", "b", "c"].map(|name| {
            store.set(NOW, Scope::Own, [prefix, name].concat().as_bytes(), b"", None).is_ok()
        });
        assert_eq!(written, [true, true, false], "{prefix}");
    }
}
